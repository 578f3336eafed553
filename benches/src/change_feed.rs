//! Makes up the change feed of a TiKV with one table. All transactions commit in two phases.

use std::time::Duration;

use binlog_catalog::{ColumnType, Database, TableBuilder, meta};
use binlog_proto::cdcpb::event::row::OpType;
use binlog_proto::cdcpb::event::{LogType, Row};
use binlog_testkit::{FakeCluster, wait_until};
use binlog_types::{ClusterId, SchemaVersion, TableId, Ts};
use bytes::{BufMut as _, Bytes};
use rand::distr::Alphanumeric;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

const DATABASE: i64 = 2;
const TABLE: TableId = TableId(10);
const TABLE_ROWS: u64 = 10_000_000;
/// The total size of the different values. With less, the store would compress better than with
/// real rows.
const POOL_BYTES: usize = 16 << 20;
const ROWS_PER_MESSAGE: usize = 200;

/// What the store sends.
pub(crate) enum Message {
    Changes(Vec<Row>),
    Resolved(Ts),
}

/// A fake cluster, and the transactions for its change feed.
pub(crate) struct Feed {
    cluster: FakeCluster,
    rng: SmallRng,
    values: Vec<Bytes>,
    last_ts: Ts,
}

impl Feed {
    pub(crate) fn start(row_bytes: usize, seed: u64) -> anyhow::Result<Self> {
        anyhow::ensure!((1..=60_000).contains(&row_bytes), "a row must have 1 to 60000 bytes");
        let cluster = FakeCluster::with_one_region()?;
        let database = Database { id: DATABASE, name: "bench".into(), ..Database::default() };
        let table = TableBuilder::new(TABLE, "t", SchemaVersion(0))
            .column("id", ColumnType::bigint().not_null())
            .column("k", ColumnType::int())
            .column("c", ColumnType::text())
            .primary_key(&["id"])
            .build();
        cluster.put(
            meta::database_key(DATABASE),
            Ts::new(1),
            Some(&meta::database_json(&database)),
        );
        cluster.put(meta::table_key(DATABASE, TABLE), Ts::new(1), Some(&meta::table_json(&table)));
        let mut rng = SmallRng::seed_from_u64(seed);
        let values = (0..POOL_BYTES.div_ceil(row_bytes))
            .map(|_| random_value(&mut rng, row_bytes))
            .collect();
        Ok(Feed { last_ts: cluster.now(), cluster, rng, values })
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

    pub(crate) fn wait_for_subscribers(&self, count: usize) -> anyhow::Result<()> {
        let is_reached =
            wait_until(Duration::from_secs(60), || self.cluster.subscribers() == count);
        anyhow::ensure!(is_reached, "the change feed does not get {count} subscribers");
        Ok(())
    }

    /// Makes transactions that update random rows, and then a resolved timestamp.
    pub(crate) fn updates(&mut self, transactions: u64, rows: u64) -> Vec<Message> {
        let mut entries = Vec::new();
        for _ in 0..transactions {
            let first = self.rng.random_range(0..TABLE_ROWS);
            entries.extend(self.transaction(first..first + rows, true));
        }
        self.messages(&entries)
    }

    /// Makes one transaction that inserts `rows` rows, and then a resolved timestamp.
    pub(crate) fn large_insert(&mut self, rows: u64) -> Vec<Message> {
        let entries = self.transaction(0..rows, false);
        self.messages(&entries)
    }

    pub(crate) fn send(&self, messages: Vec<Message>) {
        self.cluster.set_tso_floor(self.last_ts);
        for message in messages {
            match message {
                Message::Changes(rows) => self.cluster.send_changes(rows),
                Message::Resolved(ts) => self.cluster.send_resolved(ts),
            }
        }
    }

    fn messages(&self, entries: &[Row]) -> Vec<Message> {
        let changes = entries.chunks(ROWS_PER_MESSAGE).map(|rows| Message::Changes(rows.to_vec()));
        changes.chain([Message::Resolved(self.last_ts)]).collect()
    }

    /// Returns all prewrites, and then all commits.
    fn transaction(&mut self, ids: std::ops::Range<u64>, has_old_values: bool) -> Vec<Row> {
        let start_ts = self.last_ts.max(self.cluster.now()).raw() + 1;
        self.last_ts = Ts::new(start_ts + 1);
        let mut value = || self.values[self.rng.random_range(0..self.values.len())].clone();
        let prewrite = |id| Row {
            start_ts,
            r#type: LogType::Prewrite as i32,
            op_type: OpType::Put as i32,
            key: row_key(id),
            value: value(),
            old_value: if has_old_values { value() } else { Bytes::new() },
            ..Row::default()
        };
        let prewrites: Vec<Row> = ids.map(prewrite).collect();
        let commit = |row: &Row| Row {
            commit_ts: start_ts + 1,
            r#type: LogType::Commit as i32,
            // TiKV repeats short values.
            value: if row.value.len() <= 255 { row.value.clone() } else { Bytes::new() },
            old_value: Bytes::new(),
            ..row.clone()
        };
        let commits: Vec<Row> = prewrites.iter().map(commit).collect();
        prewrites.into_iter().chain(commits).collect()
    }
}

fn row_key(id: u64) -> Bytes {
    let sortable = |number: u64| (number ^ 1 << 63).to_be_bytes();
    [&b"t"[..], &sortable(TABLE.0 as u64), b"_r", &sortable(id)].concat().into()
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
