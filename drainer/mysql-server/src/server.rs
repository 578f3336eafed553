//! The state that all sessions share, and the allocation of snapshot timestamps.

use std::sync::Arc;
use std::time::Duration;

use binlog_sink::mysql_binlog::Tail;
use binlog_types::SchemaVersion;
use binlog_upstream::{Failure, Source};
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::time::{Instant, timeout};

use super::catalog::Catalog;
use super::moments::expiring::Expiring;
use super::moments::moment::Moment;
use super::moments::positions::Positions;
use super::moments::read_lock::ReadLock;
use super::unsent_results::UnsentResults;
use crate::context::{Context, PortSettings};

/// How many statements the drainer evaluates itself at one time. Others wait.
const MAX_EVALUATIONS: usize = 4;
const MAX_UNSENT_MIB: usize = 512;
const PD_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct Server {
    pub(super) context: Arc<Context>,
    pub(super) settings: PortSettings,

    pub(super) source: Option<Source>,
    /// For the statements that need no table of the source.
    pub(super) system_catalog: Arc<Catalog>,
    pub(super) positions: Positions,
    pub(super) read_lock: ReadLock,
    pub(super) evaluations: Arc<Semaphore>,
    pub(super) unsent_results: UnsentResults,
    last_catalog: Mutex<Option<(SchemaVersion, Arc<Catalog>)>>,
}

impl Server {
    pub(super) fn new(
        context: Arc<Context>,
        settings: PortSettings,

        source: Option<Source>,
    ) -> Self {
        Server {
            system_catalog: Arc::default(),
            positions: Positions::new(Arc::clone(&context)),
            read_lock: ReadLock::new(context.files.tail.subscribe()),
            evaluations: Arc::new(Semaphore::new(MAX_EVALUATIONS)),
            unsent_results: UnsentResults::new(MAX_UNSENT_MIB),
            last_catalog: Mutex::default(),
            context,
            settings,
            source,
        }
    }

    /// Lets the served tail and TiKV's GC advance as far as the sessions allow. Runs forever.
    pub(super) async fn release_holds(self: Arc<Self>) {
        let release_gc = async {
            if let Some(source) = &self.source {
                source.gc.release_unused().await;
            }
        };
        futures::future::join(self.read_lock.tail.follow_files(), release_gc).await;
    }

    /// The end of the files for clients. It stands still during a read lock.
    pub(super) fn served_tail(&self) -> watch::Receiver<Tail> {
        self.read_lock.tail.subscribe()
    }

    pub(super) fn source(&self) -> Result<&Source, Failure> {
        self.source.as_ref().ok_or_else(|| {
            Failure::Permanent("to show tables, the drainer needs -source".to_owned())
        })
    }

    /// Why the binlog has ended, if it stands before a suspect table or a gap.
    pub(super) fn halt(&self) -> Option<String> {
        self.context.files.tail.borrow().halt.clone()
    }

    /// Returns a moment that has all commits so far. Needs PD, but not TiDB.
    pub(super) async fn present(&self) -> Result<Arc<Moment>, Failure> {
        let earlier_point = self.context.files.tail.borrow().end.clone();
        let now = timeout(PD_TIMEOUT, self.context.oracle.now()).await;
        let now = now.map_err(|_| Failure::Transient("PD does not tell the time".to_owned()))??;
        Ok(Arc::new(Moment::new(now.into(), earlier_point, self.new_deadline())))
    }

    /// Returns the latest moment that has a position, or will get one.
    pub(super) async fn latest(&self) -> Result<Arc<Moment>, Failure> {
        match self.halt() {
            Some(reason) => self.end_of_files(reason),
            None => self.present().await,
        }
    }

    /// As [`Server::latest`]. But clients need definitions to read a halted binlog, even after GC
    /// has passed its end. They then get the current definitions, and no rows.
    pub(super) async fn latest_with_definitions(&self) -> Result<Arc<Moment>, Failure> {
        let latest = self.latest().await?;
        match self.hold_gc(&latest).await {
            Err(Failure::Outdated(_)) => self.present().await,
            held => held.map(|()| latest),
        }
    }

    /// Returns the same moment for another client, for whom its age counts from now.
    pub(super) fn with_own_age(&self, moment: &Moment) -> Arc<Moment> {
        Arc::new(Moment {
            staleness: moment.staleness.clone(),
            point: moment.point.clone(),
            jobs: moment.jobs.clone(),
            ..Moment::new(moment.at, moment.earlier_point.clone(), self.new_deadline())
        })
    }

    /// Returns the last timestamp in the binlog files. `reason` says why the current time cannot be
    /// used.
    pub(super) fn end_of_files(&self, reason: String) -> Result<Arc<Moment>, Failure> {
        let Some(point) = self.context.files.tail.borrow().moment.clone() else {
            return Err(Failure::Transient(reason));
        };
        let at = point.commit_ts;
        Ok(Arc::new(Moment {
            staleness: Some(format!("the answer is missing the commits after {at}: {reason}")),
            point: point.clone().into(),
            ..Moment::new(at, point, self.new_deadline())
        }))
    }

    fn new_deadline(&self) -> Instant {
        Instant::now() + self.settings.max_snapshot_age
    }

    /// Holds TiKV's GC at a moment, until that is dropped or expires.
    pub(super) async fn hold_gc(&self, moment: &Moment) -> Result<(), Failure> {
        let hold = || async {
            let hold = self.source()?.keep_versions(moment.at).await?;
            if hold.at() > moment.at {
                let reason = moment.staleness.iter().map(|reason| format!(", and {reason}"));
                let collected = Failure::snapshot_collected();
                return Err(Failure::Outdated(format!("{collected}{}", String::from_iter(reason))));
            }
            Ok(Expiring::new(hold, moment.deadline))
        };
        moment.hold.get_or_try_init(hold).await.map(drop)
    }

    /// Returns the tables of a moment. Reads their definitions only if the schema has changed.
    pub(super) async fn catalog(&self, moment: &Moment) -> Result<Arc<Catalog>, Failure> {
        let read = || async {
            self.hold_gc(moment).await?;
            let source = self.source()?;
            let version = source.schema_version(moment.at).await?;
            let mut last = self.last_catalog.lock().await;
            if let Some((_, catalog)) = last.as_ref().filter(|(known, _)| *known == version) {
                return Ok(Arc::clone(catalog));
            }
            let catalog = Arc::new(Catalog::new(&self.context, &source.schema(moment.at).await?)?);
            *last = Some((version, Arc::clone(&catalog)));
            Ok(catalog)
        };
        moment.catalog.get_or_try_init(read).await.cloned()
    }
}
