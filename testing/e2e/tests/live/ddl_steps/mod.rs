//! Steps each kind of DDL through its schema states while clients write, with TiDB as the oracle.
//!
//! Each case has a database of its own. Its table must be exact in each reader, or flagged where
//! [`Case::may_be_flagged`] allows it. The readers are:
//!
//! - a drainer that runs all the time, and one that is killed and restarted in a state of each job;
//! - a restore of the whole range, and restores in two parts, of which the second starts in the job;
//! - an undo of the transaction that commits in the job's last state.
//!
//! The pumps' schema history must equal TiDB's before and after each job. DDLs on partitions run on
//! each shape of table; the other DDLs take the shapes in turn. `BINLOG_STEPS=TEXT` runs only the
//! DDLs that contain this text.

mod kinds;
mod stepper;

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use binlog_e2e::checkpoint;
use binlog_testkit::{Mariadb, SqlClient, TidbVersion, wait_until};
use binlog_types::Ts;
use parking_lot::Mutex;

use self::kinds::{Effect, Shape};
pub(crate) use self::kinds::{GROUPS, Kind};
use self::stepper::State;
use crate::node::Node;
use crate::schema_oracle::expect_history;
use crate::site::{Mode, PATIENCE, Site, Target, drop_databases};

/// The rows of each table of a database, with the names of its columns.
type Contents = BTreeMap<String, Vec<String>>;

struct Case {
    database: String,
    kind: Kind,
    shape: Shape,
    /// Before the database was created, before the DDL, and after it.
    times: [Ts; 3],
    states: Vec<State>,
    expected: Contents,
}

#[derive(Default)]
struct Verdict {
    exact: usize,
    flagged: usize,
    faults: Vec<String>,
}

pub(crate) fn judge(site: &mut Site, kinds: &[Kind]) -> Result<()> {
    let source = site.source.client();
    source.sql("SET GLOBAL tidb_enable_check_constraint = ON")?;
    let (mariadb, scratch) = (Mariadb::start()?, Mariadb::start()?);
    let start = site.source.now()?;
    let steady = drainer(site, site.client(Target::Mysql), start)?;
    let restarted = Mutex::new(drainer(site, *mariadb, start)?);
    let cases = run_cases(site, kinds, &restarted)?;
    ensure!(!cases.is_empty(), "no case has run");

    let mut verdict = Verdict::default();
    let end = site.source.now()?.raw();
    let replicas = [
        ("the replica", steady, site.client(Target::Mysql), false),
        ("the restarted replica", restarted.into_inner(), *mariadb, true),
    ];
    for (reader, mut drainer, client, starts_in_job) in replicas {
        let has_arrived = || checkpoint(&client) >= Some(end);
        wait_until(PATIENCE, || has_arrived() || !drainer.process.is_running());
        if !has_arrived() {
            verdict
                .faults
                .push(format!("{reader} has stopped: {}", last_error(&drainer.process.output())));
            continue;
        }
        let doubts = drainer.tables_in_doubt()?;
        for case in &cases {
            let prefix = format!("{}.", case.database);
            let flag = doubts.iter().find(|(table, _)| table.starts_with(&prefix));
            let found = contents(client, &case.database)?;
            case.judge(site, reader, starts_in_job, flag.map(|(_, why)| why), &found, &mut verdict);
        }
    }
    for (number, case) in cases.iter().enumerate() {
        case.restore(site, *scratch, None, &mut verdict)?;
        let in_turn = case.states.get(number % case.states.len().max(1));
        for state in in_turn.into_iter().chain(case.states.last()) {
            case.restore(site, *scratch, Some(state.before_commit), &mut verdict)?;
        }
    }
    let times = Vec::from_iter(cases.iter().flat_map(|case| [case.times[1], case.times[2]]));
    verdict.faults.extend(expect_history(site, &times).err().map(|error| format!("{error:#}")));
    for case in &cases {
        case.undo(site, &mut verdict)?;
    }
    eprintln!(
        "{} cases: {} results exact, {} flagged",
        cases.len(),
        verdict.exact,
        verdict.flagged
    );
    ensure!(verdict.faults.is_empty(), "{}", verdict.faults.join("\n"));
    Ok(())
}

fn drainer(site: &Site, destination: SqlClient, start: Ts) -> Result<Node> {
    let config = format!(
        "initial-commit-ts = {start}\ndetect-interval = 1\n\
         [syncer.to]\nhost = '127.0.0.1'\nport = {}\nuser = 'root'",
        destination.port()
    );
    Node::start("drainer", &site.source.pd_url(), &config)
}

fn run_cases(site: &Site, kinds: &[Kind], restarted: &Mutex<Node>) -> Result<Vec<Case>> {
    let wanted = std::env::var("BINLOG_STEPS").unwrap_or_default();
    let mut cases = Vec::new();
    for (index, kind) in kinds.iter().enumerate().filter(|(_, kind)| kind.ddl.contains(&wanted)) {
        let has_global_indexes =
            site.programs.version >= TidbVersion(8, 5) && !kind.partitions.is_empty();
        let mut shapes = Shape::ALL.to_vec();
        shapes.retain(|shape| *shape != Shape::GlobalIndex || has_global_indexes);
        let first = index % shapes.len();
        shapes.rotate_left(first);
        let count = cases.len();
        for (attempt, shape) in shapes.into_iter().enumerate() {
            // Only a pump for binlogs has a timeout.
            let is_slow = site.mode == Mode::Binlogs
                && cases.len() == count
                && (index % 3 == 0
                    || kind.effect != Effect::Plain
                    || kind.ddl.starts_with("RENAME"));
            let database = format!("step_{index}_{attempt}");
            cases.extend(Case::run(site, database, *kind, shape, is_slow, restarted)?);
            if cases.len() > count && !kind.ddl.contains("PARTITION") {
                break;
            }
        }
        ensure!(cases.len() > count, "TiDB refuses this on each shape of table: {}", kind.ddl);
    }
    Ok(cases)
}

impl Case {
    /// Returns `None` if there is no right answer: TiDB refuses the DDL, or corrupts the table.
    fn run(
        site: &Site,
        database: String,
        kind: Kind,
        shape: Shape,
        is_slow: bool,
        restarted: &Mutex<Node>,
    ) -> Result<Option<Self>> {
        let source = site.source.client();
        let created = site.source.now()?;
        let definition = shape.definition();
        source.sql(&format!(
            "CREATE DATABASE {database}; USE {database}; CREATE TABLE t {definition} {}; {}",
            kind.partitions,
            stepper::initial_rows(),
        ))?;
        let before = kind.before.replace("{definition}", &definition);
        let is_ready =
            before.is_empty() || source.sql(&format!("USE {database}; {before}")).is_ok();
        let began = site.source.now()?;
        let restart_in = database.bytes().map(usize::from).sum::<usize>() % 5;
        let restart = |state| match state == restart_in {
            true => restarted.lock().restart(),
            false => Ok(()),
        };
        let (states, answer) = match is_ready {
            true => stepper::run(&site.source, &database, kind.ddl, is_slow, restart)?,
            false => (Vec::new(), Err(anyhow::anyhow!("TiDB refuses {before}"))),
        };
        let times = [created, began, site.source.now()?];
        let expected = contents(source, &database)?;
        let case = Case { database, kind, shape, times, states, expected };
        // A job that has made steps and is then rolled back must not harm any reader either.
        let rollback = answer.err().map(|error| error.to_string());
        let rollback = rollback.map(|text| text.lines().last().unwrap_or_default().to_owned());
        let refusal = rollback.clone().filter(|_| case.states.is_empty());
        if let Some(why) = refusal.or(case.corruption(source)) {
            eprintln!("left out: {case}: {why}");
            source.sql(&format!("SET foreign_key_checks = 0; DROP DATABASE {}", case.database))?;
            return Ok(None);
        }
        eprintln!("{case}: {} states. {}", case.states.len(), rollback.unwrap_or_default());
        Ok(Some(case))
    }

    /// TiDB 7.5.0 gives an inserted row another hidden id in its new partition, and can then have
    /// it twice: see `partitionedTableAddRecord` in
    /// <https://github.com/pingcap/tidb/blob/v7.5.0/pkg/table/tables/partition.go>.
    fn corruption(&self, source: SqlClient) -> Option<String> {
        let checks = self.expected.keys().map(|table| format!("ADMIN CHECK TABLE {table};"));
        let checks = format!("USE {}; {}", self.database, String::from_iter(checks));
        source.sql(&checks).err().map(|error| format!("the upstream is corrupt: {error:#}"))
    }

    /// Whether the stream really lacks what a reader needs.
    fn may_be_flagged(&self, site: &Site, starts_in_job: bool) -> bool {
        let has_binlogs = site.mode == Mode::Binlogs;
        match self.kind.effect {
            Effect::Plain => false,
            Effect::Early => has_binlogs && starts_in_job,
            Effect::LosesPartition => has_binlogs,
            Effect::Reorganizes => {
                self.shape == Shape::Keyless && site.programs.version < TidbVersion(8, 4)
            }
        }
    }

    fn judge(
        &self,
        site: &Site,
        reader: &str,
        starts_in_job: bool,
        flag: Option<&String>,
        found: &Contents,
        verdict: &mut Verdict,
    ) {
        match flag {
            Some(_) if self.may_be_flagged(site, starts_in_job) => verdict.flagged += 1,
            Some(why) => verdict.faults.push(format!("{self}: {reader} has flagged it: {why}")),
            None if *found == self.expected => verdict.exact += 1,
            None => verdict.faults.push(format!(
                "{self}: {reader} differs silently: {}",
                difference(&self.expected, found)
            )),
        }
    }

    /// Restores the case into an empty server, in one run or in two that meet at `split`.
    fn restore(
        &self,
        site: &Site,
        into: SqlClient,
        split: Option<Ts>,
        verdict: &mut Verdict,
    ) -> Result<()> {
        drop_databases(&into)?;
        let reader = match self.states.iter().position(|state| Some(state.before_commit) == split) {
            Some(state) => format!("a restore that is split in state {state}"),
            None => "a restore".to_owned(),
        };
        let bounds =
            Vec::from_iter([Some(self.times[0]), split, Some(self.times[2])].into_iter().flatten());
        let mut flag = None;
        for range in bounds.windows(2) {
            let flags = [
                format!("-after-tso={}", range[0]),
                format!("-stop={}", range[1]),
                format!("-db={}", self.database),
                format!("-into={}", into.url()),
            ];
            let output = site.reparo_output("restore", &flags)?;
            let text = String::from_utf8([output.stdout, output.stderr].concat())?;
            match text.lines().find(|line| line.starts_with("IN DOUBT: ")) {
                Some(line) if !output.status.success() => flag = Some(line.to_owned()),
                _ if output.status.success() => {}
                _ if flag.is_some() => {}
                // The second run cannot tell whether the DDL's binlog precedes its start, and
                // refuses before it writes.
                _ if split == Some(range[0]) && text.contains("Unknown column") => {
                    ensure!(text.contains("the downstream is in use"), "{self}: {text}");
                    flag = Some(last_error(&text).to_owned());
                }
                _ => {
                    verdict
                        .faults
                        .push(format!("{self}: {reader} has stopped: {}", last_error(&text)));
                    return Ok(());
                }
            }
        }
        let found = contents(into, &self.database)?;
        self.judge(site, &reader, split.is_some(), flag.as_ref(), &found, verdict);
        Ok(())
    }

    /// Undoes the job's last transaction in the upstream.
    fn undo(&self, site: &Site, verdict: &mut Verdict) -> Result<()> {
        let Some(last) = self.states.last() else { return Ok(()) };
        let source = site.source.client();
        let flags = [
            format!("-after-tso={}", last.before_commit),
            format!("-stop={}", last.after_commit),
            format!("-db={}", self.database),
            format!("-into={}", source.url()),
        ];
        let output = site.reparo_output("undo", &flags)?;
        let expected = contents(source.at(last.before_commit), &self.database)?;
        let found = contents(source, &self.database)?;
        let report = String::from_utf8_lossy(&output.stderr);
        if found == expected {
            verdict.exact += 1;
        } else if !output.status.success() && self.may_be_flagged(site, true) {
            verdict.flagged += 1;
        } else {
            let difference = difference(&expected, &found);
            verdict.faults.push(format!("{self}: after an undo, {difference}\n{report}"));
        }
        Ok(())
    }
}

impl std::fmt::Display for Case {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({:?}, {})", self.database, self.shape, self.kind.ddl)
    }
}

fn last_error(log: &str) -> &str {
    log.lines().rfind(|line| !line.contains("[INFO]")).unwrap_or_default()
}

fn contents(server: SqlClient, database: &str) -> Result<Contents> {
    let mut contents = Contents::new();
    let tables = format!("SHOW FULL TABLES FROM {database} WHERE Table_type = 'BASE TABLE'");
    for line in server.sql(&tables).unwrap_or_default().lines() {
        let table = line.split('\t').next().unwrap_or_default();
        let columns = server.sql(&format!("SHOW COLUMNS FROM {database}.{table}"))?;
        let columns = Vec::from_iter(columns.lines().filter_map(|line| line.split('\t').next()));
        let rows = server.sql(&format!("SELECT * FROM {database}.{table}"))?;
        let mut rows = Vec::from_iter(rows.lines().map(|row| row.replace('\t', " ")));
        rows.sort();
        rows.insert(0, columns.join(" "));
        contents.insert(table.to_owned(), rows);
    }
    Ok(contents)
}

fn difference(expected: &Contents, found: &Contents) -> String {
    let only_in = |one: &Contents, other: &Contents| {
        let mut lines = Vec::new();
        for (table, rows) in one {
            let mut rest = other.get(table).cloned().unwrap_or_default();
            for row in rows {
                match rest.iter().position(|known| known == row) {
                    Some(at) => _ = rest.swap_remove(at),
                    None => lines.push(format!("{table}: {row}")),
                }
            }
        }
        format!("{} rows, {:?}", lines.len(), &lines[..lines.len().min(8)])
    };
    format!("missing: {}; unexpected: {}", only_in(expected, found), only_in(found, expected))
}
