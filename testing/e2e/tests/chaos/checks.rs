//! Compares the pumps, the drainer's destination and reparo's restores with the source.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use binlog_e2e::{checkpoint, pull_all};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{Comparison, DatabaseContents};
use prost::Message as _;

use crate::cluster::{Cluster, USER};
use crate::node::{End, last_lines};
use crate::part::{PUMPS, Part};

/// How long a part may make no progress, after all faults have ended.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(180);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What the source's tables contain at a commit_ts.
pub(crate) struct Truth {
    pub(crate) commit_ts: u64,
    pub(crate) contents: DatabaseContents,
}

/// Waits until the drainer has caught up, and compares its destination. The source must not write
/// meanwhile.
pub(crate) fn check_destination(cluster: &Cluster, truth: &Truth) -> anyhow::Result<()> {
    let position = || checkpoint(&cluster.databases[&Part::Replica].lock()).unwrap_or(0);
    wait_for(cluster, Part::Drainer, truth.commit_ts, position)?;
    compare(cluster, Part::Replica, truth)
}

/// Waits until the `position` of `part` reaches `goal`. Fails if it stands still for too long.
pub(crate) fn wait_for(
    cluster: &Cluster,
    part: Part,
    goal: u64,
    position: impl Fn() -> u64,
) -> anyhow::Result<()> {
    let mut reached = 0;
    let mut since = Instant::now();
    loop {
        cluster.journal.check()?;
        let now = position();
        if now >= goal {
            return Ok(());
        } else if now > reached {
            reached = now;
            since = Instant::now();
        } else if since.elapsed() > STALL_TIMEOUT {
            let output = last_lines(&cluster.nodes[&part].lock().output()?, 10);
            bail!(
                "{part} has stood at {reached}, before {goal}, for {STALL_TIMEOUT:?} without a \
                 fault:\n{output}"
            );
        }
        sleep(POLL_INTERVAL * 5);
    }
}

/// Restores up to `truth`, and compares the result. Runs the same command again after each error.
pub(crate) fn check_restore(
    cluster: &Cluster,
    truth: &Truth,
    flags: &[&str],
) -> anyhow::Result<()> {
    let reparo = &cluster.nodes[&Part::Reparo];
    let mut args = vec!["restore".to_owned(), format!("-from=pd://{}", Part::Pd.address())];
    args.push(format!("-into=mysql://{USER}@{}", Part::Restored.address()));
    args.push(format!("-stop={}", truth.commit_ts));
    args.extend(flags.iter().map(|flag| (*flag).to_owned()));
    reparo.lock().args = args;
    loop {
        sleep(POLL_INTERVAL);
        let mut node = reparo.lock();
        if !node.is_started() {
            node.start()?;
        }
        let Some(status) = node.take_status()? else { continue };
        let end = node.explain(status)?;
        drop(node);
        match end {
            End::Success => return compare(cluster, Part::Restored, truth),
            End::Documented(reason) => cluster.journal.end(Part::Reparo, reason),
        }
        sleep(POLL_INTERVAL * 10);
    }
}

fn compare(cluster: &Cluster, part: Part, truth: &Truth) -> anyhow::Result<()> {
    let found = cluster.databases[&part].lock().dump_all()?;
    match Comparison::exact().difference(&truth.contents, &found) {
        None => Ok(()),
        Some(difference) => {
            bail!("{part} differs from the source at {}:\n{difference}", truth.commit_ts)
        }
    }
}

/// Reads each pump from its beginning; a gap is an error. A pump must have every committed binlog
/// that it has acknowledged, unchanged, and none that did not commit. Returns how many binlogs are
/// in more than one pump.
pub(crate) fn check_pumps(cluster: &Cluster) -> anyhow::Result<usize> {
    let committed = cluster.tidb.committed();
    let last = committed.last().context("nothing has committed")?.binlog.commit_ts;
    let by_start: BTreeMap<i64, &Binlog> =
        committed.iter().map(|one| (one.binlog.start_ts, &one.binlog)).collect();
    let cluster_id = cluster.fake.lock().cluster_id().0;
    let mut stored = 0;
    for (number, pump) in PUMPS.into_iter().enumerate() {
        let pulling = pull_all(pump.address().port(), cluster_id, last, STALL_TIMEOUT);
        let mut found = BTreeSet::new();
        for payload in
            cluster.runtime.block_on(pulling).with_context(|| format!("cannot read {pump}"))?
        {
            let binlog = Binlog::decode(payload)?;
            let start_ts = binlog.start_ts;
            let sent = by_start
                .get(&start_ts)
                .with_context(|| format!("{pump} has {start_ts}, which did not commit"))?;
            let content = |b: &Binlog| {
                (b.commit_ts, b.prewrite_value.clone(), b.ddl_query.clone(), b.ddl_job_id)
            };
            ensure!(content(sent) == content(&binlog), "{pump} has changed the binlog {start_ts}");
            found.insert(start_ts);
        }
        for one in committed.iter().filter(|one| one.pump == number) {
            let start_ts = one.binlog.start_ts;
            ensure!(
                found.contains(&start_ts),
                "{pump} has acknowledged the binlog {start_ts}, and lost it"
            );
        }
        stored += found.len();
    }
    Ok(stored - committed.len())
}
