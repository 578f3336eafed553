//! Maps rows from the Go implementation's binlog files, relay log and Kafka messages to the
//! downstream tables.
//!
//! The files contain column names and types, but no key definitions. The mapper reads each table's
//! keys from the downstream, and caches them until the next DDL.
//!
//! This file maps the rows. `ddl` runs the text of a DDL, after `spelling` and `collations` have
//! adapted it to the server, or `create_table` has translated it. `message_ddl` adds the
//! checkpoints that make this exactly-once. For SQLite, `ddl_log` supplies the table definitions.

mod collations;
mod create_table;
mod ddl;
mod ddl_log;
pub(crate) mod error;
mod message_ddl;
mod spelling;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{ChangeKind, Column, Row, Table, TableRef, Transaction};
use binlog_sql_client::{Destination, Session};
use binlog_types::{CommitTs, StartTs};

use self::ddl_log::DdlLog;
use self::error::MapperError as Error;
use crate::ddl::dialect::Dialect;
use crate::mysql::session::server::Server;
use crate::mysql::session::sink_connection::Connection;
use crate::{Doubts, SinkOptions};

/// The capacity of the mapping cache. When the cache is full, it is cleared.
const MAX_MAPPINGS: usize = 4096;

/// Maps the columns of a table in the binlog files to the columns of the destination table.
#[derive(Debug)]
struct Mapping {
    destination_table: TableRef,
    /// For each destination column, the index of its value in a row from the files.
    columns: Vec<Option<usize>>,
    /// Keeps the definition alive, because its address is part of the cache key and must not be
    /// reused.
    _definition: Arc<Table>,
}

/// Maps rows and DDL of binlog files to the downstream tables.
#[derive(Debug)]
pub struct TableMapper {
    session: Session,
    doubts: Doubts,
    dialect: Dialect,
    /// See [`TableMapper::translating_tables`].
    translates_tables: bool,
    /// Only for SQLite: see [`TableMapper::read_definitions`].
    ddl_log: Option<DdlLog>,
    destination_tables: HashMap<(String, String), TableRef>,
    /// Keyed by the database name and the address of the table definition from the files.
    mappings: HashMap<(Arc<str>, usize), Arc<Mapping>>,
    last_commit_ts: CommitTs,
    /// How many earlier records have the same commit_ts.
    earlier_records: u64,
}

impl TableMapper {
    /// Connects to the downstream. `compares_bytes` means that the upstream ignores collations, and
    /// compares strings byte by byte.
    pub async fn open(destination: &Destination, compares_bytes: bool) -> Result<Self, Error> {
        let sink_error = |source| Error::Sink { position: CommitTs::ZERO, source };
        let session =
            Session::open(destination).await.map_err(crate::Error::from).map_err(sink_error)?;
        let mut dialect = Dialect::new(session.kind(), Default::default());
        if let Destination::MySql(server) = destination
            && !session.is_tidb()
        {
            let mut connection = Connection::new(server);
            dialect = Server::detect(&mut connection).await.map_err(sink_error)?.dialect;
            connection.close().await;
        }
        dialect.compares_bytes = compares_bytes;
        Ok(TableMapper {
            session,
            doubts: Doubts::default(),
            dialect,
            translates_tables: false,
            ddl_log: None,
            destination_tables: HashMap::new(),
            mappings: HashMap::new(),
            last_commit_ts: CommitTs::ZERO,
            earlier_records: 0,
        })
    }

    /// Makes the mapper report skipped DDLs and partitions as suspect flags in `doubts`.
    #[must_use]
    pub fn with_doubts(self, doubts: Doubts) -> Self {
        TableMapper { doubts, ..self }
    }

    /// Makes the mapper create tables in MySQL and MariaDB the way a sink does, which later DDLs
    /// planned by a sink rely on. `has_all_sequences` means that every sequence referenced by a
    /// default exists.
    ///
    /// By default, the mapper translates a CREATE TABLE only if the server rejects its text,
    /// because later DDL texts may refer to its partitions and constraints by name.
    #[must_use]
    pub fn translating_tables(mut self, has_all_sequences: bool) -> Self {
        self.translates_tables = true;
        self.dialect.has_all_sequences |= has_all_sequences;
        self
    }

    /// The mapper's connection.
    pub fn session(&mut self) -> &mut Session {
        &mut self.session
    }

    /// Loads the table definitions of a SQLite file: the definitions that
    /// [`TableMapper::apply_ddl`] has created up to the checkpoint. Does nothing for a server.
    pub async fn read_definitions(
        &mut self,
        options: &SinkOptions,
        checkpoint: CommitTs,
    ) -> Result<(), Error> {
        if self.session.is_sqlite() {
            self.ddl_log = Some(DdlLog::open(&mut self.session, options, checkpoint).await?);
        }
        Ok(())
    }

    /// Maps the rows to the columns and keys that their tables currently have downstream.
    pub async fn map_transaction(&mut self, mut txn: Transaction) -> Result<Transaction, Error> {
        // The sink identifies a record by commit_ts and start_ts, but the files have no start_ts.
        // So number the records with the same commit_ts.
        self.earlier_records =
            if txn.commit_ts == self.last_commit_ts { self.earlier_records + 1 } else { 0 };
        self.last_commit_ts = txn.commit_ts;
        txn.start_ts = StartTs::new(self.earlier_records);
        for change in &mut txn.changes {
            let mapping = self.mapping(&change.table, txn.commit_ts).await?;
            change.table = mapping.destination_table.clone();
            match &mut change.kind {
                ChangeKind::Insert(row) | ChangeKind::Delete(row) => mapping.apply(row),
                ChangeKind::Update { before, after } => {
                    mapping.apply(before);
                    mapping.apply(after);
                }
            }
        }
        Ok(txn)
    }

    async fn mapping(
        &mut self,
        file_table: &TableRef,
        commit_ts: CommitTs,
    ) -> Result<Arc<Mapping>, Error> {
        let key = (file_table.schema.clone(), Arc::as_ptr(&file_table.table) as usize);
        if let Some(known) = self.mappings.get(&key) {
            return Ok(Arc::clone(known));
        }
        let destination_table = self.describe(file_table, commit_ts).await?;
        let index = |column: &Column| {
            file_table.table.columns.iter().position(|c| c.name.is_same_name(&column.name))
        };
        let columns = destination_table.table.columns.iter().map(index).collect();
        // Generated columns may be missing. For example, TiDB adds hidden ones for expression
        // indexes.
        let is_missing =
            |c: &&Column| c.is_writable() && destination_table.table.column(&c.name).is_none();
        let missing = file_table.table.columns.iter().filter(is_missing);
        let missing: Vec<String> = missing.map(|column| column.name.clone()).collect();
        if !missing.is_empty() {
            let table = format!("{}.{}", file_table.schema, file_table.table.name);
            return Err(Error::MissingColumns { table, columns: missing, commit_ts });
        }
        if self.mappings.len() >= MAX_MAPPINGS {
            self.mappings.clear();
        }
        let mapping = Arc::new(Mapping {
            destination_table,
            columns,
            _definition: Arc::clone(&file_table.table),
        });
        self.mappings.insert(key, Arc::clone(&mapping));
        Ok(mapping)
    }

    /// Returns the downstream definition of `file_table`.
    pub async fn describe(
        &mut self,
        file_table: &TableRef,
        commit_ts: CommitTs,
    ) -> Result<TableRef, Error> {
        let name = (file_table.schema.to_string(), file_table.table.name.clone());
        if let Some(known) = self.destination_tables.get(&name) {
            return Ok(known.clone());
        }
        let missing = || Error::MissingTable { table: format!("{}.{}", name.0, name.1), commit_ts };
        if let Some(log) = &self.ddl_log {
            return log.definitions.table(&name.0, &name.1).cloned().ok_or_else(missing);
        }
        let described = self.session.describe(&name.0, &name.1).await;
        let described = described.map_err(|source| Error::Sink {
            position: commit_ts.ts().prev().into(),
            source: source.into(),
        })?;
        let table = described.ok_or_else(missing)?;
        if table.key_columns().is_none() {
            tracing::warn!(
                table = %format!("{}.{}", name.0, name.1),
                "the table has no key, so its rows are applied one after the other, which is slower"
            );
        }
        let table = TableRef { schema: file_table.schema.clone(), table: Arc::new(table) };
        self.destination_tables.insert(name, table.clone());
        Ok(table)
    }

    /// Clears the cached table definitions. Call this after a DDL.
    pub fn forget_tables(&mut self) {
        self.destination_tables.clear();
        self.mappings.clear();
    }

    /// Closes the connection.
    pub async fn close(self) {
        self.session.close().await;
    }
}

impl Mapping {
    fn apply(&self, row: &mut Row) {
        let value = |column: &Option<usize>| {
            column.and_then(|index| row.get_mut(index).and_then(Option::take))
        };
        let mapped: Row = self.columns.iter().map(value).collect();
        *row = mapped;
    }
}
