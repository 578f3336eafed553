//! Plans for each kind of destination.

use std::collections::HashSet;
use std::sync::Arc;

use binlog_catalog::{ColumnType, Database, Ddl, SchemaChange, TableBuilder, TableKind, TableRef};
use binlog_sql_client::DbKind;
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId, Zone};

use super::dialect::Dialect;
use super::recycle_bin::BinContents;
use super::{DdlStatement, plan};
use crate::warn_once::WarnOnce;

fn table(name: &str) -> TableRef {
    let table = TableBuilder::new(TableId(1), name, SchemaVersion(1))
        .column("id", ColumnType::int())
        .build();
    TableRef { schema: "d2".into(), table: Arc::new(table) }
}

fn statements(query: &str, zone: Option<Zone>, changes: Vec<SchemaChange>) -> Vec<DdlStatement> {
    statements_for(DbKind::TiDb, 0, query, zone, changes)
}

fn statements_for(
    kind: DbKind,
    job_type: u8,
    query: &str,
    zone: Option<Zone>,
    changes: Vec<SchemaChange>,
) -> Vec<DdlStatement> {
    let ddl = Ddl {
        start_ts: StartTs::new(1),
        commit_ts: CommitTs::new(2),
        job_id: JobId(1),
        job_type,
        schema: "d2".into(),
        schema_version: SchemaVersion(2),
        query: query.into(),
        user_query: query.into(),
        zone,
        changes,
        early_index_drop: false,
    };
    let dialect = Dialect::new(kind, HashSet::new());
    plan(&dialect, &ddl, &BinContents::default(), false, &mut WarnOnce::default()).unwrap()
}

#[test]
fn tidb_brings_a_database_back_itself() {
    let database = Arc::new(Database { name: "d2".into(), ..Database::default() });
    let query = "FLASHBACK DATABASE d TO d2";
    let changes = vec![
        SchemaChange::CreateDatabase(Arc::clone(&database)),
        SchemaChange::RecoverTable(table("a")),
        SchemaChange::RecoverTable(table("b")),
    ];
    let [statement] = statements(query, None, changes).try_into().unwrap();
    // There is no such database yet that names could mean.
    assert_eq!((statement.sql.as_str(), statement.default_schema), (query, None));
    let [statement] =
        statements("CREATE DATABASE d2", None, vec![SchemaChange::CreateDatabase(database)])
            .try_into()
            .unwrap();
    assert!(statement.sql.starts_with("CREATE DATABASE IF NOT EXISTS `d2`"), "{}", statement.sql);
}

#[test]
fn tidb_reads_a_statement_in_the_zone_of_its_session() {
    let change = || vec![SchemaChange::AlterTable { before: table("a"), after: table("a") }];
    let zone = Zone::of_location("Asia/Shanghai", 0);
    let [statement] =
        statements("alter table a modify c datetime", zone.clone(), change()).try_into().unwrap();
    assert_eq!((statement.time_zone, statement.default_schema.as_deref()), (zone, Some("d2")));
    let [statement] =
        statements("alter table a modify c datetime", Zone::of_location("Local", 0), change())
            .try_into()
            .unwrap();
    assert_eq!(statement.time_zone, None);
}

#[test]
fn tiflash_replicas_are_optional_and_only_for_tidb() {
    const SET_TIFLASH_REPLICA: u8 = 30;
    let query = "ALTER TABLE `a` SET TIFLASH REPLICA 2";
    let of = |kind| {
        let change = SchemaChange::AlterTable { before: table("a"), after: table("a") };
        statements_for(kind, SET_TIFLASH_REPLICA, query, None, vec![change])
    };
    let [statement] = of(DbKind::TiDb).try_into().unwrap();
    assert_eq!((statement.sql.as_str(), statement.skip_if_refused), (query, true));
    for kind in [DbKind::MariaDb, DbKind::MySql, DbKind::Sqlite] {
        assert!(of(kind).is_empty(), "{kind:?}");
    }
}

#[test]
fn sequences_are_created_where_the_server_has_them() {
    let query = "CREATE SEQUENCE s START 5";
    let mut sequence = (*table("s").table).clone();
    sequence.kind = TableKind::Sequence;
    let sequence = TableRef { schema: "d2".into(), table: Arc::new(sequence) };
    let planned = |kind| {
        let changes = vec![SchemaChange::CreateTable(sequence.clone())];
        statements_for(kind, 0, query, None, changes).into_iter().map(|s| s.sql).collect::<Vec<_>>()
    };
    assert_eq!(
        (planned(DbKind::MariaDb), planned(DbKind::TiDb)),
        (vec![query.to_owned()], vec![query.to_owned()])
    );
    assert!(planned(DbKind::MySql).is_empty() && planned(DbKind::Sqlite).is_empty());
}

#[test]
fn changes_of_partitions_need_no_statement_without_partitions() {
    let before = table("p");
    let mut partitioned = (*before.table).clone();
    partitioned.partitioned = true;
    let after = TableRef { table: Arc::new(partitioned), ..before.clone() };
    for kind in [DbKind::MariaDb, DbKind::MySql, DbKind::Sqlite] {
        let change = SchemaChange::AlterTable { before: before.clone(), after: after.clone() };
        let query = "ALTER TABLE p PARTITION BY HASH (id) PARTITIONS 4";
        assert!(statements_for(kind, 0, query, None, vec![change]).is_empty(), "{kind:?}");
    }
}

#[test]
fn tidb_reads_a_statement_with_the_sql_mode_that_its_result_shows() {
    let modes = |query: &str, comment: &str| {
        let mut table = table("a");
        Arc::make_mut(&mut table.table).comment = comment.to_owned();
        statements(query, None, vec![SchemaChange::CreateTable(table)]).remove(0).sql_modes
    };
    assert_eq!(modes(r#"CREATE TABLE a ("id" INT)"#, ""), ["ANSI_QUOTES"]);
    assert_eq!(modes(r#"CREATE TABLE a (id INT) COMMENT "id""#, "id"), [""; 0]);
    assert!(
        modes(r"CREATE TABLE a (id INT) COMMENT 'C:\new'", r"C:\new").is_empty(),
        "the text is escaped instead"
    );
    assert_eq!(modes(r"CREATE TABLE a (id INT) COMMENT 'C:\\new'", r"C:\new"), [""; 0]);
}
