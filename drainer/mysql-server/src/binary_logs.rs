//! Handles queries about the binlog files: SHOW BINARY LOGS, SHOW BINLOG EVENTS and `gtid_purged`.

use std::fmt::Display;
use std::io;
use std::path::Path;

use binlog_formats::mysql_binlog::{FileReader, GtidSet, Position, file_name, file_numbers};
use binlog_mysql_query::error::{SqlError, SqlResult};
use binlog_mysql_query::result::{
    Column, NOT_FIXED_DECIMALS, Relation, Type, Value, collation, flag, tp,
};
use tokio::task::spawn_blocking;

use super::reply::Reply;
use super::server::Server;
use super::wire::CommandError;

/// SHOW BINLOG EVENTS reads about this much of a file at a time.
const STEP_BYTES: u64 = 256 << 10;

pub(super) fn text_column(name: &str, length: u32) -> Column {
    let ty = Type::varchar(length, collation::UTF8MB3_GENERAL_CI).with(flag::NOT_NULL);
    Column::new(name, ty.with_decimals(NOT_FIXED_DECIMALS))
}

pub(super) fn number_column(name: &str, code: u8, length: u32) -> Column {
    Column::new(name, Type::new(code, length).with(flag::NOT_NULL | flag::UNSIGNED | flag::BINARY))
}

fn unreadable(why: impl Display) -> SqlError {
    SqlError::new(1220, format!("Error when reading the binary log: {why}"))
}

fn files(dir: &Path, end: Position) -> SqlResult<Vec<u64>> {
    let mut files = file_numbers(dir).map_err(unreadable)?;
    files.retain(|file| *file <= end.file);
    Ok(files)
}

fn visible_end(server: &Server) -> Position {
    server.served_tail().borrow().end.position
}

/// Answers SHOW BINARY LOGS.
pub(super) fn list(server: &Server) -> SqlResult<Relation> {
    let end = visible_end(server);
    let row = |file: u64| {
        let name = file_name(file);
        // The retention may just have deleted the file.
        let size = server.context.files.dir.join(&name).metadata().ok()?.len();
        let size = if file == end.file { end.offset } else { size };
        Some(vec![name.into(), size.into(), "No".into()])
    };
    Ok(Relation {
        columns: vec![
            text_column("Log_name", 255),
            number_column("File_size", tp::LONGLONG, 21),
            text_column("Encrypted", 3),
        ],
        rows: files(&server.context.files.dir, end)?.into_iter().filter_map(row).collect(),
    })
}

/// The GTIDs of the deleted files.
pub(super) fn purged_gtids(server: &Server) -> SqlResult<GtidSet> {
    let end = visible_end(server);
    let oldest = files(&server.context.files.dir, end)?.first().copied().unwrap_or(end.file);
    let (_, start) =
        FileReader::at_first_group(&server.context.files.dir, oldest, end).map_err(unreadable)?;
    Ok(start.gtids)
}

/// Answers `SHOW BINLOG EVENTS IN file FROM from LIMIT skip, count`.
pub(super) async fn events(
    server: &Server,
    file: Option<&str>,
    from: Option<u64>,
    skip: u64,
    count: Option<u64>,
    reply: &mut Reply<'_>,
) -> Result<(), CommandError> {
    let end = visible_end(server);
    let is_wanted = |number: &u64| file.is_none_or(|name| name == file_name(*number));
    let file = files(&server.context.files.dir, end)?.into_iter().find(is_wanted);
    let file = file.ok_or_else(|| unreadable("Could not find target log"))?;
    let mut listing = Listing {
        reader: FileReader::open(&server.context.files.dir, Position::start_of(file), end)
            .map_err(unreadable)?,
        from: from.unwrap_or(0),
        to_skip: skip,
        to_list: count.unwrap_or(u64::MAX),
    };
    let columns = [
        text_column("Log_name", 20),
        number_column("Pos", tp::LONGLONG, 12),
        text_column("Event_type", 20),
        number_column("Server_id", tp::LONG, 11),
        number_column("End_log_pos", tp::LONGLONG, 12),
        text_column("Info", 20),
    ];
    reply.columns(&columns).await?;
    while listing.to_list > 0 {
        let rows;
        let step = spawn_blocking(move || (listing.step(), listing));
        (rows, listing) = step.await.map_err(io::Error::other)?;
        for row in rows.map_err(unreadable)? {
            let values = row.each_ref().map(Value::bytes);
            reply.row(values.each_ref().map(Option::as_deref).into_iter()).await?;
        }
    }
    Ok(())
}

/// The progress of SHOW BINLOG EVENTS in its file.
struct Listing {
    reader: FileReader,
    /// The events before this offset do not count. As in MySQL, it may lie within an event.
    from: u64,
    to_skip: u64,
    to_list: u64,
}

impl Listing {
    fn step(&mut self) -> io::Result<Vec<[Value; 6]>> {
        let mut rows = Vec::new();
        let step_end = self.reader.position().offset + STEP_BYTES;
        while self.to_list > 0 && self.reader.position().offset < step_end {
            let position = self.reader.position();
            match self.reader.next_event()? {
                None => self.to_list = 0,
                Some(_) if position.offset < self.from => {}
                Some(_) if self.to_skip > 0 => self.to_skip -= 1,
                Some(event) => {
                    self.to_list -= 1;
                    rows.push([
                        file_name(position.file).into(),
                        position.offset.into(),
                        event.type_name().into(),
                        event.header.server_id.into(),
                        event.header.end.into(),
                        event.info().unwrap_or_default().into(),
                    ]);
                }
            }
        }
        Ok(rows)
    }
}
