//! The drainer's sink updates every tenth row of a table without a key.

use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_sink::{Sink, SinkOptions};
use binlog_sql_client::{Destination, MySqlDestination};
use binlog_testkit::Mariadb;
use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};
use sqlx::ConnectOptions as _;
use sqlx::sqlite::SqliteConnectOptions;

use crate::session::Session;

pub(super) fn measure(session: &Session, rows: u64) -> anyhow::Result<Vec<(&'static str, f64)>> {
    let server = Mariadb::start_with(&["--innodb-buffer-pool-size=1G"])?;
    server.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id bigint, v int, s varchar(40)) CHARSET utf8mb4",
    )?;
    let rows_read = || -> anyhow::Result<f64> {
        let status = server.sql("SHOW GLOBAL STATUS LIKE 'Handler_read_rnd_next'")?;
        Ok(status.split_whitespace().last().context("no counter")?.parse()?)
    };
    let host = "127.0.0.1".to_owned();
    let user = "root".to_owned();
    let mariadb = Destination::MySql(MySqlDestination {
        host,
        port: server.port(),
        user,
        ..Default::default()
    });
    let file = session.create_dir(&format!("keyless-{rows}"))?.join("d.db");
    crate::rpc::runtime()?.block_on(async {
        let before = rows_read()?;
        let seconds = update(&mariadb, rows).await?;
        let passes = (rows_read()? - before) / rows as f64;
        let mut sqlite =
            SqliteConnectOptions::new().filename(&file).create_if_missing(true).connect().await?;
        sqlx::raw_sql(r#"CREATE TABLE "d.t" (id INTEGER, v INTEGER, s TEXT)"#)
            .execute(&mut sqlite)
            .await?;
        let sqlite_seconds = update(&Destination::Sqlite(file), rows).await?;
        Ok(vec![("MariaDB s", seconds), ("MariaDB passes", passes), ("SQLite s", sqlite_seconds)])
    })
}

/// Fills the table. Returns the seconds of the update.
async fn update(destination: &Destination, rows: u64) -> anyhow::Result<f64> {
    let table =
        TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("id", ColumnType::bigint());
    let table = table.column("v", ColumnType::int()).column("s", ColumnType::varchar(40)).build();
    let table = TableRef { schema: "d".into(), table: Arc::new(table) };
    let row = |id: u64, v| {
        [Value::Int(id as i64), Value::Int(v), Value::Text(format!("row {id}").into())]
            .map(Some)
            .to_vec()
    };
    let event = |ts: u64, kinds: Vec<ChangeKind>| {
        let changes =
            kinds.into_iter().map(|kind| RowChange { table: table.clone(), kind }).collect();
        let start_ts = StartTs::new(ts);
        let commit_ts = CommitTs::new(ts + 1);
        vec![Event::Transaction(Transaction {
            start_ts,
            commit_ts,
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes,
        })]
    };
    let mut sink = Sink::open(destination, SinkOptions::default()).await?;
    sink.apply(event(10, (0..rows).map(|id| ChangeKind::Insert(row(id, 0))).collect())).await?;
    let updates = (0..rows)
        .step_by(10)
        .map(|id| ChangeKind::Update { before: row(id, 0), after: row(id, 1) });
    let updates = event(20, updates.collect());
    let begun = Instant::now();
    sink.apply(updates).await?;
    let seconds = begun.elapsed().as_secs_f64();
    sink.close().await?;
    Ok(seconds)
}
