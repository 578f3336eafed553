//! Rows that violate a unique index which TiDB is dropping.

use std::sync::Arc;

use binlog_catalog::{ColumnType, Ddl, Event, SchemaChange, Table, TableRef};
use binlog_sink::Checkpoint;
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

use crate::support::{Database, builder, created, ddl, delete, in_db, insert, int, txn, update};

/// The table without its index `u`.
fn without(table: &TableRef) -> TableRef {
    let mut left = Table::clone(&table.table);
    left.indexes.retain(|index| index.name != "u");
    left.json = binlog_catalog::meta::table_json(&left).into();
    TableRef { table: Arc::new(left), ..table.clone() }
}

/// An early index drop.
fn ahead(commit_ts: u64, tables: &[&TableRef]) -> Event {
    let changes = tables
        .iter()
        .map(|table| SchemaChange::AlterTable { before: (*table).clone(), after: without(table) });
    let Event::Ddl(told) = ddl(commit_ts, "ALTER TABLE … DROP INDEX `u`", changes.collect())
    else {
        unreachable!("it is a DDL")
    };
    let start_ts = StartTs::new(commit_ts - 2);
    let job_id = JobId(0);
    Event::Ddl(Ddl { start_ts, job_id, early_index_drop: true, ..told })
}

struct Story {
    keyed: TableRef,
    keyless: TableRef,
    events: Vec<Event>,
}

/// A table with another key, and one whose only key is the dropped index.
fn story() -> Story {
    let keyed = builder(1, "keyed").column("id", ColumnType::int()).column("u", ColumnType::int());
    let keyed = in_db(keyed.primary_key(&["id"]).unique("u", &["u"]).build());
    let keyless = builder(2, "keyless")
        .column("u", ColumnType::int().not_null())
        .column("v", ColumnType::int());
    let keyless = in_db(keyless.unique("u", &["u"]).build());
    let k = without(&keyed);
    let n = without(&keyless);
    let row = |a, b| vec![int(a), int(b)];
    let events = vec![
        txn(
            200,
            vec![
                insert(&keyed, row(1, 1)),
                insert(&keyless, row(1, 1)),
                insert(&keyless, row(2, 2)),
            ],
        ),
        txn(210, vec![update(&keyless, row(2, 2), row(3, 2))]),
        ahead(300, &[&keyed, &keyless]),
        txn(300, vec![insert(&k, row(2, 1)), insert(&n, row(1, 1)), insert(&n, row(1, 7))]),
        txn(
            310,
            vec![update(&n, row(1, 7), row(3, 2)), insert(&k, row(3, 1)), delete(&k, row(1, 1))],
        ),
        ddl(
            400,
            "ALTER TABLE keyed DROP INDEX u",
            vec![SchemaChange::AlterTable { before: k.clone(), after: k.clone() }],
        ),
        ddl(
            401,
            "ALTER TABLE keyless DROP INDEX u",
            vec![SchemaChange::AlterTable { before: n.clone(), after: n.clone() }],
        ),
        txn(410, vec![insert(&k, row(4, 1)), insert(&n, row(1, 1))]),
    ];
    Story { keyed, keyless, events }
}

async fn check(database: &Database, why: &str) {
    assert_eq!(database.rows("d", "keyed").await, ["2,1", "3,1", "4,1"], "{why}");
    assert_eq!(database.rows("d", "keyless").await, ["1,1", "1,1", "1,1", "3,2", "3,2"], "{why}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_that_violate_a_dropped_index_are_applied() {
    for database in Database::all() {
        let Story { keyed, keyless, events } = story();
        let mut sink = database.open().await;
        sink.apply([vec![created(100, &[&keyed, &keyless])], events].concat()).await.unwrap();
        check(&database, "in one go").await;
        sink.close().await.unwrap();
    }
}

/// A crash after each event, with the checkpoint before the first row or at the event.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn early_index_drops_are_repeated_after_a_crash() {
    for database in Database::all_if_long() {
        let Story { keyed, keyless, events } = story();
        let drop = |at| {
            ddl(
                at,
                "drop",
                vec![
                    SchemaChange::DropTable(keyed.clone()),
                    SchemaChange::DropTable(keyless.clone()),
                ],
            )
        };
        for (saved, cut) in (1..events.len()).flat_map(|cut| [(0, cut), (cut, cut)]) {
            // Each round has later timestamps.
            let base = 1000 * (2 * cut + usize::from(saved > 0)) as u64;
            let later = |events: &[Event]| -> Vec<Event> {
                events.iter().map(|event| moved(event, base)).collect()
            };
            let mut sink = database.open().await;
            sink.apply(later(&[drop(50), created(100, &[&keyed, &keyless])])).await.unwrap();
            sink.apply(later(&events[..cut])).await.unwrap();
            let commit_ts = match saved {
                0 => CommitTs::new(base + 150),
                _ => moved(&events[saved - 1], base).commit_ts(),
            };
            // An early index drop has the position of its transaction.
            let commit_ts = if saved == 3 { CommitTs::new(base + 299) } else { commit_ts };
            let checkpoint =
                Checkpoint { commit_ts, schema_version: SchemaVersion(1), consistent: false };
            sink.save_checkpoint(checkpoint).await.unwrap();
            std::mem::drop(sink);
            let mut sink = database.open().await;
            let rest = if saved == 3 { 2 } else { saved };
            let mut rest = later(&events[rest..]);
            // After a restart, the reader may repeat the early index drop.
            if saved > 3 {
                let commit_ts = rest[0].commit_ts().raw();
                rest.insert(0, ahead(commit_ts, &[&keyed, &keyless]));
            }
            sink.apply(rest).await.unwrap();
            check(&database, &format!("saved behind {saved}, died behind {cut}")).await;
            sink.close().await.unwrap();
        }
    }
}

/// The same event with later timestamps.
fn moved(event: &Event, by: u64) -> Event {
    match event.clone() {
        Event::Transaction(mut txn) => {
            txn.start_ts = StartTs::new(txn.start_ts.raw() + by);
            txn.commit_ts = CommitTs::new(txn.commit_ts.raw() + by);
            Event::Transaction(txn)
        }
        Event::Ddl(mut ddl) => {
            ddl.start_ts = StartTs::new(ddl.start_ts.raw() + by);
            ddl.commit_ts = CommitTs::new(ddl.commit_ts.raw() + by);
            Event::Ddl(ddl)
        }
    }
}

/// A restart repeats the early drop before another record. By then, a later DDL may have created
/// the index again.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_repeated_early_drop_keeps_a_new_index() {
    let keyed = story().keyed;
    let dropped = without(&keyed);
    let alter = |commit_ts, before: &TableRef, after: &TableRef| {
        let change = SchemaChange::AlterTable { before: before.clone(), after: after.clone() };
        ddl(commit_ts, "ALTER TABLE keyed …", vec![change])
    };
    let later_ddls = [alter(170, &dropped, &dropped), alter(200, &dropped, &keyed)];
    for database in Database::all() {
        let Database::Server(server) = &database else { continue };
        let mut sink = database.open().await;
        sink.apply(vec![created(100, &[&keyed]), ahead(160, &[&keyed])]).await.unwrap();
        sink.apply(later_ddls.to_vec()).await.unwrap();
        let checkpoint = Checkpoint {
            commit_ts: CommitTs::new(165),
            schema_version: SchemaVersion(1),
            consistent: false,
        };
        sink.save_checkpoint(checkpoint).await.unwrap();
        drop(sink);
        let mut sink = database.open().await;
        sink.apply([vec![ahead(166, &[&keyed])], later_ddls.to_vec()].concat()).await.unwrap();
        let indexes = server.sql("SHOW INDEX FROM d.keyed").unwrap();
        assert!(indexes.contains("\tu\t"), "{indexes}");
        sink.close().await.unwrap();
    }
}
