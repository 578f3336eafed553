use std::sync::Arc;

use binlog_catalog::{ChangeKind, ColumnType, Row, RowChange, TableBuilder, TableRef, Value};
use binlog_render::masks::Masks;
use binlog_sql_client::MySqlDestination;
use binlog_testkit::SqlServer;
use binlog_types::{SchemaVersion, TableId};

use super::*;

fn table(keyed: bool) -> TableRef {
    let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1));
    let table = table.column("id", ColumnType::int().not_null()).column("v", ColumnType::text());
    let table = if keyed { table.primary_key(&["id"]) } else { table };
    TableRef { schema: "d".into(), table: Arc::new(table.build()) }
}

fn row(id: i64, text: &str) -> Row {
    vec![Some(Value::Int(id)), Some(Value::Text(text.to_owned().into()))]
}

fn transaction(table: &TableRef, kinds: impl Iterator<Item = ChangeKind>) -> Event {
    Event::Transaction(binlog_catalog::Transaction {
        start_ts: binlog_types::StartTs::new(1),
        commit_ts: CommitTs::new(2),
        schema_version: SchemaVersion(1),
        chunk: binlog_catalog::Chunk::default(),
        changes: kinds.map(|kind| RowChange { table: table.clone(), kind }).collect(),
    })
}

fn destination(server: &SqlServer) -> Destination {
    Destination::MySql(MySqlDestination {
        host: "127.0.0.1".to_owned(),
        port: server.port(),
        user: "root".to_owned(),
        ..MySqlDestination::default()
    })
}

/// The differences that a restore of these changes finds.
async fn differences(
    server: &SqlServer,
    table: &TableRef,
    changes: Vec<ChangeKind>,
    continues_restore: bool,
) -> String {
    let mut sample = Sample::new(BTreeSet::from(["d.t".to_owned()]));
    for kind in changes {
        sample.add_change(CommitTs::new(1), &RowChange { table: table.clone(), kind });
    }
    let mut session = Session::open(&destination(server)).await.unwrap();
    compare::find_differences(&mut session, &sample, continues_restore, &Masks::default())
        .await
        .unwrap()
        .join("; ")
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn one_changed_row_of_many_is_found() {
    for server in SqlServer::both().unwrap() {
        let long = "x".repeat(1000);
        let rows: Vec<String> = (0..2000).map(|id| format!("({id}, '{id}{long}')")).collect();
        let create = "CREATE DATABASE d; CREATE TABLE d.t(id INT PRIMARY KEY, v TEXT)";
        server.sql(&format!("{create}; INSERT INTO d.t VALUES {}", rows.join(","))).unwrap();
        let delete =
            || (0..2000).map(|id| ChangeKind::Delete(row(id, &format!("{id}{long}")))).collect();
        assert_eq!(differences(&server, &table(true), delete(), false).await, "");
        // In the middle of a long text.
        server.sql("UPDATE d.t SET v = INSERT(v, 500, 1, 'y') WHERE id = 1234").unwrap();
        let found = differences(&server, &table(true), delete(), false).await;
        assert!(found.starts_with("d.t (id = 1234) matches no version"), "{found}");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn tables_without_a_key_are_compared_by_their_copies() {
    for server in SqlServer::both().unwrap() {
        let rows = "(1, 'a'), (1, 'a'), (2, 'b'), (3, 'c')";
        server
            .sql(&format!(
                "CREATE DATABASE d; CREATE TABLE d.t(id INT, v TEXT); INSERT INTO d.t VALUES {rows}"
            ))
            .unwrap();
        let delete = |id, text| ChangeKind::Delete(row(id, text));
        let insert = |id, text| ChangeKind::Insert(row(id, text));
        let deletes = vec![delete(1, "a"), delete(1, "a"), delete(2, "b"), insert(3, "c")];
        assert_eq!(differences(&server, &table(false), deletes, false).await, "");
        let found = differences(
            &server,
            &table(false),
            vec![delete(1, "a"), delete(2, "b"), delete(2, "b")],
            false,
        )
        .await;
        assert!(
            found.contains(
                "(id = 2, v = b): the range deletes 2 copies of this row, but the downstream has 1"
            ),
            "{found}"
        );
        // Equal rows may exist, but not most of those that the range adds.
        let few = vec![insert(2, "b"), insert(5, "e"), insert(6, "f")];
        assert_eq!(differences(&server, &table(false), few, false).await, "");
        let most = || vec![insert(2, "b"), insert(3, "c"), insert(6, "f")];
        let found = differences(&server, &table(false), most(), false).await;
        assert!(
            found.contains("the range inserts this row, but the downstream already has it"),
            "{found}"
        );
        assert_eq!(differences(&server, &table(false), most(), true).await, "");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn keyless_rows_may_differ_only_in_values_that_are_not_compared() {
    let definition = TableBuilder::new(TableId(1), "t", SchemaVersion(1));
    let definition =
        definition.column("id", ColumnType::int()).column("v", ColumnType::double()).build();
    let table = TableRef { schema: "d".into(), table: Arc::new(definition) };
    // NULL is compared, other floating-point numbers are not.
    let values =
        |id: i64| [Value::Null, Value::Double(1.5)].map(|v| vec![Some(Value::Int(id)), Some(v)]);
    for server in SqlServer::both().unwrap() {
        let rows: Vec<String> = (0..16).map(|id| format!("({id}, NULL), ({id}, 1.5)")).collect();
        let create = "CREATE DATABASE d; CREATE TABLE d.t(id INT, v DOUBLE)";
        server.sql(&format!("{create}; INSERT INTO d.t VALUES {}", rows.join(","))).unwrap();
        let deletes = (0..16).flat_map(values).map(ChangeKind::Delete).collect();
        assert_eq!(differences(&server, &table, deletes, false).await, "");
    }
}

/// The sample of such a range has only a part of the rows, and few states of the busy one.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn all_rows_are_compared_with_all_their_states() {
    const ROWS: i64 = 30_000;
    let server = binlog_testkit::Mariadb::start().unwrap();
    let create = "CREATE DATABASE d; USE d; CREATE TABLE t(id INT PRIMARY KEY, v TEXT)";
    let rows = format!(
        "INSERT INTO t SELECT seq, 'old' FROM seq_1_to_{ROWS}; INSERT INTO t VALUES (0, '50')"
    );
    server
        .sql(&format!("{create}; {rows}; UPDATE t SET v = 'live' WHERE id IN (77, 29999)"))
        .unwrap();
    let update = |id, before: &str, after: &str| ChangeKind::Update {
        before: row(id, before),
        after: row(id, after),
    };
    let busy = (0..100).map(|step| update(0, &step.to_string(), &(step + 1).to_string()));
    let table = table(true);
    let kinds = (1..=ROWS).map(|id| update(id, "old", "new")).chain(busy);
    let event = transaction(&table, kinds);
    let mut session = Session::open(&destination(&server)).await.unwrap();
    let mut check = AllRows::new(BTreeSet::from(["d.t".to_owned()]));
    check.add_event(&mut session, &event, &Masks::default()).await.unwrap();
    let found = check.finish(&mut session, &Masks::default()).await.unwrap();
    let keys: Vec<&str> = found.iter().map(|text| text.split(" matches").next().unwrap()).collect();
    assert_eq!(keys, ["d.t (id = 29999)", "d.t (id = 77)"]);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn in_place_a_live_double_is_found_behind_an_alter_and_a_rename() {
    let server = binlog_testkit::Mariadb::start().unwrap();
    let create = "CREATE DATABASE d; CREATE TABLE d.t(id INT PRIMARY KEY, v DOUBLE)";
    server.sql(&format!("{create}; INSERT INTO d.t VALUES (1, 0.1), (2, 9.9)")).unwrap();
    let version = |name: &str, columns: &[&str]| {
        let table = TableBuilder::new(TableId(1), name, SchemaVersion(1))
            .column("id", ColumnType::int().not_null());
        let table =
            columns.iter().fold(table, |table, column| table.column(*column, ColumnType::double()));
        TableRef { schema: "d".into(), table: Arc::new(table.primary_key(&["id"]).build()) }
    };
    let altered = version("t", &["price", "tax"]);
    let renamed = version("u", &["price", "tax"]);
    let ddls = vec![
        SchemaChange::AlterTable { before: version("t", &["v"]), after: altered.clone() },
        SchemaChange::RenameTable { before: altered, after: renamed.clone() },
    ];
    let delete = |id| {
        ChangeKind::Delete(vec![Some(Value::Int(id)), Some(Value::Double(0.1)), Some(Value::Null)])
    };
    let mut session = Session::open(&destination(&server)).await.unwrap();
    let mut check = AllRows::in_place(BTreeSet::from(["d.t".to_owned()]));
    for event in [
        Event::Ddl(binlog_snapshot::ddl_of(CommitTs::new(1), ddls)),
        transaction(&renamed, (1..=2).map(delete)),
    ] {
        check.add_event(&mut session, &event, &Masks::default()).await.unwrap();
    }
    let found = check.finish(&mut session, &Masks::default()).await.unwrap();
    assert!(
        matches!(&found[..], [row] if row.starts_with("d.t (id = 2) matches no version")),
        "{found:?}"
    );
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_table_with_a_frozen_position_takes_only_the_range_that_starts_there() {
    let server = binlog_testkit::Mariadb::start().unwrap();
    server.sql(include_str!("../../../../../testdata/formats/table-positions-1.sql")).unwrap();
    let mut session = Session::open(&destination(&server)).await.unwrap();
    let tables = [("done", 11), ("killed", 12), ("anew", 14)]
        .map(|(table, id)| (dropped::name("d", table), TableId(id)));
    let positions = table_positions::TablePositions::of(&mut session, tables.into()).await.unwrap();
    let check =
        |table, after| positions.check_start([&dropped::name("d", table)], CommitTs::new(after));
    check("done", 500).unwrap();
    check("anew", 1).unwrap();
    for after in [499, 501] {
        assert!(check("done", after).unwrap_err().to_string().contains("-after-tso 500"));
    }
    assert!(matches!(
        check("killed", 500),
        Err(binlog_error::in_place::InPlaceError::PartlyRestoredTable { .. })
    ));
}
