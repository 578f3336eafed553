//! Finds the tables that existed before a range, and creates them without rows.
//!
//! A drill without a full backup restores only the changes in the range. Binlogs contain full row
//! images, so the earlier rows are not needed. The tables must exist, though, and the range has no
//! CREATE TABLE for them.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use binlog_catalog::{Database, Ddl, Event, SchemaChange, TableKind, TableRef};
use binlog_error::Error;
use binlog_range::Renames;
use binlog_sink::{Sink, SinkOptions};
use binlog_sql_client::Destination;
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId};

/// The tables that a range uses but does not create.
#[derive(Debug, Default)]
pub(super) struct BaseTables {
    known: HashSet<TableId>,
    tables: Vec<TableRef>,
    /// Keyless tables. Their changes cannot be applied without the rows from before the range.
    pub(super) keyless: Vec<(String, String)>,
    /// All databases of the range.
    pub(super) databases: BTreeSet<String>,
    /// The number of row changes in the range.
    pub(super) rows: u64,
}

impl BaseTables {
    pub(super) fn add_event(&mut self, event: &Event) {
        match event {
            Event::Transaction(txn) => {
                self.rows += txn.changes.len() as u64;
                txn.changes.iter().for_each(|change| self.add_used(&change.table));
            }
            Event::Ddl(ddl) => ddl.changes.iter().for_each(|change| self.add_schema_change(change)),
        }
    }

    fn add_schema_change(&mut self, change: &SchemaChange) {
        match change {
            SchemaChange::CreateDatabase(database)
            | SchemaChange::AlterDatabase { after: database, .. } => {
                self.databases.insert(database.name.clone());
            }
            SchemaChange::DropDatabase { database, tables } => {
                self.databases.insert(database.name.clone());
                tables.iter().for_each(|table| self.add_used(table));
            }
            SchemaChange::CreateTable(table) | SchemaChange::RecoverTable(table) => {
                self.add_created(table)
            }
            SchemaChange::DropTable(table) => self.add_used(table),
            SchemaChange::AlterTable { before, after }
            | SchemaChange::RenameTable { before, after }
            | SchemaChange::TruncateTable { before, after }
            | SchemaChange::DropPartitions { before, after } => {
                self.add_used(before);
                self.add_created(after);
            }
            SchemaChange::ExchangePartition { partitioned, plain } => {
                self.add_used(partitioned);
                self.add_used(plain);
            }
        }
    }

    fn add_created(&mut self, table: &TableRef) {
        self.databases.insert(table.schema.to_string());
        self.known.insert(table.table.id);
    }

    fn add_used(&mut self, table: &TableRef) {
        self.databases.insert(table.schema.to_string());
        if !self.known.insert(table.table.id) || table.table.kind != TableKind::Table {
            return;
        }
        let has_name =
            |other: &TableRef| other.schema == table.schema && other.table.name == table.table.name;
        if table.table.key_columns().is_none() {
            self.keyless.push((table.schema.to_string(), table.table.name.clone()));
        } else if !self.tables.iter().any(has_name) {
            self.tables.push(table.clone());
        }
    }

    /// Creates the databases and tables in the destination, applying `renames`.
    pub(super) async fn create(
        self,
        destination: &Destination,
        renames: &Renames,
        source_compares_bytes: bool,
    ) -> Result<(), Error> {
        let databases = self.databases.into_iter().map(|name| {
            let charset = "utf8mb4".to_owned();
            let collate = "utf8mb4_bin".to_owned();
            let version = SchemaVersion(0);
            SchemaChange::CreateDatabase(Arc::new(Database {
                id: 0,
                name,
                charset,
                collate,
                version,
            }))
        });
        let tables = self.tables.into_iter().map(SchemaChange::CreateTable);
        let ddl = Event::Ddl(Ddl {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            job_id: JobId(1),
            job_type: 0,
            schema: String::new(),
            schema_version: SchemaVersion(0),
            query: String::new(),
            user_query: String::new(),
            zone: None,
            changes: databases.chain(tables).collect(),
            early_index_drop: false,
        });
        let options =
            SinkOptions { keep_checkpoint: false, source_compares_bytes, ..SinkOptions::default() };
        let mut sink =
            Sink::open(destination, options).await.map_err(Error::sink(CommitTs::ZERO))?;
        let result = sink.apply(vec![renames.rename_event(ddl)?]).await;
        let closed = sink.close().await;
        result.and(closed).map_err(Error::sink(CommitTs::ZERO))
    }
}
