//! A cluster of its own, whose one pump saves what DDLs remove.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use binlog_cluster::PdClient;
use binlog_e2e::Shell;
use binlog_testkit::{TidbPrograms, wait_until};
use binlog_types::{TlsConfig, Ts};

use crate::node::Node;
use crate::site::{Mode, PATIENCE, Site};

/// Runs a test, and adds the pump's log to its error.
pub(crate) fn run(
    programs: &TidbPrograms,
    mode: Mode,
    test: impl FnOnce(&mut Site) -> Result<()>,
) -> Result<()> {
    let mut site = Site::with_pumps(programs, mode, usize::from(mode == Mode::Binlogs))?;
    let result = test(&mut site).map_err(|error| error.context(site.pump_logs()));
    // The report comes only after the last test.
    result.inspect_err(|error| eprintln!("{error:#}"))
}

pub(crate) fn config(mode: Mode, saving: &str) -> String {
    let disk = "[storage]\nstop-write-at-available-space = 0";
    format!("capture = {}\ngen-binlog-interval = 1\n{saving}\n{disk}", mode == Mode::Capture)
}

impl Site {
    /// Replaces the pumps, so that no binlog has the rows that exist now. Returns the old ones.
    pub(crate) fn begin_saving(&mut self, saving: &str) -> Result<Vec<Node>> {
        let new = Node::start("pump", &self.source.pd_url(), &config(self.mode, saving))?;
        let mut earlier = std::mem::replace(&mut self.pumps, vec![new]);
        for old in &mut earlier {
            self.binlogctl(&format!("offline-pump -node-id {}", old.id()))?;
            old.process.wait(PATIENCE / 4)?;
        }
        Ok(earlier)
    }

    pub(crate) fn binlogctl(&self, words: &str) -> Result<String> {
        let command = format!("binlogctl {words} -from pd://{} 2>&1", self.source.pd_address());
        Ok(Shell::new()?.try_run(&command)?.1)
    }

    /// Waits until the pump's list of copies is right.
    pub(crate) fn wait_for_copies(&self, is_right: impl Fn(&str) -> bool) -> Result<()> {
        let mut list = String::new();
        let has_come = wait_until(PATIENCE / 4, || {
            sleep(Duration::from_millis(300));
            list = self.pumps[0].get("saved").unwrap_or_default();
            is_right(&list)
        });
        ensure!(has_come, "the copies are not as expected:\n{list}");
        Ok(())
    }

    fn call_pd(&self, path: &str, flags: &[&str]) -> Result<serde_json::Value> {
        let url = format!("{}/pd/api/v1/{path}", self.source.pd_url());
        let output = Command::new("curl").args(["-fsS", &url]).args(flags).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    pub(crate) fn saver_holds_gc(&self) -> Result<bool> {
        let list = self.call_pd("gc/safepoint", &[])?;
        let now = self.source.now()?.physical() / 1000;
        Ok(list["service_gc_safe_points"].as_array().into_iter().flatten().any(|point| {
            point["service_id"].to_string().contains("binlog-saving")
                && point["expired_at"].as_u64() > Some(now)
        }))
    }

    /// Moves PD's clock on by more than a day. Then waits until TiDB's GC has destroyed all dropped
    /// data, and has published its safe point. Afterwards, the clock nearly stands still.
    pub(crate) fn pass_a_weekend(&mut self) -> Result<()> {
        let runtime = tokio::runtime::Runtime::new()?;
        let pd =
            runtime.block_on(PdClient::connect(&[self.source.pd_url()], &TlsConfig::default()))?;
        let friday = runtime.block_on(pd.ts())?;
        if self.mode == Mode::Capture {
            // A capture holds GC until its next flush, which would take some minutes.
            sleep(Duration::from_secs(5));
            self.pumps[0].process.stop(PATIENCE)?;
            self.pumps[0].restart()?;
        }
        let is_collected = || {
            sleep(Duration::from_secs(2));
            let waiting = || self.source.client().sql("SELECT 1 FROM mysql.gc_delete_range");
            runtime.block_on(pd.gc_safe_point()).is_ok_and(|safe_point| safe_point > friday)
                && waiting().is_ok_and(|ranges| ranges.is_empty())
        };
        // PD refuses a jump of a day. The small ones make another round of GC due. They must be
        // rare, because each one ends TiDB's schema lease.
        for (minutes, patience) in [(13 * 60, 35), (13 * 60, 260), (11, 260), (11, 260)] {
            let later = Ts::compose(runtime.block_on(pd.ts())?.physical() + minutes * 60_000, 0);
            self.call_pd("admin/reset-ts", &["-d", &format!(r#"{{"tso": "{later}"}}"#)])?;
            if wait_until(Duration::from_secs(patience), is_collected) {
                return Ok(());
            }
        }
        bail!("GC does not end: {}", self.call_pd("gc/safepoint", &[])?)
    }
}
