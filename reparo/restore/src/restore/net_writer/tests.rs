//! Restores random histories, interrupts them anywhere, and compares the result with the rows that
//! the source has.

use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Database, Row, RowChange, TableBuilder, Transaction, Value,
};
use binlog_sink::{Checkpoint, RecycleBin, Sink, SinkOptions};
use binlog_sql_client::{Destination, MySqlDestination, Session};
use binlog_testkit::Mariadb;
use binlog_types::{JobId, SchemaVersion, StartTs};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::restore::range_start::RangeStart;

const SCHEMA: &str = "d";

/// A table of the source. Its columns are integers: a key, then a unique value, then any others.
struct SourceTable {
    table: TableRef,
    has_key: bool,
    has_unique: bool,
    columns: usize,
    rows: Vec<Vec<Option<i64>>>,
}

impl SourceTable {
    fn new(id: i64, name: &str, has_key: bool) -> Self {
        let columns = 3;
        let has_unique = has_key;
        let table = definition(id, name, has_key, has_unique, columns);
        SourceTable { table, has_key, has_unique, columns, rows: Vec::new() }
    }
}

fn definition(id: i64, name: &str, has_key: bool, has_unique: bool, columns: usize) -> TableRef {
    let mut builder = TableBuilder::new(TableId(id), name, SchemaVersion(1));
    for column in 0..columns {
        builder = builder.column(format!("c{column}"), ColumnType::int());
    }
    if has_key {
        builder = builder.primary_key(&["c0"]);
    }
    if has_unique {
        builder = builder.unique("u", &["c1"]);
    }
    TableRef { schema: SCHEMA.into(), table: Arc::new(builder.build()) }
}

fn stored(row: &[Option<i64>]) -> Row {
    row.iter().map(|value| Some(value.map_or(Value::Null, Value::Int))).collect()
}

/// The source, and the events that it has written.
struct Source {
    rng: SmallRng,
    tables: Vec<SourceTable>,
    events: Vec<Event>,
    next_ts: u64,
    next_id: i64,
}

impl Source {
    fn new(rng: SmallRng) -> Self {
        let tables = [("k", true), ("m", true), ("n", false)];
        let tables: Vec<SourceTable> = (1..)
            .zip(tables)
            .map(|(id, (name, has_key))| SourceTable::new(id, name, has_key))
            .collect();
        let database = Database {
            id: 1,
            name: SCHEMA.into(),
            charset: "utf8mb4".into(),
            collate: "utf8mb4_bin".into(),
            version: SchemaVersion(1),
        };
        let mut changes = vec![SchemaChange::CreateDatabase(Arc::new(database))];
        changes.extend(tables.iter().map(|table| SchemaChange::CreateTable(table.table.clone())));
        let mut source = Source { rng, tables, events: Vec::new(), next_ts: 100, next_id: 10 };
        source.write_ddl(changes);
        source
    }

    fn write_ddl(&mut self, changes: Vec<SchemaChange>) {
        self.next_ts += 10;
        self.events.push(Event::Ddl(Ddl {
            start_ts: StartTs::new(self.next_ts - 1),
            commit_ts: CommitTs::new(self.next_ts),
            job_id: JobId(self.next_ts as i64),
            job_type: 0,
            schema: SCHEMA.into(),
            schema_version: SchemaVersion(1),
            query: "a DDL".into(),
            user_query: String::new(),
            zone: None,
            changes,
            early_index_drop: false,
        }));
    }

    fn change_schema(&mut self) {
        let index = self.rng.random_range(0..self.tables.len());
        self.next_id += 1;
        let id = self.next_id;
        let kind = self.rng.random_range(0..7);
        if kind == 6 {
            return self.swap_names();
        }
        let Some(source) = self.tables.get_mut(index) else { return };
        let before = source.table.clone();
        let name = before.table.name.clone();
        let change = match kind {
            0 if source.columns < 6 => {
                source.columns += 1;
                source.rows.iter_mut().for_each(|row| row.push(None));
                let id = before.table.id.0;
                source.table =
                    definition(id, &name, source.has_key, source.has_unique, source.columns);
                SchemaChange::AlterTable { before, after: source.table.clone() }
            }
            1 if source.has_unique => {
                source.has_unique = false;
                source.table =
                    definition(before.table.id.0, &name, source.has_key, false, source.columns);
                SchemaChange::AlterTable { before, after: source.table.clone() }
            }
            2 => {
                source.rows.clear();
                source.table =
                    definition(id, &name, source.has_key, source.has_unique, source.columns);
                SchemaChange::TruncateTable { before, after: source.table.clone() }
            }
            3 => {
                let name = format!("r{id}");
                let id = before.table.id.0;
                source.table =
                    definition(id, &name, source.has_key, source.has_unique, source.columns);
                SchemaChange::RenameTable { before, after: source.table.clone() }
            }
            4 if source.has_key => {
                // If the table has unique values, its changes must then keep their order.
                source.has_key = false;
                source.table =
                    definition(before.table.id.0, &name, false, source.has_unique, source.columns);
                SchemaChange::AlterTable { before, after: source.table.clone() }
            }
            _ => {
                *source = SourceTable::new(id, &name, source.has_key);
                let created = source.table.clone();
                self.write_ddl(vec![SchemaChange::DropTable(before)]);
                SchemaChange::CreateTable(created)
            }
        };
        self.write_ddl(vec![change]);
    }

    /// Gives two tables each other's name in one DDL.
    fn swap_names(&mut self) {
        let [first, second, ..] = self.tables.as_mut_slice() else { return };
        let names = [second.table.table.name.clone(), first.table.table.name.clone()];
        let renames = [first, second].into_iter().zip(names).map(|(source, name)| {
            let before = source.table.clone();
            let id = before.table.id.0;
            source.table = definition(id, &name, source.has_key, source.has_unique, source.columns);
            SchemaChange::RenameTable { before, after: source.table.clone() }
        });
        let changes = renames.collect();
        self.write_ddl(changes);
    }

    fn change_rows(&mut self) {
        let mut changes = Vec::new();
        for _ in 0..self.rng.random_range(1..8) {
            let index = self.rng.random_range(0..self.tables.len());
            if let Some(table) = self.tables.get_mut(index) {
                let kinds = change_row(table, &mut self.rng);
                changes.extend(
                    kinds.into_iter().map(|kind| RowChange { table: table.table.clone(), kind }),
                );
            }
        }
        self.next_ts += 10;
        self.events.push(Event::Transaction(Transaction {
            start_ts: StartTs::new(self.next_ts - 1),
            commit_ts: CommitTs::new(self.next_ts),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes,
        }));
    }

    /// The rows of each table, sorted.
    fn contents(&self) -> BTreeMap<String, Vec<Vec<Option<String>>>> {
        let text =
            |row: &Vec<Option<i64>>| row.iter().map(|value| value.map(|v| v.to_string())).collect();
        let sorted = |table: &SourceTable| {
            let mut rows: Vec<Vec<Option<String>>> = table.rows.iter().map(text).collect();
            rows.sort();
            (table.table.table.name.clone(), rows)
        };
        self.tables.iter().map(sorted).collect()
    }
}

fn change_row(source: &mut SourceTable, rng: &mut SmallRng) -> Vec<ChangeKind> {
    let key = rng.random_range(0..12);
    let unique = rng.random_range(0..15);
    let is_used = |value: i64| source.rows.iter().any(|row| row.get(1) == Some(&Some(value)));
    let unique = (!source.has_unique || !is_used(unique)).then_some(unique);
    let mut new_row = vec![Some(key), unique];
    new_row.extend((2..source.columns).map(|_| Some(rng.random_range(0..3))));
    if source.rows.len() > 1 && rng.random_bool(0.2) {
        // Two rows swap their unique values.
        let a = rng.random_range(0..source.rows.len());
        let b = rng.random_range(0..source.rows.len());
        let before_a = source.rows[a].clone();
        let before_b = source.rows[b].clone();
        if a == b {
            return Vec::new();
        }
        source.rows[a][1] = before_b[1];
        source.rows[b][1] = before_a[1];
        let update = |before: &[Option<i64>], after: &[Option<i64>]| ChangeKind::Update {
            before: stored(before),
            after: stored(after),
        };
        return vec![update(&before_a, &source.rows[a]), update(&before_b, &source.rows[b])];
    }
    let same_key = source.rows.iter().position(|row| row.first() == new_row.first());
    if let Some(index) = same_key
        && source.has_key
        && !source.has_unique
        && rng.random_bool(0.1)
    {
        // The binlog lacks the value of a column, which stays as it is.
        let before = source.rows[index].clone();
        source.rows[index][1] = new_row[1];
        let without_last = |row: &[Option<i64>]| -> Row {
            let mut row = stored(row);
            row.pop();
            row.push(None);
            row
        };
        let before = without_last(&before);
        let after = without_last(&source.rows[index]);
        return vec![ChangeKind::Update { before, after }];
    }
    let other_row = (!source.rows.is_empty()).then(|| rng.random_range(0..source.rows.len()));
    match (same_key, other_row) {
        (Some(index), _) if rng.random_bool(0.3) => {
            vec![ChangeKind::Delete(stored(&source.rows.remove(index)))]
        }
        (Some(index), _) if source.has_key => {
            let before = std::mem::replace(&mut source.rows[index], new_row.clone());
            vec![ChangeKind::Update { before: stored(&before), after: stored(&new_row) }]
        }
        (_, Some(index)) if rng.random_bool(0.3) => {
            let before = std::mem::replace(&mut source.rows[index], new_row.clone());
            vec![ChangeKind::Update { before: stored(&before), after: stored(&new_row) }]
        }
        _ => {
            source.rows.push(new_row.clone());
            vec![ChangeKind::Insert(stored(&new_row))]
        }
    }
}

fn options() -> SinkOptions {
    SinkOptions {
        workers: 4,
        late_rows: true,
        recycle_bin: RecycleBin::Tables(Default::default()),
        ..SinkOptions::default()
    }
}

/// Restores the events after the checkpoint. Writes all rows now and then.
async fn restore(queue: &mut SinkQueue, events: &[Event], rng: &mut SmallRng) {
    let start = queue.durable();
    let mut temp_dir = tempfile::tempdir().ok();
    let path = temp_dir.as_ref().unwrap().path().to_owned();
    let limits = MemoryLimits { max_bytes: rng.random_range(200..5000), temp_dir: path };
    let mut writer = NetWriter::new(limits.clone(), start, queue.sink.applied_keyless());
    let mut rest: Vec<Event> =
        events.iter().filter(|event| event.commit_ts() > start).cloned().collect();
    let mut position = start;
    let mut saved = start;
    if rng.random_bool(0.5) {
        // The start of the range is collected before the first write.
        let images = LastImages::new(limits, queue.sink.applied_keyless());
        let mut range_start = RangeStart::new(images, start);
        for events in rest.chunks(rng.random_range(1..6)) {
            let mut batch = EventBatch::default();
            batch.complete_through = events.last().unwrap().commit_ts();
            batch.events = events.to_vec();
            range_start.add_batch(batch).unwrap();
        }
        if let Some(range_start) = range_start.finish() {
            position = range_start.through;
            rest.retain(|event| event.commit_ts() > position);
            writer.add_range_start(range_start.images);
        }
    }
    for batch in rest.chunks(rng.random_range(1..6)) {
        if rng.random_bool(0.02) {
            // From now on, there is no room for temporary files.
            drop(temp_dir.take());
        }
        position = batch.last().unwrap().commit_ts();
        writer.apply(queue, batch.to_vec(), EventBatch::default(), position).await.unwrap();
        if rng.random_bool(0.1) {
            writer.write_all(queue, position).await.unwrap();
        }
        sink_queue::update_progress(queue).await.unwrap();
        if queue.durable() > saved && rng.random_bool(0.5) {
            saved = queue.durable();
            save(queue, saved).await;
        }
    }
    writer.write_all(queue, position).await.unwrap();
    sink_queue::finish_batches(queue).await.unwrap();
    save(queue, position).await;
}

async fn save(queue: &mut SinkQueue, commit_ts: CommitTs) {
    let checkpoint = Checkpoint { commit_ts, schema_version: SchemaVersion(1), consistent: false };
    queue.sink.save_checkpoint(checkpoint).await.unwrap();
}

/// Restores a random history, and interrupts the restore several times.
/// Returns whether a timeout has cancelled a restore.
async fn check_history(destination: &Destination, seed: u64) -> bool {
    println!("to repeat: BINLOG_SEED={seed} ({destination})");
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut source = Source::new(SmallRng::seed_from_u64(rng.random()));
    for _ in 0..60 {
        if rng.random_bool(0.1) { source.change_schema() } else { source.change_rows() }
    }
    let mut has_cancelled = false;
    for interruptions in (0..4).rev() {
        let sink = Sink::open(destination, options()).await.unwrap();
        let saved =
            sink.checkpoint().await.unwrap().map_or(CommitTs::ZERO, |saved| saved.commit_ts);
        let mut queue = SinkQueue::new(sink, saved);
        if interruptions == 0 {
            restore(&mut queue, &source.events, &mut rng).await;
            queue.sink.close().await.unwrap();
            break;
        }
        let events = source.events.get(..rng.random_range(1..=source.events.len())).unwrap();
        let pause = Duration::from_micros(rng.random_range(0..60_000));
        if rng.random_bool(0.5) {
            let restoring = restore(&mut queue, events, &mut rng);
            has_cancelled |= tokio::time::timeout(pause, restoring).await.is_err();
        } else {
            // All submitted events are durable, but the collected rows and the position are not.
            let mut writer =
                NetWriter::new(MemoryLimits::default(), saved, queue.sink.applied_keyless());
            let events: Vec<Event> =
                events.iter().filter(|event| event.commit_ts() > saved).cloned().collect();
            writer.apply(&mut queue, events, EventBatch::default(), saved).await.unwrap();
            sink_queue::finish_batches(&mut queue).await.unwrap();
        }
        if matches!(destination, Destination::Sqlite(_)) {
            // The task of a dropped sink would go on.
            queue.sink.close().await.unwrap();
        }
    }
    let mut session = Session::open(destination).await.unwrap();
    for (name, expected) in source.contents() {
        let table = session.quoted_table_name(SCHEMA, &name);
        let mut rows = session.fetch_texts(&format!("SELECT * FROM {table}")).await.unwrap();
        rows.sort();
        assert_eq!(rows, expected, "{table}, seed {seed}");
    }
    session.close().await;
    has_cancelled
}

fn seeds(count: u64) -> Vec<u64> {
    match std::env::var("BINLOG_SEED").ok().and_then(|seed| seed.parse().ok()) {
        Some(seed) => vec![seed],
        None => (0..count).map(|_| rand::random()).collect(),
    }
}

/// On a fast machine, all restores may end before their timeouts. Then more seeds are checked.
async fn check_seeds(count: u64, check: impl AsyncFn(u64) -> bool) {
    let is_replay = std::env::var_os("BINLOG_SEED").is_some();
    for _ in 0..10 {
        let mut has_cancelled = false;
        for seed in seeds(count) {
            has_cancelled |= check(seed).await;
        }
        if has_cancelled || is_replay {
            return;
        }
    }
    panic!("each restore has ended before its timeout");
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_restores_into_a_file_end_with_the_rows_of_the_source() {
    check_seeds(40, async |seed: u64| {
        let folder = tempfile::tempdir().unwrap();
        check_history(&Destination::Sqlite(folder.path().join("restored.db")), seed).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn interrupted_restores_into_mariadb_end_with_the_rows_of_the_source() {
    let server = Mariadb::start().unwrap();
    let destination = Destination::MySql(MySqlDestination {
        host: "127.0.0.1".to_owned(),
        port: server.port(),
        user: "root".to_owned(),
        ..MySqlDestination::default()
    });
    check_seeds(25, async |seed: u64| {
        for database in [SCHEMA, "tidb_binlog", "tidb_binlog_recycle_bin"] {
            server.sql(&format!("DROP DATABASE IF EXISTS {database}")).unwrap();
        }
        check_history(&destination, seed).await
    })
    .await;
}
