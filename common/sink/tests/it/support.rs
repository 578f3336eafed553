//! Makes tables, rows and destinations for tests.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, Ddl, Event, Row, RowChange, SchemaChange, Table, TableBuilder, TableRef,
    Transaction, Value,
};
use binlog_sink::{Sink, SinkOptions};
use binlog_sql_client::{Destination, MySqlDestination};
use binlog_testkit::{DatabaseContents, ServerKind, SqlServer};
use binlog_types::{ClusterId, CommitTs, JobId, SchemaVersion, StartTs, TableId};

use crate::sqlite;

pub(crate) const CLUSTER: ClusterId = ClusterId(7_710_986_823_498_564_611);

pub(crate) fn options() -> SinkOptions {
    SinkOptions { cluster_id: CLUSTER, workers: 4, batch_rows: 20, ..SinkOptions::default() }
}

pub(crate) fn destination_of(server: &SqlServer) -> Destination {
    Destination::MySql(MySqlDestination {
        host: "127.0.0.1".into(),
        port: server.port(),
        user: "root".into(),
        ..MySqlDestination::default()
    })
}

/// A destination for tests.
pub(crate) enum Database {
    Server(Box<SqlServer>),
    File(tempfile::TempDir),
}

impl Database {
    /// MariaDB, MySQL and SQLite.
    pub(crate) fn all() -> [Database; 3] {
        let [mariadb, mysql] = Self::servers();
        [mariadb, mysql, Self::file()]
    }

    pub(crate) fn servers() -> [Database; 2] {
        SqlServer::both().unwrap().map(|server| Database::Server(Box::new(server)))
    }

    /// Like [`Self::all`], for slow tests: MySQL is only used in long runs.
    pub(crate) fn all_if_long() -> Vec<Database> {
        let servers = SqlServer::both_if_long().unwrap().into_iter();
        servers.map(|server| Database::Server(Box::new(server))).chain([Self::file()]).collect()
    }

    pub(crate) fn file() -> Self {
        Database::File(tempfile::tempdir().unwrap())
    }

    pub(crate) fn destination(&self) -> Destination {
        match self {
            Database::Server(server) => destination_of(server),
            Database::File(folder) => Destination::Sqlite(folder.path().join("copy.db")),
        }
    }

    pub(crate) async fn open(&self) -> Sink {
        Sink::open(&self.destination(), options()).await.unwrap()
    }

    pub(crate) async fn contents(&self) -> DatabaseContents {
        match self {
            Database::Server(server) => server.dump_all().unwrap(),
            Database::File(folder) => sqlite::contents(&folder.path().join("copy.db")).await,
        }
    }

    /// The rows of one table as text, sorted.
    pub(crate) async fn rows(&self, schema: &str, table: &str) -> Vec<String> {
        let truth = self.contents().await;
        let Some(table) = truth.tables.get(&(schema.to_owned(), table.to_owned())) else {
            return Vec::new();
        };
        let show = |v: &Option<Vec<u8>>| match v {
            Some(v) => String::from_utf8_lossy(v).into_owned(),
            None => "NULL".to_owned(),
        };
        table.rows.iter().map(|row| row.iter().map(show).collect::<Vec<_>>().join(",")).collect()
    }

    /// The name of the kind in messages.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Database::Server(server) if server.kind() == ServerKind::Mysql => "MySQL",
            Database::Server(_) => "MariaDB",
            Database::File(_) => "SQLite",
        }
    }
}

pub(crate) fn builder(id: i64, name: &str) -> TableBuilder {
    TableBuilder::new(TableId(id), name, SchemaVersion(1))
}

pub(crate) fn in_db(table: Table) -> TableRef {
    TableRef { schema: "d".into(), table: Arc::new(table) }
}

pub(crate) fn int(v: i64) -> Option<Value> {
    Some(Value::Int(v))
}

pub(crate) fn text(v: &str) -> Option<Value> {
    Some(Value::Text(bytes::Bytes::copy_from_slice(v.as_bytes())))
}

pub(crate) fn insert(table: &TableRef, row: Row) -> RowChange {
    RowChange { table: table.clone(), kind: ChangeKind::Insert(row) }
}

pub(crate) fn delete(table: &TableRef, row: Row) -> RowChange {
    RowChange { table: table.clone(), kind: ChangeKind::Delete(row) }
}

pub(crate) fn update(table: &TableRef, before: Row, after: Row) -> RowChange {
    RowChange { table: table.clone(), kind: ChangeKind::Update { before, after } }
}

pub(crate) fn txn(commit_ts: u64, changes: Vec<RowChange>) -> Event {
    Event::Transaction(Transaction {
        start_ts: StartTs::new(commit_ts - 1),
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes,
    })
}

pub(crate) fn ddl(commit_ts: u64, query: &str, changes: Vec<SchemaChange>) -> Event {
    Event::Ddl(Ddl {
        start_ts: StartTs::new(commit_ts - 1),
        commit_ts: CommitTs::new(commit_ts),
        job_id: JobId(commit_ts as i64),
        job_type: 0,
        schema: "d".into(),
        schema_version: SchemaVersion(1),
        query: query.into(),
        user_query: String::new(),
        zone: None,
        changes,
        early_index_drop: false,
    })
}

/// A DDL that exists only as text, as in a backup or in the Go implementation's files.
pub(crate) fn text_ddl(database: &str, text: &str) -> Ddl {
    let query = format!("use `{database}`; {text}");
    let Event::Ddl(ddl) = ddl(100, &query, Vec::new()) else { unreachable!() };
    ddl
}

/// Creates database `d` with these tables.
pub(crate) fn created(commit_ts: u64, tables: &[&TableRef]) -> Event {
    let database = binlog_catalog::Database {
        id: 1,
        name: "d".into(),
        charset: "utf8mb4".into(),
        collate: "utf8mb4_bin".into(),
        version: SchemaVersion(1),
    };
    let mut changes = vec![SchemaChange::CreateDatabase(Arc::new(database))];
    changes.extend(tables.iter().map(|t| SchemaChange::CreateTable((*t).clone())));
    ddl(commit_ts, "create", changes)
}
