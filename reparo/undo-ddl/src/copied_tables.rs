//! The side tables, as seen by a rescue. A rescue writes the old rows that have their own history
//! itself, and then removes or holds them so that the DDL undo skips them.

use std::collections::BTreeMap;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::{DDL_UNDO_PREFIX, SCRATCH_PREFIX};
use binlog_error::Error;
use binlog_hints::flashback::full_name;
use binlog_row_changes::side_table::{CopiedTable, RowState};
use binlog_sink::BEGIN_SQL;
use binlog_sql_client::Session;
use binlog_sql_client::names::mysql_table;
use binlog_state_tables::own_tables::marker_row_upsert;
use binlog_types::{CommitTs, JobId, TableId};

use crate::journal::{JOURNAL, NEW_IDS};
use crate::server::{failed, parse, text_rows, unreadable};
use crate::side_table::among;

/// Reads all copied tables from the journal.
///
/// # Errors
/// On a database error.
pub async fn read_copied_tables(session: &mut Session) -> Result<Vec<CopiedTable>, Error> {
    let columns = "job_id, table_id, side_schema, side_table, copied_rows, followed_ts";
    let rows = JOURNAL.select(session, columns, "WHERE stage IN ('returning', 'complete')").await;
    let mut all = Vec::new();
    for [job, table, schema, name, rows, moment] in text_rows(rows.map_err(failed)?)? {
        all.push(CopiedTable {
            job: JobId(parse(&job)?),
            commit_ts: CommitTs::new(parse(split_name(&name).ok_or_else(|| unreadable(&name))?.0)?),
            table: TableId(parse(&table)?),
            side: QualifiedName::new(&schema, &name),
            rows: parse(&rows)?,
            moment: CommitTs::new(parse(&moment)?),
            new_ids: BTreeMap::new(),
        });
    }
    let pairs = NEW_IDS.select(session, "ddl_ts, table_name, old_id, new_id", "").await;
    for [ddl, name, old, new] in text_rows(pairs.map_err(failed)?)? {
        let ddl = CommitTs::new(parse(&ddl)?);
        // The entry uses the table's later name, and a side table's name may be truncated.
        let likeness = |copy: &&mut CopiedTable| {
            let table = split_name(&copy.side.table).unwrap_or_default().1;
            let own = full_name(&copy.side.database, table);
            (own == name, own.bytes().zip(name.bytes()).take_while(|(a, b)| a == b).count())
        };
        if let Some(copy) = all.iter_mut().filter(|one| one.commit_ts == ddl).max_by_key(likeness) {
            copy.new_ids.insert(parse(&old)?, parse(&new)?);
        }
    }
    Ok(all)
}

/// Removes rows that do not need to be restored. `rows` must be in ascending order.
///
/// # Errors
/// On a database error.
pub async fn discard_side_rows(
    session: &mut Session,
    copy: &CopiedTable,
    rows: &[u64],
) -> Result<(), Error> {
    let side = begin(session, copy).await?;
    let deleted = session.execute(&format!("DELETE FROM {side} WHERE {}", among(rows))).await;
    let sql = format!(
        "UPDATE {} SET revision = revision + 1, returned_rows = returned_rows + {deleted}, \
             reported_rows = reported_rows + {deleted} WHERE job_id = {} AND table_id = {}; COMMIT",
        JOURNAL.quoted(session),
        copy.job.0,
        copy.table.0,
        deleted = deleted.map_err(failed)?
    );
    session.execute(&sql).await.map(drop).map_err(failed)
}

/// Prevents the steps of a rescue from moving these rows, or releases them if `is_held` is
/// false. `rows` must be in ascending order.
///
/// # Errors
/// On a database error.
pub async fn hold_side_rows(
    session: &mut Session,
    copy: &CopiedTable,
    rows: &[u64],
    is_held: bool,
) -> Result<(), Error> {
    let side = begin(session, copy).await?;
    let state = if is_held { RowState::Held } else { RowState::Conflict };
    let sql = format!("UPDATE {side} SET {} WHERE {}; COMMIT", state.sql(), among(rows));
    session.execute(&sql).await.map(drop).map_err(failed)
}

/// Begins a transaction with the undo's marker, and returns the quoted name of the side table.
async fn begin(session: &mut Session, copy: &CopiedTable) -> Result<String, Error> {
    let id = format!("{DDL_UNDO_PREFIX}{}", copy.commit_ts);
    let mark = marker_row_upsert(session, &id, "ddl", &id, copy.commit_ts);
    session.execute(&format!("{BEGIN_SQL}; {mark}")).await.map_err(failed)?;
    Ok(mysql_table(&copy.side.database, &copy.side.table))
}

/// The commit_ts and the table in the name of a side table.
fn split_name(side: &str) -> Option<(&str, &str)> {
    side.strip_prefix(SCRATCH_PREFIX)?.split_once('_')
}
