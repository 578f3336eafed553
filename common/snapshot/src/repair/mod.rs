//! Row repair: makes a set of keys in a replica match the upstream, in a single transaction.
//!
//! `plan` reads both sides through `replica`, and adds the conflicting rows that `unique_conflicts`
//! finds. `replace` copies the old rows into `saved_rows`, and then modifies them. See
//! `docs/design/repairing.md`.

mod definition;
mod error;
mod plan;
mod replace;
mod replica;
mod saved_rows;
mod unique_conflicts;

use binlog_catalog::Value;
use binlog_sink::bulk::insert_rows;
use binlog_sql_client::Destination;
use binlog_sql_client::connection::Retries;
use binlog_sql_client::writer::Writer;
use binlog_types::{CommitTs, server_message_without_values};

pub use self::error::RepairError;
use self::plan::{Changes, Plan};
use self::replace::Replacer;
use self::replica::{Key, Replica};
pub use self::saved_rows::SavedRows;
use crate::ranges::Side;
use crate::table_pair::TablePair;

/// One transaction that repairs rows. Dropping it rolls the transaction back.
#[derive(Debug)]
pub struct Repair {
    replica: Replica,
    keys: Vec<Key>,
    replaces_rows: bool,
}

/// The rows that a repair has written.
#[derive(Clone, Copy, Debug)]
pub struct RepairedRows {
    /// Rows that existed only upstream.
    pub inserted: usize,
    /// Rows whose values differed.
    pub updated: usize,
    /// Rows that existed only downstream.
    pub deleted: usize,
}

impl RepairedRows {
    /// The number of all written rows.
    pub fn total(self) -> u64 {
        (self.inserted + self.updated + self.deleted) as u64
    }
}

impl Repair {
    /// Does the slow work while replication is still running: connects, reads the table's
    /// definition, and looks for conflicting rows. `source` may be at any recent position.
    pub async fn prepare(
        destination: &Destination,
        table: &TablePair,
        source: &mut Side,
        keys: &[Vec<Value>],
    ) -> Result<Self, RepairError> {
        let mut replica = Replica::open(destination, table).await?;
        let preview = Plan::read(&mut replica, source, keys).await?;
        Ok(Repair { replica, replaces_rows: preview.replaces_rows(), keys: preview.keys })
    }

    /// Whether the repair expects to need [`SavedRows`].
    pub fn replaces_rows(&self) -> bool {
        self.replaces_rows
    }

    /// Whether `saved` still exists, and has the columns that the table has now.
    pub async fn can_save_in(&mut self, saved: &SavedRows) -> Result<bool, RepairError> {
        let Replica { session, definition, .. } = &mut self.replica;
        Ok(saved.columns == definition.columns && saved.exists(session).await?)
    }

    /// Creates a table for the old rows.
    pub async fn create_saved_rows(
        &mut self,
        schema: &str,
        name: &str,
    ) -> Result<SavedRows, RepairError> {
        let Replica { session, definition, .. } = &mut self.replica;
        Ok(SavedRows::create(session, schema, name, &definition.columns).await?)
    }

    /// Begins the transaction, writes the rows that differ, and reads them back. Both `source` and
    /// the paused sink of `writer` must be at `as_of`.
    pub async fn write(
        &mut self,
        source: &mut Side,
        as_of: CommitTs,
        writer: Option<&Writer>,
        saved: Option<&SavedRows>,
    ) -> Result<RepairedRows, RepairError> {
        self.replica.session.begin_fenced(writer).await?;
        self.replica.is_in_transaction = true;
        let plan = Plan::read(&mut self.replica, source, &self.keys).await?;
        let changes = plan.changes(&mut self.replica).await?;
        let rows = RepairedRows {
            inserted: changes.inserts.len(),
            updated: changes.updates.len(),
            deleted: changes.deletes.len(),
        };
        let applied = self.apply(changes, as_of, saved).await;
        applied.map_err(|error| self.explain_duplicate(error))?;
        if let Some(saved) = saved.filter(|_| rows.updated > 0) {
            let skipped = plan.skipped_json_updates(&mut self.replica).await?;
            Replacer { replica: &mut self.replica, saved, as_of }.exchange(&skipped).await?;
        }
        plan.read_back(&mut self.replica).await?;
        Ok(rows)
    }

    async fn apply(
        &mut self,
        Changes { deletes, updates, inserts }: Changes,
        as_of: CommitTs,
        saved: Option<&SavedRows>,
    ) -> Result<(), RepairError> {
        if !deletes.is_empty() || !updates.is_empty() {
            let saved = saved.ok_or(RepairError::Unprepared)?;
            Replacer { replica: &mut self.replica, saved, as_of }.run(&deletes, updates).await?;
        }
        let Replica { session, table, columns, .. } = &mut self.replica;
        insert_rows(session, &table.target, columns, &inserts).await?;
        Ok(())
    }

    fn explain_duplicate(&self, error: RepairError) -> RepairError {
        let Some(message) = error.duplicate_message() else { return error };
        let definition = &self.replica.definition;
        let index = definition.index_named_in(message);
        let name = index.map_or("a unique index".to_owned(), |index| {
            format!("the unique index `{}`", index.name)
        });
        let why = format!(
            "{name} of the downstream refuses a row of the upstream ({})",
            server_message_without_values(message)
        );
        if index.is_some_and(|index| definition.is_computed(index)) {
            // The row in the way may be wrong too, but no search finds it.
            RepairError::NeedsCopy(why)
        } else {
            RepairError::Refused(format!("{why}. Drop or change that index"))
        }
    }

    /// Commits. After an error, the sink must stay paused until [`Repair::wait_for_end`] succeeds.
    pub async fn commit(&mut self) -> Result<(), binlog_sql_client::Error> {
        self.replica.session.execute("COMMIT").await.map(drop)
    }

    /// Waits until the transaction can no longer commit. It may have committed by then.
    pub async fn wait_for_end(
        &mut self,
        writer: Option<&Writer>,
    ) -> Result<(), binlog_sql_client::Error> {
        let mut retries = Retries::default();
        loop {
            match self.replica.session.wait_for_fenced(writer).await {
                Err(error) if retries.wait(error.cause()).await => {}
                result => return result,
            }
        }
    }

    /// Rolls back and releases the locks immediately, even if the server is still executing a
    /// statement.
    pub async fn abandon(mut self) {
        let session = &mut self.replica.session;
        // Without global kill, TiDB ignores KILL. Closing the connection must do there:
        // <https://docs.pingcap.com/tidb/stable/sql-statement-kill>.
        if session.is_tidb() {
            return;
        }
        session.abandon_statement();
        if let Err(error) = session.execute("ROLLBACK").await {
            tracing::debug!(%error, "cannot roll a repair back; it ends with its connection");
        }
        self.close().await;
    }

    /// Closes the connection, which rolls back what is not committed.
    pub async fn close(self) {
        self.replica.session.close().await;
    }
}
