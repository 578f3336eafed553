//! Tables that were altered meanwhile, in a MariaDB that went along.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Database, Ddl, Row, RowChange, SchemaChange, TableBuilder,
    TableFilter, TableRef, TimeKind, Transaction, Value,
};
use binlog_render::masks::Masks;
use binlog_sink::{Sink, SinkOptions};
use binlog_sql_client::MySqlDestination;
use binlog_testkit::SqlServer;
use binlog_types::{ClusterId, CommitTs, JobId, Range, SchemaVersion, StartTs, TableId, Zone};
use binlog_undo::{UndoBuilder, UndoScope, write_undo_script};

use super::*;

fn ddl(at: u64, query: &str, zone: Option<Zone>, changes: Vec<SchemaChange>) -> Event {
    Event::Ddl(Ddl {
        start_ts: StartTs::new(at - 1),
        commit_ts: CommitTs::new(at),
        job_id: JobId(at as i64),
        job_type: 0,
        schema: "d".into(),
        schema_version: SchemaVersion(at as i64),
        query: query.into(),
        user_query: String::new(),
        zone,
        changes,
        early_index_drop: false,
    })
}

fn alter(at: u64, query: &str, offset: i32, before: &TableRef, after: &TableRef) -> Event {
    let before = before.clone();
    let after = after.clone();
    ddl(at, query, Zone::of_location("", offset), vec![SchemaChange::AlterTable { before, after }])
}

fn txn(at: u64, changes: Vec<(&TableRef, ChangeKind)>) -> Event {
    let changes =
        changes.into_iter().map(|(table, kind)| RowChange { table: table.clone(), kind }).collect();
    let start_ts = StartTs::new(at - 1);
    let commit_ts = CommitTs::new(at);
    let schema_version = SchemaVersion(1);
    let chunk = Chunk::WHOLE;
    Event::Transaction(Transaction { start_ts, commit_ts, schema_version, chunk, changes })
}

fn table(id: i64, name: &str, at: Option<ColumnType>, more: bool) -> TableRef {
    let mut builder =
        TableBuilder::new(TableId(id), name, SchemaVersion(id)).column("id", ColumnType::bigint());
    if let Some(ty) = at {
        builder = builder.column("at", ty);
    }
    if more {
        builder = builder.column("more", ColumnType::bigint()).default_value("5");
    }
    if name == "keyed" {
        builder = builder.primary_key(&["id"]);
    }
    let mut table = builder.build();
    if let Some(column) = table.columns.get_mut(2) {
        column.origin_default = Some("5".into());
    }
    TableRef { schema: "d".into(), table: Arc::new(table) }
}

fn hour(kind: TimeKind, hour: u8) -> Value {
    // 2024-01-01, as TiDB packs it.
    let packed = (((2024 * 13 + 1) << 5 | 1) << 17 | u64::from(hour) << 12) << 24;
    Value::Time { kind, packed, fsp: 0 }
}

fn row(id: i64, values: &[Value]) -> Row {
    std::iter::once(Value::Int(id)).chain(values.iter().cloned()).map(Some).collect()
}

fn created(tables: &[&TableRef]) -> Event {
    let database = Database {
        id: 1,
        name: "d".into(),
        charset: "utf8mb4".into(),
        collate: "utf8mb4_bin".into(),
        version: SchemaVersion(1),
    };
    let mut changes = vec![SchemaChange::CreateDatabase(Arc::new(database))];
    changes.extend(tables.iter().map(|table| SchemaChange::CreateTable((*table).clone())));
    ddl(10, "create", None, changes)
}

/// Rows of both tables, TIMESTAMPs that a session in +08:00 makes DATETIMEs, more rows, and a
/// column that a session in -05:00 adds.
fn history() -> Vec<Event> {
    let stamp = ColumnType::timestamp(0);
    let clock = ColumnType::datetime(0);
    let versions = |id, name| {
        [
            table(id, name, Some(stamp.clone()), false),
            table(id, name, Some(clock.clone()), false),
            table(id, name, Some(clock.clone()), true),
        ]
    };
    let [keyed, keyed2, keyed3] = versions(1, "keyed");
    let [bare, bare2, bare3] = versions(2, "bare");
    let before = |id| row(id, &[hour(TimeKind::Timestamp, 1)]);
    let after = |id, at| row(id, &[hour(TimeKind::DateTime, at)]);
    let insert = |row: Row| ChangeKind::Insert(row);
    vec![
        created(&[&keyed, &bare]),
        txn(20, vec![(&keyed, insert(before(1))), (&keyed, insert(before(2)))]),
        txn(
            30,
            vec![
                (&bare, insert(before(1))),
                (&bare, insert(before(1))),
                (&bare, insert(before(2))),
            ],
        ),
        alter(40, "ALTER TABLE keyed MODIFY at DATETIME", 28_800, &keyed, &keyed2),
        alter(50, "ALTER TABLE bare MODIFY at DATETIME", 28_800, &bare, &bare2),
        txn(60, vec![(&keyed2, insert(after(3, 1))), (&bare2, insert(after(3, 1)))]),
        txn(
            70,
            vec![
                (&bare2, ChangeKind::Delete(after(1, 9))),
                (&bare2, ChangeKind::Delete(after(2, 9))),
            ],
        ),
        alter(80, "ALTER TABLE keyed ADD COLUMN more BIGINT DEFAULT 5", -18_000, &keyed2, &keyed3),
        alter(90, "ALTER TABLE bare ADD COLUMN more BIGINT DEFAULT 5", -18_000, &bare2, &bare3),
        txn(100, vec![(&bare3, insert(row(1, &[hour(TimeKind::DateTime, 9), Value::Int(5)])))]),
    ]
}

fn whole(through: u64) -> Range {
    Range { after: CommitTs::ZERO, through: CommitTs::new(through) }
}

fn target(server: &SqlServer) -> Destination {
    Destination::MySql(MySqlDestination {
        host: "127.0.0.1".into(),
        port: server.port(),
        user: "root".into(),
        ..MySqlDestination::default()
    })
}

async fn applied(events: &[Event]) -> [SqlServer; 2] {
    let servers = SqlServer::both().unwrap();
    for server in &servers {
        let options = SinkOptions {
            cluster_id: ClusterId(1),
            keep_checkpoint: false,
            ..SinkOptions::default()
        };
        let mut sink = Sink::open(&target(server), options).await.unwrap();
        sink.apply(events.to_vec()).await.unwrap();
        sink.close().await.unwrap();
    }
    servers
}

async fn prove_on(events: &[Event], server: &SqlServer) -> ProveReport {
    let filter = TableFilter::user_tables(&[], &[], &[], &[]).unwrap();
    let mut expected = ExpectedContents::new(whole(1000), filter, MemoryLimits::default());
    events.iter().for_each(|event| expected.add_event(event).unwrap());
    let summary = Summary { range: whole(1000), ..Summary::default() };
    let mut session = Session::open(&target(server)).await.unwrap();
    let report = compare::compare(
        expected,
        &mut session,
        ProveReport::new(summary),
        CommitTs::new(1000),
        &Masks::default(),
    )
    .await
    .unwrap();
    session.close().await;
    report
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn converted_timestamps_use_the_time_zone_of_the_ddl_session() {
    let events = history();
    for server in applied(&events).await {
        assert_eq!(
            server.sql("SELECT at FROM d.keyed WHERE id = 1").unwrap().trim(),
            "2024-01-01 09:00:00"
        );
        let report = prove_on(&events, &server).await;
        assert!(report.matches() && report.uncompared_rows == 0, "{report:?}");
        let compared = report.comparisons.unwrap();
        // Of the rows without a key, two of (1, 9 o'clock) and one of 3 are left.
        assert_eq!((compared["d.keyed"].expected_rows, compared["d.bare"].expected_rows), (3, 3));
        let bare = &compared["d.bare"];
        assert_eq!(
            (bare.deleted_rows, bare.expected_total, bare.found_total),
            (1, Some(3), Some(3))
        );

        for damage in [
            "UPDATE d.keyed SET at = '2024-01-01 01:00:00' WHERE id = 1",
            "UPDATE d.keyed SET at = '2024-01-01 09:00:00' WHERE id = 1; UPDATE d.bare SET more = \
             6 WHERE id = 1 LIMIT 1",
        ] {
            server.sql(damage).unwrap();
            let report = prove_on(&events, &server).await;
            assert!(!report.matches(), "{damage}: {report:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_table_that_cannot_be_followed_is_named() {
    let stamp = ColumnType::timestamp(0);
    let clock = ColumnType::datetime(0);
    let [first, second] = [stamp.clone(), clock].map(|ty| table(1, "keyed", Some(ty), false));
    let third = table(1, "keyed", Some(stamp), false);
    let keyless = table(2, "bare", None, false);
    let mut with_key = (*keyless.table).clone();
    with_key.indexes = table(1, "keyed", None, false).table.indexes.clone();
    with_key.pk_is_handle = true;
    let with_key = TableRef { schema: "d".into(), table: Arc::new(with_key) };
    let events = [
        created(&[&first, &keyless]),
        txn(20, vec![(&first, ChangeKind::Insert(row(1, &[hour(TimeKind::Timestamp, 1)])))]),
        txn(30, vec![(&keyless, ChangeKind::Insert(row(1, &[])))]),
        alter(40, "ALTER TABLE keyed MODIFY at DATETIME", 28_800, &first, &second),
        alter(50, "ALTER TABLE keyed MODIFY at TIMESTAMP", 0, &second, &third),
        alter(60, "ALTER TABLE bare ADD PRIMARY KEY (id)", 0, &keyless, &with_key),
    ];
    for server in applied(&events).await {
        let report = prove_on(&events, &server).await;
        let notes = report.notes.join("\n");
        // Each conversion has the time zone of its own DDL.
        let keyed = &report.comparisons.as_ref().unwrap()["d.keyed"];
        assert_eq!((keyed.expected_rows, keyed.different_rows), (1, 0), "{report}");
        assert!(notes.contains("d.bare: its key changed from no key to (id)"), "{notes}");
        assert!(!notes.contains("undo"), "{notes}");
        assert!(report.verdict().contains("1 row was NOT compared"), "{}", report.verdict());
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn undone_timestamps_use_the_time_zone_of_the_ddl_session() {
    let events = history();
    for server in applied(&events).await {
        let filter = TableFilter::user_tables(&[], &[], &[], &[]).unwrap();
        let scope = UndoScope { range: whole(30), filter, ..UndoScope::default() };
        let mut undo = UndoBuilder::new(scope, MemoryLimits::default());
        events.iter().for_each(|event| undo.add_event(event).unwrap());
        let mut plan = undo.finish(CommitTs::new(100), &Masks::default()).unwrap();
        let report = plan.report().to_string();
        assert!(report.contains("d.bare has no key, and its columns changed"), "{report}");
        // Each statement finds the row that it expects, or the script fails.
        let mut script = Vec::new();
        write_undo_script(&mut plan, &mut script, "memory").unwrap();
        let changed_rows = server.sql(&String::from_utf8(script).unwrap()).unwrap();
        assert_eq!(changed_rows.trim(), "2");
        assert_eq!(server.sql("SELECT id FROM d.keyed").unwrap().trim(), "3");
    }
}
