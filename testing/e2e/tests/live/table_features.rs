//! Takes each table feature in `testdata/table-features` through each path that creates or alters a
//! table, and compares the result with TiDB: the initial load, streamed DDL, the restore of a backup
//! and the undo of a DROP.
//!
//! `BINLOG_FEATURES=a,b` selects the tables whose names contain one of these texts.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::program;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{LoneTidb, Mariadb, Replica, SqlClient, TidbPrograms};
use serde_json::{Value, json};

use crate::site::{Site, Target, drop_databases, reparo};
use crate::staged::recovery::undo_ddl;

/// The database whose tables are older than the drainers and the backup.
const OLD: &str = "features_old";
const STREAMED: &str = "features_streamed";
/// A table's keys and partitions may refuse some of these rows.
const ROWS: &str = "(1, 1, '2025-01-01', 'maple'), (2, 2, '2026-01-01', 'MAPLE'), \
    (3, 3, '2026-01-01', 'maple '), (4, 4, '2026-01-01', 'oak'), (5, 5, '2027-01-01', 'PÍNE'), \
    (6, 6, '2025-06-01', 'ა'), (7, 7, '2027-01-01', 'Ა'), (8, 8, '2028-01-01', ''), \
    (9, 9, '2029-01-01', 'straße😀'), (10, 10, '2030-01-01', 'Yew'), (11, 11, '2030-01-01', 'ash')";
/// These need partitions that an ALTER has added.
const LATER_ROWS: &str = "(20, 17, '2031-01-01', 'alder'), (21, 35, '2031-01-01', 'birch')";

#[derive(Clone)]
struct Feature {
    name: String,
    /// What follows the type of the column `s`.
    parts: String,
    options: String,
    partitions: String,
    alters: Vec<String>,
    /// TiDB may refuse a combination of two features, or its ALTERs.
    is_pair: bool,
}

impl Feature {
    fn parse(line: &str) -> Option<Self> {
        let fields = Vec::from_iter(line.split('|').map(|field| field.trim().to_owned()));
        let [name, parts, options, partitions, alters] = fields.try_into().ok()?;
        let has_column = !parts.is_empty() && !parts.starts_with("COLLATE");
        let parts = if has_column { format!(", {parts}") } else { parts };
        let alters = alters.split_terminator("; ").map(str::to_owned).collect();
        Some(Feature { name, parts, options, partitions, alters, is_pair: false })
    }

    fn with_partitions_of(&self, other: &Feature) -> Self {
        Feature {
            name: format!("{}_{}", self.name, other.name),
            partitions: other.partitions.clone(),
            alters: [&self.alters[..], &other.alters].concat(),
            is_pair: true,
            ..self.clone()
        }
    }

    /// Creates the table with its rows. Returns false if TiDB does not support this pair.
    fn create(&self, tidb: SqlClient, database: &str) -> Result<bool> {
        let Feature { name, parts, options, partitions, .. } = self;
        let by = if partitions.is_empty() { "" } else { "PARTITION BY" };
        let created = tidb.sql(&format!(
            "USE {database}; CREATE TABLE {name} (id BIGINT NOT NULL, k INT NOT NULL, at DATETIME \
             NOT NULL, s VARCHAR(20) NOT NULL {parts}) {options} {by} {partitions}"
        ));
        if created.is_err() && self.is_pair {
            return Ok(false);
        }
        created?;
        self.insert(tidb, database, ROWS).map(|()| true)
    }

    fn insert(&self, tidb: SqlClient, database: &str, rows: &str) -> Result<()> {
        let table = format!("{database}.{}", self.name);
        tidb.sql(&format!("INSERT IGNORE INTO {table} (id, k, at, s) VALUES {rows}")).map(drop)
    }

    fn alter_and_write(&self, tidb: SqlClient) -> Result<()> {
        let table = format!("{OLD}.{}", self.name);
        for clause in &self.alters {
            let altered = tidb.sql(&format!("ALTER TABLE {table} {clause}"));
            altered.map(drop).or_else(|error| if self.is_pair { Ok(()) } else { Err(error) })?;
        }
        self.insert(tidb, OLD, LATER_ROWS)?;
        tidb.sql(&format!(
            "UPDATE IGNORE {table} SET s = UPPER(s) WHERE id > 9; DELETE FROM {table} WHERE id = 7"
        ))
        .map(drop)
    }
}

struct Features {
    objects: Vec<String>,
    tables: Vec<Feature>,
}

impl Features {
    fn read() -> Result<Self> {
        let text = std::fs::read_to_string(testdata_dir().join("table-features/features.txt"))?;
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let (objects, tables): (Vec<&str>, Vec<&str>) =
            lines.partition(|line| line.starts_with("CREATE"));
        let parse =
            |line: &str| Feature::parse(line).with_context(|| format!("cannot read {line}"));
        Ok(Features {
            objects: objects.into_iter().map(str::to_owned).collect(),
            tables: tables.into_iter().map(parse).collect::<Result<_>>()?,
        })
    }

    /// Adds a partitioned variant of each unpartitioned table. The kinds of partitions take turns.
    fn with_pairs(mut self) -> Self {
        let (plain, partitioned): (Vec<_>, Vec<_>) =
            self.tables.iter().cloned().partition(|table| table.partitions.is_empty());
        let pairs = plain.iter().zip(partitioned.iter().cycle());
        self.tables.extend(pairs.map(|(table, other)| table.with_partitions_of(other)));
        let wanted = std::env::var("BINLOG_FEATURES").unwrap_or_default();
        self.tables.retain(|table| wanted.split(',').any(|text| table.name.contains(text)));
        self
    }

    fn create_database(&self, tidb: SqlClient, database: &str) -> Result<()> {
        let objects = self.objects.join("; ");
        tidb.sql(&format!("CREATE DATABASE {database}; USE {database}; {objects}")).map(drop)
    }

    /// Creates all tables, and forgets the pairs that TiDB refuses.
    fn create(&mut self, tidb: SqlClient, database: &str) -> Result<()> {
        self.create_database(tidb, database)?;
        for table in std::mem::take(&mut self.tables) {
            if table.create(tidb, database)? {
                self.tables.push(table);
            } else {
                eprintln!("TiDB does not support {}", table.name);
            }
        }
        Ok(())
    }

    /// The definitions in `OLD`, without their counters.
    fn definitions(&self, tidb: SqlClient) -> Result<Vec<String>> {
        let show = |table: &Feature| format!("SHOW CREATE TABLE {OLD}.{};", table.name);
        let shown = tidb.sql(&String::from_iter(self.tables.iter().map(show)))?;
        let is_counter = |word: &str| {
            word.starts_with("AUTO_INCREMENT=") || word.starts_with("AUTO_RANDOM_BASE=")
        };
        let words =
            |line: &str| Vec::from_iter(line.split(' ').filter(|word| !is_counter(word))).join(" ");
        Ok(shown.lines().map(words).collect())
    }
}

fn enable_checks(tidb: SqlClient) -> Result<()> {
    tidb.sql("SET GLOBAL tidb_enable_check_constraint = ON").map(drop)
}

/// Compares all values in `database`, with one script for all tables. MySQL pads a ZEROFILL column,
/// and TiDB does not, so integers are read as expressions.
fn expect_equal(source: SqlClient, server: SqlClient, database: &str) -> Result<()> {
    let script = source.sql(&format!(
        "SELECT CONCAT('SELECT \"', table_name, '\", ', GROUP_CONCAT(IF(data_type REGEXP \
         'binary|blob|bit', CONCAT('HEX(', column_name, ')'), IF(data_type = 'int', \
         CONCAT(column_name, ' + 0'), column_name)) ORDER BY ordinal_position), \
         ' FROM {database}.', table_name, ';') FROM information_schema.columns \
         WHERE table_schema = '{database}' AND table_name <> 'numbers' GROUP BY table_name"
    ))?;
    let (expected, found) = (source.sql(&script)?, server.sql(&script)?);
    let [expected, found] = [&expected, &found].map(|text| Vec::from_iter(text.lines()));
    let missing = Vec::from_iter(expected.iter().filter(|row| !found.contains(row)));
    let extra = Vec::from_iter(found.iter().filter(|row| !expected.contains(row)));
    ensure!(
        !expected.is_empty() && expected.len() == found.len() && missing.is_empty(),
        "missing: {missing:#?}\nextra: {extra:#?}"
    );
    Ok(())
}

pub(crate) fn through_all_paths(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let (mariadb, tidb) = (Mariadb::start()?, LoneTidb::start(&site.programs)?);
    let servers =
        [("MySQL", site.client(Target::Mysql)), ("MariaDB", *mariadb), ("TiDB", tidb.client)];
    [source, tidb.client].into_iter().try_for_each(enable_checks)?;
    let mut features = Features::read()?.with_pairs();
    features.create(source, OLD)?;
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("backup").display().to_string();
    let only_old = format!("-db={OLD}");
    reparo(&["backup", "-live", &source.url(), "-out", &backup, &only_old])?;

    let mut failures = Vec::new();
    let mut judge = |path: &str, server: &str, result: Result<()>| match result {
        Ok(()) => eprintln!("{path} into {server}: equal"),
        Err(error) => {
            eprintln!("{path} into {server}: {error:#}");
            failures.push(format!("{path} into {server}"));
        }
    };
    let mut replicas = Vec::new();
    for (name, server) in servers {
        let pd_url = site.source.pd_url();
        let mut replica = Replica::new(&program("drainer"), &pd_url, &source.url(), Some(server))?;
        // A repair would hide a wrong DDL.
        let started = replica.start(&["-copy", "-repairs-per-day=0"]);
        judge("initial load", name, started.and_then(|()| expect_equal(source, server, OLD)));
        replicas.push(replica);
    }
    features.create(source, STREAMED)?;
    features.tables.iter().try_for_each(|table| table.alter_and_write(source))?;
    let end = site.source.now()?;
    for ((name, server), replica) in servers.into_iter().zip(replicas) {
        let streamed = || {
            replica.wait_for_status(|status| status["LastTS"].as_u64() >= Some(end.raw()))?;
            expect_equal(source, server, OLD)?;
            expect_equal(source, server, STREAMED)?;
            let status: Value = serde_json::from_str(&replica.http("GET", "/status")?)?;
            ensure!(status["TablesInDoubt"][0].is_null(), "{}", status["TablesInDoubt"]);
            Ok(())
        };
        judge("streaming", name, streamed());
    }

    for (name, server) in servers {
        drop_databases(&server)?;
        let (stop, into) = (format!("-stop={end}"), format!("-into={}", server.url()));
        let restored = site.reparo("restore", &["-full-backup", &backup, &stop, &into, &only_old]);
        judge("restore", name, restored.and_then(|_| expect_equal(source, server, OLD)));
    }
    drop((mariadb, tidb));
    judge("undo", "TiDB", undo_a_drop(site, &features));
    source.sql("SET GLOBAL tidb_enable_check_constraint = DEFAULT")?;
    ensure!(failures.is_empty(), "these have failed: {}", failures.join(", "));
    Ok(())
}

fn undo_a_drop(site: &Site, features: &Features) -> Result<()> {
    let source = site.source.client();
    let definitions = features.definitions(source)?;
    let before = site.source.now()?;
    source.sql(&format!("DROP DATABASE {OLD}"))?;
    undo_ddl(site, before, "root")?;
    expect_equal(source.at(before), source, OLD)?;
    // TiDB adds a pair of parentheses to a CHECK each time that it parses its own output.
    let comparable = |text: &str| match text.split_once(" CHECK (") {
        Some((start, rest)) => format!("{start} CHECK {}", rest.replace(['(', ')'], "")),
        None => text.to_owned(),
    };
    let changed = definitions.iter().zip(features.definitions(source)?);
    let changed = changed
        .filter(|(expected, found)| comparable(expected) != comparable(found))
        .map(|(expected, found)| format!("it was\n{expected}\nand has come back as\n{found}\n"));
    let changed = String::from_iter(changed);
    ensure!(changed.is_empty(), "{changed}");
    Ok(())
}

/// Records what TiDB makes of each feature, for the tests of `common/sink` that have no TiDB. With
/// `BINLOG_SAVE_FEATURES=1`, replaces `testdata/table-features/recorded.jsonl`.
pub(crate) fn record(programs: &TidbPrograms) -> Result<()> {
    let server = LoneTidb::start(programs)?;
    let tidb = server.client;
    enable_checks(tidb)?;
    let features = Features::read()?;
    features.create_database(tidb, OLD)?;
    let mut lines = String::new();
    for feature in &features.tables {
        let table = format!("{OLD}.{}", feature.name);
        feature.create(tidb, OLD)?;
        let shown = tidb.sql(&format!("SHOW CREATE TABLE {table}"))?;
        let rows = tidb.sql(&format!("SELECT id, k, at, s FROM {table} ORDER BY id"))?;
        let mut jobs = vec![last_job(tidb)?];
        for clause in &feature.alters {
            tidb.sql(&format!("ALTER TABLE {table} {clause}"))?;
            jobs.push(last_job(tidb)?);
        }
        let all_values = format!("SELECT * FROM {table} ORDER BY id");
        let altered_rows = (jobs.len() > 1).then(|| tidb.sql(&all_values)).transpose()?;
        let shown = unescaped(shown.trim_end().split_once('\t').context("no definition")?.1);
        let line = json!({
            "name": feature.name, "shown": shown, "rows": rows, "altered_rows": altered_rows,
            "jobs": jobs,
        });
        lines += &format!("{line}\n");
    }
    if std::env::var_os("BINLOG_SAVE_FEATURES").is_some() {
        std::fs::write(testdata_dir().join("table-features/recorded.jsonl"), lines)?;
    }
    Ok(())
}

fn last_job(tidb: SqlClient) -> Result<Value> {
    let meta =
        tidb.sql("SELECT job_meta FROM mysql.tidb_ddl_history ORDER BY job_id DESC LIMIT 1")?;
    let job: Value = serde_json::from_str(&unescaped(&meta))?;
    Ok(json!({"type": job["type"], "query": job["query"], "table": job["binlog"]["TableInfo"]}))
}

/// Undoes the escapes of the `mysql` client's batch mode.
fn unescaped(text: &str) -> String {
    let parts = text.split(r"\\").map(|part| part.replace(r"\n", "\n").replace(r"\0", "\0"));
    Vec::from_iter(parts).join(r"\")
}
