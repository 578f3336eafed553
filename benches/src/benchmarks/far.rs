//! Measures how network latency to MariaDB affects an initial load, a consistency check, a restore
//! and an undo.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use binlog_testkit::{FarServer, Replica, SqlServer};
use binlog_types::Ts;

use crate::drain::durable_mariadb;
use crate::live_source::{Key, LiveSource};
use crate::process::Usage;
use crate::report::Report;
use crate::session::Session;
use crate::{reparo, rpc};

const CHECKSUM: &str = "SELECT COUNT(*), SUM(CRC32(CONCAT_WS(',', id, k, c, pad, at))) FROM sb.t";
const MISTAKE: &str =
    "UPDATE sb.t SET k = -1 WHERE id % 10 = 1; DELETE FROM sb.t WHERE id % 10 = 2";
const PATIENCE: Duration = Duration::from_secs(86_400);

pub(super) fn run(session: &mut Session) -> Result<Report> {
    let rows = session.options.num;
    let source = LiveSource::start(rows, Key::Integer)?;
    let before = source.cluster.now()?;
    source.client().sql(MISTAKE)?;
    let work = Work { after: source.cluster.now()?, source, before, rows };
    let mut reports = Vec::new();
    let mut near_seconds = Vec::new();
    for round_trip in &session.options.round_trip {
        let server = durable_mariadb()?;
        let link = FarServer::before(*server, *round_trip)?;
        let mut site = Site { server, link, round_trip: *round_trip, reports: Vec::new() };
        work.restore_and_undo(&mut site)?;
        work.copy_and_compare(&mut site, "-c=16")?;
        work.copy_and_compare(&mut site, "-c=1")?;
        if near_seconds.is_empty() {
            near_seconds.extend(site.reports.iter().map(|report| report.seconds));
        }
        for (report, near) in site.reports.into_iter().zip(&near_seconds) {
            let ratio = near / report.seconds;
            reports.push(report.with("speed/near", ratio));
        }
    }
    session.add_all_but_last(reports)
}

/// A table, and the timestamps around the mistaken change to it.
struct Work {
    source: LiveSource,
    before: Ts,
    after: Ts,
    rows: u64,
}

struct Site {
    server: SqlServer,
    link: FarServer,
    round_trip: Duration,
    reports: Vec<Report>,
}

impl Site {
    fn measure<T>(
        &mut self,
        what: &str,
        rows: u64,
        work: impl FnOnce() -> Result<T>,
    ) -> Result<()> {
        let earlier_trips = self.link.round_trips();
        let begun = Instant::now();
        work()?;
        let usage = Usage { elapsed: begun.elapsed(), cpu: 0.0, written: 0, peak: 0 };
        let report = Report::new("far", rows, 0, &usage)
            .with("s", usage.elapsed.as_secs_f64())
            .with("round trips", (self.link.round_trips() - earlier_trips) as f64)
            .with_note(format!("{what} at {:?}; only the time is measured", self.round_trip));
        self.reports.push(report);
        Ok(())
    }
}

impl Work {
    fn restore_and_undo(&self, site: &mut Site) -> Result<()> {
        let common = [
            format!("-from=pd://{}", self.source.cluster.pd_address()),
            format!("-stop={}", self.after),
            format!("-into={}", site.link.client().url()),
            "-db=sb".to_owned(),
        ];
        let reparo = |name: &str, flags: &[&str]| {
            rpc::runtime()?
                .block_on(reparo::measure(reparo::command(name)?.args(&common).args(flags)))
        };
        site.measure("restore", self.rows, || reparo("restore", &[]))?;
        self.check(site, self.after)?;
        let start = format!("-after-tso={}", self.before);
        site.measure("undo", self.rows / 5, || reparo("undo", &[&start, "-batch=2000"]))?;
        self.check(site, self.before)
    }

    fn copy_and_compare(&self, site: &mut Site, connections: &str) -> Result<()> {
        for database in site.server.databases()? {
            site.server.sql(&format!("DROP DATABASE {database}"))?;
        }
        let drainer = std::env::current_exe()?.with_file_name("drainer");
        let mut replica = Replica::new(
            &drainer,
            &self.source.cluster.pd_url(),
            &self.source.client().url(),
            Some(site.link.client()),
        )?;
        let rows = self.rows - self.rows / 10;
        site.measure(&format!("first copy, {connections},"), rows, || {
            replica
                .launch(&["-copy", "-compare-rate=0", connections])?
                .wait_for_output("the initial load is complete", PATIENCE)
        })?;
        replica.wait_for_status(|status| status["FirstCopy"].is_null())?;
        site.measure(&format!("comparison, {connections},"), rows, || replica.ctl("compare", 0))?;
        self.check(site, self.after)
    }

    fn check(&self, site: &Site, at: Ts) -> Result<()> {
        let expected = self.source.client().at(at).sql(CHECKSUM)?;
        let found = site.server.sql(CHECKSUM)?;
        ensure!(found == expected, "the source has {expected}, the copy {found}");
        Ok(())
    }
}
