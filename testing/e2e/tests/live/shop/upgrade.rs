//! Upgrades a cluster with TLS from an earlier release, in the order of the manual, while the shop
//! writes. For the last release, it then follows the manual's downgrade. The shop's ledger verifies
//! the upstream, and all copies must equal the upstream.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{Manual, checkpoint, printed_command, program};
use binlog_testkit::{
    Authority, BinlogServer, Mysql, Process, S3Server, SqlServer, TidbCluster, TidbPart,
    TidbPrograms, free_port, mysql_client, wait_until,
};
use binlog_types::Ts;

use super::application::Application;
use super::check_rows;
use crate::node::Node;
use crate::site::{Mode, PATIENCE, ends_of_logs, expect_contents};

#[derive(Clone, Copy)]
pub(crate) struct Release {
    /// `./dev` reads it from the test's name, and builds it into `$BINLOG_RELEASES/COMMIT`.
    pub(crate) commit: &'static str,
    has_rescue: bool,
    /// The manual describes a downgrade to it.
    allows_downgrade: bool,
}

/// 0.2.0, 0.3.0 and 0.4.0.
pub(crate) const RELEASES: [Release; 3] = [
    Release { commit: "2bec81ae", has_rescue: false, allows_downgrade: false },
    Release { commit: "f47048d6", has_rescue: true, allows_downgrade: false },
    Release { commit: "724ba4c0", has_rescue: true, allows_downgrade: true },
];

pub(crate) fn under_writes(programs: &TidbPrograms, mode: Mode, from: Release) -> Result<()> {
    let mut site = Site::start(programs, mode, from)?;
    let client = site.source.client();
    let mut shop = Application::install(&client, 1)?;
    let result = shop.beside(client, || {
        site.upgrade(from)?;
        if from.allows_downgrade { site.downgrade(mode) } else { Ok(()) }
    });
    result.with_context(|| ends_of_logs(&site.pumps))?;
    check_rows(&client, &shop.ledger, "")?;
    site.expect_equal_copies()
}

struct Site {
    /// Those of `replica` and of `follower`.
    drainers: Vec<Node>,
    pumps: Vec<Node>,
    pump_config: String,
    replica: SqlServer,
    replica_config: String,
    /// A client of the MySQL port.
    follower: SqlServer,
    mysql_port: u16,
    source: TidbCluster,
    began: Ts,
    bucket: S3Server,
    earlier: PathBuf,
    /// Runs today's commands, with the flags `tls`.
    shell: Manual,
    tls: String,
    _authority: Authority,
}

impl Site {
    fn start(programs: &TidbPrograms, mode: Mode, from: Release) -> Result<Self> {
        let built = std::env::var_os("BINLOG_RELEASES").context("run ./dev test --cluster DIR")?;
        let earlier = PathBuf::from(built).join(from.commit);
        let size = |file: PathBuf| file.metadata().map(|file| file.len());
        ensure!(
            size(earlier.join("tools"))? != size(program("tools"))?,
            "both releases are the same"
        );

        let authority = Authority::new("cluster")?;
        let keys = ["security.ssl-ca", "security.ssl-cert", "security.ssl-key"];
        let security = authority.settings("node", keys)?;
        let operator = authority.issue("operator", "operator")?;
        let [ca, cert, key] =
            [authority.ca(), operator.cert, operator.key].map(|file| file.display().to_string());
        let mut source = TidbCluster::with_tls(programs, mode == Mode::Binlogs, Some(&authority))?;
        let pd_url = source.pd_url();
        let start = |name, config: &str| Node::start_from(&earlier, name, &pd_url, config);

        let bucket = S3Server::start();
        let pump_config = format!(
            "{security}capture = {}\narchive = '{}'\narchive-interval = '5s'\n",
            mode == Mode::Capture,
            bucket.url("archive")
        );
        let start_pumps = || (0..2).map(|_| start("pump", &pump_config)).collect::<Result<_>>();
        let early_pumps = (mode == Mode::Binlogs).then(start_pumps).transpose()?;
        source.start(TidbPart::Tidb)?;
        let pumps = early_pumps.map_or_else(start_pumps, Ok)?;

        let began = source.now()?;
        let common = format!(
            "{security}initial-commit-ts = {began}\nsource.url = '{}'\n\
             syncer.replicate-do-db = ['shop']\n",
            source.client().url()
        );
        let replica = Mysql::start()?;
        let replica_config = format!(
            "{common}repairs-per-day = 0\n\
             syncer.to = {{ host = '127.0.0.1', port = {}, user = 'root' }}\n",
            replica.port()
        );
        let mysql_port = free_port();
        let port_config = format!(
            "{common}mysql-addr = '127.0.0.1:{mysql_port}'\nsyncer.db-type = 'mysql-binlog'\n\
             syncer.to = {{ user = 'repl', password = 'secret' }}"
        );
        let drainers = vec![start("drainer", &replica_config)?, start("drainer", &port_config)?];
        let follower = BinlogServer::mysql()?;
        follower.sql(&format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {mysql_port},
             SOURCE_USER = 'repl', SOURCE_PASSWORD = 'secret', SOURCE_AUTO_POSITION = 1,
             SOURCE_SSL = 1, SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 1000; START REPLICA"
        ))?;
        Ok(Site {
            drainers,
            pumps,
            pump_config,
            replica,
            replica_config,
            follower,
            mysql_port,
            source,
            began,
            bucket,
            earlier,
            shell: Manual::of(Vec::new())?,
            tls: format!("-ssl-ca={ca} -ssl-cert={cert} -ssl-key={key}"),
            _authority: authority,
        })
    }

    fn upgrade(&mut self, from: Release) -> Result<()> {
        let client = self.source.client();
        self.expect_replication("earlier")?;
        self.finish_an_undo()?;
        let killed_rescue = from.has_rescue.then(|| self.kill_an_earlier_rescue()).transpose()?;
        let before_accidents = self.source.now()?;
        client.sql("UPDATE shop.products SET added = NULL")?;

        for index in 0..self.drainers.len() {
            stop(&mut self.drainers[index])?.restart()?;
            self.expect_replication(&format!("drainer{index}"))?;
        }
        for index in 0..self.pumps.len() {
            stop(&mut self.pumps[index])?.restart()?;
            self.expect_replication(&format!("pump{index}"))?;
        }
        if let Some(command) = killed_rescue {
            self.finish_the_rescue(&command)?;
        }

        for index in 0..self.pumps.len() {
            let saving = format!("{}save-dropped = '1GiB'", self.pump_config);
            stop(&mut self.pumps[index])?.restart_with(&saving)?;
            self.expect_replication(&format!("saving{index}"))?;
        }
        let consistent = format!("{}syncer.worker-count = 1", self.replica_config);
        stop(&mut self.drainers[0])?.restart_with(&consistent)?;
        client.sql("ALTER TABLE shop.customers DROP COLUMN prefs")?;
        self.rescue_two_accidents(before_accidents)
    }

    /// The drainers go first, so that the earlier ones read from today's pumps.
    fn downgrade(&mut self, mode: Mode) -> Result<()> {
        for index in 0..self.drainers.len() {
            stop(&mut self.drainers[index])?.restart_from(&self.earlier)?;
            self.expect_replication(&format!("earlier_drainer{index}"))?;
        }
        for index in 0..self.pumps.len() {
            match mode {
                Mode::Capture => stop(&mut self.pumps[index])?.restart_from(&self.earlier)?,
                Mode::Binlogs => self.replace_pump(index)?,
            }
            self.expect_replication(&format!("earlier_pump{index}"))?;
        }
        Ok(())
    }

    /// The earlier version rejects the store, so it needs a new data directory and node ID.
    fn replace_pump(&mut self, index: usize) -> Result<()> {
        let flags = self.cluster_flags();
        let pump = &mut self.pumps[index];
        self.shell.paste(&format!("binlogctl offline-pump {flags} -node-id={}", pump.id()))?;
        ensure!(pump.process.wait(PATIENCE)?.success(), "{}", pump.process.output());
        let refusal = pump.restart_from(&self.earlier).err().context("it has opened the store")?;
        ensure!(format!("{refusal:#}").contains("format 4"), "{refusal:#}");
        *pump = Node::start_from(&self.earlier, "pump", &self.source.pd_url(), &self.pump_config)?;
        Ok(())
    }

    fn cluster_flags(&self) -> String {
        format!("-from=pd://{} {}", self.source.pd_address(), self.tls)
    }

    /// The earlier reparo is killed in an undo. Today's gets the same command.
    fn finish_an_undo(&self) -> Result<()> {
        let client = self.source.client();
        let commit_ts = client.sql(
            "BEGIN; DELETE FROM shop.reviews LIMIT 150; DELETE FROM shop.log LIMIT 150; COMMIT;
             SELECT JSON_EXTRACT(@@tidb_last_txn_info, '$.commit_ts')",
        )?;
        let undo = format!(
            "undo {} -txn={} -into={} -batch=10 -rate=50",
            self.cluster_flags(),
            commit_ts.trim(),
            client.url()
        );
        let holds = |condition: &str| {
            let answer = client.sql(&format!("SELECT {condition} FROM tidb_binlog_reparo.undo"));
            answer.is_ok_and(|rows| rows == "1\n")
        };
        let mut earlier = Process::start(self.earlier.join("reparo"), undo.split(' '))?;
        earlier.wait_for(PATIENCE, "progress", |_| holds("done_changes >= 50"))?;
        earlier.kill9();
        ensure!(holds("done_changes < total_changes"), "the undo has ended before the kill");
        let report = self.shell.paste(&format!("reparo {undo}"))?;
        ensure!(holds("done_changes = total_changes"), "the undo has not resumed:\n{report}");
        Ok(())
    }

    /// Kills the earlier reparo in the rescue of a counter that the shop keeps changing. Returns
    /// the command.
    fn kill_an_earlier_rescue(&self) -> Result<String> {
        let client = self.source.client();
        let start = self.source.now()?;
        client.sql("UPDATE shop.customers SET balance = balance + 100000000")?;
        let reparo = self.earlier.join("reparo");
        let list = self.shell.paste(&format!("{} {}", reparo.display(), self.list_since(start)))?;
        let printed = printed_command(&list, "rescue -live", "-incident")?;
        let arguments = format!("{printed} -counters shop.customers.balance -yes");

        let customers_with = |condition: &str| {
            let count = format!("SELECT COUNT(*) FROM shop.customers WHERE {condition}");
            client.sql(&count).ok().and_then(|rows| rows.trim().parse::<u32>().ok())
        };
        let slowly = format!("{arguments} -batch=10 -rate=20");
        let mut earlier = Process::start(reparo, slowly.split_whitespace())?;
        earlier.wait_for(PATIENCE, "progress", |_| customers_with("balance < 9999") >= Some(50))?;
        earlier.kill9();
        ensure!(customers_with("balance > 9999") > Some(0), "the rescue has ended before the kill");
        // A transaction of the shop may coincide with the accident, which raises a question.
        Ok(format!("reparo {arguments} -except others"))
    }

    /// The ledger shows later whether each balance was corrected exactly once.
    fn finish_the_rescue(&self, command: &str) -> Result<()> {
        for run in ["first", "second"] {
            let verdict = self.shell.paste(command)?;
            ensure!(verdict.contains("incident is undone"), "the {run} run:\n{verdict}");
        }
        Ok(())
    }

    /// Reparo's arguments for the list of incidents.
    fn list_since(&self, start: Ts) -> String {
        format!("rescue -live={} -start={start} {}", self.source.client().url(), self.tls)
    }

    /// The earlier pumps have stored one of them, and today's the other.
    fn rescue_two_accidents(&self, start: Ts) -> Result<()> {
        let list = self.shell.paste(&format!("reparo {}", self.list_since(start)))?;
        let commands =
            Vec::from_iter(list.lines().filter(|line| line.trim().starts_with("reparo rescue")));
        ensure!(commands.len() == 2, "{list}");
        for command in commands {
            self.shell.paste(&format!("{command} -except others -yes"))?;
        }
        Ok(())
    }

    /// A DDL, and the shop's next writes, must reach both replicas.
    fn expect_replication(&mut self, step: &str) -> Result<()> {
        let client = self.source.client();
        client.sql(&format!("ALTER TABLE shop.sessions ADD {step} INT"))?;
        let count = || client.sql("SELECT COUNT(*) FROM shop.log").ok();
        let before = count();
        ensure!(wait_until(PATIENCE / 10, || count() != before), "{step}: the shop cannot write");
        self.catch_up().context(step.to_owned()).map(drop)
    }

    fn catch_up(&mut self) -> Result<Ts> {
        let now = self.source.now()?;
        let has_arrived = |_: &_| checkpoint(&self.replica) >= Some(now.raw());
        self.drainers[0].process.wait_for(PATIENCE / 5, "checkpoint", has_arrived)?;
        self.drainers[1].process.wait_for_output("replicating", PATIENCE)?;
        let mut client = mysql_client("mysql", self.mysql_port);
        let status = client.args(["-NBe", "SHOW MASTER STATUS"]).output()?;
        ensure!(status.status.success(), "{status:?}\n{}", self.drainers[1].process.output());
        let status = String::from_utf8(status.stdout)?;
        let gtids = status.trim().rsplit('\t').next().unwrap_or_default();
        let wait = format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}', 120)");
        ensure!(self.follower.sql(&wait)? == "0\n", self.follower.sql("SHOW REPLICA STATUS")?);
        Ok(now)
    }

    fn expect_equal_copies(&mut self) -> Result<()> {
        let end = self.catch_up()?;
        let mut truth = self.source.client().dump_all()?;
        truth.tables.retain(|(database, _), _| database == "shop");
        expect_contents(&self.replica, &truth).context("the replica")?;
        expect_contents(&self.follower, &truth).context("the client of the MySQL port")?;
        let node = self.drainers[0].id();
        self.shell.paste(&format!("binlogctl compare {} -node-id={node}", self.cluster_flags()))?;

        let archive = self.bucket.url("archive");
        let scratch = Mysql::start()?;
        let restore = format!(
            "reparo restore -from='{archive}' -db=shop -after-tso={} -stop={end} -into={}",
            self.began,
            scratch.url()
        );
        wait_until(PATIENCE / 10, || self.shell.paste(&format!("{restore} -dry-run")).is_ok());
        self.shell.paste(&restore)?;
        expect_contents(&scratch, &truth).context("the restore from the archive")
    }
}

/// Stops a node as a service manager does.
fn stop(node: &mut Node) -> Result<&mut Node> {
    ensure!(node.process.stop(PATIENCE)?.success(), "{}", node.process.output());
    Ok(node)
}
