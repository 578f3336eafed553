//! A *fill* is a resumable bulk load of empty tables from a TiDB snapshot.
//!
//! `table` splits a table into *lanes*: its partitions, or a few ranges of an integer handle.
//! `lane` scans one of them page by page, and several writers commit the pages. `progress` records
//! the key range of each page in the same transaction, so that a resumed run reads only the missing
//! ranges.
//!
//! **Invariant:** each row is written exactly once, however often a fill is interrupted.

mod format1;
mod inventory;
mod lane;
mod pool;
mod progress;
mod run;
mod settings;
mod table;
mod tasks;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use binlog_catalog::{TableRef, doubt_about};
use binlog_sql_client::Session;
use binlog_types::{CommitTs, Doubt, DoubtCause};

pub use self::progress::FilledTable;
use self::progress::ProgressTable;
use self::run::Run;
pub use self::settings::Fill;
use self::tasks::Tasks;
use crate::error::Error;
use crate::table_pair::TablePair;

/// More than there are readers, so that these stay busy while a table is counted.
const TABLES_AT_ONCE: usize = 8;
/// How often a run fills a table that loses rows.
const MAX_ROUNDS: u32 = 3;

impl Fill {
    /// Writes the rows that earlier runs have not written, beginning with the last of `tables`.
    /// Verifies the row count of each table, and refills it if rows were lost. Returns a suspect
    /// flag for each table in which the downstream has coerced a value.
    ///
    /// # Errors
    /// If a server fails, or a row count remains wrong. The next run resumes the fill, unless GC
    /// has passed the snapshot.
    pub async fn run(&self, tables: &[TablePair]) -> Result<Vec<Doubt>, Error> {
        let run = Arc::new(Run::open(self).await?);
        format1::convert(&run, tables).await?;
        let mut round = 0;
        // Read the marks again after each round: a failover may have lost a finished table.
        let finished = loop {
            round += 1;
            let finished = run.read_progress().await?;
            let mut open: Vec<&TablePair> = tables.iter().rev().collect();
            open.retain(|table| !finished.contains_key(&table.source.table.id));
            if open.is_empty() {
                break finished;
            }
            let mut tasks = Tasks::new(TABLES_AT_ONCE);
            for table in open {
                let filled = table::fill(Arc::clone(&run), table.clone(), round < MAX_ROUNDS);
                tasks.spawn(Box::pin(filled)).await?;
            }
            tasks.finish().await?;
        };
        run.close().await;
        let doubt = |table: &TablePair| {
            let warning = finished.get(&table.source.table.id)?.warning.as_ref()?;
            Some(self.doubt_about_value(&table.target, warning))
        };
        Ok(tables.iter().filter_map(doubt).collect())
    }

    /// Returns the suspect flag for the warning of a [`FilledTable`].
    pub fn doubt_about_value(&self, target: &TableRef, warning: &str) -> Doubt {
        let reason = format!("the downstream cannot store a value unchanged: {warning}");
        doubt_about(target, self.snapshot, DoubtCause::Value, reason)
    }

    /// Returns the tables that the fill `id` has filled and counted. Omits tables that have since
    /// been dropped or emptied.
    ///
    /// # Errors
    /// If the downstream cannot be read.
    pub async fn finished_tables(
        session: &mut Session,
        own_schema: &str,
        id: CommitTs,
    ) -> Result<Vec<FilledTable>, Error> {
        let finished = ProgressTable::new(session, own_schema, id).finished(session).await?;
        Ok(finished.into_values().collect())
    }

    /// Drops the progress table of the fill `id`. A killed run may still have a batch in flight.
    /// That batch then fails, because it cannot write its progress entry.
    ///
    /// # Errors
    /// If the downstream cannot be written.
    pub async fn forget(
        session: &mut Session,
        own_schema: &str,
        id: CommitTs,
    ) -> Result<(), Error> {
        format1::remove(session, own_schema, id).await?;
        ProgressTable::new(session, own_schema, id).remove(session).await
    }
}
