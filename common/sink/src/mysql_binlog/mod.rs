//! Writes events as a MySQL binlog. docs/design/mysql-binlog.md explains the numbering.
//!
//! This file turns each transaction, and each statement of a DDL, into a *group*: the events of one
//! GTID. `rows` encodes the row events, with the definitions in `tables` and the rows that `images`
//! completes. `dependencies` determines which transactions a replica may apply in parallel. `state`
//! saves the checkpoint and everything that determines the GTIDs. `binlog_formats::mysql_binlog`
//! writes the files, and readers follow them through a [`Tail`].
//!
//! **Invariant:** only durable groups are visible to readers.

mod dependencies;
mod images;
mod replica_doubts;
mod rows;
mod state;
mod tables;
mod virtual_columns;

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use binlog_catalog::ddl::split_statements;
use binlog_catalog::{Ddl, Event, SchemaChange, TableKind, Transaction};
use binlog_formats::files::WriterOptions;
use binlog_formats::mysql_binlog::event::Query;
use binlog_formats::mysql_binlog::{Point, Position, Uuid, Writer};
use binlog_types::{CommitTs, RecordId, SchemaVersion, Zone};
use tokio::sync::watch;

use self::dependencies::Dependencies;
pub use self::replica_doubts::doubts_about_replicas;
use self::rows::RowEncoder;
use self::state::{DdlState, State};
pub use self::state::{Identity, saved_numbering};
use self::tables::MappedTables;
pub use self::virtual_columns::VirtualColumns;
pub use crate::ddl::numbering::Numbering;
use crate::ddl::plan;
use crate::ddl::recycle_bin::{BinContents, RecycleBin};
pub use crate::ddl::shown::Definitions;
use crate::error::Error;
use crate::position::Checkpoint;
use crate::sql::names::Syntax;
use crate::warn_once::WarnOnce;

/// How to write the files.
#[derive(Clone, Debug)]
pub struct Options {
    /// The inputs of the server UUID.
    pub identity: Identity,
    /// The GTID numbering requested by the operator. With `None`, an existing directory keeps its
    /// numbering, and a new one uses the latest.
    pub numbering: Option<Numbering>,
    /// The dialect of the DDL statements and column types.
    pub definitions: Definitions,
    /// Whether tables include their virtual columns. This affects the GTIDs, so it must be part of
    /// `identity`.
    pub virtual_columns: VirtualColumns,
    /// Whether rows get a value for every column, even if a replica then cannot find the row.
    pub full_images: bool,
    /// Which dropped tables the replicas keep.
    pub recycle_bin: RecycleBin,
    /// The number of the first file in a new directory.
    pub first_file: u64,
    /// The size at which a file is rotated.
    pub max_file_bytes: u64,
    /// Up to this commit_ts, characters that a column cannot hold are replaced. Later ones are an
    /// error.
    pub accepts_doubts_through: CommitTs,
    /// Publishes the durable end of the files to their readers.
    pub tail: watch::Sender<Tail>,
}

/// The durable end of the files.
#[derive(Clone, Debug, Default)]
pub struct Tail {
    /// The server UUID of new groups.
    pub uuid: Uuid,
    /// The server id of all events.
    pub server_id: u32,
    /// The numbering of the directory. `None`: no directory is open.
    pub numbering: Option<Numbering>,
    /// The end of the last group.
    pub end: Point,
    /// The latest point at which a client can take a consistent snapshot: the groups before it are
    /// exactly the transactions up to its commit_ts.
    pub moment: Option<Point>,
    /// Why the binlog is halted until an operator intervenes, for example because of a suspect
    /// table.
    pub halt: Option<String>,
}

#[derive(Debug)]
pub(crate) struct BinlogWriter {
    pub(crate) files: Writer,
    dir: PathBuf,
    options: Options,
    state: State,
    /// Each server UUID with the first commit_ts that uses it, in ascending order.
    uuids: Vec<(CommitTs, Uuid)>,
    /// The state after each DDL above the checkpoint. It is saved once the checkpoint passes the
    /// DDL.
    ddl_states: VecDeque<(CommitTs, DdlState)>,
    /// The transaction whose group is begun, but not committed.
    open_transaction: Option<RecordId>,
    tables: MappedTables,
    dependencies: Dependencies,
    rows: RowEncoder,
    warnings: WarnOnce,
}

impl BinlogWriter {
    pub(crate) fn open(files: WriterOptions, mut options: Options) -> io::Result<Self> {
        let dir = files.dir.clone();
        let state = State::open(&dir, options.identity.clone(), options.numbering)?;
        let numbering = state.numbering();
        options.definitions.0.numbering = numbering;
        let uuids = state.uuids();
        // Derive a server id in 2^30..2^31 from the first UUID. Some clients read the id as a
        // signed number, and operators give small ids to their own servers.
        let (_, first_uuid) = uuids[0];
        let (first_32_bits, ..) = first_uuid.as_fields();
        let server_id = (first_32_bits >> 2) | (1 << 30);
        if state.synced == Position::default() {
            Writer::create_first_file(&files, server_id, options.first_file)?;
        }
        let mut files = Writer::open(
            WriterOptions { max_file_bytes: options.max_file_bytes, ..files },
            server_id,
            state.synced,
        )?;
        if numbering >= Numbering::MARKED_HISTORY && files.end().gtids.is_empty() {
            files.begin(first_uuid, state.start(), 0)?;
            files.commit()?;
        }
        options.tail.send_modify(|tail| {
            tail.server_id = server_id;
            tail.numbering = Some(numbering);
        });
        let checkpoint = state.checkpoint;
        let start = state.start();
        let mut writer = BinlogWriter {
            tables: MappedTables::new(options.definitions.0.clone(), options.virtual_columns),
            dependencies: Dependencies::new(),
            rows: RowEncoder::new(options.full_images),
            files,
            dir,
            options,
            state,
            uuids,
            ddl_states: VecDeque::new(),
            open_transaction: None,
            warnings: WarnOnce::default(),
        };
        tracing::info!(
            server_uuid = %writer.uuid_at(checkpoint),
            initial_commit_ts = %start,
            mysql_numbering = %numbering,
            "opened MySQL's binlog"
        );
        writer.publish(checkpoint)?;
        Ok(writer)
    }

    pub(crate) fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            commit_ts: self.state.checkpoint,
            schema_version: SchemaVersion(self.state.schema_version),
            consistent: false,
        }
    }

    fn uuid_at(&self, commit_ts: CommitTs) -> Uuid {
        self.uuids
            .iter()
            .rfind(|(since, _)| *since <= commit_ts)
            .map(|(_, uuid)| *uuid)
            .unwrap_or_default()
    }

    /// Records that the stream lacks `what`, such as a skipped transaction. The groups from `since`
    /// on get a new UUID. A repeated call has no effect.
    pub(crate) fn add_break(&mut self, since: CommitTs, what: String) -> io::Result<()> {
        let written = self.files.end().commit_ts;
        let late = format!("{what} at {since}, too late");
        let is_recorded = self
            .state
            .breaks
            .iter()
            .any(|(at, text)| (*at == since && *text == what) || *text == late);
        if is_recorded {
            return Ok(());
        }
        // If the files have already passed `since`, they differ from the files of a drainer that
        // learned of the break in time. So a late break must give a different UUID.
        if since > written {
            self.state.breaks.insert((since, what));
        } else {
            self.state.breaks.insert((written.ts().next().into(), late));
        }
        self.uuids = self.state.uuids();
        tracing::warn!(
            %since, server_uuid = %self.uuid_at(CommitTs::MAX),
            "the stream is missing changes, so it gets a new UUID"
        );
        self.state.save(&self.dir)
    }

    pub(crate) fn append(&mut self, event: &Event) -> Result<(), Error> {
        match event {
            Event::Transaction(transaction) => {
                self.append_rows(transaction).map_err(Error::MySqlBinlog)
            }
            Event::Ddl(ddl) => self.append_ddl(ddl.clone()),
        }
    }

    fn append_rows(&mut self, transaction: &Transaction) -> io::Result<()> {
        let Transaction { commit_ts, start_ts, chunk, .. } = *transaction;
        let record = RecordId { commit_ts, start_ts };
        if self.open_transaction != Some(record) && !transaction.changes.is_empty() {
            self.commit()?;
            let independent_of = self.dependencies.add(&mut self.tables, transaction);
            self.files.begin(self.uuid_at(commit_ts), commit_ts, independent_of)?;
            self.open_transaction = Some(record);
        }
        let replace_unstorable_chars = commit_ts <= self.options.accepts_doubts_through;
        self.rows.write(
            &mut self.files,
            &mut self.tables,
            transaction,
            replace_unstorable_chars,
        )?;
        let is_last_chunk = chunk.through.is_none();
        if is_last_chunk { self.commit() } else { Ok(()) }
    }

    /// Commits the group of the open transaction, if there is one.
    fn commit(&mut self) -> io::Result<()> {
        if self.open_transaction.take().is_some() {
            self.files.commit()?;
        }
        Ok(())
    }

    fn append_ddl(&mut self, mut ddl: Ddl) -> Result<(), Error> {
        self.commit().map_err(Error::MySqlBinlog)?;
        let mut state = self.ddl_states.back().map_or(&self.state.ddl, |(_, state)| state).clone();
        self.adapt_for_replicas(&mut ddl, &mut state);
        let mut bin = BinContents::new(
            self.options.recycle_bin.clone(),
            state.recycle_bin.iter().map(String::as_str),
        );
        let uuid = self.uuid_at(ddl.commit_ts);
        let mut write = |query: Query<'_>| {
            let changes_rows =
                ["INSERT", "UPDATE", "DELETE"].iter().any(|verb| query.sql.starts_with(verb));
            self.files
                .statement(uuid, ddl.commit_ts, query, changes_rows)
                .map_err(Error::MySqlBinlog)
        };
        let expired = if ddl.early_index_drop { Vec::new() } else { bin.expired(ddl.commit_ts) };
        for (id, name) in expired {
            write(Query {
                database: &name.schema,
                sql: &format!("DROP TABLE IF EXISTS {}", name.quoted(Syntax::MySql)),
                time_zone: None,
            })?;
            bin.forget(id);
        }
        for statement in plan(&self.options.definitions.0, &ddl, &bin, false, &mut self.warnings)? {
            let database = &*statement.location.schema;
            let time_zone = statement.time_zone.as_ref().map(Zone::name);
            for sql in split_statements(&statement.sql) {
                write(Query { database, sql, time_zone })?;
            }
        }
        for change in &ddl.changes {
            bin.apply(change, ddl.commit_ts);
        }
        self.ddl_states.push_back((ddl.commit_ts, DdlState { recycle_bin: bin.names(), ..state }));
        Ok(())
    }

    /// Removes the changes that would stop a replica: views, whose text is in TiDB's dialect, and
    /// early index drops that were already written. Also hides virtual columns, and evicts the
    /// changed tables from the cache.
    fn adapt_for_replicas(&mut self, ddl: &mut Ddl, state: &mut DdlState) {
        ddl.changes.retain_mut(|change| {
            self.options.virtual_columns.apply_to_change(change);
            for table in change.tables() {
                self.tables.forget(table);
                if table.table.kind == TableKind::View
                    && !matches!(change, SchemaChange::DropDatabase { .. })
                {
                    self.warnings.report(format!(
                        "MySQL's binlog leaves out the view `{}`.`{}`",
                        table.schema, table.table.name
                    ));
                    return false;
                }
            }
            if let SchemaChange::AlterTable { before, after } = change
                && ddl.early_index_drop
            {
                let stays = |id| after.table.indexes.iter().any(|index| index.id == id);
                // The planner drops each index that only `before` has. So remove an index from
                // `before` if `insert` shows that it was dropped already.
                Arc::make_mut(&mut before.table).indexes.retain(|index| {
                    stays(index.id) || state.dropped_indexes.insert((after.table.id.0, index.id))
                });
            }
            true
        });
    }

    /// Syncs all complete groups, and tells the readers. The caller guarantees that no further
    /// event is at or below `complete_through`.
    pub(crate) fn publish(&mut self, complete_through: CommitTs) -> io::Result<()> {
        // The filter may have removed the last chunk of a transaction.
        if self.open_transaction.is_some_and(|open| open.commit_ts <= complete_through) {
            self.commit()?;
        }
        self.files.sync(complete_through)?;
        let end = self.files.end();
        self.options.tail.send_modify(|tail| {
            if end.commit_ts <= complete_through
                && tail.moment.as_ref().is_none_or(|last| last.commit_ts <= complete_through)
            {
                tail.moment = Some(Point { commit_ts: complete_through, ..end.clone() });
            }
            tail.uuid = self.uuid_at(complete_through.max(end.commit_ts));
            tail.end = end.clone();
        });
        Ok(())
    }

    /// Syncs the files, and then saves `checkpoint` in the state file.
    pub(crate) fn save(&mut self, checkpoint: Checkpoint) -> io::Result<()> {
        self.publish(checkpoint.commit_ts)?;
        while let Some((_, state)) =
            self.ddl_states.pop_front_if(|(at, _)| *at <= checkpoint.commit_ts)
        {
            self.state.ddl = state;
        }
        self.state.checkpoint = checkpoint.commit_ts;
        self.state.schema_version = checkpoint.schema_version.0;
        self.state.synced = self.files.end().position;
        self.state.save(&self.dir)
    }
}
