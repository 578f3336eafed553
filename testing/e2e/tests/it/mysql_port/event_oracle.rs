//! The oracle of events. A real MySQL 8.0 runs the statements that a real TiDB ran for a recording,
//! and the drainer gets that recording. `mysqlbinlog` must then read the same in both binlogs.
//!
//! It compares the groups, their dependencies, the table maps, when a table id changes, and the
//! rows. It leaves out times, sizes, session settings, how rows are split into events, and all but
//! the first two words of a DDL.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{System, program};
use binlog_testkit::{BinlogServer, ServerKind, fixtures};

use crate::table_copy::{point, replayed};

pub(super) const RECORDING: &str = "recorded/mysql-events";

/// Each has its reason, and texts of MySQL with what the drainer has in their place.
const INTENDED_DIFFERENCES: [(&str, &[[&str; 2]]); 5] = [
    (
        "TiDB logs no values of virtual columns",
        &[["'virtual 1'", "NULL"], ["'virtual 2'", "NULL"], ["'virtual 5'", "NULL"]],
    ),
    (
        "TiDB logs a new clustered key as a DELETE and an INSERT",
        &[[
            "UPDATE `events`.`users` WHERE @1=4 @2=NULL @3=NULL SET",
            "DELETE FROM `events`.`users` WHERE @1=4 @2=NULL @3=NULL\n\
             INSERT INTO `events`.`users` SET",
        ]],
    ),
    (
        "TiDB can have other characters in these character sets than MySQL",
        &[
            ["ascii COLLATE ascii_general_ci", "utf8mb4 COLLATE utf8mb4_bin"],
            ["latin1 COLLATE latin1_swedish_ci", "utf8mb4 COLLATE utf8mb4_bin"],
            ["utf8mb3 COLLATE utf8mb3_general_ci", "utf8mb4 COLLATE utf8mb4_bin"],
        ],
    ),
    (
        "a BINARY keeps its padding, as in a SELECT",
        &[["@1=1 @2='' ", r"@1=1 @2='\x00\x00\x00\x00' "]],
    ),
    (
        "MySQL misses that 'bb2' needs the unique prefix which 'bb1' has freed",
        &[["group 43 waits for 34", "group 43 waits for 40"]],
    ),
];

/// Starts a drainer for one database of the recording, and waits until it has written all of it.
pub(super) fn drained(system: &System, database: &str, flags: &[&str]) -> Result<BinlogServer> {
    let mut server = BinlogServer::new(&program("drainer"), &system.cluster.url(), "")?;
    // With a recycle bin, a TRUNCATE is three statements.
    server.drainer.syncer = server.drainer.syncer.replace("recycle-bin = '24h'", "");
    server.drainer.syncer += &format!("replicate-do-db = ['{database}']");
    server.start(&[&["-initial-commit-ts=0"], flags].concat())?;
    server.gtids_after(point(RECORDING, "end")).map(|_| server)
}

fn word_after<'a>(text: &'a str, mark: &str) -> Result<&'a str> {
    let word = text.split_once(mark).and_then(|(_, rest)| rest.split_whitespace().next());
    word.with_context(|| format!("no {mark:?} in {text}"))
}

/// Describes a file from its first DDL on, with a line for each group, statement, table and row.
pub(super) fn decode(file: &Path) -> Result<String> {
    let output = Command::new(ServerKind::Mysql80.tool("mysqlbinlog"))
        .args(["--no-defaults", "--verbose", "--base64-output=decode-rows"])
        .args(["--print-table-metadata", "--verify-binlog-checksum"])
        .arg(file)
        .output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    // Values are not always UTF-8.
    let text: String = output.stdout.into_iter().map(char::from).collect();
    let events = text.split("\n# at ").skip_while(|event| !event.contains("rbr_only=no"));
    let mut description = Description::default();
    for event in events {
        description.add(event)?;
    }
    Ok(description.lines.join("\n"))
}

#[derive(Default)]
struct Description {
    lines: Vec<String>,
    /// The number of groups before the first DDL.
    skipped_groups: Option<u64>,
    /// In the order of their first use.
    table_ids: Vec<String>,
    /// The last table map of the group.
    table: String,
}

impl Description {
    fn add(&mut self, event: &str) -> Result<()> {
        match word_after(event, "\t")? {
            "GTID" => {
                let number: u64 = word_after(event, "sequence_number=")?.parse()?;
                let last_committed: u64 = word_after(event, "last_committed=")?.parse()?;
                let skipped = *self.skipped_groups.get_or_insert(number - 1);
                self.lines.push(format!(
                    "group {} waits for {}, only rows: {}",
                    number - skipped,
                    last_committed - skipped,
                    word_after(event, "rbr_only=")?
                ));
                self.table.clear();
            }
            "Query" => {
                let sql = event.lines().skip(2).find(|line| !line.ends_with("/*!*/;"));
                let words = sql.context("no statement")?.split(' ').take(2);
                self.lines.push(Vec::from_iter(words).join(" "));
            }
            "Table_map:" => self.add_table(event)?,
            "Write_rows:" | "Update_rows:" | "Delete_rows:" => self.add_rows(event),
            kind => self.lines.push(kind.to_owned()),
        }
        Ok(())
    }

    fn add_table(&mut self, event: &str) -> Result<()> {
        let id = word_after(event, "mapped to number")?;
        let ordinal = self.table_ids.iter().take_while(|known| *known != id).count();
        if ordinal == self.table_ids.len() {
            self.table_ids.push(id.to_owned());
        }
        let metadata = event.lines().skip(2).map(|line| line.trim_start_matches(['#', ' ']));
        let name = word_after(event, "Table_map:")?;
        let table =
            format!("table {name} has id {ordinal}: {}", Vec::from_iter(metadata).join(" "));
        if table != self.table {
            self.lines.push(table.clone());
            self.table = table;
        }
        Ok(())
    }

    fn add_rows(&mut self, event: &str) {
        for part in event.lines().filter_map(|line| line.strip_prefix("### ")) {
            let continues_row = part.starts_with(' ') || ["SET", "WHERE"].contains(&part);
            match self.lines.last_mut() {
                Some(row) if continues_row => *row += &format!(" {}", part.trim()),
                _ => self.lines.push(part.to_owned()),
            }
        }
    }
}

fn events_of_mysql() -> Result<String> {
    let mysql = ServerKind::Mysql80.start(&[
        "--log-bin=binlog",
        "--sync-binlog=0",
        "--gtid-mode=ON",
        "--enforce-gtid-consistency",
        "--binlog-row-metadata=FULL",
        "--binlog-transaction-dependency-tracking=WRITESET",
        "--collation-server=utf8mb4_bin",
    ])?;
    let path = fixtures::testdata_dir().join("scenarios/mysql-events.sql");
    let scenario = std::fs::read_to_string(path)?;
    let (sql, _) = scenario.split_once("CREATE DATABASE images").context("no second part")?;
    mysql.sql(&format!("RESET MASTER;\n{sql}"))?;
    decode(&mysql.folder().join("data/binlog.000001"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_drainer_writes_the_events_that_mysql_writes() -> Result<()> {
    let mut expected = events_of_mysql()?;
    for (reason, texts) in INTENDED_DIFFERENCES {
        for [of_mysql, of_drainer] in texts {
            ensure!(expected.contains(of_mysql), "MySQL has no {of_mysql:?} ({reason})");
            expected = expected.replace(of_mysql, of_drainer);
        }
    }
    let system = replayed(RECORDING).await;
    let server = drained(&system, "events", &[])?;
    let found = decode(&server.dir().join("tidb-bin.000001"))?;
    for (expected, found) in expected.lines().zip(found.lines()) {
        ensure!(expected == found, "MySQL:   {expected:.2000}\ndrainer: {found:.2000}");
    }
    assert_eq!(expected.lines().count(), found.lines().count());
    Ok(())
}
