//! Applies events to a MySQL, MariaDB or TiDB server: plans jobs, and dispatches them to several
//! connections.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::meta::job_type;
use binlog_catalog::{Ddl, Event, SchemaChange, SequenceValue, Table, Transaction};
use binlog_sql_client::MySqlDestination;
use binlog_sql_client::error_class::{ErrorClass, classify};
use binlog_sql_client::server_identity::ServerInstance;
use binlog_types::{CommitTs, JobId, RecordId, TableId};

use crate::ddl::dialect::Dialect;
use crate::ddl::doubts::UncheckedExchange;
use crate::ddl::partition::sort_key::AmbiguousKeys;
use crate::ddl::recycle_bin::BinContents;
use crate::ddl::scope::DdlScope;
use crate::mysql::session::columns::DestinationColumns;
use crate::mysql::session::free_connections;
use crate::mysql::session::server::Server;
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::Intent;
use crate::mysql::tables::state::SavedState;
use crate::mysql::tables::{loopback, recycle_bin};
use crate::mysql::unfinished::{Submission, UnfinishedEvents};
use crate::mysql::work::ddl::DdlRun;
use crate::mysql::work::job::{Job, PlannedJob};
use crate::mysql::work::large::LargeTransaction;
use crate::mysql::work::pipeline::{Order, Pipeline};
use crate::mysql::work::row_statement::{OnDuplicate, RowStatement};
use crate::position::{RowProgress, record_of};
use crate::schedule::Claim;
use crate::sql::names::{Syntax, TableName};
use crate::warn_once::WarnOnce;
use crate::{Checkpoint, Doubts, Error, ErrorLocation, SinkOptions};

#[derive(Debug)]
pub(crate) struct MySqlSink {
    destination: MySqlDestination,
    pub(super) options: SinkOptions,
    pub(super) server: Server,
    instance: Arc<ServerInstance>,
    /// Runs all statements that are not part of a job.
    pub(super) main_connection: Connection,
    pub(super) pipeline: Pipeline,
    /// Checkpoint, progress and intents. `None`: the sink saves nothing.
    pub(crate) saved_state: Option<SavedState>,
    /// A comment in each row statement. If this run crashes, the next one finds its statements by
    /// the comment.
    pub(super) run_comment: String,
    /// The definition that each table had in its last event.
    pub(super) known_definitions: HashMap<TableName, Arc<Table>>,
    warnings: WarnOnce,
    recycle_bin: BinContents,
    pub(super) destination_columns: DestinationColumns,
    pub(super) unfinished: UnfinishedEvents,
    /// With whole transactions: the events of the last commit_ts, while more of them may follow.
    pub(super) held: Vec<Event>,
    /// With whole transactions: the one that has begun, and lacks chunks.
    pub(super) open_large: Option<LargeTransaction>,
    /// The highest commit_ts of the submitted events.
    highest_submitted: CommitTs,
}

impl MySqlSink {
    pub(crate) async fn open(
        destination: &MySqlDestination,
        mut options: SinkOptions,
        doubts: Doubts,
    ) -> Result<Self, Error> {
        options.workers = if options.keep_transactions_whole { 1 } else { options.workers.max(1) };
        options.batch_rows = options.batch_rows.max(1);
        let mut main_connection =
            Connection { doubts: doubts.clone(), ..Connection::new(destination) };
        let main = &mut main_connection;
        let mut server = Server::detect(main).await?;
        server.dialect.compares_bytes = options.source_compares_bytes;
        server.dialect.has_plain_zoned_columns = true;
        server.dialect.expects_repairs = options.expects_repairs;
        options.workers = free_connections::limit_workers(main, options.workers).await?;
        if let Some(marks) = options.loopback_marks {
            loopback::create_mark_table(main, marks, options.workers).await?;
        }
        let instance = main
            .pin_server(options.keep_checkpoint)
            .await
            .map_err(Error::cannot("identify the server"))?;
        let saved_state = if options.keep_checkpoint {
            Some(SavedState::open(main, &options).await?)
        } else {
            None
        };
        let recycle_bin = recycle_bin::open(main, &server, options.recycle_bin.clone()).await?;
        let run_comment = saved_state
            .as_ref()
            .map(|state| state.sink_tables.run_comment.clone())
            .unwrap_or_default();
        let pipeline = open_pipeline(
            destination,
            &options,
            &server,
            &instance,
            saved_state.as_ref(),
            &doubts,
            0,
        );
        tracing::info!(
            destination = %destination, server = server.version, dialect = server.dialect.name(),
            "opened the downstream"
        );
        Ok(MySqlSink {
            destination: destination.clone(),
            destination_columns: DestinationColumns::new(&options),
            options,
            server,
            instance,
            main_connection,
            pipeline,
            run_comment,
            saved_state,
            known_definitions: HashMap::new(),
            warnings: WarnOnce::default(),
            recycle_bin,
            unfinished: UnfinishedEvents::default(),
            held: Vec::new(),
            open_large: None,
            highest_submitted: CommitTs::ZERO,
        })
    }

    /// Starts a pipeline whose first ticket follows `last_ticket`.
    pub(super) fn start_pipeline(&self, last_ticket: u64) -> Pipeline {
        let saved_state = self.saved_state.as_ref();
        open_pipeline(
            &self.destination,
            &self.options,
            &self.server,
            &self.instance,
            saved_state,
            &self.main_connection.doubts,
            last_ticket,
        )
    }

    pub(crate) fn expect_recovery(&mut self, tables: Vec<TableId>) {
        self.recycle_bin.expect_recovery(tables);
    }

    pub(crate) fn reread_tables(&mut self) {
        self.destination_columns.forget_all();
    }

    pub(crate) fn checkpoint(&self) -> Option<Checkpoint> {
        self.saved_state.as_ref()?.checkpoint
    }

    /// See [`Sink::begun_jobs`](crate::Sink::begun_jobs).
    pub(crate) fn begun_jobs(&self) -> Vec<JobId> {
        self.saved_state.iter().flat_map(|state| state.begun_jobs.keys().copied()).collect()
    }

    /// See [`Sink::finished_jobs`](crate::Sink::finished_jobs).
    pub(crate) fn finished_jobs(&self) -> Vec<JobId> {
        self.saved_state.iter().flat_map(SavedState::finished_jobs).collect()
    }

    /// The row progress that earlier runs made beyond the checkpoint.
    pub(crate) fn earlier_progress(&self) -> RowProgress {
        self.saved_state.as_ref().map(|state| state.earlier_progress).unwrap_or_default()
    }

    /// Saves the checkpoint. For a TiDB destination, also records the destination's current
    /// timestamp, about once a minute. This is possible only while the destination contains exactly
    /// the events up to the checkpoint.
    pub(crate) async fn save_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), Error> {
        let equals_source = self.records_destination_time()
            && self.pipeline.unfinished_jobs() == 0
            && self.highest_submitted <= checkpoint.commit_ts;
        let Some(state) = &mut self.saved_state else { return Ok(()) };
        state.save(&mut self.main_connection, checkpoint, equals_source).await
    }

    fn records_destination_time(&self) -> bool {
        let is_behind_an_earlier_run = self.saved_state.as_ref().is_some_and(|state| {
            let reached =
                self.highest_submitted.max(state.checkpoint.unwrap_or_default().commit_ts);
            reached < state.consistent_from().max(state.earlier_progress.record.commit_ts)
        });
        self.server.dialect.is_tidb()
            && !is_behind_an_earlier_run
            && !self.main_connection.doubts.has_quarantined_tables()
    }

    /// Advances a sequence to the source's value. SETVAL never moves a sequence backwards.
    pub(crate) async fn raise_sequence(
        &mut self,
        SequenceValue { sequence, value, .. }: &SequenceValue,
    ) -> Result<(), Error> {
        let name = TableName::of(sequence).quoted(Syntax::MySql);
        if !self.server.dialect.kind.has_sequences() {
            return Ok(());
        }
        match self.main_connection.fetch(&format!("SELECT SETVAL({name}, {value})")).await {
            // A later DDL may have dropped the sequence.
            Err(error) if classify(&error) == ErrorClass::Permanent => {
                self.warnings
                    .report(format!("sequence {name} does not follow the upstream: {error}"));
                Ok(())
            }
            result => result.map(drop).map_err(Error::cannot("set a sequence")),
        }
    }

    /// Whether to hold back new events until all jobs have finished, because the next checkpoint
    /// needs the destination's timestamp (see [`MySqlSink::save_checkpoint`]).
    fn must_finish_all_jobs(&self) -> bool {
        let Some(state) = &self.saved_state else { return false };
        let saved = state.checkpoint.map_or(CommitTs::ZERO, |c| c.commit_ts);
        // With late rows, the destination seldom equals the source.
        let may_equal_source = self.records_destination_time() && !self.options.late_rows;
        may_equal_source && self.highest_submitted > saved && state.wants_destination_time()
    }

    pub(crate) fn dialect(&self) -> &Dialect {
        &self.server.dialect
    }

    pub(crate) fn has_room(&self) -> bool {
        self.pipeline.has_room() && !self.must_finish_all_jobs()
    }

    pub(crate) fn unfinished_jobs(&self) -> usize {
        self.pipeline.unfinished_jobs()
    }

    pub(crate) async fn wait_for_progress(&mut self) -> Result<u64, Error> {
        loop {
            self.repeat_if_scheduled().await?;
            match self.pipeline.wait_for_progress().await {
                Ok(ticket) => {
                    self.unfinished.remove_durable(ticket);
                    return Ok(ticket);
                }
                Err(error) => self.schedule_repeat(error)?,
            }
        }
    }

    pub(crate) async fn submit(
        &mut self,
        events: Vec<Event>,
        complete_through: CommitTs,
    ) -> Result<u64, Error> {
        self.repeat_if_scheduled().await?;
        let events = self.hold_back_incomplete(events, complete_through);
        let continues = self.open_large.as_ref().map(|large| large.location.commit_ts);
        let ticket = self.submit_events(&events, complete_through).await?;
        self.keep_until_durable(Submission {
            ticket,
            events: Arc::new(events),
            complete_through,
            continues,
        });
        Ok(ticket)
    }

    /// Plans and submits events. Returns the last of their tickets.
    pub(super) async fn submit_events(
        &mut self,
        events: &[Event],
        complete_through: CommitTs,
    ) -> Result<u64, Error> {
        let mut last_ticket = None;
        // Plan each DDL together with the rows before it. The rows after it may need to know its
        // new columns.
        for events in events.split_inclusive(|event| matches!(event, Event::Ddl(_))) {
            self.destination_columns
                .read_tables(&mut self.main_connection, &self.pipeline, events)
                .await?;
            let ticket = self.plan_and_submit(events)?;
            if let Some(Event::Ddl(ddl)) = events.last() {
                let may_be_applied = self.earlier_intent(ddl).is_some() || self.is_unsure(ddl);
                self.destination_columns.apply_ddl(ddl, may_be_applied, ticket);
            }
            last_ticket = Some(ticket);
        }
        if self.options.keep_transactions_whole {
            // This takes a ticket even without a job, so that repeated events get the same ones.
            let commit = self.end_large(complete_through);
            return self.pipeline.submit(Vec::from_iter(commit));
        }
        last_ticket.map_or_else(|| self.plan_and_submit(&[]), Ok)
    }

    fn plan_and_submit(&mut self, events: &[Event]) -> Result<u64, Error> {
        let mut jobs = Vec::new();
        let mut transactions: Vec<&Transaction> = Vec::new();
        for event in events {
            self.highest_submitted = self.highest_submitted.max(event.commit_ts());
            match event {
                Event::Transaction(txn) => transactions.push(txn),
                Event::Ddl(ddl) => {
                    self.plan_transactions(std::mem::take(&mut transactions), &mut jobs)?;
                    jobs.extend(self.end_large(CommitTs::MAX));
                    self.plan_ddl(ddl, record_of(event), &mut jobs)?;
                }
            }
        }
        self.plan_transactions(transactions, &mut jobs)?;
        self.pipeline.submit(jobs)
    }

    fn plan_transactions(
        &mut self,
        transactions: Vec<&Transaction>,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        if self.options.keep_transactions_whole {
            self.plan_whole(transactions, jobs)
        } else {
            self.plan_rows(transactions, jobs)
        }
    }

    /// Returns how far an earlier run applied a DDL. `None`: no earlier run started it.
    fn earlier_intent(&self, ddl: &Ddl) -> Option<Intent> {
        self.saved_state.as_ref().and_then(|state| state.earlier_intent(ddl))
    }

    /// Whether another drainer may have applied the DDL.
    fn is_unsure(&self, ddl: &Ddl) -> bool {
        self.saved_state.as_ref().is_some_and(|state| ddl.commit_ts <= state.unsure_through)
    }

    fn plan_ddl(
        &mut self,
        ddl: &Ddl,
        record: RecordId,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        let mut earlier_intent = self.earlier_intent(ddl);
        let record = earlier_intent.map_or(record, |intent| intent.record);
        let unsure = self.is_unsure(ddl);
        if earlier_intent.is_some_and(|intent| intent.is_done) {
            return Ok(());
        }
        if ddl.job_type == job_type::CREATE_TABLES
            && let Some(intent) = &mut earlier_intent
        {
            // Start over: an earlier release may have run the statements in another order. They are
            // idempotent.
            intent.finished_statements = 0;
        }
        // After a restart, an early index drop may be emitted again, ahead of a different record.
        // Skip it if a later DDL of the table has finished, because the index name may now refer to
        // a new index.
        let is_outdated = |change: &SchemaChange| {
            let SchemaChange::AlterTable { before, .. } = change else { return false };
            self.saved_state.as_ref().is_some_and(|s| s.done_ddls.has_later_ddl_of(before, record))
        };
        if ddl.early_index_drop && ddl.changes.iter().all(is_outdated) {
            return Ok(());
        }
        self.drop_expired(ddl.commit_ts, jobs);
        let may_have_run = earlier_intent.is_some() || unsure;
        let dialect = &self.server.dialect;
        let statements =
            crate::ddl::plan(dialect, ddl, &self.recycle_bin, may_have_run, &mut self.warnings)?;
        for text in self.warnings.take_omissions() {
            self.main_connection.doubts.add_omission(text);
        }
        let mut scope = DdlScope::of(ddl, dialect.kind);
        for change in &ddl.changes {
            for name in self.recycle_bin.apply(change, ddl.commit_ts) {
                scope.add_table_name(&name.schema, &name.table);
            }
        }
        if statements.is_empty() {
            return Ok(());
        }
        let claim = scope.claim();
        let ddl_run = DdlRun {
            record,
            ddl: Box::new(ddl.clone()),
            statements,
            // This cannot fail, because a scope only has names.
            scope: serde_json::to_string(&scope).unwrap_or_default(),
            earlier_intent,
            unsure,
            skip_missing_objects: self.options.skip_ddl_of_missing_objects,
            kind: dialect.kind,
            compares_bytes: dialect.compares_bytes,
            unchecked_exchange: UncheckedExchange::of(ddl, dialect),
            ambiguous_keys: AmbiguousKeys::of(ddl, dialect),
        };
        if let Some(state) = &mut self.saved_state {
            state.expect_intent();
        }
        jobs.push((Job::Ddl(ddl_run), claim));
        Ok(())
    }

    /// Plans to drop the tables that have been in the recycle bin for too long.
    fn drop_expired(&mut self, now: CommitTs, jobs: &mut Vec<PlannedJob>) {
        for (id, name) in self.recycle_bin.expired(now) {
            let sql = Arc::new(format!("DROP TABLE IF EXISTS {}", name.quoted(Syntax::MySql)));
            let schema = Arc::clone(&name.schema);
            let table = name.table.to_string();
            let location = ErrorLocation { schema, table, commit_ts: now };
            let claim = Claim::Tables(vec![name]);
            let drop =
                RowStatement { sql, location, on_duplicate: OnDuplicate::Error, deleted_rows: 0 };
            jobs.push((Job::Rows(drop), claim));
            self.recycle_bin.forget(id);
        }
    }

    pub(crate) async fn close(mut self) {
        self.pipeline.close().await;
        if let Some(marks) = self.options.loopback_marks {
            loopback::delete_marks(&mut self.main_connection, marks).await;
        }
        if let Some(state) = self.saved_state {
            state.close(&mut self.main_connection).await;
        }
        self.main_connection.close().await;
    }
}

fn open_pipeline(
    destination: &MySqlDestination,
    options: &SinkOptions,
    server: &Server,
    instance: &Arc<ServerInstance>,
    saved_state: Option<&SavedState>,
    doubts: &Doubts,
    last_ticket: u64,
) -> Pipeline {
    let workers = (0..options.workers).map(|id| {
        let mark = options.loopback_marks.map(|marks| loopback::update_mark_statement(marks, id));
        let inner = binlog_sql_client::connection::Connection::for_rows(
            destination,
            Arc::clone(instance),
            mark,
            options.observer.clone(),
        )
        .of_writer(saved_state.map(|state| Arc::clone(&state.writer)))
        .with_fence(saved_state.and_then(|state| state.fence_statements.get(id).cloned()));
        Connection { inner, doubts: doubts.clone() }
    });
    let order = if options.keep_transactions_whole {
        Order::Serial { max_allowed_packet: server.max_packet_bytes }
    } else {
        Order::ByClaims
    };
    Pipeline::start(
        workers.collect(),
        order,
        saved_state.map(|state| &state.sink_tables),
        last_ticket,
    )
}
