//! Runs each kind of physical import into the database `hit`, and reads `hit` and the unrelated
//! `other` with each reader. TiDB is the oracle: exactly the tables that differ must be flagged.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{SqlClient, TidbCluster, TidbVersion, wait_until};
use binlog_types::Ts;

use crate::runner::Needs;
use crate::site::{PATIENCE, Site, Target, reparo};

/// A step is SQL, or a command of BR. `$dir` is a temporary directory.
#[derive(Clone, Copy)]
pub(crate) struct Import {
    pub(crate) name: &'static str,
    pub(crate) needs: Needs,
    prepare: &'static [&'static str],
    run: &'static [&'static str],
    /// The import gives no evidence of its tables, so it flags all.
    is_opaque: bool,
}

const TABLES: &str = "CREATE DATABASE hit; CREATE DATABASE other;
    CREATE TABLE other.t (id INT PRIMARY KEY); INSERT INTO other.t VALUES (1), (2), (13);
    CREATE TABLE hit.kept (id INT PRIMARY KEY); INSERT INTO hit.kept VALUES (1)";
const EMPTY: &str = "CREATE TABLE hit.t (id INT PRIMARY KEY)";
const FILLED: &str = "CREATE TABLE hit.t (id INT PRIMARY KEY); INSERT INTO hit.t VALUES (1), (2)";
const BACK_UP: &str = "br backup db --db=hit --storage=local://$dir/full";
const FROM_SELECT: &str = "IMPORT INTO hit.t FROM SELECT * FROM other.t";

const fn sql(name: &'static str, version: TidbVersion) -> Import {
    Import {
        name,
        needs: Needs { version, program: None },
        prepare: &[EMPTY],
        run: &[],
        is_opaque: false,
    }
}

const fn br(name: &'static str) -> Import {
    Import {
        needs: Needs { version: TidbVersion(8, 5), program: Some("br") },
        ..sql(name, TidbVersion(8, 5))
    }
}

pub(crate) const ALL: [Import; 10] = [
    Import {
        prepare: &[
            FILLED,
            "CREATE TABLE hit.u LIKE hit.t",
            BACK_UP,
            "TRUNCATE hit.t; DROP TABLE hit.u",
        ],
        run: &[
            "br restore db --db=hit --check-requirements=false --checksum=false --storage=local://$dir/full",
        ],
        is_opaque: true,
        ..br("import_into_existing_tables_by_br")
    },
    Import {
        prepare: &[FILLED, BACK_UP, "DROP DATABASE hit"],
        run: &["br restore db --db=hit --storage=local://$dir/full"],
        ..br("import_of_a_database_by_br")
    },
    Import {
        prepare: &[FILLED, BACK_UP, "DROP TABLE hit.t"],
        run: &["br restore table --db=hit --table=t --storage=local://$dir/full"],
        ..br("import_of_a_table_by_br")
    },
    Import {
        prepare: &[
            FILLED,
            "br backup db --db=hit --lastbackupts=$start --storage=local://$dir/increment",
            "TRUNCATE hit.t",
        ],
        run: &["br restore db --db=hit --storage=local://$dir/increment"],
        is_opaque: true,
        ..br("import_of_an_increment_by_br")
    },
    Import {
        prepare: &[FILLED, "BACKUP TABLE hit.t TO 'local://$dir/full'", "DROP TABLE hit.t"],
        run: &["RESTORE TABLE hit.t FROM 'local://$dir/full'"],
        ..sql("import_by_restore", TidbVersion(8, 5))
    },
    Import {
        run: &["IMPORT INTO hit.t FROM '$dir/rows.csv'"],
        ..sql("import_from_a_file", TidbVersion(7, 5))
    },
    Import { run: &[FROM_SELECT], ..sql("import_from_select", TidbVersion(8, 1)) },
    Import {
        prepare: &["CREATE TABLE hit.t (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2"],
        run: &[FROM_SELECT],
        ..sql("import_into_partitions", TidbVersion(8, 1))
    },
    Import {
        run: &[FROM_SELECT, "RENAME TABLE hit.kept TO hit.old, hit.t TO hit.kept"],
        ..sql("import_and_swap", TidbVersion(8, 1))
    },
    // It ingests files, too, but no rows.
    Import {
        prepare: &[FILLED],
        run: &["ALTER TABLE hit.t ADD INDEX by_id (id)"],
        ..sql("import_of_an_index", TidbVersion(7, 5))
    },
];

impl Import {
    pub(crate) fn check(self, site: &mut Site) -> Result<()> {
        let folder = tempfile::tempdir()?;
        let dir = folder.path();
        std::fs::write(dir.join("rows.csv"), "1\n2\n")?;
        let start = site.source.now()?;
        site.start_drainers(&[Target::Mysql], start)?;
        let mut ports = Vec::new();
        for database in ["hit", "other"] {
            let filter = format!("replicate-do-db = ['{database}']\n");
            let mut server = crate::mysql_binlog::prepared_server(site, &filter)?;
            server.start(&["-mysql-keep-serving", &format!("-initial-commit-ts={start}")])?;
            ports.push((database, server));
        }
        run(site, &[TABLES], dir, start)?;
        run(site, self.prepare, dir, start)?;
        let older = back_up(site, &dir.join("older"))?;
        run(site, self.run, dir, start)?;
        site.source
            .client()
            .sql("INSERT INTO other.t VALUES (3); INSERT INTO hit.kept VALUES (3)")?;
        let stop = site.source.now()?;
        let newer = back_up(site, &dir.join("newer"))?;

        let replica = site.client(Target::Mysql);
        let has_arrived = || binlog_e2e::checkpoint(&replica) >= Some(stop.raw());
        ensure!(wait_until(PATIENCE, has_arrived), "{}", site.drainers[0].1.process.output());
        let differing = differing_tables(site, &replica, "")?;
        ensure!(differing.is_empty() == (self.name == "import_of_an_index"), "{differing:?}");
        let expected = |database: &str| -> BTreeSet<String> {
            let own = differing.iter().filter(|name| name.starts_with(database)).cloned();
            own.chain(self.is_opaque.then(|| "*.*".to_owned())).collect()
        };
        let expect = |reader: &str, database: &str, mut flagged: BTreeSet<String>, text: &str| {
            let expected = expected(database);
            if flagged.contains("*.*") && self.is_opaque {
                flagged.clone_from(&expected);
            }
            ensure!(
                flagged == expected,
                "{reader} {database}: {flagged:?}, not {expected:?}\n{text}"
            );
            Ok(())
        };

        let range = [format!("-after-tso={start}"), format!("-stop={stop}")];
        let reparo = |command: &str, database: &str, flags: &[String]| {
            let output = site.reparo_output(command, flags)?;
            let text = String::from_utf8([output.stdout, output.stderr].concat())?;
            let names =
                text.lines().filter_map(|line| line.split_once("IN DOUBT: ")?.1.split_once(','));
            let flagged: BTreeSet<_> = names.map(|(name, _)| name.replace("copy_", "")).collect();
            ensure!(output.status.success() == flagged.is_empty(), "{command} {database}:\n{text}");
            Ok((flagged, text))
        };
        for database in ["hit", "other"] {
            let selection = [&range[..], &[format!("-db={database}")]].concat();
            let into =
                [format!("-rename={database}:copy_{database}"), format!("-into={}", replica.url())];
            for (command, flags) in [("drill", &[][..]), ("restore", &into[..])] {
                let (flagged, text) = reparo(command, database, &[&selection[..], flags].concat())?;
                expect(command, database, flagged, &text)?;
            }
        }
        ensure!(differing_tables(site, &replica, "copy_")? == differing, "the restore differs");
        let (flagged, text) = reparo("window", "", &[older])?;
        expect("window", "", flagged, &text)?;
        let (flagged, text) = reparo("window", "", &[newer])?;
        ensure!(flagged.is_empty(), "a newer backup has the rows:\n{text}");

        // By now, the drainers have had time to learn of the import.
        let drainer = &site.drainers[0].1;
        let flagged = || drainer.tables_in_doubt().map(|doubts| doubts.into_keys().collect());
        wait_until(PATIENCE / 20, || {
            flagged().is_ok_and(|names: BTreeSet<_>| names == expected(""))
        });
        expect("replica", "", flagged()?, &drainer.process.output())?;
        for (database, server) in &mut ports {
            if expected(database).is_empty() {
                server.gtids_after(site.source.now()?)?;
                ensure!(!server.drainer.log().contains("in doubt"), "{}", server.drainer.log());
            } else {
                server.drainer.wait_for("stops before a table in doubt")?;
                let log = server.drainer.log();
                ensure!(self.is_opaque || log.contains("before a table in doubt: hit."), "{log}");
            }
        }
        Ok(())
    }
}

fn run(site: &Site, steps: &[&str], dir: &Path, start: Ts) -> Result<()> {
    for step in steps {
        let step =
            step.replace("$dir", &dir.to_string_lossy()).replace("$start", &start.to_string());
        match step.strip_prefix("br ") {
            Some(command) => {
                let common = format!(
                    "--pd={} --log-file={}/br.log",
                    site.source.pd_address(),
                    dir.display()
                );
                let flags = command.split(' ').chain(common.split(' ')).map(str::to_owned);
                let br = site.programs.find("br").context("no br")?;
                TidbCluster::run_tool(&br, &Vec::from_iter(flags))?
            }
            None => site.source.client().sql(&step)?,
        };
    }
    Ok(())
}

/// Makes a full backup, and returns the flag that names it.
fn back_up(site: &Site, dir: &Path) -> Result<String> {
    let dir = dir.to_string_lossy();
    reparo(&["backup", "-live", &site.source.client().url(), "-out", &dir])?;
    Ok(format!("-full-backup={dir}"))
}

/// The upstream's tables that have other rows downstream, where databases have `prefix`.
fn differing_tables(site: &Site, downstream: &SqlClient, prefix: &str) -> Result<BTreeSet<String>> {
    let upstream = site.source.client();
    let tables = upstream.sql(
        "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables WHERE \
         table_schema IN ('hit', 'other')",
    )?;
    let mut differing = BTreeSet::new();
    for table in tables.lines() {
        let rows = |prefix| format!("SELECT id FROM {prefix}{table} ORDER BY id");
        if upstream.sql(&rows(""))? != downstream.sql(&rows(prefix))? {
            differing.insert(table.to_owned());
        }
    }
    Ok(differing)
}
