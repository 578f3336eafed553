//! A TiDB server in front of the fake TiKV. It treats failing pumps as TiDB does:
//!
//! - A prewrite that a pump does not acknowledge in time goes to the next pump. The first one may
//!   have stored it, or may get it much later.
//! - A commit or a rollback goes only to the pump that has acknowledged the prewrite. The
//!   transaction does not wait for it.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::Table;
use binlog_catalog::meta::job_key;
use binlog_cluster::{Oracle, PdClient};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
use binlog_testkit::{FakeCluster, Outcome};
use binlog_types::{JobId, SchemaVersion, StartTs, TlsConfig, Ts};
use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};

use super::binlog_writer::CommitTsChoice;
use super::job::Job;
use super::schema_keys::{Puts, SchemaKeys};

/// TiDB's `write-timeout`. Its default is 15 seconds. With a short one, more prewrites reach two
/// pumps.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a pump that has failed gets no prewrites, if another one works.
const AVOID_DURATION: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long TiDB tries to send a commit or a rollback.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(600);
/// A TiDB that runs renews its locks, so they never expire.
const RENEWED_LOCK: Outcome = Outcome::Locked { ttl_ms: 1 << 40 };
const ABANDONED_LOCK: Outcome = Outcome::Locked { ttl_ms: 3000 };
/// One of so many transactions has a twin that is rolled back.
const ROLLBACK_INTERVAL: usize = 30;

/// A TiDB server. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Tidb {
    cluster: Arc<Mutex<FakeCluster>>,
    cluster_id: u64,
    oracle: Oracle,
    pumps: Vec<Channel>,
    state: Arc<Mutex<State>>,
}

/// A transaction or a DDL that has committed.
#[derive(Clone, Debug)]
pub struct Committed {
    /// Its prewrite, with its commit_ts.
    pub binlog: Binlog,
    /// The pump that has acknowledged the prewrite.
    pub pump: usize,
}

#[derive(Debug)]
struct State {
    turn: usize,
    avoid_until: Vec<Instant>,
    schema: SchemaKeys,
    committed: Vec<Committed>,
    crashes: u64,
    crashes_next: bool,
}

/// A prewrite that a pump has acknowledged.
struct Prewritten {
    binlog: Binlog,
    pump: usize,
}

impl Tidb {
    /// Connects to the PD at `pd_url`. `pumps` are the `host:port` of all pumps. They may be down.
    ///
    /// # Errors
    /// When PD does not answer.
    pub async fn connect(
        cluster: Arc<Mutex<FakeCluster>>,
        pd_url: &str,
        pumps: &[String],
    ) -> anyhow::Result<Self> {
        let pd = PdClient::connect(&[pd_url.to_owned()], &TlsConfig::default()).await?;
        let channel = |host| {
            let endpoint = Endpoint::from_shared(format!("http://{host}"))?;
            anyhow::Ok(endpoint.connect_timeout(WRITE_TIMEOUT).connect_lazy())
        };
        let state = State {
            turn: 0,
            avoid_until: vec![Instant::now(); pumps.len()],
            schema: SchemaKeys::default(),
            committed: Vec::new(),
            crashes: 0,
            crashes_next: false,
        };
        Ok(Tidb {
            cluster,
            cluster_id: pd.cluster_id().0,
            oracle: Oracle::pd(pd),
            pumps: pumps.iter().map(channel).collect::<anyhow::Result<_>>()?,
            state: Arc::new(Mutex::new(state)),
        })
    }

    /// Lets the server crash during its next transactions. They commit, but the pumps get no commit
    /// binlogs, nor those that are still to be repeated. One more transaction leaves its prewrite
    /// and its lock behind.
    pub fn crash(&self) {
        self.state.lock().crashes_next = true;
    }

    /// Everything that has committed, in commit order.
    pub fn committed(&self) -> Vec<Committed> {
        self.state.lock().committed.clone()
    }

    pub(super) async fn transactions(
        &self,
        values: Vec<Bytes>,
        choice: CommitTsChoice,
    ) -> Option<u64> {
        let binlog =
            |value: &Bytes| Binlog { prewrite_value: Some(value.clone()), ..Binlog::default() };
        let first = binlog(values.first()?);
        let (crashes, count) = {
            let mut state = self.state.lock();
            (std::mem::take(&mut state.crashes_next), state.committed.len())
        };
        if crashes {
            let abandoned = self.prewrite(first).await;
            self.set_outcome(&abandoned.binlog, ABANDONED_LOCK);
        } else if count % ROLLBACK_INTERVAL < values.len() {
            let twin = self.prewrite(first).await;
            self.set_outcome(&twin.binlog, Outcome::RolledBack);
            self.report(&twin, BinlogType::Rollback);
        }
        let mut prewrites = join_all(values.iter().map(|value| self.prewrite(binlog(value)))).await;
        let mut last = None;
        for prewritten in &mut prewrites {
            let commit_ts = match (last, choice) {
                (Some(commit_ts), CommitTsChoice::Shared) => commit_ts,
                _ => self.timestamp().await,
            };
            self.commit(prewritten, commit_ts);
            last = Some(commit_ts);
        }
        if crashes {
            self.state.lock().crashes += 1;
        } else {
            prewrites
                .iter()
                .rev()
                .for_each(|prewritten| self.report(prewritten, BinlogType::Commit));
        }
        last.map(Ts::raw)
    }

    pub(super) async fn index_drop_step(&self, database: i64, table: &Table) -> anyhow::Result<()> {
        let puts = self.state.lock().schema.of_index_drop_step(database, table)?;
        self.put(puts, self.timestamp().await);
        Ok(())
    }

    pub(super) async fn ddl(
        &self,
        id: i64,
        version: SchemaVersion,
        job: &Job<'_>,
    ) -> anyhow::Result<u64> {
        let mut prewritten = self.prewrite(job.prewrite(id)).await;
        let json = job.json(id, version, prewritten.binlog.start_ts as u64)?;
        let commit_ts = self.timestamp().await;
        if job.done {
            let puts = self.state.lock().schema.of_job(version, job);
            self.put(puts, commit_ts);
        }
        self.commit(&mut prewritten, commit_ts);
        self.report(&prewritten, BinlogType::Commit);
        // TiDB moves the job into the history in a later transaction.
        self.put(vec![(job_key(JobId(id)), Some(json))], self.timestamp().await);
        Ok(commit_ts.raw())
    }

    async fn timestamp(&self) -> Ts {
        loop {
            match self.oracle.now().await {
                Ok(ts) => return ts,
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    fn put(&self, puts: Puts, at: Ts) {
        let cluster = self.cluster.lock();
        for (key, value) in puts {
            cluster.put(key, at, value.as_deref());
        }
    }

    fn set_outcome(&self, binlog: &Binlog, outcome: Outcome) {
        let key = binlog.prewrite_key.clone().unwrap_or_default();
        self.cluster.lock().set_txn(key, StartTs::new(binlog.start_ts as u64), outcome);
    }

    /// Starts a transaction, locks its primary key, and sends its prewrite until a pump
    /// acknowledges it.
    async fn prewrite(&self, binlog: Binlog) -> Prewritten {
        let start_ts = self.timestamp().await.as_i64();
        let prewrite_key = Some(format!("t{start_ts}").into());
        let binlog = Binlog { tp: BinlogType::Prewrite as i32, start_ts, prewrite_key, ..binlog };
        self.set_outcome(&binlog, RENEWED_LOCK);
        loop {
            let pump = self.choose_pump();
            if self.send(pump, &binlog).await {
                return Prewritten { binlog, pump };
            }
            self.state.lock().avoid_until[pump] = Instant::now() + AVOID_DURATION;
            sleep(RETRY_PAUSE).await;
        }
    }

    fn choose_pump(&self) -> usize {
        let mut state = self.state.lock();
        state.turn += 1;
        let in_turn = |step| (state.turn + step) % self.pumps.len();
        let works = |pump: &usize| state.avoid_until[*pump] <= Instant::now();
        (0..self.pumps.len()).map(in_turn).find(works).unwrap_or(in_turn(0))
    }

    fn commit(&self, prewritten: &mut Prewritten, commit_ts: Ts) {
        prewritten.binlog.commit_ts = commit_ts.as_i64();
        self.set_outcome(&prewritten.binlog, Outcome::Committed(commit_ts.into()));
        let committed = Committed { binlog: prewritten.binlog.clone(), pump: prewritten.pump };
        self.state.lock().committed.push(committed);
    }

    /// Sends the outcome in the background, until the pump acknowledges it or this server crashes.
    fn report(&self, prewritten: &Prewritten, outcome: BinlogType) {
        let binlog =
            Binlog { tp: outcome as i32, prewrite_value: None, ..prewritten.binlog.clone() };
        let tidb = self.clone();
        let pump = prewritten.pump;
        let crashes = self.state.lock().crashes;
        tokio::spawn(timeout(OUTCOME_TIMEOUT, async move {
            while !tidb.send(pump, &binlog).await && tidb.state.lock().crashes == crashes {
                sleep(RETRY_PAUSE * 5).await;
            }
        }));
    }

    /// Whether the pump acknowledges the binlog in time.
    async fn send(&self, pump: usize, binlog: &Binlog) -> bool {
        let request =
            WriteBinlogReq { cluster_id: self.cluster_id, payload: binlog.encode_to_vec().into() };
        let mut client = PumpClient::new(self.pumps[pump].clone());
        let answer = timeout(WRITE_TIMEOUT, client.write_binlog(request)).await;
        matches!(answer, Ok(Ok(answer)) if answer.get_ref().errmsg.is_empty())
    }
}
