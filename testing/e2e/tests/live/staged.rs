//! Runs the files in `testdata/staged` line by line, beside a drainer with `-source`.
//!
//! | line | effect |
//! |---|---|
//! | a statement | runs in the source |
//! | `-- copy` | starts the drainer with `-copy`, and waits for the first copy |
//! | `-- interrupted-copy: db.t` | starts it, and kills it while it copies this table |
//! | `-- down: SQL` | runs in the destination |
//! | `-- check-down: SQL => value` | the destination must give this value, by default 1 |
//! | `-- check: SQL => value` | the same for the source |
//! | `-- route: a -> b`, `-- route: a.t -> b.u` | a route of the drainer; before `-- copy` |
//! | `-- drainer-flags: …`, `-- syncer: TOML` | flags, and a line of `[syncer]`; before routes |
//! | `-- differs: db.t \| text \| …` | `binlogctl compare` must end with 3, and print each text |
//! | `-- copy-table: db.t,…` | `binlogctl copy-table` must succeed |
//! | `-- needs: 7.1`, `-- refused-from: 8.5` | the oldest TiDB that can run the file, and the first tested one that refuses it |
//! | `-- mistake`, `-- end`, `-- undo: FLAGS => codes` | `reparo undo` of that range must end with one of the codes, by default 0. `-into` needs no address |
//! | `-- undo-ddl: USER` | `reparo undo -with-ddl` of the DDL after `-- mistake`, as this account |
//! | `-- as-before` | the source must be as it was at `-- mistake` |
//! | `-- other: SQL` | runs in a second connection to the source |
//! | `-- background: SQL`, `-- join` | starts a statement in a new connection; waits for all of these |
//! | `-- wait` | waits for the drainer |
//! | `-- restore` | drops the databases in the destination, and restores them from `reparo backup` |
//! | `-- compare` | `binlogctl compare` and the test must both find all tables equal, and the pumps must have TiDB's schema |
//!
//! Each file ends with `-- compare`. `-- down mysql: …` limits a step to that destination.
//! `BINLOG_STAGED=a,b` runs only the files whose names have one of these texts.

pub(crate) mod recovery;

use std::collections::HashMap;
use std::thread::JoinHandle;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use binlog_e2e::program;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{Replica, SqlClient, TidbVersion, wait_until};
use binlog_types::Ts;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::schema_oracle::expect_history;
use crate::sessions::Sessions;
use crate::site::{PATIENCE, Site, Target, expect_contents};

const ROWS_BEFORE_KILL: u64 = 3000;
/// Writes a SELECT for each table. It names the columns, and reads ENUM and SET as numbers.
const ROW_QUERIES: &str = "
    SELECT CONCAT('SELECT ', GROUP_CONCAT(CASE
        WHEN data_type IN ('enum', 'set') THEN CONCAT(column_name, ' + 0')
        WHEN data_type = 'json' THEN column_name
        ELSE CONCAT('SHA2(', column_name, ', 256)')
    END), ' FROM ', table_schema, '.', table_name)
    FROM information_schema.columns WHERE table_schema LIKE 'case%'
    GROUP BY table_schema, table_name";

pub(crate) fn all_files(site: &mut Site) -> Result<()> {
    let mut failures = Vec::new();
    let wanted = std::env::var("BINLOG_STAGED").unwrap_or_default();
    for entry in std::fs::read_dir(testdata_dir().join("staged"))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if !wanted.split(',').any(|text| name.contains(text)) {
            continue;
        }
        let text = std::fs::read_to_string(&path)?;
        let needs = text.lines().find_map(|line| line.strip_prefix("-- needs: "));
        if site.programs.version < needs.map_or(Ok(TidbVersion::default()), str::parse)? {
            eprintln!("{} needs a later TiDB", path.display());
            continue;
        }
        let refused_from = text.lines().find_map(|line| line.strip_prefix("-- refused-from: "));
        if refused_from
            .map(str::parse)
            .transpose()?
            .is_some_and(|from| site.programs.version >= from)
        {
            eprintln!("{} needs an earlier TiDB", path.display());
            continue;
        }
        for target in Target::ALL {
            eprintln!("{} into {target:?}", path.display());
            if let Err(error) = Stage::new(site, target)?.run(&text) {
                failures.push(format!("{} into {target:?}: {error:#}", path.display()));
            }
            site.clear()?;
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// A global variable, with the value that it had before the file changed it.
struct ChangedGlobal {
    server: SqlClient,
    name: String,
    value: String,
}

struct Stage<'a> {
    site: &'a Site,
    target: Target,
    destination: SqlClient,
    replica: Replica,
    is_replicating: bool,
    flags: String,
    routes: HashMap<String, String>,
    changed_globals: Vec<ChangedGlobal>,
    source: Sessions,
    /// The file's last USE statement, which also applies to `-- check`.
    last_use: String,
    background: Vec<JoinHandle<Result<String>>>,
    /// The times of `-- mistake` and `-- end`.
    mistake: (Ts, Ts),
    runtime: Runtime,
}

impl<'a> Stage<'a> {
    fn new(site: &'a Site, target: Target) -> Result<Self> {
        let source = site.source.client();
        let destination = site.client(target);
        let pd_url = site.source.pd_url();
        Ok(Stage {
            site,
            target,
            destination,
            replica: Replica::new(&program("drainer"), &pd_url, &source.url(), Some(destination))?,
            is_replicating: false,
            flags: "-copy".to_owned(),
            routes: HashMap::new(),
            changed_globals: Vec::new(),
            source: Sessions::new(source),
            last_use: String::new(),
            background: Vec::new(),
            mistake: (Ts::ZERO, Ts::ZERO),
            runtime: Runtime::new()?,
        })
    }

    fn run(mut self, text: &str) -> Result<()> {
        let mut lines = text.lines().filter(|line| !line.is_empty()).chain(["-- compare"]);
        let result = lines.try_for_each(|line| self.step(line).with_context(|| line.to_owned()));
        for ChangedGlobal { server, name, value } in self.changed_globals.iter().rev() {
            server.sql(&format!("SET GLOBAL {name} = {value}"))?;
        }
        result
    }

    fn step(&mut self, line: &str) -> Result<()> {
        let Some(comment) = line.strip_prefix("-- ") else {
            self.remember_global(self.site.source.client(), line)?;
            if line.starts_with("USE ") {
                line.clone_into(&mut self.last_use);
            }
            return self.runtime.block_on(self.source.run(0, line))?.map_err(|why| anyhow!(why));
        };
        let (head, value) = comment.split_once(": ").unwrap_or((comment, ""));
        // Other comments begin with a capital letter.
        if head == "see also" || head.starts_with(char::is_uppercase) {
            return Ok(());
        }
        let (key, targets) = head.split_once(' ').unwrap_or((head, self.target.db_type()));
        if !targets.split(',').any(|target| target == self.target.db_type()) {
            return Ok(());
        }
        // The drainer cannot pass a DDL that waits for the second connection.
        if self.is_replicating && !matches!(key, "other" | "background" | "join") {
            let now = self.site.source.now()?.raw();
            self.replica.wait_for_status(|status| status["LastTS"].as_u64() >= Some(now))?;
        }
        match key {
            "source" | "symptom" | "needs" | "refused-from" | "kind" | "expect" | "wait" => Ok(()),
            "other" => {
                self.runtime.block_on(self.source.run(1, value))?.map_err(|why| anyhow!(why))
            }
            "background" => {
                let (source, sql) = (self.site.source.client(), value.to_owned());
                self.background.push(std::thread::spawn(move || source.sql(&sql)));
                Ok(())
            }
            "join" => self.background.drain(..).try_for_each(|statement| {
                statement.join().ok().context("a statement has panicked")?.map(drop)
            }),
            "mistake" => self.site.source.now().map(|now| self.mistake.0 = now),
            "end" => self.site.source.now().map(|now| self.mistake.1 = now),
            "undo" => recovery::undo(self.site, self.mistake, value),
            "undo-ddl" => recovery::undo_ddl(self.site, self.mistake.0, value),
            "as-before" => {
                expect_contents(&self.site.source.client(), &self.site.truth(self.mistake.0)?)
            }
            "restore" => recovery::restore(self.site, self.destination),
            "copy" => {
                self.is_replicating = true;
                self.replica.start(&Vec::from_iter(self.flags.split(' ')))
            }
            "drainer-flags" => {
                self.flags += &format!(" {value}");
                Ok(())
            }
            "syncer" => {
                self.replica.syncer += &format!("{value}\n");
                Ok(())
            }
            "interrupted-copy" => self.interrupt_copy(value),
            "down" => {
                self.remember_global(self.destination, value)?;
                self.destination.sql(value).map(drop)
            }
            "check" => {
                expect_answer(self.site.source.client(), &format!("{} {value}", self.last_use))
            }
            "check-down" => expect_answer(self.destination, value),
            "route" => self.add_route(value),
            "differs" => self.expect_difference(value),
            "copy-table" => self.replica.ctl(&format!("copy-table -table {value}"), 0).map(drop),
            "compare" => self.expect_equal(),
            _ => bail!("there is no step `{key}`"),
        }
    }

    fn remember_global(&mut self, server: SqlClient, sql: &str) -> Result<()> {
        if let Some(assignment) = sql.strip_prefix("SET GLOBAL ")
            && let Some((name, _)) = assignment.split_once(' ')
        {
            let value = server.sql(&format!("SELECT @@GLOBAL.{name}"))?;
            self.changed_globals.push(ChangedGlobal { server, name: name.to_owned(), value });
        }
        Ok(())
    }

    fn interrupt_copy(&mut self, table: &str) -> Result<()> {
        self.replica.launch(&["-copy"])?;
        let query = format!("SELECT 1 FROM {table} LIMIT {ROWS_BEFORE_KILL}, 1");
        let has_rows = || self.destination.sql(&query).is_ok_and(|answer| !answer.is_empty());
        ensure!(wait_until(PATIENCE, has_rows), "{}", self.replica.log());
        self.replica.kill9();
        ensure!(!self.replica.log().contains("replicating"), "the kill came too late");
        Ok(())
    }

    fn add_route(&mut self, route: &str) -> Result<()> {
        let (from, to) = route.split_once(" -> ").context("a route is SOURCE -> TARGET")?;
        let [source, target] = [from, to].map(|name| match name.split_once('.') {
            Some((database, table)) => format!("{{ schema = '{database}', table = '{table}' }}"),
            None => format!("{{ schema = '{name}' }}"),
        });
        self.replica.syncer += &format!("[[syncer.route]]\nsource = {source}\ntarget = {target}\n");
        self.routes.insert(from.to_owned(), to.to_owned());
        Ok(())
    }

    /// Rewrites one of the [`ROW_QUERIES`] for the destination.
    fn routed(&self, query: &str) -> Option<String> {
        let (select, name) = query.rsplit_once(' ')?;
        let (database, table) = name.split_once('.')?;
        match self.routes.get(name) {
            Some(target) => Some(format!("{select} {target}")),
            None => Some(format!("{select} {}.{table}", self.routes.get(database)?)),
        }
    }

    fn expect_difference(&self, expected: &str) -> Result<()> {
        let mut texts = expected.split(" | ");
        let table = texts.next().unwrap_or_default();
        let report = self.replica.ctl(&format!("compare -table {table}"), 3)?;
        ensure!(texts.all(|text| report.contains(text)), "{report}");
        Ok(())
    }

    fn expect_equal(&self) -> Result<()> {
        self.replica.ctl("compare", 0)?;
        expect_history(self.site, &[self.site.source.now()?])?;
        let source = self.site.source.client();
        let queries = source.sql(ROW_QUERIES)?;
        ensure!(!queries.is_empty(), "the name of the file's database must begin with `case`");
        for query in queries.lines() {
            // A file may have lowered the quota, which is meant for the drainer's queries.
            let expected = sorted_rows(source, &format!("SET tidb_mem_quota_query = -1; {query}"))?;
            let found =
                sorted_rows(self.destination, self.routed(query).as_deref().unwrap_or(query))?;
            let first = expected.iter().zip(&found).find(|(expected, found)| expected != found);
            ensure!(expected == found, "compare says equal, but `{query}` differs: {first:?}");
        }
        Ok(())
    }
}

fn expect_answer(server: SqlClient, check: &str) -> Result<()> {
    let (query, expected) = check.split_once(" => ").unwrap_or((check, "1"));
    let answer = server.sql(query)?;
    ensure!(answer.trim() == expected, "the server answers {answer:?}");
    Ok(())
}

fn sorted_rows(server: SqlClient, query: &str) -> Result<Vec<Vec<String>>> {
    let exact = |text: &str| match serde_json::from_str(text) {
        Ok(json @ (Value::Object(_) | Value::Array(_))) => with_doubles(json).to_string(),
        _ => text.to_owned(),
    };
    let text = server.sql(query)?;
    let mut rows: Vec<Vec<String>> =
        text.lines().map(|line| line.split('\t').map(exact).collect()).collect();
    rows.sort();
    Ok(rows)
}

/// TiDB prints a large double like an integer, and MySQL with an exponent.
fn with_doubles(json: Value) -> Value {
    match json {
        Value::Number(number) => number.as_f64().into(),
        Value::Array(items) => items.into_iter().map(with_doubles).collect(),
        Value::Object(members) => {
            members.into_iter().map(|(name, value)| (name, with_doubles(value))).collect()
        }
        other => other,
    }
}
