//! What ends a moment, what a position waits for, and how queries reach the source.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::raw_client::RawClient;
use binlog_e2e::{System, program};
use binlog_testkit::{BinlogServer, wait_until};

use super::setup::Port;

/// With the empty transaction that begins a binlog, these make four GTIDs.
pub(super) const COUNTER: &str = "CREATE DATABASE d;
    CREATE TABLE d.counter (id INT PRIMARY KEY, n INT); INSERT INTO d.counter VALUES (1, 0)";
pub(super) const COUNT_UP: &str = "UPDATE d.counter SET n = n + 1";
pub(super) const READ: &str = "SELECT n FROM d.counter";
const PATIENCE: Duration = Duration::from_secs(60);

/// Takes a text that ends with a GTID set.
pub(super) fn count_in_position(text: &str) -> Result<u64> {
    Ok(text.rsplit('-').next().context("no GTIDs")?.parse::<u64>()? - 4)
}

/// Counts the updates that a client of the binlog gets now.
pub(super) fn count_in_binlog(port: &Port) -> Result<u64> {
    const DUMP_WITHOUT_WAITING: [u8; 11] = [0x12, 4, 0, 0, 0, 1, 0, 0, 0, 0, 0];
    const UPDATE_ROWS: u8 = 31;
    let mut client = port.connect()?;
    client.sql("SET @source_binlog_checksum = 'CRC32'")?;
    client.send_command(&DUMP_WITHOUT_WAITING)?;
    let mut count = 0;
    while let [0, _, _, _, _, kind, ..] = client.read_packet()?[..] {
        count += u64::from(kind == UPDATE_ROWS);
    }
    Ok(count)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn one_connection_serves_for_long() -> Result<()> {
    let ignored = "ignore-table = [{ db-name = 'd', tbl-name = 'draft' }]";
    let port = Port::with_settings(ignored, COUNTER, &["-mysql-keep-serving"])?;
    let client = &mut port.connect()?;
    debezium_keeps_its_moment(&port, client)?;
    savepoints_keep_the_snapshot(&port, client)?;
    new_definitions_show(&port, client)?;
    queries_obey_the_session(&port, client)?;
    a_ddl_concerns_only_its_table(&port, client)?;
    ensure!(wait_until(PATIENCE, || !port.source.holds_gc()), "an idle session holds GC");
    a_second_lock_is_told_of_the_first(&port, client)?;
    a_halt_fixes_the_definitions(&port, client)
}

fn a_second_lock_is_told_of_the_first(port: &Port, client: &mut RawClient) -> Result<()> {
    const LOCK: &str = "FLUSH TABLES WITH READ LOCK; SHOW WARNINGS";
    assert_eq!(client.sql(LOCK)?, "");
    let warning = port.connect()?.sql(&format!("{LOCK}; UNLOCK TABLES"))?;
    ensure!(warning.contains("another connection has a read lock"), warning);
    client.sql("UNLOCK TABLES; SET autocommit = 1").map(drop)
}

fn a_halt_fixes_the_definitions(port: &Port, client: &mut RawClient) -> Result<()> {
    port.source.sql(
        "CREATE TABLE d.draft (id INT PRIMARY KEY); INSERT INTO d.draft VALUES (1);
         RENAME TABLE d.draft TO d.doubted; ALTER TABLE d.counter ADD later INT",
    )?;
    ensure!(client.sql("SHOW MASTER STATUS; SHOW WARNINGS")?.contains("in doubt"));
    assert_eq!(client.sql("SHOW TABLES; SELECT * FROM counter")?, "counter\nt\n1\t4");
    assert_eq!(client.sql("DESCRIBE counter")?.lines().count(), 2);

    begin_ddl_on_t(port)?;
    ensure!(client.refusal("FLUSH TABLES WITH READ LOCK")?.message.contains("in doubt"));

    ensure!(wait_until(PATIENCE, || !port.source.holds_gc()));
    let now = port.source.now();
    port.source.cluster().set_gc_safe_point(now);
    assert_eq!(client.sql("DESCRIBE counter")?.lines().count(), 3);
    ensure!(client.refusal(READ)?.message.contains("GC has passed"));
    Ok(())
}

fn begin_ddl_on_t(port: &Port) -> Result<()> {
    let job = r#"{"id": 1, "type": 5, "state": 1, "table_id": -1, "table_name": "t"}"#;
    port.source.client().sql(&format!("INSERT INTO mysql.tidb_ddl_job VALUES ('{job}')")).map(drop)
}

fn debezium_keeps_its_moment(port: &Port, client: &mut RawClient) -> Result<()> {
    client.sql("SET autocommit = 0; FLUSH TABLES WITH READ LOCK")?;
    port.source.sql(COUNT_UP)?;
    assert_eq!(count_in_position(&client.sql("SHOW MASTER STATUS")?)?, 0);
    client.sql("UNLOCK TABLES; USE d; COMMIT; SHOW TABLE STATUS; USE d; COMMIT")?;
    assert_eq!(client.sql(&format!("{READ}; {READ}; COMMIT; {READ}"))?, "0\n0\n1");
    client.sql("SET autocommit = 1").map(drop)
}

fn savepoints_keep_the_snapshot(port: &Port, client: &mut RawClient) -> Result<()> {
    client.sql(&format!("BEGIN; SAVEPOINT a; {READ}; SAVEPOINT b"))?;
    port.source.sql(COUNT_UP)?;
    assert_eq!(client.sql(&format!("ROLLBACK TO A; ROLLBACK TO a; {READ}"))?, "1");
    assert_eq!(client.refusal("RELEASE SAVEPOINT b")?.code, 1305);
    assert_eq!(client.sql("SHOW WARNINGS")?, "Error\t1305\tSAVEPOINT b does not exist");
    let once = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED";
    assert_eq!(client.refusal(once)?.code, 1568);
    assert_eq!(client.sql(&format!("COMMIT; {once}; BEGIN; {READ}"))?, "2");
    port.source.sql(COUNT_UP)?;
    assert_eq!(client.sql(&format!("{READ}; BEGIN; {READ}"))?, "3\n3");
    port.source.sql(COUNT_UP)?;
    assert_eq!(client.sql(&format!("{READ}; COMMIT"))?, "3");
    assert_eq!(count_in_position(&client.sql("SHOW VARIABLES LIKE 'gtid%uted'")?)?, 4);
    Ok(())
}

fn new_definitions_show(port: &Port, client: &mut RawClient) -> Result<()> {
    client.sql("SET autocommit = 0; SHOW TABLES")?;
    for sql in ["DESCRIBE d.t", "LOCK TABLES d.t READ"] {
        assert_eq!(client.refusal(sql)?.code, 1146);
    }
    port.source.sql("CREATE TABLE d.t (id INT PRIMARY KEY)")?;
    assert_eq!(client.sql("DESCRIBE d.t")?.lines().count(), 1);
    port.source.sql("ALTER TABLE d.t ADD at TIMESTAMP NULL")?;
    assert_eq!(client.sql("DESCRIBE d.t; SET autocommit = 1")?.lines().count(), 2);
    Ok(())
}

fn queries_obey_the_session(port: &Port, client: &mut RawClient) -> Result<()> {
    port.source.sql("INSERT INTO d.t VALUES (1, '2026-01-02 03:00:00'), (2, NULL), (3, NULL)")?;
    client.sql("SET time_zone = '+02:00', sql_select_limit = 1")?;
    assert_eq!(client.sql("SELECT at FROM t ORDER BY id")?, "2026-01-02 05:00:00");
    assert_eq!(client.sql("SELECT id FROM t ORDER BY id LIMIT 2")?, "1\n2");
    assert_eq!(client.sql("(SELECT id FROM t ORDER BY id LIMIT 2)")?, "1\n2");
    assert_eq!(client.sql("SHOW TABLES")?, "counter");
    assert_eq!(client.refusal("SELECT (SELECT id FROM t)")?.code, 1242);
    assert_eq!(client.refusal("SET @n = (SELECT COUNT(*) FROM t)")?.code, 1235);
    assert_eq!(client.sql("SHOW TABLE STATUS LIKE 't'")?.split('\t').nth(4), Some("3"));
    assert_eq!(client.sql("EXPLAIN SELECT id FROM t")?.split('\t').nth(9), Some("3"));
    client.sql("SET sql_select_limit = DEFAULT").map(drop)
}

fn a_ddl_concerns_only_its_table(port: &Port, client: &mut RawClient) -> Result<()> {
    begin_ddl_on_t(port)?;
    client.sql(&format!("SHOW MASTER STATUS; SHOW TABLES; BEGIN; {READ}"))?;
    assert_eq!(client.refusal("SELECT * FROM t")?.code, 1412);
    client.sql("ROLLBACK; SET max_execution_time = 200")?;
    assert_eq!(client.refusal("SELECT * FROM t")?.code, 3024, "it must wait");
    client.sql("SET max_execution_time = 0, autocommit = 0; SHOW MASTER STATUS")?;
    port.source.client().sql("DELETE FROM mysql.tidb_ddl_job")?;
    assert_eq!(client.sql("SELECT COUNT(*) FROM t; COMMIT")?, "3");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn idle_and_stalled_clients_lose_their_holds_and_learn_of_it() -> Result<()> {
    let port = Port::start(COUNTER, &["-mysql-max-snapshot-age=2s"])?;
    let (mut holder, mut worker) = (port.connect()?, port.connect()?);
    let mut in_transaction = port.connect()?;
    let mut stalled = port.connect()?;
    let large = ["REPEAT('x', 1000000)"; 12].join(", ");
    stalled.send_command(format!("\x03SELECT {large} FROM d.counter").as_bytes())?;
    // On a busy machine, the age may pass even within these statements.
    ensure!(wait_until(PATIENCE, || {
        in_transaction.sql(&format!("BEGIN; {READ}")).is_ok()
            && holder.sql("UNLOCK TABLES; FLUSH TABLES WITH READ LOCK").is_ok()
            && worker.sql(READ).is_ok()
            && holder.sql(READ).is_ok()
    }));
    port.source.sql(COUNT_UP)?;

    // A snapshot under the lock does not expire with it. A busy machine only makes it seem older.
    std::thread::sleep(Duration::from_millis(500));
    let began_at = Instant::now();
    let mut late = port.connect()?;
    late.sql("BEGIN")?;
    ensure!(wait_until(PATIENCE, || late.sql(READ).is_err()));
    ensure!(began_at.elapsed() >= Duration::from_secs(2));

    ensure!(wait_until(PATIENCE, || !port.source.holds_gc()));
    ensure!(wait_until(PATIENCE, || count_in_binlog(&port).is_ok_and(|count| count == 1)));

    let expect_expiry = |client: &mut RawClient, sql| {
        ensure!(client.refusal(sql)?.message.contains("-mysql-max-snapshot-age"), "{sql}");
        Ok(())
    };
    for sql in [READ, "SHOW MASTER STATUS", "SHOW TABLES FROM d", READ] {
        expect_expiry(&mut holder, sql)?;
        expect_expiry(&mut in_transaction, sql)?;
    }
    expect_expiry(&mut worker, READ)?;
    expect_expiry(&mut holder, "UNLOCK TABLES")?;
    in_transaction.sql("ROLLBACK")?;
    for mut client in [holder, worker, in_transaction] {
        ensure!(wait_until(PATIENCE, || client.sql(READ).is_ok_and(|count| count == "1")));
    }
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_position_needs_the_pumps_and_is_never_stale_in_silence() -> Result<()> {
    let mut system = System::start("seed", 0)?;
    // Only a request of the drainer makes this pump advance.
    system.pump_flags = vec!["-fake-binlog-interval=3600".to_owned()];
    system.add_pump()?;
    system.wait_for_pump_output(0, "pump is online")?;
    let start = |flag| {
        let mut server = BinlogServer::new(&program("drainer"), &system.cluster.url(), "")?;
        server.start(&["-initial-commit-ts=0", flag])?;
        let mut client = RawClient::connect(server.port, "repl", "secret")?;
        let is_fresh = |answer: String| !answer.contains("Warning");
        let ask = || client.sql("SHOW MASTER STATUS; SHOW WARNINGS").is_ok_and(is_fresh);
        ensure!(wait_until(PATIENCE, ask), "the pump has not been hastened");
        Ok((server, client))
    };
    let (_first, mut strict) = start("-mysql-max-snapshot-age=3s")?;
    let (second, mut lenient) = start("-mysql-stale-positions")?;
    system.kill_pump(0);
    let stale = std::thread::spawn(move || lenient.sql("SHOW MASTER STATUS; SHOW WARNINGS"));
    let mut lister = RawClient::connect(second.port, "repl", "secret")?;
    let files = std::thread::spawn(move || lister.sql("SHOW BINARY LOGS; SHOW WARNINGS"));
    strict.sql("USE any; SHOW VARIABLES; SELECT @@server_uuid, @@gtid_purged")?;
    assert_eq!(strict.refusal("SELECT @@gtid_executed")?.code, 1105);
    let files = files.join().unwrap()?;
    ensure!(files.starts_with("tidb-bin.") && files.contains("not reached the present"), files);
    let stale = stale.join().unwrap()?;
    ensure!(stale.starts_with("tidb-bin.") && stale.contains("is missing the commits"), stale);
    Ok(())
}
