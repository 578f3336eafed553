//! Judges the stream: after a scenario, each table and view of a destination is equal to the
//! source's, or named as in doubt.
//!
//! The right answer comes from the source itself. A scenario says which tables may be in doubt;
//! naming another one is a fault, too. This file uses no code of the product.

mod tidb_replica;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::checkpoint;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{
    Comparison, DatabaseContents, LoneTidb, Mariadb, SqlClient, SqlServer, TableContents,
    wait_until,
};
use binlog_types::Ts;

use self::tidb_replica::TidbReplica;
pub(crate) use self::verdict::Verdict;
use crate::node::Node;
use crate::scenario::{Name, Outcome, Scenario};
use crate::site::{Mode, PATIENCE, Site, Target, drop_databases};
use crate::two_servers::TwoServers;

/// A DDL mostly waits, so several scenarios run side by side.
const THREADS: usize = 5;
pub(crate) const REPLICAS: [&str; 3] = ["MySQL", "MariaDB", "TiDB"];
/// The programs write with this account, which has only the privileges that the manual names.
const ACCOUNT: &str = "oracle";

/// What a server has.
#[derive(Clone)]
struct Contents {
    tables: BTreeMap<Name, TableContents>,
    /// `None`: the view cannot be read, for example because its table is gone.
    views: BTreeMap<Name, Option<TableContents>>,
}

impl Contents {
    fn read(client: SqlClient) -> Result<Self> {
        Ok(Contents { tables: client.dump_all()?.tables, views: client.dump_views()? })
    }

    /// What a drainer with the filters and routes of the scenarios makes of it.
    fn replicated(mut self, scenarios: &[Scenario]) -> Self {
        for scenario in scenarios {
            self.tables.retain(|name, _| !scenario.ignored.contains(name));
            for (source, target) in &scenario.routes {
                let moved = self.tables.remove(source);
                self.tables.extend(moved.map(|rows| (target.clone(), rows)));
            }
        }
        self
    }
}

/// Judges a MySQL, a MariaDB, a TiDB and a restore.
pub(crate) struct Oracle {
    mariadb: SqlServer,
    tidb: TidbReplica,
    /// The setting by which MySQL demands a primary key, as a managed one does.
    pub(crate) key_rule: Option<&'static str>,
    /// The one of [`REPLICAS`] whose drainer is killed again and again while the scenarios run.
    pub(crate) killed: Option<&'static str>,
}

impl Oracle {
    pub(crate) fn start(site: &Site) -> Result<Self> {
        Self::with_tidb(site, TidbReplica::Lone(LoneTidb::start(&site.programs)?))
    }

    pub(crate) fn behind_a_balancer(site: &Site) -> Result<Self> {
        Self::with_tidb(site, TidbReplica::Balanced(TwoServers::of(site.second_cluster())?))
    }

    fn with_tidb(site: &Site, tidb: TidbReplica) -> Result<Self> {
        let oracle = Oracle { mariadb: Mariadb::start()?, tidb, key_rule: None, killed: None };
        let privileges = documented_privileges()?;
        for server in oracle.servers(site) {
            let account = format!("{ACCOUNT}@'127.0.0.1'");
            server.sql(&format!(
                "CREATE USER IF NOT EXISTS {account}; GRANT {privileges} ON *.* TO {account}"
            ))?;
        }
        // The manual asks for it if a table has hundreds of columns.
        let grant = format!("GRANT SESSION_VARIABLES_ADMIN ON *.* TO {ACCOUNT}@'127.0.0.1'");
        site.client(Target::Mysql).sql(&grant)?;
        Ok(oracle)
    }

    /// In the order of [`REPLICAS`].
    fn servers(&self, site: &Site) -> [SqlClient; 3] {
        [site.client(Target::Mysql), *self.mariadb, self.tidb.client()]
    }

    /// Empties all servers, and runs the scenarios, which have different databases.
    pub(crate) fn judge(&self, site: &mut Site, scenarios: &[Scenario]) -> Result<Verdict> {
        let Some(rule) = self.key_rule else { return self.run_and_compare(site, scenarios) };
        let mysql = site.client(Target::Mysql);
        mysql.sql(&format!("SET GLOBAL {rule} = ON"))?;
        let verdict = self.run_and_compare(site, scenarios);
        mysql.sql(&format!("SET GLOBAL {rule} = OFF"))?;
        verdict
    }

    fn run_and_compare(&self, site: &mut Site, scenarios: &[Scenario]) -> Result<Verdict> {
        let read_timeout = self.tidb.read_timeout();
        [*self.mariadb, self.tidb.client()].iter().try_for_each(drop_databases)?;
        site.clear()?;
        let start = site.source.now()?;
        let mut servers: Vec<_> = REPLICAS.into_iter().zip(self.servers(site)).collect();
        if !scenarios.iter().all(|scenario| scenario.targets.contains(&Target::Tidb)) {
            servers.retain(|(place, _)| *place != "TiDB");
        }
        let mut drainers = Vec::new();
        for (_, client) in &servers {
            drainers.push(Node::start(
                "drainer",
                &site.source.pd_url(),
                &config(*client, start, read_timeout, scenarios),
            )?);
        }
        let victim = servers.iter().position(|(place, _)| Some(*place) == self.killed);
        let victim = victim.map(|index| &mut drainers[index]);
        let mut verdict = self.tidb.with_faults(|| run_all(site, scenarios, victim))?;
        let source = read_source(site.source.client(), &mut verdict)?;
        let end = site.source.now()?;
        let replicated = source.clone().replicated(scenarios);
        for ((place, client), drainer) in servers.into_iter().zip(&mut drainers) {
            let mut case = Case::new(place, client, scenarios);
            case.may_start_inside_a_ddl = Some(place) == self.killed && site.mode == Mode::Binlogs;
            let has_arrived = || checkpoint(&client).is_some_and(|reached| reached >= end.raw());
            loop {
                wait_until(PATIENCE, || has_arrived() || !drainer.process.is_running());
                if has_arrived() {
                    case.doubted = drainer.tables_in_doubt()?;
                    case.judge(site, &replicated, &mut verdict)?;
                    break;
                }
                if !case.note_stop(&drainer.process.output(), &mut verdict) {
                    break;
                }
                let ignored: Vec<&str> =
                    case.stopped.iter().flat_map(|scenario| scenario.databases()).collect();
                let config = config(client, start, read_timeout, scenarios);
                // If it stops again at once, the next round finds that.
                let _ = drainer.restart_with(&format!(
                    "{config}\nignore-schemas = 'mysql,{}'",
                    ignored.join(",")
                ));
            }
        }
        drop(drainers);
        restore(site, start, end, scenarios, &source, &mut verdict)?;
        Ok(verdict)
    }
}

/// Empties and names each table that the source calls corrupt when it reads it. There is no right
/// answer for such a table.
fn read_source(source: SqlClient, verdict: &mut Verdict) -> Result<Contents> {
    loop {
        let error = match Contents::read(source) {
            Err(error) if reports_corrupt_row(&error) => error,
            result => return result,
        };
        // The outermost context is the name of the table.
        let name = error.to_string();
        let (database, table) = name.split_once('.').context("a table without a database")?;
        source.sql(&format!(
            "SET foreign_key_checks = 0; TRUNCATE TABLE {}",
            quoted(database, table)
        ))?;
        ensure!(verdict.corrupt.insert(name), "{error:#}");
    }
}

/// Without the strict mode, an ALTER to TIMESTAMP may store a year that TiDB cannot read again.
fn reports_corrupt_row(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    text.contains("Data is corrupted") || text.contains("Incorrect datetime value")
}

fn quoted(database: &str, table: &str) -> String {
    format!("`{}`.`{}`", database.replace('`', "``"), table.replace('`', "``"))
}

/// The manual's statements for an account, as `GRANT … ON …`.
pub(crate) fn documented_grants(account: &str) -> Result<Vec<String>> {
    let page = std::fs::read_to_string(testdata_dir().join("../docs/replicate/first-replica.md"))?;
    let end = format!(" TO {account};");
    Ok(page.lines().filter_map(|line| line.strip_suffix(&end)).map(str::to_owned).collect())
}

fn documented_privileges() -> Result<String> {
    let grants = documented_grants("writer")?;
    let privileges =
        grants.iter().find_map(|grant| grant.strip_prefix("GRANT ")?.strip_suffix(" ON shop.*"));
    Ok(privileges
        .context("docs/replicate/first-replica.md grants nothing to the writer")?
        .to_owned())
}

fn config(
    destination: SqlClient,
    start: Ts,
    read_timeout: Duration,
    scenarios: &[Scenario],
) -> String {
    let name = |(database, table): &Name| format!("{{ schema = '{database}', table = '{table}' }}");
    let routes = scenarios.iter().flat_map(|scenario| &scenario.routes);
    let routes: Vec<String> = routes
        .map(|(from, to)| format!("{{ source = {}, target = {} }}", name(from), name(to)))
        .collect();
    let ignored = scenarios.iter().flat_map(|scenario| &scenario.ignored);
    let ignored: Vec<String> = ignored
        .map(|(database, table)| format!("{{ db-name = '{database}', tbl-name = '{table}' }}"))
        .collect();
    format!(
        "initial-commit-ts = {start}\ndetect-interval = 1\n[syncer]\nworker-count = 4\nroute = \
         [{}]\nignore-table = [{}]\n\
         to = {{ host = '127.0.0.1', port = {}, user = '{ACCOUNT}', \
         read-timeout = '{read_timeout:?}' }}",
        routes.join(", "),
        ignored.join(", "),
        destination.port()
    )
}

fn run_all(site: &Site, scenarios: &[Scenario], victim: Option<&mut Node>) -> Result<Verdict> {
    let next = AtomicUsize::new(0);
    let source = &site.source;
    let work = || {
        let mut total = Outcome::default();
        while let Some(scenario) = scenarios.get(next.fetch_add(1, Ordering::Relaxed)) {
            total.add(&scenario.run_and_count(source)?.1);
        }
        anyhow::Ok(total)
    };
    std::thread::scope(|threads| {
        let mut verdict = Verdict::default();
        let workers = [(); THREADS].map(|()| threads.spawn(work));
        let have_ended = || workers.iter().all(|worker| worker.is_finished());
        if let Some(victim) = victim {
            let lifetime = || Duration::from_millis(rand::random_range(500..20_000));
            // A drainer that has stopped by itself stays down, and the caller finds that.
            while !wait_until(lifetime(), have_ended) && victim.process.is_running() {
                victim.restart()?;
                verdict.kills += 1;
            }
        }
        for worker in workers {
            verdict.outcome.add(&worker.join().ok().context("a scenario has panicked")??);
        }
        Ok(verdict)
    })
}

/// Restores the range into the empty MySQL, without filters and routes.
fn restore(
    site: &Site,
    after: Ts,
    through: Ts,
    scenarios: &[Scenario],
    source: &Contents,
    verdict: &mut Verdict,
) -> Result<()> {
    let mut case = Case::new("restore", site.client(Target::Mysql), scenarios);
    loop {
        drop_databases(&case.client)?;
        let mut flags = vec![
            format!("-after-tso={after}"),
            format!("-stop={through}"),
            format!("-into=mysql://{ACCOUNT}@127.0.0.1:{}", case.client.port()),
        ];
        if !case.stopped.is_empty() {
            flags.extend(
                case.running()
                    .flat_map(Scenario::databases)
                    .map(|database| format!("-db={database}")),
            );
        }
        let output = site.reparo_output("restore", &flags)?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        if text.contains("restored all changes") {
            let names = text
                .lines()
                .filter_map(|line| line.strip_prefix("IN DOUBT: ")?.split_once(", since "));
            case.doubted = names.map(|(name, why)| (name.to_lowercase(), why.to_owned())).collect();
            ensure!(
                output.status.success() == case.doubted.is_empty(),
                "the exit code is wrong:\n{text}"
            );
            return case.judge(site, source, verdict);
        }
        if !case.note_stop(&text, verdict) {
            return Ok(());
        }
    }
}

/// A destination.
struct Case<'a> {
    place: &'static str,
    client: SqlClient,
    /// What it names as in doubt, as `database.table` in lower case, and why.
    doubted: BTreeMap<String, String>,
    scenarios: &'a [Scenario],
    /// The scenarios that have stopped the program. It goes on without them, so that they hide no
    /// other fault.
    stopped: Vec<&'a Scenario>,
    /// A drainer that starts while a partition is dropped does not know which rows were written
    /// during that DDL.
    may_start_inside_a_ddl: bool,
}

impl<'a> Case<'a> {
    fn new(place: &'static str, client: SqlClient, scenarios: &'a [Scenario]) -> Self {
        Case {
            place,
            client,
            doubted: BTreeMap::new(),
            scenarios,
            stopped: Vec::new(),
            may_start_inside_a_ddl: false,
        }
    }

    fn running(&self) -> impl Iterator<Item = &'a Scenario> {
        self.scenarios
            .iter()
            .filter(|scenario| self.stopped.iter().all(|other| other.name != scenario.name))
    }

    /// Notes a stop with this log. Returns whether other scenarios can go on.
    fn note_stop(&mut self, log: &str, verdict: &mut Verdict) -> bool {
        let error = log.lines().rfind(|line| !line.contains("[INFO]")).unwrap_or_default();
        verdict.faults.push(format!("{}: stopped: {error}", self.place));
        let cause = self.running().find(|scenario| scenario.has_database_of(error));
        self.stopped.extend(cause);
        cause.is_some() && self.running().next().is_some()
    }

    fn has_stopped(&self, name: &str) -> bool {
        self.stopped.iter().any(|scenario| scenario.has_database_of(name))
    }

    fn judge(&self, site: &Site, expected: &Contents, verdict: &mut Verdict) -> Result<()> {
        let place = self.place;
        let found = Contents::read(self.client)?;
        let comparison = Comparison::by_types_in(&self.client)?;
        let difference =
            |name: &Name, expected: Option<&TableContents>, found: Option<&TableContents>| {
                let only = |rows: Option<&TableContents>| DatabaseContents {
                    tables: rows.map(|rows| (name.clone(), rows.clone())).into_iter().collect(),
                    ..DatabaseContents::default()
                };
                comparison.difference(&only(expected), &only(found))
            };
        let mut differences = BTreeMap::new();
        for name in expected.tables.keys().chain(found.tables.keys()) {
            differences
                .insert(name, difference(name, expected.tables.get(name), found.tables.get(name)));
        }
        for name in expected.views.keys().chain(found.views.keys()) {
            let problem = match (expected.views.get(name), found.views.get(name)) {
                (Some(Some(rows)), Some(Some(found))) if !self.has_doubt_beside(name) => {
                    difference(name, Some(rows), Some(found))
                }
                (Some(Some(_)), Some(Some(_))) | (Some(None), Some(_)) => None,
                (Some(Some(_)), Some(None)) => {
                    Some(format!("{}.{}: the view cannot be read", name.0, name.1))
                }
                (Some(_), None) => Some(format!("{}.{}: the view is missing", name.0, name.1)),
                (None, _) => Some(format!("{}.{}: the view is not expected", name.0, name.1)),
            };
            differences.insert(name, problem);
        }
        for ((database, table), difference) in differences {
            let name = format!("{database}.{table}");
            match difference {
                _ if self.has_stopped(&name) => {}
                _ if self.doubted.contains_key(&name.to_lowercase()) => {
                    verdict.doubted.insert(format!("{place} {name}"), difference.is_some());
                }
                Some(_) if self.is_corrupt_in_source(site, database, table) => {
                    _ = verdict.corrupt.insert(name)
                }
                Some(difference) => {
                    verdict.faults.push(format!("{place}: differs in silence: {difference}"))
                }
                None => verdict.equal += 1,
            }
        }
        for scenario in self.running() {
            verdict.faults.extend(
                scenario.run_checks(&self.client).err().map(|error| format!("{place}: {error:#}")),
            );
        }
        let allowed: BTreeSet<String> =
            self.scenarios.iter().flat_map(Scenario::allowed_doubts).collect();
        for (name, why) in self
            .doubted
            .iter()
            .filter(|(name, _)| !allowed.contains(*name) && !self.has_stopped(name))
        {
            if self.may_start_inside_a_ddl && why.contains("during a DDL on partitions") {
                continue;
            }
            verdict.faults.push(format!("{place}: in doubt without a reason: {name}: {why}"));
        }
        Ok(())
    }

    /// TiDB 6.7 lets a pessimistic UPDATE give two rows one primary key, if a foreign key cascades
    /// from it.
    fn is_corrupt_in_source(&self, site: &Site, database: &str, table: &str) -> bool {
        let name = (database.to_owned(), table.to_owned());
        let mut routes = self.scenarios.iter().flat_map(|scenario| &scenario.routes);
        let (database, table) =
            routes.find(|(_, target)| *target == name).map_or(&name, |(source, _)| source);
        let check = format!("ADMIN CHECK TABLE {}", quoted(database, table));
        site.source
            .client()
            .sql(&check)
            .is_err_and(|error| error.to_string().contains("data inconsistency"))
    }

    /// Whether a table that this view may read is in doubt.
    fn has_doubt_beside(&self, (database, view): &Name) -> bool {
        let mut own = self
            .scenarios
            .iter()
            .filter(|scenario| scenario.has_database_of(&format!("{database}.{view}")));
        own.any(|scenario| scenario.allowed_doubts().any(|name| self.doubted.contains_key(&name)))
    }
}
