//! Resolves prewrites for which TiDB sent neither a commit nor a rollback, and confirms the
//! rollbacks that TiDB reports.
//!
//! An unresolved prewrite holds back the watermark, so the resolver asks TiKV for its outcome. It
//! normally uses the read-only `MvccGetByKey`, and uses `CheckTxnStatus` in three cases:
//!
//! - The transaction is locked. TiKV rolls it back only if the lock has been expired for
//!   `rollback-after`.
//! - TiDB reported a rollback. TiKV confirms it, or shows that the transaction is still locked or
//!   has committed.
//! - The transaction is so old that it will never lock its primary key. TiKV rolls it back.
//!
//! While there are unresolved prewrites, a service safe point in PD keeps TiKV's GC from deleting
//! their outcomes ([`service_safe_point`]). If GC has already deleted an outcome, for example while
//! this pump was down, it is impossible to tell whether the transaction committed. The pump then
//! records a gap, never a rollback.
//!
//! `schedule` decides when to query TiKV, and `outcome_client` sends the query. For a commit below
//! the watermark, `other_pumps` checks whether another pump has the transaction. Each query runs in
//! its own task, so that a slow region delays only its own transactions.
//!
//! An embedded cluster has no TiKV, so no resolver runs. The program that writes the binlogs must
//! send the missing commits and rollbacks itself. `Store/Stats` lists the oldest unresolved
//! prewrites.

mod other_pumps;
pub(crate) mod outcome_client;
pub(crate) mod schedule;
pub(crate) mod service_safe_point;

use std::time::Duration;

use binlog_storage::{Commit, Error, Unresolved, Write};
use binlog_types::{CommitTs, StartTs, Ts};
use bytes::Bytes;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, sleep};

use self::other_pumps::Location;
use self::outcome_client::OutcomeClient;
use self::schedule::{HOPELESS_AFTER, OutcomeQuery, OutcomeReply, Schedule};
use crate::context::SharedContext;
use crate::writing::store_writer::StoreWriter;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of unresolved prewrites per check. The oldest come first, because they hold
/// back the watermark.
const MAX_UNRESOLVED: usize = 1000;
/// The maximum number of concurrent queries to TiKV.
const MAX_QUERIES: usize = 64;
/// How long [`Resolver::confirm_rollback`] waits before it asks again about a transaction that is
/// still locked. TiDB usually removes the lock within milliseconds. The pause doubles with each
/// retry.
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// Finds outcomes and stores them. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Resolver {
    context: SharedContext,
    outcomes: OutcomeClient,
    writer: StoreWriter,
}

/// Resolves prewrites until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let writer = StoreWriter::new();
    let Some(resolver) = Resolver::new(&context, writer.clone()) else { return };
    tokio::join!(writer.run(context.store.clone(), context.stop.clone()), resolver.resolve_all());
}

impl Resolver {
    /// Creates a resolver that stores outcomes through `writer`. None in an embedded cluster.
    pub(crate) fn new(context: &SharedContext, writer: StoreWriter) -> Option<Self> {
        let outcomes = context.outcomes.clone()?;
        Some(Resolver { context: context.clone(), outcomes, writer })
    }

    async fn resolve_all(&self) {
        let context = &self.context;
        let mut schedule = Schedule::default();
        let mut queries: JoinSet<(StartTs, OutcomeReply)> = JoinSet::new();
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut has_more = false;
        loop {
            tokio::select! {
                () = context.stop.cancelled() => return,
                _ = ticks.tick() => {}
                Some(finished) = queries.join_next() => {
                    if let Ok((start_ts, reply)) = finished {
                        schedule.record_reply(start_ts, reply, context.clock.monotonic());
                    }
                    // After an outage there are many unresolved prewrites, so do not wait for the
                    // next tick.
                    if !has_more || queries.len() > MAX_QUERIES / 2 {
                        continue;
                    }
                }
            }
            let unresolved = context.store.unresolved(MAX_UNRESOLVED);
            let free_queries = MAX_QUERIES.saturating_sub(queries.len());
            let oracle_time = if schedule::needs_oracle_time(&unresolved) {
                context.time.now().await.ok()
            } else {
                None
            };
            let due = schedule.take_due(
                &unresolved,
                context.clock.monotonic(),
                oracle_time,
                free_queries,
            );
            has_more = due.len() == free_queries;
            for (prewrite, query) in due {
                let resolver = self.clone();
                queries.spawn(async move {
                    (prewrite.start_ts, resolver.resolve(&prewrite, query).await)
                });
            }
        }
    }

    /// Asks TiKV to confirm a rollback that TiDB reports. TiDB also reports one when it does not
    /// know whether its commit succeeded.
    ///
    /// Returns once the outcome is stored, or if TiKV cannot tell the outcome. In the second case,
    /// [`run`] retries later.
    pub(crate) async fn confirm_rollback(&self, prewrite: &Unresolved) {
        let mut pause = LOCK_PAUSE;
        loop {
            let permit = self.outcomes.rollback_permits.acquire().await;
            let reply =
                self.resolve(prewrite, OutcomeQuery::Status { rollback_if_not_exist: false }).await;
            drop(permit);
            if !matches!(reply, OutcomeReply::Locked { .. }) {
                return;
            }
            sleep(pause).await;
            pause = (2 * pause).min(CHECK_INTERVAL);
        }
    }

    /// Asks for the outcome of one prewrite, and stores it.
    async fn resolve(&self, prewrite: &Unresolved, query: OutcomeQuery) -> OutcomeReply {
        let start_ts = prewrite.start_ts;
        let reply = self.query_outcome(prewrite, query).await;
        match reply {
            OutcomeReply::Committed(commit_ts) => self.store_commit(prewrite, commit_ts).await,
            OutcomeReply::RolledBack if prewrite.rolled_back => {
                // TiDB has reported this rollback itself, so do not log it.
                let _ = self.writer.write(Write::Rollback(start_ts), None).await;
            }
            OutcomeReply::RolledBack => self.store_outcome(Write::Rollback(start_ts)).await,
            OutcomeReply::NeverBegan => {
                tracing::error!(
                    %start_ts,
                    "deleted a prewrite whose start_ts lies in the future: PD has never given it \
                     out, so there is no such transaction"
                );
                self.store_outcome(Write::Rollback(start_ts)).await;
            }
            OutcomeReply::Lost { through } => {
                tracing::error!(
                    %start_ts, %through,
                    "cannot find out whether a transaction committed, so a gap is recorded: TiKV \
                     has deleted the outcome, or the prewrite has no key"
                );
                self.store_outcome(Write::OutcomeLost { start_ts, through }).await;
            }
            OutcomeReply::Locked { .. } | OutcomeReply::NotFound | OutcomeReply::Unknown => {}
        }
        reply
    }

    async fn query_outcome(&self, prewrite: &Unresolved, query: OutcomeQuery) -> OutcomeReply {
        let start_ts = prewrite.start_ts;
        if !prewrite.has_key {
            return self.reply_without_key(query).await;
        }
        let Some(key) = self.primary_key(start_ts).await else { return OutcomeReply::Unknown };
        let reply = match query {
            OutcomeQuery::Versions => self.outcomes.query_versions(start_ts, &key).await,
            OutcomeQuery::Status { rollback_if_not_exist } => {
                let Some(now) = self.fetch_timestamp().await else { return OutcomeReply::Unknown };
                self.context.metrics.tikv_queries.inc();
                let watermark = self.context.store.watermark();
                self.outcomes
                    .query_status(prewrite, &key, watermark, now, rollback_if_not_exist)
                    .await
            }
        };
        let reply = reply.unwrap_or_else(|error| {
            tracing::warn!(%start_ts, %error, "cannot ask TiKV whether a transaction committed; \
                trying again. Drainers wait for it");
            OutcomeReply::Unknown
        });
        if reply == OutcomeReply::NotFound
            && self.fetch_timestamp().await.is_some_and(|now| start_ts.ts() > now)
        {
            return OutcomeReply::NeverBegan;
        }
        reply
    }

    /// Reads the primary key of a prewrite. Returns `None` if the transaction has been resolved in
    /// the meantime, the key cannot be read, or the pump is stopping.
    async fn primary_key(&self, start_ts: StartTs) -> Option<Bytes> {
        let store = self.context.store.clone();
        let read = tokio::task::spawn_blocking(move || store.primary_key(start_ts)).await.ok()?;
        read.unwrap_or_else(|error| {
            tracing::error!(%start_ts, %error, "cannot read a prewrite from the store, so it stays \
                unresolved, and drainers wait for it");
            None
        })
    }

    /// Handles a prewrite without a key. TiKV cannot be asked about it. Pumps refuse such prewrites
    /// today, but earlier versions stored them.
    async fn reply_without_key(&self, query: OutcomeQuery) -> OutcomeReply {
        match query {
            OutcomeQuery::Status { rollback_if_not_exist: true } => {
                match self.fetch_timestamp().await {
                    Some(now) => OutcomeReply::Lost { through: CommitTs::from(now) },
                    None => OutcomeReply::Unknown,
                }
            }
            _ => OutcomeReply::Unknown,
        }
    }

    async fn fetch_timestamp(&self) -> Option<Ts> {
        let now = self.context.time.now().await;
        now.inspect_err(|error| {
            tracing::warn!(%error, "cannot get a timestamp, without which TiKV cannot be asked \
                whether a transaction committed; trying again")
        })
        .ok()
    }

    /// Stores a commit that TiDB did not send to this pump.
    ///
    /// If the watermark has already passed the commit_ts, the transaction committed through another
    /// pump: TiDB fetches a commit_ts only after a pump has acknowledged the prewrite. So this pump
    /// asks the other pumps. It stores a gap only if none of them has the transaction, or if some
    /// still do not answer once the prewrite is older than [`HOPELESS_AFTER`].
    async fn store_commit(&self, prewrite: &Unresolved, commit_ts: CommitTs) {
        let start_ts = prewrite.start_ts;
        let commit = Commit { start_ts, commit_ts, extra: Bytes::new() };
        let write = Write::CommitUnlessLate(commit.clone());
        match self.writer.write(write.clone(), None).await {
            Ok(Err(Error::LateCommit { .. })) => {}
            Ok(stored) => return log_outcome(&write, stored),
            Err(crate::writing::store_writer::Closed) => return,
        }
        let write = match other_pumps::find_transaction(&self.context, start_ts, commit_ts).await {
            Location::In(pump) => {
                tracing::info!(%start_ts, %commit_ts, %pump, "deleted a late prewrite: another \
                    pump already has the transaction");
                Write::Rollback(start_ts)
            }
            Location::Unknown if prewrite.age < HOPELESS_AFTER => return,
            Location::Unknown | Location::Nowhere => Write::Commit(commit),
        };
        self.store_outcome(write).await;
    }

    /// Stores an outcome as if TiDB had sent it.
    async fn store_outcome(&self, write: Write) {
        if let Ok(stored) = self.writer.write(write.clone(), None).await {
            log_outcome(&write, stored);
        }
    }
}

fn log_outcome(write: &Write, stored: binlog_storage::WriteResult) {
    match stored {
        Ok(()) => {
            tracing::info!(outcome = ?write, "TiDB sent no outcome of a transaction; stored the \
                one that TiKV knows")
        }
        Err(error) => {
            tracing::error!(outcome = ?write, %error, "cannot store the outcome of a transaction")
        }
    }
}
