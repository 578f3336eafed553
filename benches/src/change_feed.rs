//! Generates a synthetic TiKV change feed. All transactions use two-phase commit.
//!
//! Each table has its own region, so a client receives only the tables that it has subscribed to.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_catalog::{ColumnType, Database, TableBuilder, meta};
use binlog_proto::cdcpb::event::row::OpType;
use binlog_proto::cdcpb::event::{LogType, Row};
use binlog_testkit::{FakeCluster, wait_until};
use binlog_types::{ClusterId, SchemaVersion, TableId, Ts};
use bytes::{BufMut as _, Bytes};
use rand::distr::Alphanumeric;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

const DATABASE: i64 = 2;
const FIRST_TABLE_ID: u64 = 10;
const TABLE_ROWS: u64 = 10_000_000;
/// The total size of the distinct values. With a smaller pool, the data would compress better than
/// real rows.
const POOL_BYTES: usize = 16 << 20;
const ROWS_PER_MESSAGE: usize = 200;

/// What the store sends.
pub(crate) enum Message {
    Changes { region: u64, rows: Vec<Row> },
    Resolved(Ts),
}

/// A row that is not yet in a message.
struct Entry {
    region: u64,
    row: Row,
}

/// A fake cluster, and the transactions for its change feed.
pub(crate) struct Feed {
    cluster: FakeCluster,
    /// The region of each table.
    regions: Vec<u64>,
    rng: SmallRng,
    values: Vec<Bytes>,
    last_ts: Ts,
}

impl Feed {
    /// Starts a cluster with one table and one region.
    pub(crate) fn start(row_bytes: usize, seed: u64) -> anyhow::Result<Self> {
        Self::new(FakeCluster::with_one_region()?, vec![1], row_bytes, seed)
    }

    /// Starts a cluster whose tables are numbered from 0. The schema and the DDL jobs are in other
    /// regions.
    pub(crate) fn with_tables(tables: u64, row_bytes: usize, seed: u64) -> anyhow::Result<Self> {
        let splits: Vec<Vec<u8>> = (0..=tables).map(table_prefix).collect();
        let cluster = FakeCluster::split_at(&splits)?;
        // Readers decode no rows of a cluster without a schema version.
        cluster.put(meta::schema_version_key(), Ts::new(1), Some(b"1"));
        let diff = serde_json::json!({"version": 1, "type": meta::job_type::CREATE_TABLE});
        cluster.put(
            meta::diff_key(SchemaVersion(1)),
            Ts::new(1),
            Some(diff.to_string().as_bytes()),
        );
        Self::new(cluster, (2..2 + tables).collect(), row_bytes, seed)
    }

    fn new(
        cluster: FakeCluster,
        regions: Vec<u64>,
        row_bytes: usize,
        seed: u64,
    ) -> anyhow::Result<Self> {
        anyhow::ensure!((1..=60_000).contains(&row_bytes), "a row must have 1 to 60000 bytes");
        let database = Database { id: DATABASE, name: "bench".into(), ..Database::default() };
        for number in 0..regions.len() as u64 {
            let id = TableId((FIRST_TABLE_ID + number) as i64);
            let table = TableBuilder::new(id, table_name(number), SchemaVersion(0))
                .column("id", ColumnType::bigint().not_null())
                .column("k", ColumnType::int())
                .column("c", ColumnType::text())
                .primary_key(&["id"])
                .build();
            cluster.put(meta::table_key(DATABASE, id), Ts::new(1), Some(&meta::table_json(&table)));
        }
        cluster.put(
            meta::database_key(DATABASE),
            Ts::new(1),
            Some(&meta::database_json(&database)),
        );
        let mut rng = SmallRng::seed_from_u64(seed);
        let values = (0..POOL_BYTES.div_ceil(row_bytes))
            .map(|_| random_value(&mut rng, row_bytes))
            .collect();
        Ok(Feed { last_ts: cluster.now(), cluster, regions, rng, values })
    }

    pub(crate) fn pd_url(&self) -> String {
        self.cluster.url()
    }

    /// The address of the store that has the table.
    pub(crate) fn store_addr(&self) -> String {
        self.cluster.first_store_addr()
    }

    pub(crate) fn cluster_id(&self) -> ClusterId {
        self.cluster.cluster_id()
    }

    /// The highest timestamp in the messages so far.
    pub(crate) fn last_ts(&self) -> Ts {
        self.last_ts
    }

    /// A timestamp below all later transactions.
    pub(crate) fn now(&self) -> Ts {
        self.last_ts.max(self.cluster.now())
    }

    /// Waits until each table has `count` subscribers.
    pub(crate) fn wait_for_subscribers(&self, count: usize) -> anyhow::Result<()> {
        let is_reached = wait_until(Duration::from_secs(60), || {
            self.regions.iter().all(|region| self.cluster.subscribers_of(*region) == count)
        });
        anyhow::ensure!(is_reached, "the change feed does not get {count} subscribers");
        Ok(())
    }

    /// Makes transactions that update random rows, and then a resolved timestamp.
    pub(crate) fn updates(&mut self, transactions: u64, rows: u64) -> Vec<Message> {
        self.updates_across(1, transactions, rows)
    }

    /// Like [`Self::updates`], but each transaction spans `tables` adjacent tables.
    pub(crate) fn updates_across(
        &mut self,
        tables: u64,
        transactions: u64,
        rows: u64,
    ) -> Vec<Message> {
        let all_tables = self.regions.len() as u64;
        let mut entries = Vec::new();
        for _ in 0..transactions {
            let first = self.rng.random_range(0..TABLE_ROWS);
            let table_of = |id| (first + (id - first) % tables) % all_tables;
            entries.extend(self.transaction(first..first + rows, table_of, true));
        }
        self.messages(entries)
    }

    /// Makes one transaction that inserts `rows` rows, and then a resolved timestamp.
    pub(crate) fn large_insert(&mut self, rows: u64) -> Vec<Message> {
        let entries = self.transaction(0..rows, |_| 0, false);
        self.messages(entries)
    }

    pub(crate) fn send(&self, messages: Vec<Message>) {
        self.cluster.set_tso_floor(self.last_ts);
        for message in messages {
            match message {
                Message::Changes { region, rows } => self.cluster.send_changes_of(region, rows),
                Message::Resolved(ts) => self.cluster.send_resolved(ts),
            }
        }
    }

    fn messages(&self, entries: Vec<Entry>) -> Vec<Message> {
        let mut messages = Vec::new();
        let mut unsent = BTreeMap::<u64, Vec<Row>>::new();
        for Entry { region, row } in entries {
            let rows = unsent.entry(region).or_insert_with(|| Vec::with_capacity(ROWS_PER_MESSAGE));
            rows.push(row);
            if rows.len() == ROWS_PER_MESSAGE {
                messages
                    .extend(unsent.remove(&region).map(|rows| Message::Changes { region, rows }));
            }
        }
        messages.extend(unsent.into_iter().map(|(region, rows)| Message::Changes { region, rows }));
        messages.push(Message::Resolved(self.last_ts));
        messages
    }

    /// Returns all prewrites, and then all commits.
    fn transaction(
        &mut self,
        ids: std::ops::Range<u64>,
        table_of: impl Fn(u64) -> u64,
        has_old_values: bool,
    ) -> Vec<Entry> {
        let start_ts = self.now().raw() + 1;
        self.last_ts = Ts::new(start_ts + 1);
        // Never the same value twice in a row: the capture drops an update that changes nothing.
        let mut at = self.rng.random_range(0..self.values.len());
        let mut value = || {
            at = (at + self.rng.random_range(1..self.values.len())) % self.values.len();
            self.values[at].clone()
        };
        let prewrite = |id| Row {
            start_ts,
            r#type: LogType::Prewrite as i32,
            op_type: OpType::Put as i32,
            key: row_key(table_of(id), id),
            value: value(),
            old_value: if has_old_values { value() } else { Bytes::new() },
            ..Row::default()
        };
        let prewrites: Vec<Row> = ids.clone().map(prewrite).collect();
        let commit = |row: &Row| Row {
            commit_ts: start_ts + 1,
            r#type: LogType::Commit as i32,
            // TiKV repeats short values.
            value: if row.value.len() <= 255 { row.value.clone() } else { Bytes::new() },
            old_value: Bytes::new(),
            ..row.clone()
        };
        let commits: Vec<Row> = prewrites.iter().map(commit).collect();
        let entry = |(row, id)| Entry { region: self.regions[table_of(id) as usize], row };
        prewrites.into_iter().chain(commits).zip(ids.cycle()).map(entry).collect()
    }
}

/// The name of a table in the database `bench`.
pub(crate) fn table_name(table: u64) -> String {
    format!("t{table}")
}

fn table_prefix(table: u64) -> Vec<u8> {
    [&b"t"[..], &sortable(FIRST_TABLE_ID + table)].concat()
}

fn row_key(table: u64, id: u64) -> Bytes {
    [&table_prefix(table)[..], b"_r", &sortable(id)].concat().into()
}

fn sortable(number: u64) -> [u8; 8] {
    (number ^ 1 << 63).to_be_bytes()
}

/// The columns `k` and `c` in TiDB's row format 2.
fn random_value(rng: &mut SmallRng, text_bytes: usize) -> Bytes {
    // The format, no flags, two columns with values, none with NULL, and the ids of the columns.
    let mut value = vec![128, 0, 2, 0, 0, 0, 2, 3];
    value.put_u16_le(4);
    value.put_u16_le(4 + text_bytes as u16);
    value.put_i32_le(rng.random());
    value.extend((0..text_bytes).map(|_| rng.sample(Alphanumeric)));
    value.into()
}
