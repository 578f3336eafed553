//! A cluster with two pumps and several drainers, which all begin with the earlier release.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::StandIn;
use binlog_testkit::{
    BinlogServer, DatabaseContents, Mariadb, Replica, SqlServer, free_port, mysql_client,
};
use binlog_types::Ts;
use tempfile::TempDir;

use super::drainer::{Drainer, FROM_ZERO};
use super::release::Release;
use super::shop::{self, Application};
use crate::support::output_of;

pub(super) const PUMPS: [usize; 2] = [0, 1];

/// A drainer, and the server that gets its rows.
pub(super) struct Destination {
    pub(super) drainer: Drainer,
    pub(super) server: SqlServer,
}

pub(super) struct Site {
    pub(super) application: Application,
    /// A MariaDB, with `-source`.
    pub(super) replica: Destination,
    /// Like `replica`, but it begins with a first copy. `None` until that has ended.
    pub(super) newcomer: Option<Destination>,
    /// A MariaDB whose drainer is forgotten until all pumps are upgraded.
    pub(super) laggard: Destination,
    /// A MySQL that follows MySQL's binlog by GTID.
    pub(super) follower: Destination,
    pub(super) mysql_port: u16,
    /// Writes binlog files into `files_dir`.
    pub(super) files: Drainer,
    pub(super) files_dir: TempDir,
    /// Takes the restores.
    scratch: SqlServer,
    checks: usize,
    pub(super) source: Arc<StandIn>,
}

impl Destination {
    /// Prepares a drainer to a new MariaDB. `source` is the value of `-source`, and may be empty.
    pub(super) fn mariadb(pd_url: &str, source: &str, flag: &str) -> Result<Self> {
        let server = Mariadb::start()?;
        let drainer =
            Drainer::new(&[flag], |path| Replica::new(path, pd_url, source, Some(*server)))?;
        Ok(Destination { drainer, server })
    }
}

impl Site {
    pub(super) fn start() -> Result<Self> {
        let source = Arc::new(StandIn::with_pumps(&Release::Earlier.program("pump"), PUMPS.len())?);
        shop::create(&source)?;
        let pd_url = source.pd_url();
        let mut replica = Destination::mariadb(&pd_url, &source.url(), FROM_ZERO)?;
        let mut laggard = Destination::mariadb(&pd_url, "", FROM_ZERO)?;

        let mysql_port = free_port();
        let address = format!("-mysql-addr=127.0.0.1:{mysql_port}");
        let server = BinlogServer::mysql()?;
        let drainer = Drainer::new(&[FROM_ZERO, &address], |path| {
            let binlog = BinlogServer { port: mysql_port, ..BinlogServer::new(path, &pd_url, "")? };
            binlog.lead(&server)?;
            Ok(binlog.drainer)
        })?;
        let mut follower = Destination { drainer, server };

        let files_dir = tempfile::tempdir()?;
        let mut files = Drainer::new(&[FROM_ZERO], |path| Replica::new(path, &pd_url, "", None))?;
        files.replica.syncer =
            format!("db-type = 'file'\nto.dir = '{}'", files_dir.path().display());

        for drainer in
            [&mut replica.drainer, &mut laggard.drainer, &mut follower.drainer, &mut files]
        {
            drainer.start(Release::Earlier)?;
        }
        let mut application = Application::new(&source);
        application.start();
        Ok(Site {
            application,
            replica,
            newcomer: None,
            laggard,
            follower,
            mysql_port,
            files,
            files_dir,
            scratch: Mariadb::start()?,
            checks: 0,
            source,
        })
    }

    /// The value of `-from` for the pumps.
    pub(super) fn pumps_url(&self) -> String {
        self.source.pd_url().replace("http://", "pd://")
    }

    /// Shows that the cluster works in its present `state`: both pumps take transactions before and
    /// after a DDL, and all destinations get them. The application pauses only for the comparison.
    /// Returns what was compared.
    pub(super) fn check(&mut self, state: &str) -> Result<(Ts, DatabaseContents)> {
        self.checks += 1;
        self.application.wait_for_writes_to(&PUMPS)?;
        shop::migrate(&self.source, self.checks)?;
        self.application.wait_for_writes_to(&PUMPS)?;
        self.wait_for_drainers(self.source.last_commit()).context(state.to_owned())?;

        self.application.stop()?;
        let position = self.source.last_commit();
        let expected = shop::contents(&self.source.client())?;
        self.wait_for_drainers(position).context(state.to_owned())?;
        self.wait_for_follower().context(state.to_owned())?;
        for (name, Destination { drainer, server }) in self.destinations() {
            let failure = || format!("{}\n{state}: the {name} is wrong", drainer.replica.log());
            shop::expect_contents(&expected, server).with_context(failure)?;
        }
        println!("{state}: all are equal after {} commits", self.source.committed().len());
        self.application.start();
        Ok((position, expected))
    }

    fn destinations(&self) -> impl Iterator<Item = (&str, &Destination)> {
        [("replica", &self.replica), ("laggard", &self.laggard), ("follower", &self.follower)]
            .into_iter()
            .chain(self.newcomer.iter().map(|newcomer| ("newcomer", newcomer)))
    }

    fn wait_for_drainers(&self, position: Ts) -> Result<()> {
        self.files.wait_for(position)?;
        self.destinations().try_for_each(|(_, destination)| destination.drainer.wait_for(position))
    }

    /// Waits until the MySQL has applied all GTIDs of its drainer, and returns them.
    pub(super) fn wait_for_follower(&self) -> Result<String> {
        let mut client = mysql_client("mysql", self.mysql_port);
        let answer = client.args(["-NBe", "SELECT @@gtid_executed"]).output()?;
        let (gtids, _) = output_of(answer).map_err(anyhow::Error::msg)?;
        let gtids = gtids.trim();
        let server = &self.follower.server;
        let timed_out =
            server.sql(&format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}', 120)"))?;
        ensure!(timed_out == "0\n", "{}", server.sql("SHOW REPLICA STATUS")?);
        Ok(gtids.to_owned())
    }

    /// Lets the reparo of `release` restore what [`Site::check`] has compared.
    pub(super) fn expect_restore(
        &self,
        release: Release,
        from: &str,
        (position, expected): &(Ts, DatabaseContents),
    ) -> Result<()> {
        let scratch = &self.scratch;
        scratch.sql("DROP DATABASE IF EXISTS shop; DROP DATABASE IF EXISTS tidb_binlog_reparo")?;
        let stop = format!("-stop-tso={position}");
        release.run("reparo", &["restore", "-from", from, &stop, "-into", &scratch.url()])?;
        shop::expect_contents(expected, scratch).with_context(|| format!("{release:?}, {from}"))
    }
}
