//! Tracks *suspect* tables: downstream tables that may be inconsistent with the upstream. The code
//! calls a suspect flag a *doubt*, which is unrelated to in-doubt two-phase commits.
//!
//! [`Doubts`] is the handle shared by a sink, its connections and its caller. `list` holds the
//! flags and tracks their tables across DDLs, and `store` persists the list next to the checkpoint.
//! `quarantine` quarantines a table whose change the downstream rejects, if the `policy` allows it.
//! `taken_names` handles a DDL whose new table, column or index already exists downstream.
//!
//! **Invariant:** a flag is saved before any checkpoint or intent that would let a later run skip
//! past its cause.

mod list;
mod names;
mod policy;
mod quarantine;
mod store;
mod taken_names;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use binlog_catalog::meta::job_type;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Ddl, SchemaChange, TableRef, doubt_about};
use binlog_sql_client::Destination;
use binlog_types::{ClusterId, CommitTs, Doubt, DoubtCause, JobId};

use self::list::List;
use self::policy::Policy;
use crate::{Error, ErrorLocation, SinkOptions};

pub(crate) use self::store::Place;

/// The set of suspect tables and their flags. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Doubts(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    list: Mutex<List>,
    /// The new names of tables that may lack rows, while the DDLs that give these names are not
    /// durable. Until then, `list` has only the old names.
    pending_names: Mutex<BTreeSet<String>>,
    expects_repairs: bool,
    policy: Policy,
    /// See [`SinkOptions::repeats_through`].
    repeats_through: CommitTs,
    /// The jobs whose result the backup, copy or restore before this run may have.
    inherited_jobs: Mutex<Vec<JobId>>,
    checkpoint_schema: String,
    /// The tables in which a DELETE by key has found no row, and the commit_ts of the last such
    /// DELETE.
    suspects: Mutex<BTreeMap<(String, String), CommitTs>>,
    omissions: Mutex<BTreeSet<String>>,
    /// See [`Doubts::add_period`].
    periods: Mutex<Vec<(Doubt, CommitTs)>>,
    /// Where the list is saved, and its last saved version. `None` if the list is only in memory.
    saved: tokio::sync::Mutex<Option<(Place, List)>>,
}

/// How many copies of a keyless row a statement should have changed, and how many it found.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Copies {
    pub(crate) expected: u64,
    pub(crate) found: u64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Doubts {
    /// An error that has one of the texts in `own_tables` quarantines no table.
    pub(crate) fn new(options: &SinkOptions, own_tables: Vec<String>) -> Self {
        let expects_repairs = options.expects_repairs;
        let policy = Policy::of(options, own_tables);
        Doubts(Arc::new(Shared {
            expects_repairs,
            policy,
            repeats_through: options.repeats_through,
            checkpoint_schema: options.checkpoint_schema.clone(),
            ..Shared::default()
        }))
    }

    /// See [`crate::SinkOptions::expects_repairs`].
    pub(crate) fn expects_repairs(&self) -> bool {
        self.0.expects_repairs
    }

    /// Checks that the destination had the expected number of copies of a keyless row.
    pub(crate) fn check_copies(
        &self,
        location: &ErrorLocation,
        action: &'static str,
        Copies { expected, found }: Copies,
        sql: &str,
    ) -> Result<(), Error> {
        if found == expected {
            return Ok(());
        }
        // The suspect flag that explains the missing row may have been cleared, so this adds one of
        // its own.
        if self.expects_repairs() || self.may_lack_rows(&location.schema, &location.table) {
            self.add_at(
                location,
                DoubtCause::MissingRows,
                format!("the downstream is missing a row to {action}"),
            );
            return Ok(());
        }
        let location = location.clone();
        let statement = binlog_sql_client::shorten_sql(sql);
        Err(Error::RowNotFound { location, action, expected, found, statement })
    }

    /// Whether a keyless row that collides in a unique index may be left out. If so, adds a suspect
    /// flag.
    ///
    /// A keyless row is found by all its values. If the destination has converted one of them in
    /// its own way, a delete misses the row, which then keeps its unique value. The new row gives
    /// way, because the row that is there may also be another, valid one.
    pub(crate) fn accept_collision(&self, location: &ErrorLocation) -> bool {
        let is_explained = self.may_lack_rows(&location.schema, &location.table);
        if is_explained {
            let reason = "another row of the downstream may have the unique value of a new row";
            self.add_at(location, DoubtCause::MissingRows, reason.to_owned());
        }
        is_explained
    }

    /// Logs a row that must give way in a unique index of the destination, and puts its table in
    /// doubt. `values` are SQL literals. Call this before the row is deleted.
    pub(crate) fn add_displaced_row(&self, location: &ErrorLocation, index: &str, values: &str) {
        tracing::warn!(%location, index, values, "a change displaces a row through your index");
        let reason = format!(
            "a change has displaced a row through the unique index `{index}`, which the upstream \
             does not have (the log has the row)"
        );
        self.add_at(location, DoubtCause::Differs, reason);
    }

    /// Records that a DELETE by key found no row. This alone does not make the table suspect: after
    /// a crash, the DELETE may be a repeat.
    pub(crate) fn add_suspect(&self, location: &ErrorLocation) {
        if self.expects_repairs() {
            lock(&self.0.suspects)
                .insert((location.schema.to_string(), location.table.clone()), location.commit_ts);
        }
    }

    /// Returns, as (database, table), the tables in which a DELETE with a commit_ts above `after`
    /// has matched no row since the last call. This does not flag them as suspect.
    pub fn take_suspects(&self, after: CommitTs) -> Vec<(String, String)> {
        let suspects = std::mem::take(&mut *lock(&self.0.suspects));
        suspects
            .into_iter()
            .filter(|(_, commit_ts)| *commit_ts > after)
            .map(|(name, _)| name)
            .collect()
    }

    /// Whether a suspect flag says that the table may have other rows than the source.
    pub(crate) fn may_lack_rows(&self, database: &str, table: &str) -> bool {
        let has_doubt = lock(&self.0.list).explains_missing_rows(database, table);
        has_doubt || lock(&self.0.pending_names).contains(&format!("{database}.{table}").folded())
    }

    /// Lets [`Doubts::may_lack_rows`] know the table names that a submitted DDL introduces. Later
    /// rows may be applied before [`Doubts::follow`] sees the DDL.
    pub(crate) fn ddl_submitted(&self, ddl: &Ddl) {
        for change in &ddl.changes {
            let lacks_rows = match change {
                SchemaChange::RenameTable { .. } | SchemaChange::ExchangePartition { .. } => change
                    .tables()
                    .iter()
                    .any(|table| self.may_lack_rows(&table.schema, &table.table.name)),
                // The table filter turns a rename from an excluded name into a creation.
                SchemaChange::CreateTable(_) => {
                    matches!(ddl.job_type, job_type::RENAME_TABLE | job_type::RENAME_TABLES)
                }
                _ => false,
            };
            if lacks_rows {
                let names = change
                    .tables()
                    .into_iter()
                    .map(|table| format!("{}.{}", table.schema, table.table.name));
                lock(&self.0.pending_names).extend(names.map(|name| name.folded()));
            }
        }
    }

    /// Forgets the names from submitted DDLs. Call this once [`Doubts::follow`] has seen them all.
    pub(crate) fn clear_pending_names(&self) {
        lock(&self.0.pending_names).clear();
    }

    /// Notes that an exchange has put rows into a partition of `table` where their values do not
    /// belong, or may have.
    pub(crate) fn add_misplaced_rows(&self, table: &TableRef, since: CommitTs) {
        let reason = "an exchange without validation may have put rows into a partition where \
                      their values do not belong";
        lock(&self.0.list).add_standing(doubt_about(
            table,
            since,
            DoubtCause::MisplacedRows,
            reason,
        ));
    }

    /// Reads the suspect flags that an earlier run has saved. From now on, [`Doubts::save`] writes
    /// to the same place.
    pub(crate) async fn open(&self, place: Place) -> Result<(), Error> {
        let list = place.read().await?;
        lock(&self.0.list).clone_from(&list);
        *self.0.saved.lock().await = Some((place, list));
        Ok(())
    }

    /// Reads the flags that another sink has saved with its checkpoint. The result is never
    /// persisted.
    ///
    /// # Errors
    /// If the downstream cannot be read.
    pub async fn of_checkpoint(
        destination: &Destination,
        schema: &str,
        table: &str,
        cluster: ClusterId,
    ) -> Result<Self, Error> {
        let list = Place::beside(destination, schema, table, cluster).read().await?;
        Ok(Doubts(Arc::new(Shared { list: Mutex::new(list), ..Shared::default() })))
    }

    /// Persists the flags if they have changed.
    ///
    /// # Errors
    /// If the downstream or the file cannot be written.
    pub async fn save(&self) -> Result<(), Error> {
        let Some((place, saved)) = &mut *self.0.saved.lock().await else { return Ok(()) };
        let list = {
            let current = lock(&self.0.list);
            if *current == *saved {
                return Ok(());
            }
            current.clone()
        };
        place.write(&list).await?;
        *saved = list;
        Ok(())
    }

    /// Flags a table as suspect. A table keeps only the earliest flag for each cause.
    pub fn add(&self, doubt: Doubt) {
        lock(&self.0.list).add(doubt);
    }

    /// Records that the caller has flagged the tables of `doubt`, which comes from an import in the
    /// registry. The record is saved with the flags, and remains when the flag moves or is cleared.
    pub fn note_raised_import(&self, doubt: &Doubt) {
        lock(&self.0.list).note_raised_import(doubt);
    }

    /// Whether this or an earlier run has passed `doubt` to [`Doubts::note_raised_import`].
    pub fn has_raised_import(&self, doubt: &Doubt) -> bool {
        lock(&self.0.list).raised_imports.contains(&(doubt.since, doubt.name()))
    }

    /// Tells a file sink that the cause of `doubt`, a gap or an import, extends `through` this
    /// commit_ts. The list cannot provide this, because it keeps only the first flag for each
    /// cause.
    ///
    /// Periods are not persisted. After a restart, add any that may not have reached the files
    /// again.
    pub fn add_period(&self, doubt: Doubt, through: CommitTs) {
        lock(&self.0.periods).push((doubt, through));
    }

    pub(crate) fn take_periods(&self) -> Vec<(Doubt, CommitTs)> {
        std::mem::take(&mut *lock(&self.0.periods))
    }

    pub(crate) fn add_at(&self, location: &ErrorLocation, cause: DoubtCause, reason: String) {
        let table = if location.table.is_empty() { Doubt::ANY } else { &location.table };
        self.add(Doubt::new((&location.schema, table), location.commit_ts, cause, reason));
    }

    /// Updates the flags for an applied DDL: they move with renamed tables, and end with dropped
    /// ones.
    pub fn follow(&self, ddl: &Ddl) {
        lock(&self.0.list).follow(ddl);
    }

    /// The flags of existing tables, sorted by name.
    pub fn list(&self) -> Vec<Doubt> {
        lock(&self.0.list).current()
    }

    /// The flags that apply to one table, including wildcard flags.
    pub fn about(&self, database: &str, table: &str) -> Vec<Doubt> {
        lock(&self.0.list).about(database, table)
    }

    /// Whether this table may have rows in the wrong partition upstream.
    pub fn may_have_misplaced_rows(&self, database: &str, table: &str) -> bool {
        lock(&self.0.list).has_misplaced_rows(database, table)
    }

    /// Clears the flags of a table, whose name is in the format of [`Doubt::name`]. Returns whether
    /// it had any. A quarantined table remains quarantined until [`Doubts::take_back`].
    pub fn trust(&self, name: &str) -> bool {
        lock(&self.0.list).remove(name, |_| true)
    }

    /// Clears the flags for which `ends` is true, after a table was found to be consistent with the
    /// upstream at `position`. Does nothing if any run has flagged the table after `position`.
    pub fn settle(&self, name: &str, position: CommitTs, ends: impl Fn(&Doubt) -> bool) {
        let mut list = lock(&self.0.list);
        if !list.has_doubt_after(name, position) {
            list.remove(name, |doubt| doubt.after_job.is_none() && ends(doubt));
        }
    }

    /// Records that a view, a sequence or a default was not created downstream. No rows depend on
    /// these.
    pub fn add_omission(&self, text: String) {
        lock(&self.0.omissions).insert(text);
    }

    /// The omissions of this run.
    pub fn omissions(&self) -> Vec<String> {
        lock(&self.0.omissions).iter().cloned().collect()
    }
}
