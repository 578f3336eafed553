//! Measures the time from COMMIT in a real TiDB until the row is in MariaDB.
//!
//! `site` runs the programs, `probe` writes rows and looks for them, and `bare_subscriber` shows
//! how much of a capture's lag is TiKV's. `catch_up` and `tpcc` measure how fast a backlog is
//! applied, and `ticdc` compares both with TiCDC.

mod bare_subscriber;
mod catch_up;
mod probe;
mod site;
mod ticdc;
mod tpcc;

use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::{TidbCluster, TidbPart};

use self::bare_subscriber::BareSubscriber;
pub(super) use self::catch_up::run as catch_up;
use self::probe::{Load, Row, duration, loads, with_millis};
use self::site::{NO_AUTO_ANALYZE, Setup, Site, tidb_programs};
pub(super) use self::ticdc::{catch_up as catch_up_ticdc, lag as lag_ticdc};
pub(super) use self::tpcc::run as tpcc;
use crate::process::{Meter, Usage};
use crate::report::Report;
use crate::rpc;
use crate::session::Session;

/// One pump, three pumps, and last a TiDB without binlogs.
pub(super) fn binlogs(session: &mut Session) -> anyhow::Result<Report> {
    let programs = tidb_programs()?;
    ensure!(programs.has_binlogs(), "this TiDB sends no binlogs; use lag-capture");
    let ours = Setup::ours(session)?;
    let mut setups = vec![("one pump", ours.clone()), ("three pumps", Setup { pumps: 3, ..ours })];
    if let Some(dir) = &session.options.original {
        setups.push((
            "the Go implementation, three pumps",
            Setup { pumps: 3, ..Setup::original(dir)? },
        ));
    }
    for (label, setup) in setups {
        let site = Site::start(&programs, &setup)?;
        for load in loads(session) {
            session.add_report(measure("lag", label, &site, load)?.report)?;
        }
        session.add_report(idle("lag", label, &site, duration(session))?)?;
    }

    let mut cluster = TidbCluster::for_benchmarks(&programs, false)?;
    cluster.start(TidbPart::Tidb)?;
    cluster.client().sql(NO_AUTO_ANALYZE)?;
    probe::create_table(cluster.client())?;
    let meter = Meter::start(cluster.pid(TidbPart::Tidb))?;
    let [busy, _] = loads(session);
    let commits = rpc::runtime()?.block_on(probe::write_only(cluster.client(), busy))?;
    let report =
        Report::new("lag", commits.len() as u64, 0, &Usage { written: 0, ..meter.usage()? })
            .with_note(format!("no binlogs, {busy}; cpu and peak of TiDB"));
    Ok(with_millis(report, "COMMIT", commits.iter().map(|commit| commit.took)))
}

/// A consistent replica at each distance.
pub(super) fn far(session: &mut Session) -> anyhow::Result<Report> {
    let programs = tidb_programs()?;
    let setup = Setup { captures: !programs.has_binlogs(), ..Setup::ours(session)? };
    let [busy, _] = loads(session);
    let mut reports = Vec::new();
    for round_trip in &session.options.round_trip {
        let site = Site::start_with(&programs, &setup, "worker-count = 1", *round_trip)?;
        reports.push(measure("lag-far", &format!("-c 1 at {round_trip:?}"), &site, busy)?.report);
    }
    session.add_all_but_last(reports)
}

/// A pump that captures, with two values of TiKV's `cdc.min-ts-interval`.
pub(super) fn capture(session: &mut Session) -> anyhow::Result<Report> {
    let site = Site::start(&tidb_programs()?, &Setup { captures: true, ..Setup::ours(session)? })?;
    let first = capture_at(session, &site, "1s")?;
    session.add_report(first)?;
    capture_at(session, &site, "100ms")
}

/// Adds the reports of the loads to the session, and returns that of the idle cluster.
fn capture_at(session: &mut Session, site: &Site, interval: &str) -> anyhow::Result<Report> {
    site.source.set_min_ts_interval(interval)?;
    let label = format!("cdc.min-ts-interval {interval}");
    let mut subscriber = BareSubscriber::start(&site.source.cluster)?;
    for load in loads(session) {
        let Measurement { report, rows } = measure("lag-capture", &label, site, load)?;
        let mut of_tikv = Vec::new();
        let mut ours = Vec::new();
        for Row { commit, seen_at } in rows {
            let resolved_at = subscriber.resolved_at(commit.ts)?.max(commit.returned_at);
            of_tikv.push(resolved_at - commit.returned_at);
            ours.push(seen_at.saturating_duration_since(resolved_at));
        }
        let report = with_millis(report, "TiKV's share", of_tikv);
        session.add_report(with_millis(report, "our share", ours))?;
    }
    drop(subscriber);
    idle("lag-capture", &label, site, duration(session))
}

struct Measurement {
    report: Report,
    rows: Vec<Row>,
}

fn measure(
    name: &'static str,
    label: &str,
    site: &Site,
    load: Load,
) -> anyhow::Result<Measurement> {
    let meters = site.meters()?;
    let probing = probe::write_and_watch(site.source.cluster.client(), *site.destination, load);
    let rows = rpc::runtime()?.block_on(probing).with_context(|| site.drainer_log())?;
    let report = meters
        .report(name, rows.len() as u64)?
        .with("writes/s", rows.len() as f64 / load.duration.as_secs_f64())
        .with_note(format!("{label}, {load}; cpu and peak of the drainer"));
    let report = with_millis(report, "COMMIT", rows.iter().map(|row| row.commit.took));
    let lags = rows.iter().map(|row| row.seen_at - row.commit.returned_at);
    Ok(Measurement { report: with_millis(report, "lag", lags), rows })
}

fn idle(name: &'static str, label: &str, site: &Site, time: Duration) -> anyhow::Result<Report> {
    let meters = site.meters()?;
    std::thread::sleep(time);
    Ok(meters.report(name, 0)?.with_note(format!("{label}, idle; cpu and peak of the drainer")))
}
