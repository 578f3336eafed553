//! The binlogs that the benchmark writes: generated, or from a capture.

use std::collections::HashMap;
use std::path::Path;

use anyhow::Context as _;
use binlog_catalog::encode::{Mutation, delete_row, insert_row, prewrite_value, update_row};
use binlog_catalog::meta::{JobSpec, job_history_range, job_json, objects_of_job};
use binlog_catalog::{ColumnType, Database, Row, Table, TableBuilder, Value};
use binlog_proto::binlog::{Binlog, BinlogType, PrewriteValue};
use binlog_proto::store::SchemaObject;
use binlog_testkit::fixtures;
use binlog_types::{CommitTs, SchemaVersion, SystemClock, TableId, Ts};
use bytes::Bytes;
use prost::Message as _;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::options::Options;

/// The schema and the binlogs that a pump receives.
pub(crate) struct Work {
    pub(super) objects: Vec<SchemaObject>,
    pub(super) version: SchemaVersion,
    pub(super) prewrites: Vec<Bytes>,
    /// Commits and rollbacks.
    pub(super) commits: Vec<Bytes>,
    pub(super) ends: PhaseEnds,
    size: Size,
}

/// The commit_ts at which each phase ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct PhaseEnds {
    pub(super) created: CommitTs,
    pub(super) small: CommitTs,
    pub(super) end: CommitTs,
}

impl PhaseEnds {
    pub(super) fn each(self) -> [CommitTs; 3] {
        [self.created, self.small, self.end]
    }
}

/// The amount of work.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub(super) small_transactions: u64,
    pub(super) small_rows: u64,
    pub(super) bulk_rows: u64,
    pub(super) bulk_bytes: u64,
}

/// How far the timestamps of the binlogs lie ahead of the clock. An idle pump moves its watermark
/// to the present, and would refuse commits below it.
const AHEAD_MS: u64 = 3_600_000;

fn first_ts() -> u64 {
    Ts::compose(SystemClock::handle().unix_millis() + AHEAD_MS, 0).raw()
}

impl Work {
    pub(super) fn size(&self) -> Size {
        self.size
    }

    fn empty() -> Self {
        let zero = CommitTs::ZERO;
        Work {
            objects: Vec::new(),
            version: SchemaVersion(0),
            prewrites: Vec::new(),
            commits: Vec::new(),
            ends: PhaseEnds { created: zero, small: zero, end: zero },
            size: Size::default(),
        }
    }

    /// The work that the command line asks for.
    pub(crate) fn from_options(options: &Options) -> anyhow::Result<Self> {
        match &options.fixture {
            Some(dir) => Self::from_capture(dir),
            None => Self::generate(options.seed, options.num / 2, options.num),
        }
    }

    /// `options.num` updates of a hundredth as many rows. The second phase inserts the rows, and
    /// the third updates them.
    pub(crate) fn updates(options: &Options) -> anyhow::Result<Self> {
        Generator::new(options.seed)?.make_updates(options.num.div_ceil(100), options.num)
    }

    /// `options.num` inserted rows. The second phase is empty.
    pub(crate) fn inserts(options: &Options) -> anyhow::Result<Self> {
        Self::generate(options.seed, 0, options.num)
    }

    /// The second phase inserts `options.num` rows into `sb.products`, and the third sets all their
    /// prices to 0.
    pub(crate) fn wrong_prices(options: &Options) -> anyhow::Result<Self> {
        Generator::new(options.seed)?.make_wrong_prices(options.num)
    }

    /// The second phase has `options.num` small transactions, and a click in their middle.
    pub(crate) fn click(options: &Options) -> anyhow::Result<Self> {
        Generator::new(options.seed)?.make_click(options.num)
    }

    /// The capture in `dir`. All timestamps are moved by the same amount, to [`AHEAD_MS`] from now.
    fn from_capture(dir: &Path) -> anyhow::Result<Self> {
        let name =
            dir.canonicalize().with_context(|| dir.display().to_string())?.display().to_string();
        let mut work = Work::empty();
        let (start, end) = job_history_range();
        for (_, json) in
            fixtures::meta(&name)?.into_iter().filter(|(key, _)| (&start..&end).contains(&key))
        {
            work.objects.extend(objects_of_job(&json)?);
        }
        work.version =
            SchemaVersion(work.objects.iter().map(|o| o.schema_version).max().unwrap_or(0));
        let marks = fixtures::points(&name)?;
        let mark = |name: &str| {
            marks.get(name).map(|m| m.tso.raw()).with_context(|| format!("no mark {name}"))
        };
        let created = mark("created")?;
        let small = mark("small")?;
        let last = mark("end")?;
        let mut shift = None;
        let mut rows: HashMap<i64, (u64, u64)> = HashMap::new();
        for frame in fixtures::writes(&name)? {
            let mut binlog = Binlog::decode(frame.payload)?;
            let shift = *shift.get_or_insert_with(|| first_ts() - binlog.start_ts as u64);
            if let Some(value) = binlog.prewrite_value.as_ref() {
                let mutations = PrewriteValue::decode(value.clone())?.mutations;
                let count = mutations.iter().map(|m| m.sequence.len() as u64).sum();
                rows.insert(binlog.start_ts, (count, value.len() as u64));
            }
            if binlog.tp() == BinlogType::Commit {
                let (count, bytes) = rows.remove(&binlog.start_ts).unwrap_or_default();
                work.count(binlog.commit_ts as u64, (created, small), count, bytes);
                work.ends.end = work.ends.end.max(CommitTs::new(binlog.commit_ts as u64 + shift));
                binlog.commit_ts += shift as i64;
            }
            binlog.start_ts += shift as i64;
            work.push(&binlog);
            work.ends.created = CommitTs::new(created + shift);
            work.ends.small = CommitTs::new(small + shift);
        }
        anyhow::ensure!(last >= small, "the marks of {name} are out of order");
        Ok(work)
    }

    fn count(&mut self, commit_ts: u64, (created, small): (u64, u64), rows: u64, bytes: u64) {
        if commit_ts > small {
            self.size.bulk_rows += rows;
            self.size.bulk_bytes += bytes;
        } else if commit_ts > created {
            self.size.small_transactions += 1;
            self.size.small_rows += rows;
        }
    }

    fn push(&mut self, binlog: &Binlog) {
        let bytes = Bytes::from(binlog.encode_to_vec());
        match binlog.tp() {
            BinlogType::Prewrite => self.prewrites.push(bytes),
            _ => self.commits.push(bytes),
        }
    }

    /// Makes `small` small transactions, then `bulk_rows` rows in transactions of [`BULK`] rows.
    fn generate(seed: u64, small: u64, bulk_rows: u64) -> anyhow::Result<Self> {
        Generator::new(seed)?.make(small, bulk_rows)
    }
}

/// Rows of one of the large transactions.
const BULK: u64 = 500;
/// The rows of [`Work::click`], and a value of the last one.
pub(super) const CLICK_ROWS: u64 = 200;
pub(super) const CLICK_TEXT: &str = "alice@example.com";
const DATABASE: &str = "sb";

struct Generator {
    work: Work,
    rng: SmallRng,
    ts: u64,
    id: i64,
    tables: Vec<Table>,
    /// The rows that each of the four small tables has now.
    rows: Vec<Vec<(i64, Row)>>,
}

impl Generator {
    fn new(seed: u64) -> anyhow::Result<Self> {
        let mut generator = Generator {
            work: Work::empty(),
            rng: SmallRng::seed_from_u64(seed),
            ts: first_ts(),
            id: 100,
            tables: Vec::new(),
            rows: vec![Vec::new(); 4],
        };
        let database = Database {
            id: 90,
            name: DATABASE.to_owned(),
            charset: "utf8mb4".to_owned(),
            collate: "utf8mb4_bin".to_owned(),
            version: SchemaVersion(1),
        };
        generator.ddl(1, "CREATE DATABASE sb", Some(&database), None)?;
        for name in ["t0", "t1", "t2", "t3", "bulk"] {
            let version = SchemaVersion(generator.work.version.0 + 1);
            generator.id += 1;
            let table = TableBuilder::new(TableId(generator.id), name, version)
                .column("id", ColumnType::bigint())
                .column("k", ColumnType::int().not_null())
                .column("c", ColumnType::char(120).not_null())
                .column("pad", ColumnType::char(60).not_null())
                .primary_key(&["id"])
                .index("k", &["k"])
                .build();
            generator.ddl(3, &format!("CREATE TABLE sb.{name} (…)"), None, Some(&table))?;
            generator.tables.push(table);
        }
        generator.work.ends.created = CommitTs::new(generator.ts);
        Ok(generator)
    }

    fn next_ts(&mut self) -> u64 {
        self.ts += 1 << 10;
        self.ts
    }

    fn ddl(
        &mut self,
        kind: u8,
        query: &str,
        database: Option<&Database>,
        table: Option<&Table>,
    ) -> anyhow::Result<()> {
        let start_ts = self.next_ts();
        let commit_ts = self.next_ts();
        self.id += 1;
        self.work.version.0 += 1;
        let job = JobSpec {
            id: self.id,
            job_type: kind,
            schema_id: 90,
            schema_name: DATABASE,
            table_id: table.map_or(0, |t| t.id.0),
            query,
            schema_version: self.work.version.0,
            start_ts,
            finished_ts: start_ts,
            database,
            table,
        };
        self.work.objects.extend(objects_of_job(&job_json(&job))?);
        self.add(Binlog {
            start_ts: start_ts as i64,
            commit_ts: commit_ts as i64,
            prewrite_key: Some(Bytes::from_static(b"m")),
            ddl_query: Some(Bytes::copy_from_slice(query.as_bytes())),
            ddl_job_id: self.id,
            ddl_schema_state: 5,
            ..Binlog::default()
        });
        Ok(())
    }

    /// Adds the prewrite and the commit of a transaction.
    fn add(&mut self, mut binlog: Binlog) {
        let commit_ts = std::mem::take(&mut binlog.commit_ts);
        self.work.push(&binlog);
        binlog.tp = BinlogType::Commit as i32;
        binlog.commit_ts = commit_ts;
        binlog.prewrite_value = None;
        self.work.push(&binlog);
    }

    fn transaction(&mut self, tables: Vec<(TableId, Vec<Mutation>)>) -> u64 {
        let value = prewrite_value(self.work.version, tables);
        let bytes = value.len() as u64;
        let start_ts = self.next_ts();
        let commit_ts = self.next_ts();
        self.add(Binlog {
            start_ts: start_ts as i64,
            commit_ts: commit_ts as i64,
            prewrite_key: Some(Bytes::from_static(b"t")),
            prewrite_value: Some(value),
            ..Binlog::default()
        });
        bytes
    }

    /// A transaction every millisecond. The click deletes its rows one by one.
    fn make_click(mut self, others: u64) -> anyhow::Result<Work> {
        let table = self.tables[4].clone();
        for number in 0..others {
            self.ts += Ts::compose(1, 0).raw();
            let (changed, mutation) = self.change(number as i64)?;
            self.transaction(vec![(changed, vec![mutation])]);
            if let Some(step @ ..CLICK_ROWS) = number.checked_sub(others / 2) {
                let mut row = self.row(number as i64);
                if step == CLICK_ROWS - 1 {
                    row[2] = Some(Value::Text(CLICK_TEXT.into()));
                }
                self.transaction(vec![(table.id, vec![delete_row(&table, number as i64, &row)?])]);
            }
        }
        self.work.size.small_transactions = others;
        self.work.ends.small = CommitTs::new(self.ts);
        Ok(self.work)
    }

    fn text(&mut self, length: usize) -> Value {
        let digits: String = (0..length)
            .map(
                |i| if i % 12 == 11 { '-' } else { char::from(self.rng.random_range(b'0'..=b'9')) },
            )
            .collect();
        Value::Text(digits.into())
    }

    fn row(&mut self, id: i64) -> Row {
        let k = Value::Int(self.rng.random_range(1..1_000_000));
        vec![Some(Value::Int(id)), Some(k), Some(self.text(119)), Some(self.text(59))]
    }

    /// Changes a row in one of the small tables: 50 % inserts, 40 % updates, 10 % deletes.
    fn change(&mut self, id: i64) -> anyhow::Result<(TableId, Mutation)> {
        let at = self.rng.random_range(0..4usize);
        let dice = self.rng.random_range(0..10);
        let known = self.rows.get(at).map_or(0, Vec::len);
        let table = self.tables.get(at).context("no table")?.clone();
        let mutation = if dice < 5 || known == 0 {
            let row = self.row(id);
            if let Some(rows) = self.rows.get_mut(at) {
                rows.push((id, row.clone()));
            }
            insert_row(&table, id, &row)?
        } else {
            let which = self.rng.random_range(0..known);
            let text = self.text(119);
            let rows = self.rows.get_mut(at).context("no table")?;
            if dice < 9 {
                let (id, row) = rows.get_mut(which).context("no row")?;
                let mut after = row.clone();
                if let Some(slot) = after.get_mut(2) {
                    *slot = Some(text);
                }
                let before = std::mem::replace(row, after.clone());
                update_row(&table, *id, &before, &after)?
            } else {
                let (id, row) = rows.swap_remove(which);
                delete_row(&table, id, &row)?
            }
        };
        Ok((table.id, mutation))
    }

    fn make_updates(mut self, row_count: u64, updates: u64) -> anyhow::Result<Work> {
        let table = self.tables.last().context("no table")?.clone();
        let mut rows: Vec<Row> = (0..row_count).map(|id| self.row(id as i64)).collect();
        for (first, rows) in (0..).step_by(BULK as usize).zip(rows.chunks(BULK as usize)) {
            let inserts = (first..).zip(rows).map(|(id, row)| insert_row(&table, id, row));
            let inserts = inserts.collect::<Result<_, _>>()?;
            self.transaction(vec![(table.id, inserts)]);
        }
        self.work.ends.small = CommitTs::new(self.ts);
        for _ in (0..updates).step_by(BULK as usize) {
            let start = self.rng.random_range(0..row_count);
            let mut mutations = Vec::new();
            for number in 0..BULK.min(row_count) {
                // The step is prime, so that a transaction updates each row once.
                let id = (start + number * 7919) % row_count;
                let k = Value::Int(self.rng.random_range(1..1_000_000));
                let row = rows.get_mut(id as usize).context("no row")?;
                let before = row.clone();
                if let Some(value) = row.get_mut(1) {
                    *value = Some(k);
                }
                mutations.push(update_row(&table, id as i64, &before, row)?);
            }
            self.work.size.bulk_rows += mutations.len() as u64;
            self.work.size.bulk_bytes += self.transaction(vec![(table.id, mutations)]);
        }
        self.work.ends.end = CommitTs::new(self.ts);
        Ok(self.work)
    }

    fn make_wrong_prices(mut self, rows: u64) -> anyhow::Result<Work> {
        self.id += 1;
        let table =
            TableBuilder::new(TableId(self.id), "products", SchemaVersion(self.work.version.0 + 1));
        let table = ["id", "price", "stock", "maker", "weight", "shelf"]
            .iter()
            .fold(table, |table, name| table.column(*name, ColumnType::bigint()));
        let table = ["code", "title", "color", "note"]
            .iter()
            .fold(table, |table, name| table.column(*name, ColumnType::varchar(40)));
        let table = table.primary_key(&["id"]).build();
        self.ddl(3, "CREATE TABLE sb.products (…)", None, Some(&table))?;
        self.work.ends.created = CommitTs::new(self.ts);
        let mut updates = Vec::new();
        for first in (1..=rows).step_by(BULK as usize) {
            let mut inserts = Vec::new();
            for id in first as i64..(first + BULK).min(rows + 1) as i64 {
                let numbers = [id, id % 9973 + 1, 0, id % 101, id % 5000, id % 37].map(Value::Int);
                let row: Row = numbers
                    .into_iter()
                    .chain([12, 30, 8, 30].map(|length| self.text(length)))
                    .map(Some)
                    .collect();
                let mut free = row.clone();
                free[1] = Some(Value::Int(0));
                inserts.push(insert_row(&table, id, &row)?);
                updates.push(update_row(&table, id, &row, &free)?);
            }
            self.transaction(vec![(table.id, inserts)]);
        }
        self.work.ends.small = CommitTs::new(self.ts);
        self.work.size.bulk_rows = rows;
        self.work.size.bulk_bytes = self.transaction(vec![(table.id, updates)]);
        self.work.ends.end = CommitTs::new(self.ts);
        Ok(self.work)
    }

    fn make(mut self, small: u64, bulk_rows: u64) -> anyhow::Result<Work> {
        let mut id = 0;
        for _ in 0..small {
            // One transaction in ten changes five rows, the others one.
            let count = if self.rng.random_range(0..10) == 0 { 5 } else { 1 };
            let mut tables: HashMap<TableId, Vec<Mutation>> = HashMap::new();
            for _ in 0..count {
                id += 1;
                let (table, mutation) = self.change(id)?;
                tables.entry(table).or_default().push(mutation);
            }
            self.transaction(tables.into_iter().collect());
            self.work.size.small_transactions += 1;
            self.work.size.small_rows += count;
        }
        self.work.ends.small = CommitTs::new(self.ts);
        let bulk = self.tables.last().context("no table")?.clone();
        for first in (0..bulk_rows).step_by(BULK as usize) {
            let mut mutations = Vec::new();
            for id in first..(first + BULK).min(bulk_rows) {
                let row = self.row(id as i64 + 1);
                mutations.push(insert_row(&bulk, id as i64 + 1, &row)?);
            }
            self.work.size.bulk_rows += mutations.len() as u64;
            self.work.size.bulk_bytes += self.transaction(vec![(bulk.id, mutations)]);
        }
        self.work.ends.end = CommitTs::new(self.ts);
        Ok(self.work)
    }
}
