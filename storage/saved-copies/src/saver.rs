//! Drives each *saved copy* (the data that a DDL has removed, which the pump reads from TiKV) from
//! the discovery of its DDL to a final state. Concurrent copies are interleaved page by page.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use binlog_anomaly::{definition_bytes, deletes_data};
use binlog_catalog::TableFilter;
use binlog_cluster::PdClient;
use binlog_index::Decoder;
use binlog_proto::saved::{SavedCopy, State};
use binlog_storage::Store;
use binlog_storage::internals::CopyId;
use binlog_types::{ByteSize, CommitTs, JobId, Range, Ts};
use tokio::time::Instant;

use crate::copy_store::{CopyStore, FORMAT, id_of};
use crate::ddls::{self, DdlRecord, Finding};
use crate::error::Error;
use crate::eviction;
use crate::gc::{GcHolds, age};
use crate::plan::{self, JobPeriod};
use crate::scan::{Scan, ScannedPage};
use crate::tikv::Tikv;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const NO_DISK: &str = "the binlogs need the rest of the disk";
const PAGE_BYTES: u64 = 1 << 20;
/// The memory budget for the table definitions of running copies. While it is exhausted, later DDLs
/// wait and keep holding back GC.
const DEFINITION_BYTES: usize = 32 << 20;

/// The limits of a [`Saver`].
#[derive(Clone, Copy, Debug)]
pub struct SavingSettings {
    /// The disk quota for all copies, in bytes. With 0, no new copies are made, and existing ones
    /// are kept until they expire.
    pub room: u64,
    /// The rate limit for reads from TiKV, in bytes per second. 0 means unlimited.
    pub rate: u64,
    /// The maximum time for which one copy, or a stalled pump, holds back TiKV's GC.
    pub gc_ttl: Duration,
    /// How long a lock must have been expired before its transaction is rolled back.
    pub rollback_after: Duration,
}

/// What a [`Saver`] needs from its pump.
pub trait Host {
    /// The pump's store.
    fn store(&self) -> &Store;
    /// The pump's name.
    fn name(&self) -> &str;
    /// The tables that the pump records at this commit_ts.
    fn selection(&self, at: CommitTs) -> TableFilter;
    /// Requests a job that is missing from the schema history.
    fn request_job(&self, job: JobId);
    /// Whether the remaining disk space is needed for binlogs.
    fn is_short_of_disk(&self) -> bool;
    /// Whether an operator has placed a hold, which forbids the pumps to delete anything.
    fn is_held(&self) -> impl Future<Output = Result<bool, binlog_cluster::Error>>;
}

/// Makes the copies of one pump.
#[derive(Debug)]
pub struct Saver<H> {
    host: H,
    settings: SavingSettings,
    copies: Arc<CopyStore>,
    tikv: Tikv,
    holds: GcHolds,
    decoder: Decoder,
    /// Every DDL up to this commit_ts has a header, is in `unexamined`, or needs no copy.
    position: CommitTs,
    unexamined: Vec<DdlRecord>,
    running: VecDeque<RunningCopy>,
    /// The time of the first poll, when older jobs may still be missing from the schema history.
    first_poll: Option<Ts>,
    next_poll: Instant,
    next_renewal: Instant,
    next_page: Instant,
}

#[derive(Debug)]
struct RunningCopy {
    id: CopyId,
    scan: Scan,
    definition_bytes: usize,
    next_attempt: Instant,
    /// The reason to report if the copy times out.
    delay: String,
}

enum Progress {
    Page,
    Waiting(String),
    Ended,
}

impl<H: Host> Saver<H> {
    /// Creates a saver that resumes where the previous saver of these copies stopped.
    ///
    /// # Errors
    /// When the store or the copies cannot be read or written.
    pub fn new(
        host: H,
        settings: SavingSettings,
        copies: Arc<CopyStore>,
        pd: PdClient,
    ) -> Result<Self, Error> {
        let store = host.store().clone();
        let holds = GcHolds::new(pd.clone(), host.name(), settings.gc_ttl);
        let mut position = copies.db.position()?;
        if position == CommitTs::ZERO {
            position = holds.with_margin(store.watermark()).into();
        }
        copies.expire(store.safe_point())?;
        copies.erase_discarded()?;
        let mut unexamined = Vec::new();
        for copy in copies.list().iter().filter(|copy| copy.state() == State::Copying) {
            let through = id_of(copy).commit_ts;
            let after = through.ts().prev().into();
            if settings.room == 0 {
                give_up(&copies, copy, "-save-dropped was turned off", store.watermark().ts())?;
            } else if through <= store.watermark() {
                ddls::read(&store, Range { after, through }, &mut unexamined)?;
            } else {
                // After a crash, the last minutes are captured again, so this DDL will reappear.
                position = position.min(after);
            }
        }
        // When saving is re-enabled, the DDLs from while it was off must not be reported as missed.
        copies.db.set_position(if settings.room == 0 { CommitTs::ZERO } else { position })?;
        let now = Instant::now();
        Ok(Saver {
            tikv: Tikv::new(pd, settings.rollback_after),
            decoder: Decoder::new(store, position),
            running: VecDeque::new(),
            first_poll: None,
            next_poll: now,
            next_renewal: now,
            next_page: now,
            host,
            settings,
            copies,
            holds,
            position,
            unexamined,
        })
    }

    /// Waits at most a second, and then looks for DDLs or copies a page. This blocks its thread.
    ///
    /// # Errors
    /// When PD or the disk fails. Continue with a new saver.
    pub async fn step(&mut self) -> Result<(), Error> {
        let next_attempt = self.running.iter().map(|copy| copy.next_attempt).min();
        let due =
            next_attempt.map_or(self.next_poll, |at| at.max(self.next_page).min(self.next_poll));
        tokio::time::sleep_until(due).await;
        if self.next_poll <= Instant::now() {
            self.poll().await?;
        }
        let is_due = |copy: &RunningCopy| copy.next_attempt.max(self.next_page) <= Instant::now();
        let position = self.running.iter().position(is_due);
        match position.and_then(|position| self.running.remove(position)) {
            Some(copy) => self.give_turn(copy).await,
            None => Ok(()),
        }
    }

    /// No DDL before this commit_ts is still waiting for its copy.
    pub fn done_through(&self) -> CommitTs {
        if self.settings.room == 0 {
            return self.host.store().watermark();
        }
        let waiting = self.unexamined.iter().map(DdlRecord::id);
        let open = waiting.chain(self.running.iter().map(|copy| copy.id));
        open.map(|id| id.commit_ts).fold(self.position, CommitTs::min)
    }

    async fn poll(&mut self) -> Result<(), Error> {
        let store = self.host.store().clone();
        self.copies.expire(store.safe_point())?;
        self.next_poll = Instant::now() + POLL_INTERVAL;
        if self.settings.room == 0 {
            return Ok(());
        }
        let now = self.tikv.pd.ts().await?;
        self.first_poll.get_or_insert(now);
        if self.next_renewal <= Instant::now() {
            self.renew(now).await?;
        }
        let range =
            Range { after: self.position.max(store.safe_point()), through: store.watermark() };
        self.position = match ddls::read(&store, range, &mut self.unexamined) {
            // One corrupt binlog must not prevent the copies of all later DDLs.
            Err(Error::Store(error @ binlog_storage::Error::Corrupt { .. })) => {
                let mut copy = new_header(CopyId { commit_ts: range.through, job: JobId(0) }, now);
                copy.subject = format!("any DDL in {range}");
                self.copies.put(&copy, None)?;
                give_up(&self.copies, &copy, &error.to_string(), now)?;
                range.through
            }
            position => position?,
        };
        if self.host.is_short_of_disk() {
            self.evict(NO_DISK, now).await?;
        }
        let mut ddls = std::mem::take(&mut self.unexamined).into_iter();
        while self.running.iter().map(|copy| copy.definition_bytes).sum::<usize>()
            < DEFINITION_BYTES
            && let Some(ddl) = ddls.next()
        {
            self.examine(ddl, now).await?;
        }
        self.unexamined.extend(ddls);
        Ok(())
    }

    async fn renew(&mut self, now: Ts) -> Result<(), Error> {
        let before_ddls = self.unexamined.iter().map(|ddl| ddl.id().commit_ts.ts().prev().into());
        let examined = before_ddls.fold(self.position, CommitTs::min);
        self.copies.db.set_position(examined)?;
        self.holds.renew(&self.tikv, examined, now).await?;
        self.next_renewal = Instant::now() + self.holds.renewal();
        Ok(())
    }

    /// Whether three quarters of the time limit have passed. The last quarter gives an operator
    /// time to react to an abandoned copy.
    fn is_overdue(&self, began: Ts, now: Ts) -> bool {
        age(began, now) > self.settings.gc_ttl / 4 * 3
    }

    async fn examine(&mut self, ddl: DdlRecord, now: Ts) -> Result<(), Error> {
        let id = ddl.id();
        let mut copy = self.copies.get(id).unwrap_or_else(|| new_header(id, now));
        if copy.state() != State::Copying || self.running.iter().any(|one| one.id == id) {
            return Ok(());
        }
        let selected = self.host.selection(id.commit_ts);
        match ddl.examine(self.host.store(), &mut self.decoder, &selected)? {
            Finding::Loss(loss) => {
                copy.subject.clone_from(&loss.subject);
                self.copies.put(&copy, None)?;
                // Start as low as possible: `prepare` raises the safe point, but PD would refuse to
                // lower it.
                self.holds.keep(&copy, Ts::ZERO, now).await?;
                tracing::info!(
                    copy.subject,
                    copy.commit_ts,
                    copy.rows,
                    "saving what a DDL has removed"
                );
                let delay = "the pump was down".to_owned();
                self.running.push_back(RunningCopy {
                    id,
                    definition_bytes: loss
                        .tables
                        .iter()
                        .map(|one| definition_bytes(&one.before.table.json))
                        .sum(),
                    scan: Scan::new(loss),
                    next_attempt: Instant::now(),
                    delay,
                });
            }
            Finding::Unknown
                if self.holds.is_running(id.job, now)
                    || !self
                        .is_overdue(id.commit_ts.ts().max(self.first_poll.unwrap_or(now)), now) =>
            {
                self.host.request_job(id.job);
                self.unexamined.push(ddl);
            }
            Finding::Unknown if deletes_data(&ddl.query()) => {
                copy.subject = ddl.query().chars().take(100).collect();
                self.holds.keep(&copy, Ts::ZERO, now).await?;
                self.copies.put(&copy, None)?;
                give_up(&self.copies, &copy, "the pump cannot read its job", now)?;
            }
            Finding::Harmless | Finding::Unknown => {}
        }
        Ok(())
    }

    async fn give_turn(&mut self, mut running: RunningCopy) -> Result<(), Error> {
        let Some(mut copy) = self.copies.get(running.id) else { return Ok(()) };
        match copy.state() {
            State::Copying => {}
            State::Removed => return self.holds.release(&copy).await,
            _ => return Ok(()),
        }
        let now = self.tikv.pd.ts().await?;
        if self.is_overdue(Ts::new(copy.began_ts), now) {
            let why = format!("the time of save-dropped-gc-ttl has run out: {}", running.delay);
            return give_up(&self.copies, &copy, &why, now);
        }
        let progress = match self.advance(&mut running.scan, &mut copy, now).await {
            Ok(progress) => progress,
            Err(Error::Cluster(error)) => Progress::Waiting(error.to_string()),
            Err(error @ Error::Store(_)) => return Err(error),
            Err(error) => return give_up(&self.copies, &copy, &error.to_string(), now),
        };
        match progress {
            Progress::Ended => return Ok(()),
            Progress::Page => {
                "the table is too large for save-dropped-rate".clone_into(&mut running.delay)
            }
            Progress::Waiting(why) => {
                if running.delay != why {
                    tracing::info!(copy.subject, copy.commit_ts, why, "a copy waits");
                }
                running.delay = why;
                running.next_attempt = Instant::now() + POLL_INTERVAL;
            }
        }
        self.running.push_back(running);
        Ok(())
    }

    async fn advance(
        &mut self,
        scan: &mut Scan,
        copy: &mut SavedCopy,
        now: Ts,
    ) -> Result<Progress, Error> {
        if scan.job_start == Ts::ZERO && !self.prepare(scan, copy, now).await? {
            return Ok(Progress::Waiting("the DDL waits for an open transaction".to_owned()));
        }
        if self.host.is_short_of_disk() {
            return Err(Error::Unusable(NO_DISK.to_owned()));
        }
        let rate = Some(self.settings.rate).filter(|rate| *rate > 0).unwrap_or(u64::MAX);
        let began = Instant::now();
        let earlier_bytes = copy.bytes;
        let scanned = scan.next(&self.tikv, copy, PAGE_BYTES.min(rate) as usize).await?;
        let Some(ScannedPage { page, read_bytes }) = scanned else {
            self.complete(copy, now).await?;
            return Ok(Progress::Ended);
        };
        self.next_page = began + Duration::from_secs_f64(read_bytes as f64 / rate as f64);
        self.make_room(copy, copy.bytes - earlier_bytes, now).await?;
        self.copies.put(copy, Some(&page))?;
        Ok(Progress::Page)
    }

    /// Sets the copy's safe point, and chooses its snapshot timestamp. Returns false while the
    /// DDL's job is still running.
    async fn prepare(&self, scan: &mut Scan, copy: &mut SavedCopy, now: Ts) -> Result<bool, Error> {
        let Some(mut period) = JobPeriod::read(&self.tikv, JobId(copy.job_id), now).await? else {
            // GC cannot delete whole rows before the job ends, so the time limit has not started.
            if scan.loss.tables[0].damage.columns().is_empty() {
                copy.began_ts = now.raw();
                self.copies.put(copy, None)?;
            }
            return Ok(false);
        };
        period.start = self.holds.keep(copy, period.start, now).await?;
        if copy.snapshot_ts == 0 {
            plan::choose(&self.tikv, &scan.loss, period, copy).await?;
            self.copies.put(copy, None)?;
        }
        if period.start.raw() > copy.snapshot_ts {
            return Err(Error::Collected);
        }
        scan.job_start = period.start;
        Ok(true)
    }

    /// Marks a copy as complete, after verifying that GC has not passed its snapshot. The check is
    /// needed because a scan of a destroyed range returns no rows rather than an error.
    async fn complete(&self, copy: &mut SavedCopy, now: Ts) -> Result<(), Error> {
        let snapshot = Ts::new(copy.snapshot_ts);
        if self.holds.keep(copy, snapshot, now).await? > snapshot {
            return Err(Error::Collected);
        }
        copy.set_state(State::Complete);
        copy.ended_ts = now.raw();
        copy.next = None;
        self.copies.put(copy, None)?;
        tracing::info!(copy.subject, copy.commit_ts, copy.rows, copy.bytes, "a copy is complete");
        self.holds.release(copy).await
    }

    /// Evicts or abandons other copies until `bytes` more fit into the quota. Fails if `copy`
    /// itself has to be abandoned.
    async fn make_room(&self, copy: &SavedCopy, bytes: u64, now: Ts) -> Result<(), Error> {
        while self.copies.bytes() + bytes > self.settings.room {
            let why = format!("the {} of -save-dropped are full", ByteSize(self.settings.room));
            if self.evict(&why, now).await? {
                continue;
            }
            match eviction::unfinished_copy(&self.copies.list()) {
                Some(other) if id_of(other) != id_of(copy) => {
                    give_up(&self.copies, other, &why, now)?
                }
                _ => return Err(Error::Unusable(why)),
            }
        }
        Ok(())
    }

    /// Evicts one repeated copy. Returns false if no complete copy may be evicted.
    async fn evict(&self, why: &str, now: Ts) -> Result<bool, Error> {
        let all = self.copies.list();
        let Some(copy) = eviction::repeated_copy(&all) else { return Ok(false) };
        if self.host.is_held().await? {
            return Ok(false);
        }
        self.copies.discard(id_of(copy), State::Evicted, "", now)?;
        tracing::warn!(copy.subject, copy.commit_ts, copy.rows, why, "evicted a repeated copy");
        Ok(true)
    }
}

fn new_header(id: CopyId, now: Ts) -> SavedCopy {
    SavedCopy {
        format: FORMAT,
        commit_ts: id.commit_ts.raw(),
        job_id: id.job.0,
        began_ts: now.raw(),
        ..SavedCopy::default()
    }
}

/// Abandons a copy. Its service safe point remains until it expires, so that a rescue can still
/// read the data from TiKV.
fn give_up(copies: &CopyStore, copy: &SavedCopy, why: &str, now: Ts) -> Result<(), Error> {
    tracing::error!(
        copy.subject,
        copy.commit_ts,
        why,
        "gave up a copy. If the DDL was a mistake, \
        run `reparo rescue` now: TiKV may still have the data"
    );
    copies.discard(id_of(copy), State::GivenUp, why, now)
}
