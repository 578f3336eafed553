//! Applies events to a SQLite file.
//!
//! Each call of `apply` is one transaction, which also saves the position, so each event is applied
//! exactly once, including DDL and rows of keyless tables. With `late_rows`, rows of tables with a
//! key may be applied again. If the caller copies tables, each DDL has a transaction of its own.

use std::path::Path;
use std::time::Duration;

use binlog_catalog::{Ddl, Event, SchemaChange, TableRef, Transaction};
use binlog_sql_client::DbKind;
use binlog_sql_client::literal::sqlite_text;
use binlog_sql_client::names::{double_quote, sqlite_table, sqlite_table_name};
use binlog_types::{CommitTs, JobId, TableId};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection, SqliteJournalMode, SqliteSynchronous};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection as _, Row as _};

use super::differences::{Differences, definition_doubt};
use super::state::SavedState;
use super::{rows, statements};
use crate::ddl;
use crate::ddl::dialect::Dialect;
use crate::ddl::doubts::NewTable;
use crate::ddl::recycle_bin::{self, BinContents};
use crate::dml::batch::{Batch, split_at_table_changes};
use crate::doubts::Doubts;
use crate::position::RowProgress;
use crate::refusal::is_refusal;
use crate::sql::layout::Layout;
use crate::sql::names::Syntax;
use crate::warn_once::WarnOnce;
use crate::{Checkpoint, Error, ErrorLocation, RecycleBin, SinkOptions, saved_tables};

#[derive(Debug)]
pub(crate) struct SqliteSink {
    connection: SqliteConnection,
    dialect: Dialect,
    doubts: Doubts,
    saved_state: Option<SavedState>,
    checkpoint_schema: String,
    warnings: WarnOnce,
    recycle_bin: BinContents,
    /// See [`SinkOptions::late_rows`].
    late_rows: bool,
    /// See [`SinkOptions::guards_own_rows`].
    guards_own_rows: bool,
    differences: Differences,
    /// Whether the suspect flag for a new table must be saved once the transaction frees the file.
    has_unsaved_doubt: bool,
}

impl SqliteSink {
    pub(crate) async fn open(
        path: &Path,
        options: SinkOptions,
        doubts: Doubts,
    ) -> Result<Self, Error> {
        let settings = SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            // In WAL mode, NORMAL does not sync at COMMIT, so acknowledged events could be lost.
            .synchronous(SqliteSynchronous::Full)
            .foreign_keys(false)
            .busy_timeout(Duration::from_secs(30))
            .disable_statement_logging();
        let connect_error = |source| binlog_sql_client::Error::Connect {
            destination: path.display().to_string(),
            source,
        };
        let mut connection = settings.connect().await.map_err(connect_error)?;
        let saved_state = if options.keep_checkpoint {
            let schema = &options.checkpoint_schema;
            let late_rows = options.late_rows;
            Some(SavedState::open(&mut connection, schema, options.cluster_id, late_rows).await?)
        } else {
            None
        };
        let recycle_bin = open_recycle_bin(&mut connection, options.recycle_bin).await?;
        let mut dialect = Dialect::sqlite();
        dialect.expects_repairs = options.expects_repairs;
        Ok(SqliteSink {
            recycle_bin,
            connection,
            dialect,
            doubts,
            saved_state,
            checkpoint_schema: options.checkpoint_schema,
            warnings: WarnOnce::default(),
            late_rows: options.late_rows,
            guards_own_rows: options.guards_own_rows,
            differences: Differences::default(),
            has_unsaved_doubt: false,
        })
    }

    pub(crate) fn expect_recovery(&mut self, tables: Vec<TableId>) {
        self.recycle_bin.expect_recovery(tables);
    }

    pub(crate) fn checkpoint(&self) -> Option<Checkpoint> {
        self.saved_state.as_ref()?.checkpoint
    }

    /// See [`Sink::begun_jobs`](crate::Sink::begun_jobs).
    pub(crate) fn begun_jobs(&self) -> &[JobId] {
        self.saved_state.as_ref().map_or(&[], |state| &state.applied_jobs)
    }

    /// The progress of earlier runs and of this one.
    pub(crate) fn applied_progress(&self) -> RowProgress {
        self.saved_state.as_ref().map(|state| state.applied_progress).unwrap_or_default()
    }

    pub(crate) async fn save_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), Error> {
        match &mut self.saved_state {
            Some(state) => state.save_checkpoint(&mut self.connection, checkpoint).await,
            None => Ok(()),
        }
    }

    pub(crate) async fn apply(&mut self, events: &[Event]) -> Result<(), Error> {
        if !self.commits_each_ddl() {
            self.commit_new_events(events).await?;
            return if std::mem::take(&mut self.has_unsaved_doubt) {
                self.doubts.save().await
            } else {
                Ok(())
            };
        }
        // Tables are quarantined by name, so a rollback must not undo an earlier rename.
        let has_rows = |event: &Event| matches!(event, Event::Transaction(_));
        let groups: Vec<&[Event]> = events.chunk_by(|a, b| has_rows(a) && has_rows(b)).collect();
        for group in groups {
            if let [event @ Event::Ddl(ddl)] = group {
                self.commit_ddl_or_quarantine(event, ddl).await?;
                continue;
            }
            while let Err(error) = self.commit_new_events(group).await {
                self.doubts.quarantine_for_rows(error).await?;
            }
        }
        Ok(())
    }

    fn commits_each_ddl(&self) -> bool {
        self.dialect.expects_repairs || self.doubts.may_leave_out_rows()
    }

    async fn commit_ddl_or_quarantine(&mut self, event: &Event, ddl: &Ddl) -> Result<(), Error> {
        self.look_for_earlier_rows(event, ddl).await?;
        self.doubts.save().await?;
        if let Err(error) = self.commit_new_events(std::slice::from_ref(event)).await {
            self.doubts.quarantine_for_ddl(ddl, error).await?;
            return self.commit(&[], RowProgress::after(event)).await;
        }
        // Do this also for a DDL of an earlier run, which may have been killed right here.
        self.doubts.move_refusals(ddl);
        self.doubts.save().await
    }

    /// See [`NewTable`].
    async fn look_for_earlier_rows(&mut self, event: &Event, ddl: &Ddl) -> Result<(), Error> {
        let is_new = RowProgress::after(event) > self.applied_progress()
            && !self.begun_jobs().contains(&ddl.job_id)
            && !self.doubts.may_be_inherited(ddl);
        if self.saved_state.is_none() || !is_new {
            return Ok(());
        }
        for table in NewTable::all_of(ddl, Syntax::Sqlite) {
            let query = table.query.clone();
            match sqlx::raw_sql(AssertSqlSafe(query)).fetch_all(&mut self.connection).await {
                Ok(rows) if rows.is_empty() => {
                    let doubt = definition_doubt(&mut self.connection, &table).await;
                    if let Some(doubt) = doubt.map_err(Error::cannot("read a definition"))? {
                        self.doubts.add(doubt);
                        self.has_unsaved_doubt = true;
                    }
                }
                Ok(_) => {
                    if table.must_be_saved && self.dialect.expects_repairs {
                        self.save_earlier_rows(&table).await?;
                    }
                    self.doubts.add(table.doubt);
                    self.has_unsaved_doubt = true;
                }
                Err(error) if is_refusal(&error) => {}
                Err(error) => return Err(Error::cannot("look for rows in a new table")(error)),
            }
        }
        Ok(())
    }

    async fn save_earlier_rows(&mut self, table: &NewTable) -> Result<(), Error> {
        let name = saved_tables::name_of_copy(&table.name.table);
        let copy = sqlite_table(&self.checkpoint_schema, &name);
        let sql =
            format!("CREATE TABLE {copy} AS SELECT * FROM {}", table.name.quoted(Syntax::Sqlite));
        let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut self.connection).await;
        result.map_err(|error| table.not_saved(error))?;
        table.log_saved(&copy);
        Ok(())
    }

    /// Applies the events that no earlier run has applied, in one transaction.
    async fn commit_new_events(&mut self, events: &[Event]) -> Result<(), Error> {
        let applied = self.applied_progress();
        // Late rows may be older than the progress. `write_rows` skips the ones that are already
        // applied.
        let may_be_late = |event: &Event| match event {
            Event::Transaction(_) => self.late_rows,
            // A CREATE that has moved before its rows may follow other records of their commit_ts.
            Event::Ddl(ddl) => {
                ddl.commit_ts == applied.record.commit_ts
                    && matches!(&ddl.changes[..], [SchemaChange::CreateTable(new)] if !new.table.foreign_keys.is_empty())
            }
        };
        let is_new = |event: &&Event| {
            self.saved_state.is_none() || RowProgress::after(event) > applied || may_be_late(event)
        };
        let events: Vec<&Event> = events.iter().filter(is_new).collect();
        let Some(last) = events.iter().map(|event| RowProgress::after(event)).max() else {
            return Ok(());
        };
        self.commit(&events, last.max(applied)).await
    }

    async fn commit(&mut self, events: &[&Event], progress: RowProgress) -> Result<(), Error> {
        self.run_control_statement("BEGIN IMMEDIATE").await?;
        let mut result = self.apply_events(events).await;
        if result.is_ok()
            && let Some(state) = &mut self.saved_state
        {
            result = state.save_progress(&mut self.connection, progress).await;
        }
        if result.is_ok() {
            result = self.run_control_statement("COMMIT").await;
        }
        match result {
            Ok(()) => {
                if let Some(state) = &mut self.saved_state {
                    state.applied_progress = progress;
                }
                Ok(())
            }
            Err(error) => {
                // Fails if SQLite has already rolled back.
                let _ = self.run_control_statement("ROLLBACK").await;
                // The rollback may have taken a schema version back.
                self.differences = Differences::default();
                Err(error)
            }
        }
    }

    async fn run_control_statement(&mut self, sql: &'static str) -> Result<(), Error> {
        let result = sqlx::raw_sql(sql).execute(&mut self.connection).await;
        result.map(drop).map_err(Error::cannot("begin or end a transaction"))
    }

    async fn apply_events(&mut self, events: &[&Event]) -> Result<(), Error> {
        let mut transactions: Vec<&Transaction> = Vec::new();
        for event in events {
            match event {
                Event::Transaction(txn) => transactions.push(txn),
                Event::Ddl(ddl) if self.begun_jobs().contains(&ddl.job_id) => {}
                Event::Ddl(ddl) => {
                    self.write_rows(std::mem::take(&mut transactions)).await?;
                    if !self.commits_each_ddl() {
                        self.look_for_earlier_rows(event, ddl).await?;
                    }
                    self.apply_ddl(ddl).await?;
                }
            }
        }
        self.write_rows(transactions).await
    }

    async fn apply_ddl(&mut self, ddl: &Ddl) -> Result<(), Error> {
        for (id, name) in self.recycle_bin.expired(ddl.commit_ts) {
            let sql = format!("DROP TABLE IF EXISTS {}", name.quoted(Syntax::Sqlite));
            let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut self.connection).await;
            result.map_err(Error::cannot("empty the recycle bin"))?;
            self.recycle_bin.forget(id);
        }
        let planned = ddl::plan(&self.dialect, ddl, &self.recycle_bin, false, &mut self.warnings)?;
        let has_quarantined_table = ddl
            .changes
            .iter()
            .flat_map(SchemaChange::tables)
            .any(|table| self.doubts.is_quarantined(&table.schema, &table.table.name));
        statements::run(&mut self.connection, planned, has_quarantined_table).await?;
        for change in &ddl.changes {
            if let SchemaChange::DropDatabase { database, .. } = change {
                self.drop_remaining_tables(&database.name, ddl.commit_ts).await?;
            }
            self.recycle_bin.apply(change, ddl.commit_ts);
        }
        match &self.saved_state {
            Some(state) => state.save_applied_ddl(&mut self.connection, ddl).await,
            None => Ok(()),
        }
    }

    /// Drops the remaining tables of a dropped database. The DDL may not list them all, because the
    /// program may not know tables created before it started reading the stream.
    async fn drop_remaining_tables(
        &mut self,
        database: &str,
        commit_ts: CommitTs,
    ) -> Result<(), Error> {
        let prefix = sqlite_text(&sqlite_table_name(database, ""));
        let sql = format!(
            "SELECT name FROM sqlite_master WHERE type = 'table' AND substr(name, 1, \
             length({prefix})) = {prefix}"
        );
        let sink_error = Error::cannot("look for the tables of a dropped database");
        let rows = sqlx::raw_sql(AssertSqlSafe(sql))
            .fetch_all(&mut self.connection)
            .await
            .map_err(&sink_error)?;
        for row in rows {
            let name: String = row.try_get(0).map_err(&sink_error)?;
            let sql = format!("DROP TABLE {}", double_quote(&name));
            let location =
                ErrorLocation { schema: database.into(), table: String::new(), commit_ts };
            let result =
                sqlx::raw_sql(AssertSqlSafe(sql.clone())).execute(&mut self.connection).await;
            result.map_err(|source| Error::statement(&location, &sql, source))?;
        }
        Ok(())
    }

    async fn write_rows(&mut self, transactions: Vec<&Transaction>) -> Result<(), Error> {
        // An earlier run may have applied some rows of the first transaction, if that run split it
        // into different chunks.
        let saved_state = self.saved_state.as_ref();
        let applied = saved_state.map(|state| state.applied_progress).unwrap_or_default();
        let has_quarantined_tables = self.doubts.has_quarantined_tables();
        for transactions in split_at_table_changes(transactions) {
            let is_left_out = |table: &TableRef, record| {
                saved_state.is_some_and(|state| state.is_applied(table, record))
                    || (has_quarantined_tables
                        && self.doubts.is_quarantined(&table.schema, &table.table.name))
            };
            if self.guards_own_rows {
                let read = self.differences.read(&mut self.connection, &transactions).await;
                read.map_err(Error::cannot("read the downstream's indexes"))?;
            }
            let layout_of = |table: &_| {
                Layout::for_destination(table, &self.differences.of(table))
                    .with_kind(DbKind::Sqlite)
            };
            let batch = Batch::new(transactions, applied, is_left_out, layout_of)?;
            rows::apply_batch(&mut self.connection, &self.doubts, &batch).await?;
        }
        Ok(())
    }

    pub(crate) async fn close(self) -> Result<(), Error> {
        self.connection.close().await.map_err(Error::cannot("close the file"))
    }
}

async fn open_recycle_bin(
    connection: &mut SqliteConnection,
    policy: RecycleBin,
) -> Result<BinContents, Error> {
    let prefix = sqlite_table_name(recycle_bin::BIN_SCHEMA, "");
    let sink_error = Error::cannot("look into the recycle bin");
    let sql = "SELECT name FROM sqlite_master WHERE type = 'table'";
    let rows = sqlx::raw_sql(sql).fetch_all(connection).await.map_err(&sink_error)?;
    let names: Vec<String> =
        rows.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>().map_err(&sink_error)?;
    Ok(BinContents::new(policy, names.iter().filter_map(|name| name.strip_prefix(prefix.as_str()))))
}
