//! Copies, comparisons and repairs. The tests in this file read a source that nobody writes: a
//! MariaDB with the rows of the capture `types`. Tests with writes use [`binlog_e2e::StandIn`].

mod compare;
mod first_copy;
mod own_parts;
mod planning;
mod repair;
mod set_aside;
mod stand_in;
mod swap;
mod taken_name;

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_e2e::{System, program, with_row_ids};
use binlog_testkit::{Mariadb, Replica, SqlClient, SqlServer, TidbSnapshots, wait_until};
use binlog_types::Ts;

use crate::support::last_commit_ts;
use crate::table_copy::{live_server, replayed};

const PATIENCE: Duration = Duration::from_secs(60);
/// One table with a key, and one without.
pub(crate) const TWO_TABLES: &str = "~^(ints|nopk)$";

pub(crate) struct Source {
    pub(crate) system: System,
    pub(crate) tidb: SqlServer,
    pub(crate) url: String,
}

impl Source {
    pub(crate) async fn start() -> Result<Self> {
        let system = replayed("types").await;
        let present = Ts::new(last_commit_ts("types"));
        let tidb = live_server(&system, present, &[TidbSnapshots::VERSION]);
        tidb.sql(&format!(
            "CREATE TABLE mysql.tidb_ddl_job (job_meta BLOB);
             CREATE TABLE mysql.tidb SELECT 'cluster_id' VARIABLE_NAME, '{}' VARIABLE_VALUE",
            system.cluster.cluster_id()
        ))?;
        let port = TidbSnapshots { moments: &[(Ts::MAX, &tidb)], present, safe_point: Ts::ZERO }
            .serve_with(|_, sql| with_row_ids(sql))?;
        Ok(Source { system, tidb, url: format!("mysql://reader@127.0.0.1:{port}") })
    }

    pub(crate) fn replica(&self, server: Option<SqlClient>, tables: &str) -> Result<Replica> {
        let mut replica =
            Replica::new(&program("drainer"), &self.system.cluster.url(), &self.url, server)?;
        replica.syncer +=
            &format!("replicate-do-table = [{{ db-name = 'types', tbl-name = '{tables}' }}]\n");
        Ok(replica)
    }

    pub(crate) fn holds_gc(&self) -> bool {
        self.system
            .cluster
            .service_safe_points()
            .keys()
            .any(|service| service.starts_with("drainer-"))
    }
}

/// What a drainer exports that compares its tables regularly.
pub(crate) async fn metrics_after_a_comparison() -> Result<String> {
    let source = Source::start().await?;
    let mut replica = source.replica(None, TWO_TABLES)?;
    replica.start(&["-copy", "-compare-every=24h"])?;
    replica.ctl("compare", 0)?;
    replica.http("GET", "/metrics")
}

fn expect_all(text: &str, parts: &[&str]) -> Result<()> {
    parts.iter().try_for_each(|part| {
        ensure!(text.contains(part), "no {part:?} in:\n{text}");
        Ok(())
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_table_that_differs_is_found_and_copied_with_all_that_belongs_to_it() -> Result<()> {
    let source = Source::start().await?;
    for server in SqlServer::both()? {
        let mut replica = source.replica(Some(*server), TWO_TABLES)?;
        replica.start(&["-copy"])?;
        expect_all(
            &replica.ctl("compare", 0)?,
            &["types.ints: equal as of", "types.nopk: equal as of"],
        )?;
        expect_all(&replica.http("GET", "/")?, &["types.ints", "equal as of"])?;
        expect_all(
            &replica.http("GET", "/metrics")?,
            &["binlog_drainer_table_equal_timestamp_seconds{"],
        )?;
        let rows = server.dump(&["types"])?;
        server.sql(
            "USE types; UPDATE ints SET id = -4711 ORDER BY id LIMIT 1; INSERT INTO nopk SELECT * \
             FROM nopk LIMIT 1;
             CREATE DATABASE own; CREATE TABLE own.parent (id BIGINT PRIMARY KEY); SET \
             foreign_key_checks = 0;
             CREATE TABLE own.child (id BIGINT PRIMARY KEY, FOREIGN KEY (id) REFERENCES types.ints \
             (id) ON DELETE CASCADE);
             ALTER TABLE ints ADD KEY own_index (id), ADD FOREIGN KEY (id) REFERENCES own.parent \
             (id);
             CREATE TRIGGER noted AFTER INSERT ON ints FOR EACH ROW INSERT INTO own.parent VALUES \
             (NEW.id);
             CREATE USER analyst; GRANT SELECT ON ints TO analyst",
        )?;
        let belongings = "SHOW CREATE TABLE types.ints; SHOW CREATE TABLE own.child; SHOW GRANTS \
            FOR analyst; SELECT * FROM own.parent;
                          SELECT event_object_table, sql_mode FROM information_schema.triggers \
                          WHERE trigger_name = 'noted'";
        let before = server.sql(belongings)?;
        expect_all(
            &replica.ctl("compare", 3)?,
            &["missing: id = ", "extra: id = -4711", "types.nopk: differs"],
        )?;
        ensure!(
            !replica.http("GET", "/status")?.contains("id = -4711"),
            "the open status has a key"
        );

        let mut reader = Command::new("mariadb");
        reader.args(["--no-defaults", "-h127.0.0.1", "-uroot", &format!("-P{}", server.port())]);
        let mut reader = reader.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        writeln!(
            reader.stdin.as_ref().unwrap(),
            "BEGIN; SELECT * FROM types.ints; SELECT GET_LOCK('reads', 0);"
        )?;
        ensure!(
            wait_until(PATIENCE, || server.sql("SELECT IS_FREE_LOCK('reads')").unwrap() == "0\n")
        );
        replica.http("PUT", "/copy/types.ints")?;
        expect_all(&replica.ctl("copy-table -table TYPES.ints", 1)?, &["is being copied already"])?;
        let renames =
            "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'RENAME%'";
        ensure!(
            wait_until(PATIENCE, || server.sql(renames).unwrap() == "1\n"),
            "{}",
            replica.log()
        );
        // The server may still do the RENAME. The keys and the trigger are then left to the next
        // run.
        replica.kill9();
        reader.wait()?;
        replica.start(&["-copy", "-repair"])?;
        replica.wait_for_repairs(Ts::ZERO)?;
        assert_eq!(server.sql(belongings)?, before);
        assert_eq!(server.dump(&["types"])?, rows);
        ensure!(wait_until(PATIENCE, || !source.holds_gc()), "GC is still held");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_wider_filter_and_a_new_route_bring_their_tables() -> Result<()> {
    let source = Source::start().await?;
    let mut replica = source.replica(None, "~^(bits|fixed|floats|jsons|strs|times|we.*)$")?;
    replica.start(&["-copy", "-compare-every=24h"])?;
    replica.wait_for_status(|status| status["Tables"][6]["equal_as_of"].is_u64())?;
    replica.syncer = replica.syncer.replace("bits|", "bits|nopk|")
        + "route = [{ source = { schema = 'types', table = 'bits' }, target = { schema = 'other', \
           table = 'flags' } }]";
    replica.start(&["-copy"])?;
    replica.wait_for_repairs(Ts::ZERO)?;
    expect_all(
        &replica.log(),
        &["in doubt: other.flags", "in doubt: types.nopk", "the copy has replaced the table"],
    )?;
    assert_eq!(replica.ctl("compare", 0)?.lines().count(), 8);
    expect_all(&replica.ctl("compare -table types.ints", 1)?, &["filter leaves it out"])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_first_copy_refuses_what_is_wrong_and_outlasts_a_full_destination_and_gc() -> Result<()> {
    let source = Source::start().await?;
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server), TWO_TABLES)?;
    let other_cluster = "UPDATE mysql.tidb SET VARIABLE_VALUE = REVERSE(VARIABLE_VALUE)";
    source.tidb.sql(other_cluster)?;
    replica.expect_refusal(&["-copy"], "is no TiDB of cluster")?;
    source.tidb.sql(other_cluster)?;

    source.system.restore(&server, last_commit_ts("types"))?;
    let rows = server.dump(&["types"])?;
    server.sql("CREATE USER writer@'127.0.0.1'")?;
    replica.syncer = replica.syncer.replace("'root'", "'writer'");
    replica.expect_refusal(&["-copy"], "Run in the downstream: GRANT")?;
    let log = replica.log();
    server.sql(&log[log.find("GRANT").unwrap()..log.rfind(';').unwrap()])?;
    replica.expect_refusal(&["-copy"], "have rows in the downstream: types.ints, types.nopk.")?;

    server.sql(
        "USE types; TRUNCATE ints; TRUNCATE nopk;
         CREATE TRIGGER no_room BEFORE INSERT ON ints FOR EACH ROW SIGNAL SQLSTATE 'HY000' SET \
         MYSQL_ERRNO = 1114",
    )?;
    replica.launch(&["-copy"])?;
    replica.wait_for("the initial load is waiting")?;
    ensure!(source.holds_gc());
    replica.expect_refusal(&[], "Continue it with -source and -copy")?;
    server.sql("DROP TRIGGER types.no_room")?;
    source.system.cluster.expire_service_safe_points();
    source.system.cluster.set_gc_safe_point(source.system.cluster.now());
    replica.start(&["-copy"])?;
    expect_all(&replica.log(), &["GC has passed the snapshot"])?;
    assert_eq!(server.dump(&["types"])?, rows);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn after_a_restore_only_an_order_copies_what_differs_on_purpose() -> Result<()> {
    let source = Source::start().await?;
    let server = Mariadb::start()?;
    source.system.restore(&server, last_commit_ts("types"))?;
    let mut replica = source.replica(Some(*server), TWO_TABLES)?;
    replica.start(&["-initial-commit-ts=-1"])?;
    expect_all(&replica.log(), &["starting at the present"])?;
    replica = source.replica(Some(*server), TWO_TABLES)?;
    server.sql(
        "DROP DATABASE tidb_binlog; USE types; DELETE FROM ints; DELETE FROM nopk; ALTER TABLE \
         ints ADD own INT",
    )?;
    replica.syncer += "binlog-filter-rule.keep.ignore-event = ['delete']
        table-migrate-rule = [{ source = { schema = 'types', table = 'nopk' }, binlog-filter-rule \
        = ['keep'] }]";
    replica.start(&["-repair"])?;
    expect_all(&replica.log(), &["starting where the restore into the downstream has ended"])?;
    expect_all(
        &replica.ctl("compare -table types.nopk,types.ints", 3)?,
        &["on purpose: an event rule", "types.ints: differed, "],
    )?;
    // Repaired rows have left the column alone. Without a key, only a copy can mend the table.
    server.sql("USE types; TRUNCATE ints; ALTER TABLE ints MODIFY id BIGINT, DROP PRIMARY KEY")?;
    replica.ctl("compare -table types.ints", 3)?;
    replica.wait_for("a copy would lose the downstream's column own")?;
    assert_eq!(server.sql("SELECT own FROM types.ints; SELECT 1 FROM types.nopk")?, "");
    replica.ctl("copy-table -table types.nopk,types.ints", 0)?;
    replica.ctl("compare -table types.nopk,types.ints", 0).map(drop)
}
/// Whether the drainer's status gives this reason why the replica is not consistent.
fn has_exception(status: &serde_json::Value, name: &str) -> bool {
    status["ConsistencyExceptions"].as_array().is_some_and(|names| names.contains(&name.into()))
}
