//! Replicates, restores and prints transactions that are too large for memory, each followed by a
//! small one.

use std::collections::BTreeMap;
use std::process::Command;

use binlog_catalog::{ColumnType, Row, TableBuilder, Value, tp};
use binlog_e2e::{Source, checkpoint, program};
use binlog_testkit::{Comparison, Mariadb, Process, assert_same};

use crate::sqlite;
use crate::support::{
    file_checkpoint, output_of, run_reparo, start_drainer, start_pumps, wait_for_checkpoint,
};

const LONG_TEXT_BYTES: usize = 5_000_000;
const MANY_ROWS: i64 = 40_000;
const KEYLESS_ROWS: i64 = 12_000;

fn row(id: i64, text: impl Into<bytes::Bytes>) -> Option<Row> {
    Some(vec![Some(Value::Int(id)), Some(Value::Text(text.into()))])
}

fn rows(
    ids: impl IntoIterator<Item = i64>,
    row: impl Fn(i64) -> Option<Row>,
) -> BTreeMap<i64, Option<Row>> {
    ids.into_iter().map(|id| (id, row(id))).collect()
}

/// Writes the transactions. Returns the number of row changes.
async fn write(source: &mut Source) -> i64 {
    let longtext = ColumnType { tp: tp::LONG_BLOB, flen: 4_294_967_295, ..ColumnType::text() };
    for (name, ty, keyed) in [
        ("long", longtext, true),
        ("many", ColumnType::varchar(40), true),
        ("keyless", ColumnType::varchar(40), false),
    ] {
        source
            .create(|id, version| {
                let table = TableBuilder::new(id, name, version)
                    .column("id", ColumnType::bigint())
                    .column("d", ty);
                if keyed { table.primary_key(&["id"]).build() } else { table.build() }
            })
            .await
            .unwrap();
    }
    let mut changes = 0;
    let mut small = KEYLESS_ROWS;
    let steps = [
        ("long", rows([1], |id| row(id, vec![b'x'; LONG_TEXT_BYTES]))),
        ("many", rows(1..=MANY_ROWS, |id| row(id, format!("row {id}")))),
        // Write each row three times.
        ("keyless", rows(1..=KEYLESS_ROWS, |id| row(id / 3, "the same"))),
        ("long", rows([1], |id| row(id, vec![b'y'; LONG_TEXT_BYTES]))),
        (
            "many",
            rows(
                1..=MANY_ROWS,
                |id| if id % 2 == 0 { None } else { row(id, format!("changed {id}")) },
            ),
        ),
        (
            "keyless",
            rows(1..=KEYLESS_ROWS, |id| if id % 2 == 0 { None } else { row(id / 3, "changed") }),
        ),
        ("long", rows([1], |_| None)),
    ];
    for (table, rows) in steps {
        changes += rows.len() as i64 + 1;
        source.put(table, rows).await.unwrap();
        small += 1;
        source.put("keyless", BTreeMap::from([(small, row(small, "right behind"))])).await.unwrap();
    }
    changes
}

/// Number of row changes in the output of `dump-range`.
fn count_dumped_changes(args: &[String]) -> i64 {
    let output =
        Command::new(program("tools")).arg("dump-range").args(args).arg("--json").output().unwrap();
    let (lines, _) = output_of(output).unwrap();
    lines.lines().filter(|line| !line.contains(r#""type":"ddl""#)).count() as i64
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn large_transactions_are_replicated_restored_and_printed() {
    let folder = tempfile::tempdir().unwrap();
    let mut pumps = start_pumps(folder.path(), 2);
    let cluster = folder.path().join("cluster");
    let mut source = Source::connect(&cluster, 1).await.unwrap();
    let changes = write(&mut source).await;
    let expected = source.contents();
    let last = source.last_commit();

    let server = Mariadb::start().unwrap();
    let file = folder.path().join("copy.db");
    let to = format!("host = \"127.0.0.1\"\nport = {}\nuser = \"root\"", server.port());
    let mut to_server = start_drainer(folder.path(), "mysql", &to, &[]);
    let mut to_file =
        start_drainer(folder.path(), "sqlite", &format!("path = \"{}\"", file.display()), &[]);
    wait_for_checkpoint(&mut to_server, last, || checkpoint(&server));
    wait_for_checkpoint(&mut to_file, last, || file_checkpoint(&file));
    assert_same(&expected, &server.dump_all().unwrap(), &Comparison::exact());
    assert_same(&expected, &sqlite::contents(&file).await, &Comparison::exact());

    let of_cluster = |flag: &str| format!("{flag}={}", cluster.display());
    let restored = folder.path().join("restored.db");
    let into = format!("-dest-path={}", restored.display());
    let stop = format!("-stop-tso={last}");
    run_reparo(&["-from-pump", &of_cluster("-cluster-dir"), "-dest-type=sqlite", &into, &stop])
        .unwrap();
    assert_same(&expected, &sqlite::contents(&restored).await, &Comparison::exact());

    let stop = format!("--stop={last}");
    assert_eq!(count_dumped_changes(&[of_cluster("--cluster-dir"), stop.clone()]), changes);
    // Read the stores directly. Some records are only in the write-ahead log, because the pumps
    // were killed.
    pumps.iter_mut().for_each(Process::kill9);
    let stores = (0..2)
        .map(|number| format!("--store={}", folder.path().join(format!("pump{number}")).display()));
    assert_eq!(count_dumped_changes(&stores.chain([stop]).collect::<Vec<_>>()), changes);
}

/// With TiDB, the drainer wants a checkpoint at its last event right after the start, and then once
/// a minute.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_tidb_destination_does_not_stall_in_a_large_transaction() {
    let folder = tempfile::tempdir().unwrap();
    let _pumps = start_pumps(folder.path(), 1);
    let mut source = Source::connect(&folder.path().join("cluster"), 1).await.unwrap();
    let table = |id, version| {
        let table = TableBuilder::new(id, "many", version).column("id", ColumnType::bigint());
        table.column("d", ColumnType::varchar(2000)).primary_key(&["id"]).build()
    };
    source.create(table).await.unwrap();
    let server = Mariadb::start_with(&["--version=8.0.11-TiDB-v8.5.3"]).unwrap();
    let to = format!("host = \"127.0.0.1\"\nport = {}\nuser = \"root\"", server.port());
    let mut drainer = start_drainer(folder.path(), "mysql", &to, &[]);
    wait_for_checkpoint(&mut drainer, source.last_commit(), || checkpoint(&server));
    drainer.kill9();
    source.put("many", rows(1..=10_000, |id| row(id, "x".repeat(2000)))).await.unwrap();
    let mut drainer = start_drainer(folder.path(), "mysql", &to, &[]);
    wait_for_checkpoint(&mut drainer, source.last_commit(), || checkpoint(&server));
}
