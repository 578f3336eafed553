//! Copies tables of a snapshot into a database, for `reparo restore -live`. The copies have
//! temporary names until all of them are complete. The drainer's table copies use `fill` instead.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::backtick;
use binlog_catalog::{
    ChangeKind, Chunk, Ddl, Event, Row, RowChange, SchemaChange, Table, TableRef, Transaction,
};
use binlog_cli::time_left;
use binlog_net_changes::codec::row_size;
use binlog_sink::{MapperError, Sink, SinkOptions, SinkQueue, TableMapper};
use binlog_sql_client::{Destination, Session, StatementOutcome};
use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::definition::{copy_statement, ddl_of};
use crate::error::Error;
use crate::new_name::NewName;
use crate::reader::SnapshotReader;
use crate::source_table::SourceTable;

const INCOMPLETE_PREFIX: &str = "_reparo_incomplete_";
const MAX_NAME_CHARS: usize = 64;
/// The most rows per batch sent to the sink. `MAX_BATCH_BYTES` may end a batch earlier.
const MAX_BATCH_ROWS: usize = 4000;
const MAX_BATCH_BYTES: usize = 4 << 20;
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// One table's copy, with its source, temporary and final names.
struct TableCopy {
    source: TableRef,
    incomplete: TableRef,
    complete: TableRef,
    /// The number of rows that the copy should have.
    rows: u64,
}

/// A row that changed between the target timestamp and the snapshot.
#[derive(Debug)]
pub struct RevertedRow {
    /// Its upstream table.
    pub table: TableRef,
    /// The row in the snapshot. `None`: it was deleted.
    pub present: Option<Row>,
    /// The row at the target timestamp. `None`: it did not exist.
    pub earlier: Option<Row>,
    /// The number of identical rows in a keyless table. Otherwise 1.
    pub copies: u64,
}

/// Where the copies go.
pub struct CopyTarget<'a> {
    /// The database.
    pub destination: &'a Destination,
    /// The databases that are renamed there.
    pub new_name: NewName<'a>,
    /// Connections that write in parallel.
    pub workers: usize,
    /// Rows in one statement.
    pub batch_rows: usize,
}

/// Writes the copies. The caller must ensure that no other process writes copies to the same
/// downstream.
pub struct CopyWriter {
    session: Session,
    queue: SinkQueue<CommitTs, ()>,
    /// Changes that wait for a full batch.
    pending: Vec<RowChange>,
    pending_bytes: usize,
    copies: Vec<TableCopy>,
    next_commit_ts: CommitTs,
    started_at: Instant,
    logged_at: Instant,
    written_rows: u64,
    expected_rows: u64,
}

fn copy_schema(target: &CopyTarget<'_>, source: &SourceTable) -> Arc<str> {
    let schema = &source.definition.schema;
    (target.new_name)(schema).unwrap_or_else(|| Arc::clone(schema))
}

/// Returns the names of the copies, as `db.table`. Writes nothing.
///
/// # Errors
/// [`Error::CopyExists`] if the downstream already has a table with one of these names. That table
/// may be the live table itself.
pub async fn copy_names(
    target: &CopyTarget<'_>,
    tables: &[SourceTable],
) -> Result<Vec<String>, Error> {
    let is_new_file = matches!(target.destination, Destination::Sqlite(path) if !path.exists());
    let mut session = if is_new_file {
        None
    } else {
        Some(Session::open(target.destination).await.map_err(Error::copy)?)
    };
    let mut names = Vec::new();
    for source in tables {
        let schema = &copy_schema(target, source);
        let table = &source.definition.table.name;
        if let Some(session) = &mut session
            && session.has_table(schema, table).await.map_err(Error::copy)?
        {
            return Err(Error::CopyExists { table: format!("{schema}.{table}") });
        }
        names.push(format!("{schema}.{table}"));
    }
    if let Some(session) = session {
        session.close().await;
    }
    Ok(names)
}

impl CopyWriter {
    /// Creates the empty copies. First drops any incomplete copies left by an interrupted run.
    pub async fn start(target: &CopyTarget<'_>, tables: &[SourceTable]) -> Result<Self, Error> {
        let destination = target.destination;
        let mut session = Session::open(destination).await.map_err(Error::copy)?;
        let mut mapper = TableMapper::open(destination, false).await?.translating_tables(false);
        let mut copies = Vec::new();
        for (number, source) in (1..).zip(tables) {
            let definition = &source.definition;
            let schema = &copy_schema(target, source);
            let with_name = |name: String| {
                let table = Table { id: TableId(number), name, ..(*definition.table).clone() };
                TableRef { schema: Arc::clone(schema), table: Arc::new(table) }
            };
            let name = &definition.table.name;
            // Check again under the lock: another run may have created the table since
            // `copy_names`.
            if session.has_table(schema, name).await.map_err(Error::copy)? {
                return Err(Error::CopyExists { table: format!("{schema}.{name}") });
            }
            let incomplete = with_name(incomplete_name(name));
            let quoted_name = session.quoted_table_name(schema, &incomplete.table.name);
            if !session.is_sqlite() {
                execute(
                    &mut session,
                    &format!("CREATE DATABASE IF NOT EXISTS {}", backtick(schema)),
                )
                .await?;
            }
            execute(&mut session, &format!("DROP TABLE IF EXISTS {quoted_name}")).await?;
            if !session.is_sqlite() {
                let statement =
                    copy_statement(&source.create_statement, &quoted_name).ok_or_else(|| {
                        let statement = source.create_statement.clone();
                        let why = "it has an unknown form".into();
                        Error::CopyNotCreated { statement, why }
                    })?;
                create_table(&mut mapper, statement).await?;
            }
            let complete = with_name(name.clone());
            copies.push(TableCopy { source: definition.clone(), incomplete, complete, rows: 0 });
        }
        mapper.close().await;
        let options = SinkOptions {
            workers: target.workers,
            batch_rows: target.batch_rows,
            keep_checkpoint: false,
            ..SinkOptions::default()
        };
        let sink = Sink::open(destination, options).await.map_err(Error::copy)?;
        let now = Instant::now();
        let mut writer = CopyWriter {
            session,
            queue: SinkQueue::new(sink, CommitTs::ZERO),
            pending: Vec::new(),
            pending_bytes: 0,
            copies,
            next_commit_ts: CommitTs::new(1),
            started_at: now,
            logged_at: now,
            written_rows: 0,
            expected_rows: tables.iter().map(|table| table.size.rows).sum(),
        };
        if writer.session.is_sqlite() {
            let created =
                writer.copies.iter().map(|copy| SchemaChange::CreateTable(copy.incomplete.clone()));
            let created = created.collect();
            writer.apply_ddl(created).await?;
        }
        Ok(writer)
    }

    /// Copies all rows of a table.
    pub async fn copy_rows(
        &mut self,
        source: &SourceTable,
        reader: &mut SnapshotReader,
    ) -> Result<(), Error> {
        let Some(copy) = self.copy_of(&source.definition) else { return Ok(()) };
        let table = copy.incomplete.clone();
        let mut rows = reader.rows(&source.definition);
        let mut row_count = 0;
        while let Some(row) = rows.next().await? {
            row_count += 1;
            self.push(
                row_size(&row),
                RowChange { table: table.clone(), kind: ChangeKind::Insert(row) },
            )
            .await?;
        }
        self.submit().await?;
        if let Some(copy) = self.copy_of(&source.definition) {
            copy.rows = row_count;
        }
        Ok(())
    }

    fn copy_of(&mut self, source: &TableRef) -> Option<&mut TableCopy> {
        let is_source = |copy: &&mut TableCopy| {
            copy.source.schema.is_same_name(&source.schema)
                && copy.source.table.name.is_same_name(&source.table.name)
        };
        self.copies.iter_mut().find(is_source)
    }

    /// Reverts changes of one table in its copy. Call [`CopyWriter::finish_rows`] before the first
    /// call, and pass all deletes before the other changes.
    pub async fn take_back(&mut self, changes: Vec<RevertedRow>) -> Result<(), Error> {
        let Some(definition) = changes.first().map(|change| change.table.clone()) else {
            return Ok(());
        };
        let Some(copy) = self.copy_of(&definition) else { return Ok(()) };
        // The changes refer to the source table. Redirect them to the incomplete copy.
        let table =
            Table { name: copy.incomplete.table.name.clone(), ..(*definition.table).clone() };
        let table = TableRef { schema: copy.incomplete.schema.clone(), table: Arc::new(table) };
        for change in &changes {
            match (&change.present, &change.earlier) {
                (None, Some(_)) => copy.rows += change.copies,
                (Some(_), None) => copy.rows = copy.rows.saturating_sub(change.copies),
                _ => {}
            }
        }
        for RevertedRow { present, earlier, copies, .. } in changes {
            let bytes = present.iter().chain(&earlier).map(row_size).sum::<usize>();
            let Some(kind) = change_kind(present, earlier) else { continue };
            let is_delete = |kind: &ChangeKind| matches!(kind, ChangeKind::Delete(_));
            // Submit the deletes first, because they free unique values that the following changes
            // need.
            if self.pending.last().is_some_and(|last| is_delete(&last.kind)) && !is_delete(&kind) {
                self.submit().await?;
            }
            for _ in 0..copies {
                self.push(bytes, RowChange { table: table.clone(), kind: kind.clone() }).await?;
            }
        }
        Ok(())
    }

    /// Verifies the row counts of the copies, and renames them to their final names. Returns the
    /// counts.
    ///
    /// # Errors
    /// [`Error::CopyIncomplete`] if a copy does not have all rows.
    pub async fn finish(mut self) -> Result<Vec<u64>, Error> {
        self.finish_rows().await?;
        for TableCopy { incomplete, complete, rows, .. } in &self.copies {
            let name = self.session.quoted_table_name(&incomplete.schema, &incomplete.table.name);
            let sql = format!("SELECT COUNT(*) FROM {name}");
            let found = self.session.fetch_number(&sql).await.map_err(Error::copy)?;
            if found != *rows {
                let table = format!("{}.{}", complete.schema, complete.table.name);
                return Err(Error::CopyIncomplete { table, expected: *rows, found });
            }
        }
        if self.session.is_sqlite() {
            let renames = self.copies.iter().map(|copy| {
                let before = copy.incomplete.clone();
                let after = copy.complete.clone();
                SchemaChange::RenameTable { before, after }
            });
            let renames = renames.collect();
            self.apply_ddl(renames).await?;
        } else {
            self.rename_all().await?;
        }
        self.queue.sink.close().await.map_err(Error::copy)?;
        self.session.close().await;
        Ok(self.copies.into_iter().map(|copy| copy.rows).collect())
    }

    /// Renames all copies on a server. Uses a single statement, so that an interrupted run renames
    /// all of them or none.
    async fn rename_all(&mut self) -> Result<(), Error> {
        let renames = self.copies.iter().map(|TableCopy { incomplete, complete, .. }| {
            let [from, to] = [incomplete, complete]
                .map(|table| self.session.quoted_table_name(&table.schema, &table.table.name));
            format!("{from} TO {to}")
        });
        let renames: Vec<String> = renames.collect();
        // Bypass the sink, which would not notice if somebody else had created a table with the
        // final name.
        match execute(&mut self.session, &format!("RENAME TABLE {}", renames.join(", "))).await {
            // TiDB before 5.0 renames only one table in a statement.
            Err(Error::CopyFailed { source }) if renames.len() > 1 && !source.is_retryable() => {
                for rename in renames {
                    execute(&mut self.session, &format!("RENAME TABLE {rename}")).await?;
                }
                Ok(())
            }
            result => result,
        }
    }

    async fn push(&mut self, bytes: usize, change: RowChange) -> Result<(), Error> {
        self.pending.push(change);
        self.pending_bytes += bytes;
        if self.pending.len() >= MAX_BATCH_ROWS || self.pending_bytes >= MAX_BATCH_BYTES {
            self.submit().await
        } else {
            Ok(())
        }
    }

    /// Submits the pending changes, without waiting for them to be durable. Waits while the sink is
    /// full.
    async fn submit(&mut self) -> Result<(), Error> {
        let changes = std::mem::take(&mut self.pending);
        self.pending_bytes = 0;
        if changes.is_empty() {
            return Ok(());
        }
        self.written_rows += changes.len() as u64;
        let commit_ts = self.take_commit_ts();
        let event = Event::Transaction(Transaction {
            start_ts: StartTs::new(commit_ts.raw()),
            commit_ts,
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes,
        });
        self.queue.wait_for_room().await.map_err(Error::copy)?;
        self.queue.submit(vec![event], commit_ts, ()).await.map_err(Error::copy)?;
        if self.logged_at.elapsed() >= LOG_INTERVAL {
            self.logged_at = Instant::now();
            self.log_progress();
        }
        Ok(())
    }

    /// Makes up the next commit_ts, because the sink needs one for each event.
    fn take_commit_ts(&mut self) -> CommitTs {
        let commit_ts = self.next_commit_ts;
        self.next_commit_ts = commit_ts.ts().next().into();
        commit_ts
    }

    fn log_progress(&self) {
        let written = self.written_rows;
        let expected = self.expected_rows.max(self.written_rows);
        let left = time_left(self.started_at.elapsed(), written, expected);
        tracing::info!("{written} of about {expected} rows are written{left}");
    }

    /// Waits until all rows so far are durable.
    pub async fn finish_rows(&mut self) -> Result<(), Error> {
        self.submit().await?;
        self.queue.wait_until(0).await.map(drop).map_err(Error::copy)
    }

    async fn apply_ddl(&mut self, changes: Vec<SchemaChange>) -> Result<(), Error> {
        let ddl = ddl_of(self.take_commit_ts(), changes);
        self.queue.sink.apply(vec![Event::Ddl(ddl)]).await.map_err(Error::copy)
    }
}

/// Runs a DDL in the destination.
async fn execute(session: &mut Session, sql: &str) -> Result<(), Error> {
    match session.execute_ddl(None, sql, false).await.map_err(Error::copy)? {
        StatementOutcome::Done => Ok(()),
        StatementOutcome::AlreadyDone(why)
        | StatementOutcome::Unsupported(why)
        | StatementOutcome::HasPrimaryKey(why)
        | StatementOutcome::NoPartition(why) => {
            Err(Error::CopyNotCreated { statement: sql.to_owned(), why })
        }
    }
}

async fn create_table(mapper: &mut TableMapper, query: String) -> Result<(), Error> {
    match mapper.run_ddl(&Ddl { query, ..ddl_of(CommitTs::ZERO, Vec::new()) }, false).await {
        Err(MapperError::DdlFailed { statement, why, .. }) => {
            Err(Error::CopyNotCreated { statement, why })
        }
        Err(MapperError::Sink { source, .. }) => Err(Error::copy(source)),
        result => Ok(result?),
    }
}

/// Returns the name that the copy of a table has until it is complete.
fn incomplete_name(table: &str) -> String {
    let name = format!("{INCOMPLETE_PREFIX}{table}");
    if name.chars().count() <= MAX_NAME_CHARS {
        return name;
    }
    let digest = hex::encode(&Sha256::digest(table)[..12]);
    format!("{INCOMPLETE_PREFIX}{digest}")
}

/// Returns the change that reverts a row from `present` to `earlier`. Columns that were added later
/// keep their present values.
fn change_kind(present: Option<Row>, earlier: Option<Row>) -> Option<ChangeKind> {
    Some(match (present, earlier) {
        (Some(present), Some(earlier)) => {
            let after: Row = earlier
                .into_iter()
                .zip(&present)
                .map(|(old, now)| old.or_else(|| now.clone()))
                .collect();
            ChangeKind::Update { before: present, after }
        }
        (Some(present), None) => ChangeKind::Delete(present),
        (None, earlier) => ChangeKind::Insert(earlier?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_copies_have_short_names_of_their_own() {
        assert_eq!(incomplete_name("orders"), "_reparo_incomplete_orders");
        let long = |last: &str| incomplete_name(&format!("{}{last}", "x".repeat(63)));
        assert!(long("a").len() <= MAX_NAME_CHARS && long("a") != long("b"));
    }
}
