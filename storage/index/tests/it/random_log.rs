//! Writes random transactions and DDLs to the stores of two pumps, over several hours of TiDB's
//! time.

use std::path::{Path, PathBuf};
use std::time::Duration;

use binlog_catalog::encode::{Mutation, delete_row, insert_row, prewrite_value, update_row};
use binlog_catalog::meta::{
    JobSpec, database_json, database_object, job_json, job_type, objects_of_job, table_json,
};
use binlog_catalog::{Column, ColumnType, Database, Row, Table, TableBuilder, Value, tp};
use binlog_index::{IndexDirectory, Indexer, Progress, summarize_next};
use binlog_proto::store::SchemaObject;
use binlog_proto::{PrewriteBody, encode_extra};
use binlog_storage::{Commit, Options, Prewrite, SchemaEntry, Store, Write};
use binlog_types::{ClusterId, CommitTs, NodeId, SchemaVersion, StartTs, SystemClock, TableId, Ts};
use prost::Message as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::TempDir;

const START_MILLIS: u64 = 1_700_000_000_000;
const DATABASE: i64 = 1000;
const WORDS: [&str; 8] = ["rent", "Rent", "RENT ", "naïve", "NAÏVE", "押金", "a", "B"];

/// The stores of two pumps, and the schema history.
pub(crate) struct RandomLog {
    pub(crate) stores: Vec<Store>,
    pub(crate) directories: Vec<IndexDirectory>,
    pub(crate) objects: Vec<SchemaObject>,
    pub(crate) version: SchemaVersion,
    rng: SmallRng,
    pub(crate) has_remote_index: bool,
    millis: u64,
    next_id: i64,
    tables: Vec<Table>,
    /// Until the binlog of a DDL is written, rows can have the schema before or after it.
    table_before: Option<Table>,
    folder: TempDir,
}

pub(crate) fn seed() -> u64 {
    let seed =
        std::env::var("BINLOG_SEED").ok().and_then(|s| s.parse().ok()).unwrap_or_else(rand::random);
    println!("to repeat: BINLOG_SEED={seed}");
    seed
}

fn advance(indexers: &mut [Indexer]) {
    for indexer in indexers {
        while indexer.advance(&|| false).unwrap() == Progress::FileWritten {}
    }
}

fn open_store(path: &Path, number: usize) -> Store {
    let node = NodeId::new(&format!("pump-{number}")).unwrap();
    let options = Options::new(ClusterId(7), node, SystemClock::handle());
    Store::open(path, Options { sync: false, ..options }).unwrap()
}

impl RandomLog {
    pub(crate) fn new(seed: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |number: usize| folder.path().join(format!("pump-{number}/binlog"));
        (0..2).for_each(|number| std::fs::create_dir_all(path(number)).unwrap());
        let stores: Vec<Store> = (0..2).map(|number| open_store(&path(number), number)).collect();
        let directories =
            (0..2).zip(&stores).map(|(n, store)| IndexDirectory::of_store(&path(n), store.uuid()));
        let directories = directories.collect();
        let mut log = RandomLog {
            stores,
            directories,
            objects: Vec::new(),
            version: SchemaVersion(1),
            rng: SmallRng::seed_from_u64(seed),
            has_remote_index: false,
            millis: START_MILLIS,
            next_id: DATABASE,
            tables: Vec::new(),
            table_before: None,
            folder,
        };
        let database = Database { id: DATABASE, name: "shop".to_owned(), ..Database::default() };
        let object = database_object(&database_json(&database), SchemaVersion(1)).unwrap();
        log.put_schema(vec![object]);
        for name in ["a", "b", "c", "d", "e"] {
            log.create_table(name);
        }
        log
    }

    /// Writes `steps` random transactions and DDLs. Builds the index at the same time, as a pump
    /// does.
    pub(crate) fn write(&mut self, steps: usize) {
        let mut indexers = self.open_indexers();
        for _ in 0..steps {
            self.write_step();
            if self.rng.random_bool(0.1) {
                self.offer_watermark();
                advance(&mut indexers);
            }
        }
        self.millis += 3 * 60_000;
        self.offer_watermark();
        advance(&mut indexers);
        indexers.into_iter().for_each(|indexer| indexer.finish().unwrap());
    }

    pub(crate) fn index_path(&self, store: usize) -> PathBuf {
        self.folder.path().join(format!("pump-{store}/index"))
    }

    fn open_indexers(&self) -> Vec<Indexer> {
        let stores = self.stores.iter().zip(&self.directories);
        stores
            .map(|(store, directory)| Indexer::new(store.clone(), directory.clone()).unwrap())
            .collect()
    }

    /// Builds what is missing in the index, as a pump does after a restart.
    pub(crate) fn build_index(&self) {
        let mut indexers = self.open_indexers();
        advance(&mut indexers);
        indexers.into_iter().for_each(|indexer| indexer.finish().unwrap());
    }

    /// Sums up each hour and day but the last, however few files it has.
    pub(crate) fn summarize(&self) {
        for directory in &self.directories {
            assert!(summarize_next(directory, 1).unwrap());
            while summarize_next(directory, 1).unwrap() {}
        }
    }

    /// Like [`RandomLog::write`], but each minute has several blocks and files, as in a busy pump.
    pub(crate) fn write_small_files(&mut self, steps: usize) {
        for _ in 0..steps {
            self.write_step();
            self.offer_watermark();
            self.build_index();
        }
    }

    fn write_step(&mut self) {
        if self.rng.random_bool(0.05) {
            self.change_schema();
        } else {
            self.write_rows();
        }
    }

    fn offer_watermark(&mut self) {
        let now = CommitTs::from(self.ts());
        for store in &self.stores {
            store.offer_ts(now);
            while store.watermark() < now {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
    }

    fn ts(&mut self) -> Ts {
        self.millis += 1;
        Ts::compose(self.millis, 0)
    }

    fn id(&mut self) -> i64 {
        self.next_id += 1;
        self.next_id
    }

    fn put_schema(&mut self, objects: Vec<SchemaObject>) {
        let entry = |object: &SchemaObject| SchemaEntry {
            kind: object.kind as u8,
            id: object.id,
            schema_version: SchemaVersion(object.schema_version),
            value: object.encode_to_vec().into(),
        };
        for store in &self.stores {
            store.put_schema(objects.iter().map(entry).collect(), self.version).unwrap();
        }
        self.objects.extend(objects);
    }

    /// Writes a record to the store of one of the pumps.
    fn commit(&mut self, body: &PrewriteBody, version: SchemaVersion) {
        let start_ts = self.ts();
        self.millis += self.rng.random_range(1..3000);
        let commit_ts = CommitTs::from(self.ts());
        let start_ts = StartTs::new(start_ts.raw());
        let commit_by_tidb = self.rng.random_range(0..self.stores.len());
        // If a pump does not answer, TiDB writes the prewrite to another one, too, and sends the
        // commit only there.
        let has_duplicate = self.rng.random_bool(0.02);
        let prewrite = Prewrite {
            start_ts,
            schema_version: version,
            ddl: body.ddl_job_id > 0,
            key: "k".into(),
            payload: body.encode_to_vec().into(),
        };
        for (number, store) in self.stores.iter().enumerate() {
            let extra = match number == commit_by_tidb {
                true => encode_extra(Some(b"k")),
                false if has_duplicate => encode_extra(None),
                false => continue,
            };
            store.write(Write::Prewrite(prewrite.clone())).unwrap();
            store.write(Write::Commit(Commit { start_ts, commit_ts, extra })).unwrap();
        }
    }

    /// Runs a DDL. `table_id` is the id before it.
    fn run_ddl(&mut self, job_type: u8, table_id: TableId, table: &Table) {
        let id = self.id();
        let finished_ts = self.ts().raw();
        let job = JobSpec {
            id,
            job_type,
            schema_id: DATABASE,
            schema_name: "shop",
            table_id: table_id.0,
            query: "ALTER TABLE …",
            schema_version: self.version.0,
            start_ts: finished_ts,
            finished_ts,
            database: None,
            table: Some(table),
        };
        self.put_schema(objects_of_job(&job_json(&job)).unwrap());
        // All TiDB servers use the schema before the binlog is written.
        for _ in 0..self.rng.random_range(0..4) {
            self.write_rows();
        }
        self.table_before = None;
        let body = PrewriteBody {
            ddl_query: Some("ALTER TABLE …".into()),
            ddl_job_id: id,
            ddl_schema_state: 5,
            ..PrewriteBody::default()
        };
        self.commit(&body, SchemaVersion(0));
    }

    fn create_table(&mut self, name: &str) {
        self.version.0 += 1;
        let id = TableId(self.id());
        let table = random_table(&mut self.rng, id, name, self.version);
        self.tables.push(table.clone());
        self.run_ddl(job_type::CREATE_TABLE, id, &table);
    }

    fn change_schema(&mut self) {
        let index = self.rng.random_range(0..self.tables.len());
        let before = self.tables[index].clone();
        self.version.0 += 1;
        let mut table = Table { version: self.version, ..before.clone() };
        let job_type = match self.rng.random_range(0..6) {
            0 | 1 => {
                table.name = format!("t{}", self.version);
                job_type::RENAME_TABLE
            }
            2 if table.indexes.len() > 1 => {
                table.indexes.remove(0);
                job_type::DROP_INDEX
            }
            3 if table.indexes.iter().any(|index| !index.primary) => {
                let offset = table.indexes[0].columns[0].offset;
                let column = &mut table.columns[offset];
                match column.ty.tp {
                    tp::LONG => (column.ty.tp, column.ty.flen) = (tp::LONGLONG, 20),
                    _ => column.ty.flen += 5,
                }
                job_type::MODIFY_COLUMN
            }
            4 => {
                table.id = TableId(self.id());
                job_type::TRUNCATE_TABLE
            }
            _ => {
                let offset = table.columns.len();
                let id = offset as i64 + 1;
                let name = format!("added{offset}");
                table.columns.push(Column {
                    id,
                    name,
                    offset,
                    ty: ColumnType::int(),
                    public: true,
                    ..Column::default()
                });
                job_type::ADD_COLUMN
            }
        };
        table.json = table_json(&table).into();
        self.tables[index] = table.clone();
        // After TRUNCATE, no row has the old id.
        self.table_before = Some(before.clone()).filter(|before| before.id == table.id);
        self.run_ddl(job_type, before.id, &table);
    }

    fn write_rows(&mut self) {
        self.millis += self.rng.random_range(0..40_000);
        let mut by_table: Vec<(TableId, Vec<Mutation>)> = Vec::new();
        let mut version = self.version;
        for _ in 0..self.rng.random_range(1..3) {
            let mut table = self.tables.choose(&mut self.rng).unwrap().clone();
            if by_table.iter().any(|(id, _)| *id == table.id) {
                continue;
            }
            if let Some(before) = &self.table_before
                && by_table.is_empty()
                && before.id == table.id
                && self.rng.random_bool(0.5)
            {
                version.0 = self.version.0 - 1;
                table = before.clone();
            }
            let count = self.rng.random_range(1..12);
            by_table.push((table.id, (0..count).map(|_| self.random_change(&table)).collect()));
            if version != self.version {
                break;
            }
        }
        let body = PrewriteBody {
            prewrite_value: Some(prewrite_value(version, by_table)),
            ..PrewriteBody::default()
        };
        self.commit(&body, version);
    }

    fn random_change(&mut self, table: &Table) -> Mutation {
        let handle = self.rng.random_range(1..60);
        let row = random_row(&mut self.rng, table, handle);
        match self.rng.random_range(0..3) {
            0 => insert_row(table, handle, &row),
            1 => delete_row(table, handle, &row),
            _ => {
                let mut after = random_row(&mut self.rng, table, handle);
                if self.rng.random_bool(0.7) {
                    // Mostly, the key stays the same.
                    for offset in table.key_columns().unwrap_or_default() {
                        after[offset] = row[offset].clone();
                    }
                }
                update_row(table, handle, &row, &after)
            }
        }
        .unwrap()
    }
}

fn random_table(rng: &mut SmallRng, id: TableId, name: &str, version: SchemaVersion) -> Table {
    let ci = |ty: ColumnType| ColumnType { collate: "utf8mb4_general_ci".to_owned(), ..ty };
    let builder = TableBuilder::new(id, name, version);
    let table = match rng.random_range(0..5) {
        0 => builder
            .column("id", ColumnType::bigint())
            .column("v", ColumnType::int())
            .primary_key(&["id"]),
        1 => builder
            .column("n", ColumnType::int().not_null())
            .column("word", ci(ColumnType::varchar(20)).not_null())
            .primary_key(&["n", "word"]),
        2 => builder
            .column("word", ci(ColumnType::varchar(20)).not_null())
            .column("n", ColumnType::int().not_null())
            .column("price", ColumnType::decimal(10, 2).not_null())
            .unique("by_word", &["word"])
            .unique("by_n", &["n"])
            .unique("by_price", &["price"]),
        3 => builder
            .column("word", ColumnType::varchar(20).not_null())
            .column("day", ColumnType::int().not_null())
            .unique("by_day", &["day"])
            .unique("by_word", &["word"]),
        _ => builder.column("v", ColumnType::int()).column("word", ColumnType::varchar(20)),
    }
    .build();
    Table { json: table_json(&table).into(), ..table }
}

fn random_row(rng: &mut SmallRng, table: &Table, handle: i64) -> Row {
    let value = |column: &Column| match column.ty.tp {
        tp::VARCHAR => {
            let text = format!("{}{}", WORDS.choose(rng).unwrap(), rng.random_range(0..20));
            Value::Text(text.into_bytes().into())
        }
        tp::NEW_DECIMAL => Value::Decimal(format!("{}.50", rng.random_range(0..60)).into()),
        _ if table.pk_is_handle && column.name == "id" => Value::Int(handle),
        _ => Value::Int(rng.random_range(-5..60)),
    };
    table.columns.iter().map(value).map(Some).collect()
}
