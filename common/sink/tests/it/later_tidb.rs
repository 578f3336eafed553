//! Tables that only TiDB 7 and 8 can make. Their definitions are made up after `PartitionInfo` and
//! `locateHashPartition` in <https://github.com/pingcap/tidb/tree/v8.5.0/pkg>.

use binlog_catalog::{ColumnType, Event, SchemaChange, Table, TableRef, Value, tp};

use crate::support::{
    Database, builder, created, ddl, delete, in_db, insert, int, text, txn, update,
};

/// The table with partitions. `head` has the method, and each partition is its id with further
/// fields.
fn partitioned(table: &Table, head: &str, partitions: &[(i64, &str)]) -> TableRef {
    let definition = |(id, more): &(i64, &str)| {
        format!(r#"{{"id":{id},"name":{{"O":"p{id}","L":"p{id}"}}{more}}}"#)
    };
    let definitions = partitions.iter().map(definition).collect::<Vec<_>>().join(",");
    let count = partitions.len();
    let json = format!(
        r#"{{"partition":{{{head},"enable":true,"num":{count},"definitions":[{definitions}]}}}}"#
    );
    in_db(Table { partitioned: true, json: json.into(), ..table.clone() })
}

fn lose_partitions(before: &TableRef, after: &TableRef) -> Event {
    ddl(
        120,
        "alter",
        vec![SchemaChange::DropPartitions { before: before.clone(), after: after.clone() }],
    )
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_global_unique_value_is_free_again_after_its_partition_is_dropped() {
    let columns = builder(1, "t")
        .column("zone", ColumnType::int())
        .column("nick", ColumnType::varchar(9).not_null());
    let table = columns.unique("nick", &["nick"]).build();
    let head = r#""type":1,"expr":"`zone`""#;
    let low = (2, r#","less_than":["10"]"#);
    let high = (3, r#","less_than":["20"]"#);
    let before = partitioned(&table, head, &[low, high]);
    let after = partitioned(&table, head, &[high]);
    let row = |zone, nick| vec![int(zone), text(nick)];
    for database in Database::all() {
        let mut fill = Vec::from(
            [row(5, "ash"), row(6, "elm"), row(7, "fir")].map(|row| insert(&before, row)),
        );
        fill.push(update(&before, row(6, "elm"), row(16, "elm")));
        let again = txn(130, vec![insert(&after, row(15, "ash"))]);
        let events =
            vec![created(100, &[&before]), txn(110, fill), lose_partitions(&before, &after), again];
        database.open().await.apply(events).await.unwrap();
        assert_eq!(database.rows("d", "t").await, ["15,ash", "16,elm"], "{}", database.name());
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_hash_partition_has_the_rows_that_tidb_puts_there() {
    let signed = [-7, -2, -1, 0, 1, 2].map(Value::Int);
    let unsigned = [1, 2, u64::MAX - 1, u64::MAX].map(Value::UInt);
    for database in Database::servers() {
        let mut sink = database.open().await;
        for (name, ty, values, kept) in [
            ("signed", ColumnType::bigint(), &signed[..], &["-2", "0", "2"][..]),
            (
                "unsigned",
                ColumnType::bigint().unsigned(),
                &unsigned,
                &["18446744073709551614", "2"],
            ),
        ] {
            let table = builder(name.len() as i64, name).column("v", ty).build();
            let head = r#""type":2,"expr":"`v`""#;
            let [before, after] =
                [21, 29].map(|id| partitioned(&table, head, &[(20, ""), (id, ""), (22, "")]));
            let fill =
                values.iter().map(|value| insert(&before, vec![Some(value.clone())])).collect();
            let at = 100 * name.len() as u64;
            let truncate = SchemaChange::DropPartitions { before: before.clone(), after };
            sink.apply(vec![
                created(at, &[&before]),
                txn(at + 10, fill),
                ddl(at + 20, "alter", vec![truncate]),
            ])
            .await
            .unwrap();
            assert_eq!(database.rows("d", name).await, kept, "{}", database.name());
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_key_partition_with_unknown_rows_is_refused_or_flagged() {
    let table = builder(1, "t").column("word", ColumnType::enumeration(["a"])).build();
    let ty = ColumnType { collate: "utf8mb4_general_ci".into(), ..ColumnType::varchar(9) };
    let words = builder(2, "words").column("word", ty).build();
    let head = r#""type":4,"columns":[{"O":"word","L":"word"}]"#;
    let [before, after] = [21, 29].map(|id| partitioned(&table, head, &[(20, ""), (id, "")]));
    for database in Database::servers() {
        let mut sink = database.open().await;
        let [old, new] = [21, 29].map(|id| partitioned(&words, head, &[(20, ""), (id, "")]));
        let row = txn(110, vec![insert(&old, vec![text("a\u{fffd}")])]);
        let events = vec![created(100, &[&before, &old]), row, lose_partitions(&old, &new)];
        sink.apply(events).await.unwrap();
        assert!(sink.doubts().about("d", "words")[0].reason.contains("U+FFFD"));

        let truncate =
            SchemaChange::DropPartitions { before: before.clone(), after: after.clone() };
        let error =
            sink.apply(vec![ddl(130, "alter", vec![truncate])]).await.unwrap_err().to_string();
        assert!(error.contains("do not say which rows it has"), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn vectors_keep_their_text_and_identify_keyless_rows() {
    let vector = ColumnType {
        tp: tp::VECTOR_FLOAT32,
        flen: -1,
        charset: "binary".into(),
        ..ColumnType::default()
    };
    let t = in_db(builder(1, "t").column("n", ColumnType::int()).column("shape", vector).build());
    let long = format!("[{}1]", "0.12345678,".repeat(15_999));
    let row = |n, shape: &str| vec![int(n), text(shape)];
    for database in Database::all() {
        let mut sink = database.open().await;
        let fill = [row(1, "[0.1,2]"), row(1, "[0.1,2]"), row(2, &long)].map(|row| insert(&t, row));
        sink.apply(vec![created(100, &[&t]), txn(110, fill.into())]).await.unwrap();
        let changes = vec![delete(&t, row(1, "[0.1,2]")), update(&t, row(2, &long), row(3, &long))];
        sink.apply(vec![txn(120, changes)]).await.unwrap();
        assert!(
            database.rows("d", "t").await == ["1,[0.1,2]".to_owned(), format!("3,{long}")],
            "{}",
            database.name()
        );
    }
}
