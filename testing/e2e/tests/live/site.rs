//! A real source cluster with two pumps, and two destinations: a MySQL and a second cluster.

use std::fmt;
use std::process::{Command, Output};
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use binlog_e2e::{checkpoint, program};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{
    Comparison, DatabaseContents, Mysql, SqlClient, SqlServer, TidbCluster, TidbPart, TidbPrograms,
    TidbVersion, wait_until,
};
use binlog_types::Ts;

use crate::node::Node;

/// The cluster may be an unoptimised build that shares two cores with everything else.
pub(crate) const PATIENCE: Duration = Duration::from_secs(600);

/// How the pumps get the changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Binlogs,
    Capture,
}

impl Mode {
    pub(crate) const ALL: [Mode; 2] = [Mode::Binlogs, Mode::Capture];

    pub(crate) fn works_with(self, programs: &TidbPrograms) -> bool {
        match self {
            Mode::Binlogs => programs.has_binlogs(),
            Mode::Capture => programs.version >= TidbVersion(6, 5),
        }
    }

    /// The path of a scenario's recording in `testdata/`.
    pub(crate) fn recording(self, scenario: &str) -> String {
        match self {
            Mode::Binlogs => format!("recorded/{scenario}"),
            Mode::Capture => format!("change-feed/recorded/{scenario}"),
        }
    }

    pub(crate) fn has_recording(self, scenario: &str) -> bool {
        testdata_dir().join(self.recording(scenario)).is_dir()
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Mode::Binlogs { "binlogs" } else { "capture" })
    }
}

/// The kind of a destination, by its `db-type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Mysql,
    Tidb,
}

impl Target {
    pub(crate) const ALL: [Target; 2] = [Target::Mysql, Target::Tidb];

    pub(crate) fn db_type(self) -> &'static str {
        if self == Target::Mysql { "mysql" } else { "tidb" }
    }
}

pub(crate) struct Site {
    pub(crate) mode: Mode,
    pub(crate) programs: TidbPrograms,
    /// The drainers of the present test.
    pub(crate) drainers: Vec<(Target, Node)>,
    pub(crate) pumps: Vec<Node>,
    pub(crate) source: TidbCluster,
    /// It starts when a test first needs it.
    second_cluster: OnceLock<TidbCluster>,
    mysql: SqlServer,
}

impl Site {
    pub(crate) fn start(programs: &TidbPrograms, mode: Mode) -> anyhow::Result<Self> {
        Self::with_pumps(programs, mode, 2)
    }

    pub(crate) fn with_pumps(
        programs: &TidbPrograms,
        mode: Mode,
        count: usize,
    ) -> anyhow::Result<Self> {
        eprintln!("starting a cluster, for {mode}");
        let mut source = TidbCluster::without_tidb(programs, mode == Mode::Binlogs)?;
        // After each kill of TiDB, the default would hold the pumps for more than three minutes.
        let settings = "gen-binlog-interval = 1\nrollback-after = '30s'";
        let pd_url = source.pd_url();
        let config = format!("capture = {}\n{settings}", mode == Mode::Capture);
        let start_pumps = || -> anyhow::Result<Vec<Node>> {
            (0..count).map(|_| Node::start("pump", &pd_url, &config)).collect()
        };
        // As users do it: TiDB needs pumps for its binlogs, and a capture joins a running cluster.
        let early_pumps = (mode == Mode::Binlogs).then(start_pumps).transpose()?;
        source.start(TidbPart::Tidb)?;
        let pumps = early_pumps.map_or_else(start_pumps, Ok)?;
        let programs = programs.clone();
        let mysql = Mysql::start_with(&["--disabled-storage-engines=MyISAM,MEMORY"])?;
        Ok(Site {
            mode,
            programs,
            drainers: Vec::new(),
            pumps,
            source,
            second_cluster: OnceLock::new(),
            mysql,
        })
    }

    pub(crate) fn second_cluster(&self) -> &TidbCluster {
        self.second_cluster.get_or_init(|| {
            let mut cluster =
                TidbCluster::without_tidb(&self.programs, false).expect("PD and TiKV start");
            cluster.start(TidbPart::Tidb).expect("TiDB starts");
            cluster
        })
    }

    pub(crate) fn client(&self, target: Target) -> SqlClient {
        match target {
            Target::Mysql => *self.mysql,
            Target::Tidb => self.second_cluster().client(),
        }
    }

    /// Starts a drainer for each target. They apply the transactions above `after`.
    pub(crate) fn start_drainers(&mut self, targets: &[Target], after: Ts) -> anyhow::Result<()> {
        for &target in targets {
            let kind = target.db_type();
            let port = self.client(target).port();
            let config = format!(
                "initial-commit-ts = {after}\ndetect-interval = 1\n\
                 [syncer]\ndb-type = '{kind}'\nrecycle-bin = '24h'\n\
                 [syncer.to]\nhost = '127.0.0.1'\nport = {port}\nuser = 'root'"
            );
            self.drainers.push((target, Node::start("drainer", &self.source.pd_url(), &config)?));
        }
        Ok(())
    }

    /// Waits for the drainers. Each destination must then equal the source, in which nobody writes
    /// any more.
    pub(crate) fn expect_replicas(&mut self) -> anyhow::Result<()> {
        self.compare_replicas(false)
    }

    /// Like [`Site::expect_replicas`], but a table may differ if its drainer has it in doubt.
    pub(crate) fn expect_replicas_or_doubts(&mut self) -> anyhow::Result<()> {
        self.compare_replicas(true)
    }

    fn compare_replicas(&mut self, allows_doubts: bool) -> anyhow::Result<()> {
        let now = self.source.now()?;
        let expected = self.truth(now)?;
        for index in 0..self.drainers.len() {
            let target = self.drainers[index].0;
            let client = self.client(target);
            let drainer = &mut self.drainers[index].1;
            let has_arrived = || checkpoint(&client).is_some_and(|reached| reached >= now.raw());
            wait_until(PATIENCE, || has_arrived() || !drainer.process.is_running());
            drainer.ensure_running().with_context(|| format!("replicating to {target:?}"))?;
            let log = drainer.process.output();
            ensure!(has_arrived(), "the drainer to {target:?} does not get to {now}:\n{log}");
            let mut expected = expected.clone();
            if allows_doubts {
                let doubted = drainer.tables_in_doubt()?;
                let found = client.dump_all()?.tables.into_iter();
                expected.tables.extend(found.filter(|((database, table), _)| {
                    doubted.contains_key(&format!("{database}.{table}"))
                }));
            }
            expect_contents(&client, &expected)
                .with_context(|| format!("the drainer's log:\n{log}\nthe replica in {target:?}"))?;
        }
        Ok(())
    }

    /// The source's tables at a moment, as TiDB itself shows them.
    pub(crate) fn truth(&self, at: Ts) -> anyhow::Result<DatabaseContents> {
        self.source.client().at(at).dump_all()
    }

    /// Runs a command of reparo on the pumps. Returns its standard output. An error has its
    /// standard error.
    pub(crate) fn reparo(
        &self,
        command: &str,
        flags: &[impl AsRef<str>],
    ) -> anyhow::Result<String> {
        let from = format!("-from=pd://{}", self.source.pd_address());
        reparo(
            &[command, &from]
                .into_iter()
                .chain(flags.iter().map(AsRef::as_ref))
                .collect::<Vec<_>>(),
        )
    }

    /// Like [`Site::reparo`], for a command that may fail.
    pub(crate) fn reparo_output(
        &self,
        command: &str,
        flags: &[impl AsRef<str>],
    ) -> anyhow::Result<Output> {
        let from = format!("-from=pd://{}", self.source.pd_address());
        Ok(Command::new(program("reparo"))
            .args([command, &from])
            .args(flags.iter().map(AsRef::as_ref))
            .output()?)
    }

    /// Makes TiDB refuse all snapshots up to now while `work` runs, as it does after its GC.
    pub(crate) fn without_old_versions<T>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        const ROW: &str = "WHERE variable_name = 'tikv_gc_safe_point'";
        let client = self.source.client();
        let set = |value: &str| {
            client.sql(&format!("UPDATE mysql.tidb SET variable_value = {value} {ROW}"))
        };
        client.sql("DO SLEEP(1)")?;
        let old = client.sql(&format!("SELECT variable_value FROM mysql.tidb {ROW}"))?;
        // Without the fraction, TiDB may round up to a time in the future.
        set("DATE_FORMAT(UTC_TIMESTAMP(6), '%Y%m%d-%H:%i:%s +0000')")?;
        let result = work();
        set(&format!("'{}'", old.trim_end()))?;
        result
    }

    /// The end of each pump's log. It says why a pump does not advance.
    pub(crate) fn pump_logs(&self) -> String {
        ends_of_logs(&self.pumps)
    }

    /// Stops the drainers, and drops everything that a test has created.
    pub(crate) fn clear(&mut self) -> anyhow::Result<()> {
        self.drainers.clear();
        self.pumps.iter_mut().try_for_each(Node::ensure_running)?;
        let mut clients = vec![self.source.client(), self.client(Target::Mysql)];
        clients.extend(self.second_cluster.get().map(TidbCluster::client));
        clients.iter().try_for_each(drop_databases)
    }
}

pub(crate) fn ends_of_logs(pumps: &[Node]) -> String {
    let end = |pump: &Node| {
        let log = pump.process.output();
        let lines: Vec<&str> = log.lines().collect();
        format!(
            "the end of a pump's log:\n{}\n",
            lines[lines.len().saturating_sub(40)..].join("\n")
        )
    };
    pumps.iter().map(end).collect()
}

/// Runs reparo. Returns its standard output. An error has its standard error.
pub(crate) fn reparo(args: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(program("reparo")).args(args).output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "reparo {} ended with {}:\n{errors}",
        args.join(" "),
        output.status
    );
    Ok(String::from_utf8(output.stdout)?)
}

pub(crate) fn expect_contents(
    client: &SqlClient,
    expected: &DatabaseContents,
) -> anyhow::Result<()> {
    match Comparison::by_types_in(client)?.difference(expected, &client.dump_all()?) {
        Some(report) => bail!("it differs from the source (-: expected, +: found):\n{report}"),
        None => Ok(()),
    }
}

/// Drops all databases except the server's own ones.
pub(crate) fn drop_databases(client: &SqlClient) -> anyhow::Result<()> {
    for name in client.databases()? {
        client.sql(&format!(
            "SET foreign_key_checks = 0; DROP DATABASE `{}`",
            name.replace('`', "``")
        ))?;
    }
    Ok(())
}
