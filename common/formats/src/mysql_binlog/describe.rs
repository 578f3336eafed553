//! Describes an event as SHOW BINLOG EVENTS does.

use bytes::Buf as _;

use super::event::{Event, kind};
use super::gtid::GtidSet;

const TABLE_ID_LEN: usize = 6;

impl Event<'_> {
    /// The `Event_type` column.
    pub fn type_name(&self) -> &'static str {
        match self.header.kind {
            kind::QUERY => "Query",
            kind::ROTATE => "Rotate",
            kind::FORMAT_DESCRIPTION => "Format_desc",
            kind::XID => "Xid",
            kind::TABLE_MAP => "Table_map",
            kind::WRITE_ROWS => "Write_rows",
            kind::UPDATE_ROWS => "Update_rows",
            kind::DELETE_ROWS => "Delete_rows",
            kind::GTID => "Gtid",
            kind::PREVIOUS_GTIDS => "Previous_gtids",
            _ => "Unknown",
        }
    }

    /// The `Info` column, or `None` for an event that our writer never produces.
    pub fn info(&self) -> Option<String> {
        let text = String::from_utf8_lossy;
        let mut body = self.body();
        Some(match self.header.kind {
            kind::QUERY => {
                let _thread_and_duration = body.try_get_u64_le().ok()?;
                let database_len = usize::from(body.try_get_u8().ok()?);
                let _error_code = body.try_get_u16_le().ok()?;
                let settings_len = usize::from(body.try_get_u16_le().ok()?);
                text(body.get(settings_len + database_len + 1..)?).into_owned()
            }
            kind::ROTATE => {
                let offset = body.try_get_u64_le().ok()?;
                format!("{};pos={offset}", text(body))
            }
            kind::FORMAT_DESCRIPTION => {
                let format = body.try_get_u16_le().ok()?;
                let server = text(body.split(|byte| *byte == 0).next()?);
                format!("Server ver: {server}, Binlog ver: {format}")
            }
            kind::XID => format!("COMMIT /* xid={} */", self.commit_ts()?),
            kind::TABLE_MAP => {
                let id = body.try_get_uint_le(TABLE_ID_LEN).ok()?;
                let _flags = body.try_get_u16_le().ok()?;
                // Each name has its length before it, and a zero after it.
                let mut names = body.split(|byte| *byte == 0).filter_map(|name| name.get(1..));
                format!("table_id: {id} ({}.{})", text(names.next()?), text(names.next()?))
            }
            kind::WRITE_ROWS | kind::UPDATE_ROWS | kind::DELETE_ROWS => {
                let id = body.try_get_uint_le(TABLE_ID_LEN).ok()?;
                let ends_statement = body.try_get_u16_le().ok()? & 1 == 1;
                format!("table_id: {id}{}", if ends_statement { " flags: STMT_END_F" } else { "" })
            }
            kind::GTID => format!("SET @@SESSION.GTID_NEXT= '{}'", self.gtid()?),
            kind::PREVIOUS_GTIDS => GtidSet::decode(body)?.to_string(),
            _ => return None,
        })
    }
}
