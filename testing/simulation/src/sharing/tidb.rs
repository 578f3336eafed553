//! Writes rows and DDLs into TiKV in TiDB's encoding, and remembers the name of each table at each
//! moment.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::codec::Datum;
use binlog_catalog::meta::{self, JOB_TABLE_ID, JobSpec, job_type};
use binlog_catalog::{ColumnType, Database, Table, TableBuilder};
use binlog_cluster::SchemaSnapshot;
use binlog_types::{CommitTs, RecordId, SchemaVersion, StartTs, TableId};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use super::shares::Share;
use crate::capture::tikv::transactions::{Key, Mode, Transactions, Value};

/// Their ids begin at 1.
const DATABASES: [&str; 4] = ["shop", "crm", "Logs", "other"];
const NAMES: [Name; 8] = [
    Name { database: 1, table: "orders", share: Share::Orders },
    Name { database: 1, table: "Users", share: Share::Users },
    Name { database: 1, table: "orders2", share: Share::RestOfShop },
    Name { database: 2, table: "users", share: Share::Crm },
    Name { database: 2, table: "t", share: Share::Crm },
    Name { database: 3, table: "t", share: Share::Logs },
    Name { database: 4, table: "orders", share: Share::Rest },
    Name { database: 4, table: "t", share: Share::Rest },
];
/// Some ids take one byte in a record, and some two.
const FIRST_TABLE_ID: i64 = 125;
const ROWS: i64 = 8;
/// The column of `mysql.tidb_ddl_job` that has the job.
const JOB_COLUMN: i64 = 5;

#[derive(Clone, Copy, Debug, PartialEq)]
struct Name {
    database: i64,
    table: &'static str,
    share: Share,
}

/// The name of each table, by its id.
type Names = BTreeMap<i64, Name>;

struct RunningDdl {
    start_ts: StartTs,
    result: Names,
}

pub(super) struct Tidb {
    /// By the DDL that made them. The first has the schema version 1.
    versions: BTreeMap<RecordId, Names>,
    ddl: Option<RunningDdl>,
}

impl Tidb {
    pub(super) fn new(rng: &mut SmallRng) -> Self {
        let names = (FIRST_TABLE_ID..).zip(NAMES.sample(rng, 5).copied()).collect();
        Tidb { versions: BTreeMap::from([(RecordId::last_at(CommitTs::ZERO), names)]), ddl: None }
    }

    /// Where regions may split.
    pub(super) fn keys() -> Vec<Key> {
        let tables = (FIRST_TABLE_ID..).take(NAMES.len()).chain([JOB_TABLE_ID]);
        tables.flat_map(|table| [0, ROWS / 2].map(|row| row_key(table, row))).collect()
    }

    fn names(&self) -> &Names {
        self.versions.values().next_back().unwrap()
    }

    /// The share of a table when a transaction commits.
    pub(super) fn share(&self, table: i64, id: RecordId) -> Share {
        self.versions.range(..id).next_back().unwrap().1[&table].share
    }

    /// Calls `visit` with the commit_ts, the old share and the new one of each renamed table.
    pub(super) fn for_each_rename(&self, mut visit: impl FnMut(CommitTs, Share, Share)) {
        for (before, (id, after)) in self.versions.values().zip(self.versions.iter().skip(1)) {
            for (table, name) in before.iter().filter(|(table, name)| after[*table] != **name) {
                visit(id.commit_ts, name.share, after[table].share);
            }
        }
    }

    pub(super) fn write_rows(&self, transactions: &mut Transactions, rng: &mut SmallRng) {
        let count = rng.random_range(1..=5);
        let write = |_| {
            let table = *self.names().keys().choose(rng).unwrap();
            let key = row_key(table, rng.random_range(0..ROWS));
            (key, rng.random_bool(0.8).then(|| row(2, &Datum::Int(rng.random()))))
        };
        let writes = (0..count).map(write).collect();
        let mode = [Mode::OnePhase, Mode::TwoPhase, Mode::Async, Mode::Async].choose(rng).unwrap();
        transactions.begin_with(writes, *mode);
    }

    pub(super) fn is_in_ddl(&self) -> bool {
        self.ddl.is_some()
    }

    /// Creates a table or renames one. If the name is taken, the two tables trade their names, so
    /// that keys change their table as in EXCHANGE PARTITION.
    pub(super) fn begin_ddl(&mut self, transactions: &mut Transactions, rng: &mut SmallRng) {
        let before = self.names();
        let mut result = before.clone();
        let name = *NAMES.choose(rng).unwrap();
        let mut id = *before.keys().choose(rng).unwrap();
        let mut job_type = job_type::RENAME_TABLE;
        if let Some(taken) = result.values_mut().find(|taken| **taken == name) {
            *taken = before[&id];
        } else if rng.random() {
            id = FIRST_TABLE_ID + before.len() as i64;
            job_type = job_type::CREATE_TABLE;
        }
        result.insert(id, name);
        let mut writes = table_writes(before, &result);
        let version = self.versions.len() as i64 + 1;
        let job = meta::job_json(&JobSpec {
            id: version,
            job_type,
            schema_id: name.database,
            table_id: id,
            query: "a DDL",
            schema_version: version,
            table: Some(&definition(id, name)),
            ..JobSpec::default()
        });
        let job = row(JOB_COLUMN, &Datum::Bytes(job.into()));
        writes.insert(row_key(JOB_TABLE_ID, version), Some(job));
        let diff = format!(r#"{{"version":{version},"type":{job_type}}}"#);
        writes.insert(meta::diff_key(SchemaVersion(version)).into(), Some(diff.as_bytes().into()));
        let start_ts = transactions.begin_with(writes, Mode::TwoPhase);
        self.ddl = Some(RunningDdl { start_ts, result });
    }

    /// Notices that the DDL has committed or rolled back.
    pub(super) fn follow_ddl(&mut self, transactions: &Transactions) {
        if let Some(ddl) = self.ddl.take_if(|ddl| !transactions.is_running(ddl.start_ts))
            && let Some(id) = transactions.committed.keys().rfind(|id| id.start_ts == ddl.start_ts)
        {
            self.versions.insert(*id, ddl.result);
        }
    }

    pub(super) fn snapshot(&self, at: CommitTs) -> SchemaSnapshot {
        let mut versions = self.versions.range(..=RecordId::last_at(at));
        let version = SchemaVersion(versions.clone().count() as i64);
        let databases = (1..).zip(DATABASES).map(|(id, name)| {
            let database = Database { id, name: name.into(), ..Database::default() };
            meta::database_object(&meta::database_json(&database), SchemaVersion(0)).unwrap()
        });
        let tables = versions.next_back().unwrap().1.iter().map(|(id, name)| {
            let key = meta::table_key(name.database, TableId(*id));
            let json = meta::table_json(&definition(*id, *name));
            meta::table_object(&key, name.database, &json, SchemaVersion(0)).unwrap().unwrap()
        });
        SchemaSnapshot { ts: at.ts(), version, objects: databases.chain(tables).collect() }
    }
}

/// The ids of the users' tables that have one of these keys.
pub(super) fn tables_of<'a>(keys: impl Iterator<Item = &'a [u8]>) -> BTreeSet<i64> {
    let ids = keys.filter_map(|key| key.strip_prefix(b"t")?.first_chunk());
    ids.map(|id| i64::from_be_bytes(*id) ^ i64::MIN).filter(|id| *id != JOB_TABLE_ID).collect()
}

fn table_writes(before: &Names, after: &Names) -> BTreeMap<Key, Value> {
    let mut writes = BTreeMap::new();
    for (id, name) in after.iter().filter(|(id, name)| before.get(id) != Some(name)) {
        let key = |name: &Name| meta::table_key(name.database, TableId(*id)).to_vec();
        writes.extend(before.get(id).map(|old| (key(old), None)));
        writes.insert(key(name), Some(meta::table_json(&definition(*id, *name)).into()));
    }
    writes
}

fn definition(id: i64, name: Name) -> Table {
    TableBuilder::new(TableId(id), name.table, SchemaVersion(0))
        .column("id", ColumnType::bigint().not_null())
        .column("v", ColumnType::bigint())
        .primary_key(&["id"])
        .build()
}

fn row_key(table: i64, row: i64) -> Key {
    let sortable = |number: i64| (number ^ i64::MIN).to_be_bytes();
    [&b"t"[..], &sortable(table), b"_r", &sortable(row)].concat()
}

fn row(column: i64, value: &Datum) -> Box<[u8]> {
    let mut row = Vec::new();
    Datum::Int(column).encode(&mut row);
    value.encode(&mut row);
    row.into()
}
