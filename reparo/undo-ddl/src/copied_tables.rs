//! The side tables, as seen by a rescue. A rescue writes the old rows that have their own history
//! itself, and then removes or holds them so that the DDL undo skips them.

use std::collections::BTreeMap;

use binlog_catalog::internals::{DDL_UNDO_PREFIX, QualifiedName, SCRATCH_PREFIX};
use binlog_catalog::{Row, Table, Value};
use binlog_sink::BEGIN_SQL;
use binlog_sql_client::Session;
use binlog_sql_client::names::mysql_table;
use binlog_task::Error;
use binlog_task::hints::flashback::full_name;
use binlog_task::state_tables::own_tables::mark_statement;
use binlog_types::{CommitTs, JobId, TableId};

use crate::journal::{JOURNAL, NEW_IDS};
use crate::server::{failed, parse, text_rows, unreadable};
use crate::side_table::{ROW, RowState, STATE, WRITTEN, among};

/// A table whose old rows have been copied, and whose definition is being or has been restored.
#[derive(Clone, Debug)]
pub struct CopiedTable {
    /// The job ID of the DDL.
    pub job: JobId,
    /// Its position in the binlogs.
    pub commit_ts: CommitTs,
    /// The table before the DDL.
    pub table: TableId,
    /// The side table. It is dropped once it is empty.
    pub side: QualifiedName,
    /// The number of rows that were copied into it.
    pub rows: u64,
    /// The snapshot timestamp of the copied rows, if the side table holds whole rows.
    pub moment: CommitTs,
    /// The new IDs that a rescue assigned to rows, keyed by their old IDs.
    pub new_ids: BTreeMap<i128, i128>,
}

/// The metadata of a row in a side table.
#[derive(Clone, Copy, Debug)]
pub struct SideRow {
    /// Its primary key.
    pub number: u64,
    /// No commit during the DDL has made its values uncertain.
    pub is_plain: bool,
}

impl SideRow {
    /// Parses a row image from the binlogs. Returns `None` if `table` is not a side table.
    pub fn of(table: &Table, row: &Row) -> Option<Self> {
        let value = |name| row.get(table.column(name)?.offset)?.as_ref();
        let text = |name| match value(name) {
            Some(Value::Text(text)) => &text[..],
            _ => &[],
        };
        let Value::Int(number) = value(ROW)? else { return None };
        let is_plain =
            text(STATE) == RowState::Waiting.text().as_bytes() && text(WRITTEN).is_empty();
        Some(SideRow { number: number.unsigned_abs(), is_plain })
    }
}

impl CopiedTable {
    /// Creates a placeholder for a copy that the DDL undo has not made yet.
    pub fn foreseen(job: JobId, commit_ts: CommitTs, table: TableId) -> Self {
        let side = QualifiedName::default();
        CopiedTable {
            job,
            commit_ts,
            table,
            side,
            rows: 0,
            moment: commit_ts,
            new_ids: BTreeMap::new(),
        }
    }

    /// See [`CopiedTable::foreseen`].
    pub fn is_foreseen(&self) -> bool {
        self.side.table.is_empty()
    }

    /// Reads all copied tables from the journal.
    ///
    /// # Errors
    /// On a database error.
    pub async fn read_all(session: &mut Session) -> Result<Vec<Self>, Error> {
        let columns = "job_id, table_id, side_schema, side_table, copied_rows, followed_ts";
        let rows =
            JOURNAL.select(session, columns, "WHERE stage IN ('returning', 'complete')").await;
        let mut all = Vec::new();
        for [job, table, schema, name, rows, moment] in text_rows(rows.map_err(failed)?)? {
            all.push(CopiedTable {
                job: JobId(parse(&job)?),
                commit_ts: CommitTs::new(parse(
                    split_name(&name).ok_or_else(|| unreadable(&name))?.0,
                )?),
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
            if let Some(copy) =
                all.iter_mut().filter(|one| one.commit_ts == ddl).max_by_key(likeness)
            {
                copy.new_ids.insert(parse(&old)?, parse(&new)?);
            }
        }
        Ok(all)
    }

    /// Removes rows that do not need to be restored. `rows` must be in ascending order.
    ///
    /// # Errors
    /// On a database error.
    pub async fn discard(&self, session: &mut Session, rows: &[u64]) -> Result<(), Error> {
        let side = self.begin(session).await?;
        let deleted = session.execute(&format!("DELETE FROM {side} WHERE {}", among(rows))).await;
        let sql = format!(
            "UPDATE {} SET revision = revision + 1, returned_rows = returned_rows + {deleted}, \
             reported_rows = reported_rows + {deleted} WHERE job_id = {} AND table_id = {}; COMMIT",
            JOURNAL.quoted(session),
            self.job.0,
            self.table.0,
            deleted = deleted.map_err(failed)?
        );
        session.execute(&sql).await.map(drop).map_err(failed)
    }

    /// Prevents the steps of a rescue from moving these rows, or releases them if `is_held` is
    /// false. `rows` must be in ascending order.
    ///
    /// # Errors
    /// On a database error.
    pub async fn hold(
        &self,
        session: &mut Session,
        rows: &[u64],
        is_held: bool,
    ) -> Result<(), Error> {
        let side = self.begin(session).await?;
        let state = if is_held { RowState::Held } else { RowState::Conflict };
        let sql = format!("UPDATE {side} SET {} WHERE {}; COMMIT", state.sql(), among(rows));
        session.execute(&sql).await.map(drop).map_err(failed)
    }

    /// Begins a transaction with the undo's marker, and returns the quoted name of the side table.
    async fn begin(&self, session: &mut Session) -> Result<String, Error> {
        let id = format!("{DDL_UNDO_PREFIX}{}", self.commit_ts);
        let mark = mark_statement(session, &id, "ddl", &id, self.commit_ts);
        session.execute(&format!("{BEGIN_SQL}; {mark}")).await.map_err(failed)?;
        Ok(mysql_table(&self.side.database, &self.side.table))
    }
}

/// The commit_ts and the table in the name of a side table.
fn split_name(side: &str) -> Option<(&str, &str)> {
    side.strip_prefix(SCRATCH_PREFIX)?.split_once('_')
}
