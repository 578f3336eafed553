//! The replication loses no row, column or constraint of the destination in silence.

use anyhow::{Result, ensure};
use binlog_e2e::StandIn;
use binlog_sql_client::{Destination, Session};
use binlog_testkit::{Mariadb, Replica, SqlClient, SqlServer, wait_until};

use super::{PATIENCE, expect_all};

/// A replica of the table `d.t` after its first copy.
struct Site {
    replica: Replica,
    server: Option<SqlClient>,
    source: StandIn,
}

impl Site {
    fn start(server: Option<SqlClient>, flags: &[&str]) -> Result<Self> {
        let source = StandIn::start()?;
        source.sql(
            "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, v VARCHAR(20), n INT UNIQUE);
             INSERT INTO d.t VALUES (1, 'secret', 1), (2, 'b', 2)",
        )?;
        let mut replica = source.replica(server)?;
        replica.syncer += "replicate-do-table = [{ db-name = 'd', tbl-name = 't' }]\n";
        replica.start(&[&["-copy"], flags].concat())?;
        Ok(Site { replica, server, source })
    }

    /// Runs statements in the destination. Returns all their values, with blanks between them.
    fn sql(&self, sql: &str) -> Result<String> {
        if let Some(server) = self.server {
            return Ok(server.sql(sql)?.trim().replace(['\t', '\n'], " "));
        }
        tokio::runtime::Runtime::new()?.block_on(async {
            let mut session = Session::open(&Destination::Sqlite(self.replica.file())).await?;
            let rows = session.fetch_texts(&sql.replace("d.t", "`d.t`")).await?;
            session.close().await;
            Ok(Vec::from_iter(rows.into_iter().flatten().flatten()).join(" "))
        })
    }

    fn replicate(&self, sql: &str) -> Result<()> {
        self.source.sql(sql)?;
        let position = self.source.last_commit().raw();
        self.replica.wait_for_status(|status| status["LastTS"].as_u64() >= Some(position))
    }

    fn expect_no_open_value(&self) -> Result<()> {
        for path in ["/status", "/"] {
            let text = self.replica.http("GET", path)?;
            ensure!(!text.contains("secret"), "{text}");
        }
        Ok(())
    }
}

fn displaced_rows_are_named(server: Option<SqlClient>) -> Result<()> {
    let mut site = Site::start(server, &[])?;
    site.replicate("INSERT INTO d.t VALUES (3, 'c', 3)")?;
    site.sql("CREATE UNIQUE INDEX mine ON d.t (v); INSERT INTO d.t VALUES (9, 'own', 99)")?;
    let is_known = || {
        site.replicate("UPDATE d.t SET n = n + 100 WHERE id = 3").unwrap();
        site.replica.log().contains("found a unique index")
    };
    ensure!(server.is_none() || wait_until(PATIENCE, is_known));

    // Outdated rows, as after a crash, collide in the source's keys.
    site.sql("INSERT INTO d.t VALUES (4, 'd', 40), (5, 'e', 4), (6, 'f', 6)")?;
    site.replicate("INSERT INTO d.t VALUES (4, 'd', 4); UPDATE d.t SET id = 6 WHERE id = 3")?;
    assert_eq!(site.sql("SELECT id, v FROM d.t ORDER BY id")?, "1 secret 2 b 4 d 6 c 9 own");
    site.replica.wait_for_status(|status| status["TablesInDoubt"][0].is_null())?;

    site.replicate(
        "INSERT INTO d.t VALUES (7, 'own', 7); UPDATE d.t SET v = 'secret' WHERE id = 2",
    )?;
    assert_eq!(site.sql("SELECT id, v FROM d.t ORDER BY id")?, "2 secret 4 d 6 c 7 own");
    site.replica.wait_for("'secret'")?;
    expect_all(&site.replica.log().replace('\'', ""), &["9,own,99", "1,secret,1"])?;
    expect_all(&site.replica.http("GET", "/status")?, &["through the unique index `mine`"])?;

    site.replica.start(&["-repair"])?;
    site.replica.wait_for("of the downstream refuses a row of the upstream")?;
    expect_all(&site.replica.http("GET", "/status")?, &["`mine` of the", "`binlogctl compare "])?;
    // SQLite's errors have no values.
    ensure!(server.is_none() || site.replica.http("GET", "/tables")?.contains("'secret'"));
    site.expect_no_open_value()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn displaced_rows_are_named_in_sqlite() -> Result<()> {
    displaced_rows_are_named(None)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn displaced_rows_are_named_in_a_server() -> Result<()> {
    SqlServer::both_if_long()?
        .into_iter()
        .try_for_each(|server| displaced_rows_are_named(Some(*server)))
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_row_with_own_values_stays_and_the_reason_outlasts_a_comparison() -> Result<()> {
    let server = Mariadb::start()?;
    let mut site = Site::start(Some(*server), &["-repair"])?;
    site.sql("ALTER TABLE d.t ADD note INT, ADD UNIQUE mine (v)")?;
    site.replicate("INSERT INTO d.t VALUES (3, 'secret', 3)")?;
    site.replica.wait_for("-table d.t` tries again")?;
    assert_eq!(site.sql("SELECT id FROM d.t ORDER BY id")?, "1 2");
    expect_all(&site.replica.ctl("copy-table -table d.t", 1)?, &["'secret'"])?;
    expect_all(&site.replica.ctl("compare", 3)?, &["it is set aside", "'mine'"])?;
    expect_all(&site.replica.http("GET", "/status")?, &["1062 … (see the log)"])?;
    site.expect_no_open_value()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_new_column_that_the_destination_already_has_is_named() -> Result<()> {
    let server = Mariadb::start()?;
    let site = Site::start(Some(*server), &[])?;
    site.sql("ALTER TABLE d.t ADD note INT DEFAULT 7")?;
    site.replicate("ALTER TABLE d.t ADD note INT")?;
    expect_all(&site.replica.http("GET", "/status")?, &["already has its new column"])?;
    site.replica.ctl("compare", 3)?;
    assert_eq!(site.sql("SELECT note FROM d.t")?, "7 7");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn own_columns_and_constraints_in_sqlite_refuse_a_rebuild() -> Result<()> {
    let mut site = Site::start(None, &[])?;
    site.sql("ALTER TABLE d.t ADD note INT CHECK (note > 0); UPDATE d.t SET note = 7")?;
    site.source.sql("UPDATE d.t SET v = 'a' WHERE id = 1; ALTER TABLE d.t ADD w INT DEFAULT 5")?;
    site.replica.wait_for("would lose your column `note`, CHECK constraint")?;
    site.replica.wait_for("drainer has stopped")?;
    assert_eq!(site.sql("SELECT * FROM d.t")?, "1 a 1 7 2 b 2 7");

    site.sql(
        "CREATE TABLE new (id INTEGER PRIMARY KEY, v TEXT NOT NULL, n INTEGER);
         INSERT INTO new SELECT id, v, n FROM d.t; DROP TABLE d.t; ALTER TABLE new RENAME TO d.t",
    )?;
    site.replica.start(&[])?;
    site.replica.wait_for("v TEXT NOT NULL")?;
    site.replica.wait_for_repairs(site.source.last_commit())?;
    assert_eq!(site.sql("SELECT * FROM d.t")?, "1 a 1 5 2 b 2 5");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_rename_from_outside_the_filter_replaces_rows_only_on_request() -> Result<()> {
    let mut site = Site::start(None, &[])?;
    site.replicate(
        "CREATE TABLE d._t_gho (id INT PRIMARY KEY); INSERT INTO d._t_gho VALUES (1);
         RENAME TABLE d.t TO d._t_del, d._t_gho TO d.t",
    )?;
    site.replica.wait_for("-table d.t` replaces its rows")?;
    expect_all(
        &site.replica.log(),
        &["a RENAME has brought it from outside", "only with -repair", "not save the old"],
    )?;
    assert_eq!(site.sql("SELECT id FROM d.t")?, "1 2");
    site.replica.ctl("copy-table -table d.t", 0)?;
    assert_eq!(site.sql("SELECT * FROM d.t")?, "1");
    Ok(())
}
