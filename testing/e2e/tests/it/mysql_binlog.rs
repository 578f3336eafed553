//! MySQL and its programs read the binlog of captured traffic. The live tests have snapshots under
//! writes.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use binlog_e2e::{System, program};
use binlog_testkit::{
    Authority, BinlogServer, Comparison, Follower, Replayer, SqlServer, assert_same, fixtures,
};
use binlog_types::Ts;

use crate::captures::compared;
use crate::support::{dump, last_commit_ts, schemas};
use crate::table_copy::replayed;
use crate::upkeep::Source;

const FROM_ZERO: &str = "-initial-commit-ts=0";

fn server(system: &System) -> Result<BinlogServer> {
    BinlogServer::new(&program("drainer"), &system.cluster.url(), "")
}

fn expect_end(fixture: &str, mysql: &SqlServer) -> Result<()> {
    let expected = fixtures::contents(fixture, "end")?;
    let found = dump(mysql, &schemas(fixture));
    assert_same(&compared(expected), &compared(found), &Comparison::by_types_in(mysql)?);
    Ok(())
}

fn expect_error(result: Result<impl std::fmt::Debug>, part: &str) {
    let error = format!("{:#}", result.unwrap_err());
    assert!(error.contains(part), "no {part:?} in {error}");
}

/// The first drainer and the replica are killed. Then the replica moves to a second drainer, which
/// has other files.
async fn follow(fixture: &str, pumps: usize) -> Result<()> {
    const PARTS: usize = 6;
    let system = System::start(fixture, pumps)?;
    let mut replica = BinlogServer::mysql()?;
    let mut first = server(&system)?;
    let mut second = server(&system)?;
    let replayer = Replayer::fixture(fixture, &system.hosts())?;
    first.lead(&replica)?;
    for part in 0..PARTS {
        first.start(&[FROM_ZERO, "-mysql-file-size=16KiB"])?;
        replayer
            .run(
                replayer.len() * part / PARTS..replayer.len() * (part + 1) / PARTS,
                Some(&system.cluster),
            )
            .await?;
        tokio::time::sleep(std::time::Duration::from_millis(rand::random_range(0..1500))).await;
        if part == 2 {
            replica.kill9();
            replica.restart()?;
        } else if part == 4 {
            ensure!(
                binlog_testkit::wait_until(std::time::Duration::from_secs(60), || replica
                    .sql("SELECT @@gtid_executed")
                    .unwrap()
                    != "\n"),
                "{}",
                replica.sql("SHOW REPLICA STATUS")?
            );
            second.start(&[FROM_ZERO])?;
            second.lead(&replica)?;
        }
    }
    let end = Ts::new(last_commit_ts(fixture));
    second.wait_for(&replica, end)?;
    assert_eq!(first.gtids_after(end)?, second.gtids_after(end)?);
    expect_end(fixture, &replica)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_replica_follows_all_types() -> Result<()> {
    follow("types", 1).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_replica_follows_ddl() -> Result<()> {
    follow("ddl", 1).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_replica_follows_transactions() -> Result<()> {
    follow("txn", 3).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn mysqlbinlog_reads_the_files_and_finds_their_places() -> Result<()> {
    let system = replayed("types").await;
    let mysql = BinlogServer::mysql()?;
    let mut server = server(&system)?;
    server.start(&[FROM_ZERO, "-mysql-file-size=16KiB"])?;
    server.gtids_after(Ts::new(last_commit_ts("types")))?;
    let files: Vec<String> = server
        .sql("SHOW BINARY LOGS")?
        .lines()
        .filter_map(|line| Some(server.dir().join(line.split('\t').next()?).display().to_string()))
        .collect();
    let read = |flags: &[&str]| {
        server.run(
            "mysqlbinlog",
            &[flags, &Vec::from_iter(files.iter().map(String::as_str))].concat(),
        )
    };
    ensure!(
        read(&["--verify-binlog-checksum", "--print-table-metadata"])?
            .contains("# Primary Key(id)")
    );

    let middle = fixtures::points("types")?["mid"].tso;
    let found = server.drainer.ctl(&format!("locate -at {middle}"), 0)?;
    let field = |name: &str| found.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    for place in ["gtid: ", "position: "].map(field) {
        assert_eq!(server.drainer.ctl(&format!("locate -at {place}"), 0)?, found);
    }
    mysql.run_script(&read(&["--include-gtids", field("gtid_executed: ")])?)?;
    assert_same(
        &fixtures::contents("types", "mid")?,
        &dump(&mysql, &schemas("types")),
        &Comparison::by_types_in(&mysql)?,
    );
    let (file, offset) = field("position: ").split_once(':').unwrap();
    mysql.run_script(
        &server.run("mysqlbinlog", &["-R", "--to-last-log", "--start-position", offset, file])?,
    )?;
    expect_end("types", &mysql)?;

    expect_error(server.run("mysqlbinlog", &["-R", "--start-position=5", file]), "no intact event");
    std::fs::remove_file(&files[0])?;
    expect_error(
        server.run("mysqlbinlog", &["-R", "tidb-bin.000001"]),
        "Could not find first log file",
    );
    mysql.sql("RESET BINARY LOGS AND GTIDS")?;
    server.lead(&mysql)?;
    expect_error(server.wait_for(&mysql, middle), "error 1236");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn only_the_account_gets_in_and_it_only_reads() -> Result<()> {
    let system = System::start("seed", 1)?;
    let authority = Authority::new("test")?;
    let mut server = server(&system)?;
    let syncer = server.drainer.syncer.clone();
    server.drainer.syncer = syncer.replace("secret", "");
    server.drainer.expect_refusal(&["-mysql-addr=127.0.0.1:0"], "set user and password")?;
    server.drainer.syncer.clone_from(&syncer);
    server.start(&[])?;
    let _silent = (0..250)
        .map(|_| TcpStream::connect(("127.0.0.1", server.port)))
        .collect::<Result<Vec<_>, _>>()?;
    for flag in ["-pwrong", "-uroot", "--password="] {
        expect_error(server.run("mysql", &[flag, "-e", "SELECT 1"]), "ERROR 1045");
    }
    for (password, rows) in [("-psecret", "ROW\n"), ("-pwrong", "")] {
        let flags = [
            "--no-defaults",
            "-h127.0.0.1",
            "-urepl",
            "--default-auth=mysql_native_password",
            "-NBe",
            "SELECT @@binlog_format",
        ];
        let output = Command::new("mariadb")
            .args(flags)
            .args([password, &format!("-P{}", server.port)])
            .output()?;
        assert_eq!(output.stdout, rows.as_bytes(), "{output:?}");
    }
    for (sql, why) in [
        ("DELETE FROM d.t", "read-only"),
        ("/*! SET tidb_snapshot = '' */", "does not support the variable tidb_snapshot"),
        ("SHOW DATABASES", "needs -source"),
    ] {
        expect_error(server.sql(sql), why);
    }
    let files = authority.issue("server", "drainer")?;
    let ca = authority.ca();
    server.drainer.syncer += &format!(
        "to.security = {{ ssl-ca = {ca:?}, ssl-cert = {:?}, ssl-key = {:?} }}",
        files.cert, files.key
    );
    server.start(&[])?;
    expect_error(
        server.run("mysql", &["--ssl-mode=DISABLED", "-e", "SELECT 1"]),
        "only connections with TLS",
    );
    let status = server.run(
        "mysql",
        &[
            "--ssl-mode=VERIFY_CA",
            &format!("--ssl-ca={}", ca.display()),
            "-e",
            "SHOW BINARY LOG STATUS",
        ],
    )?;
    ensure!(status.contains("tidb-bin.000001"), "{status}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn other_transactions_have_another_uuid() -> Result<()> {
    let system = replayed("seed").await;
    let end = Ts::new(last_commit_ts("seed"));
    let started = |syncer: &str, start: &str| {
        let mut server = server(&system)?;
        server.drainer.syncer += syncer;
        server.start(&[start])?;
        server.gtids_after(end).map(|gtids| (server, gtids))
    };
    let (mut whole, all) = started("", FROM_ZERO)?;
    let uuid = all.split(':').next().unwrap();
    let filter = "replicate-do-db = ['test234']";
    for (syncer, start) in [(filter, FROM_ZERO), ("", "-initial-commit-ts=2")] {
        ensure!(!started(syncer, start)?.1.contains(uuid));
    }
    let delete = whole
        .drainer
        .ctl(&format!("locate -at {}", fixtures::points("seed")?["before_drop"].tso), 0)?;
    let (skipping, gtids) = started(
        &format!("ignore-txn-commit-ts = [{}]", delete.split_whitespace().nth(1).unwrap()),
        FROM_ZERO,
    )?;
    ensure!(gtids.starts_with(uuid) && gtids.split(',').count() == 2, "{gtids}");
    let flags =
        ["--read-from-remote-source=BINLOG-DUMP-GTIDS", "--exclude-gtids", &all, "tidb-bin.000001"];
    expect_error(skipping.run("mysqlbinlog", &flags), "has left out changes");
    whole.drainer.syncer += filter;
    whole.drainer.expect_refusal(&[], "Give it new directories")
}

/// Serves three tables of `types`, as the database `shop`.
fn server_of(source: &Source) -> Result<BinlogServer> {
    let mut server =
        BinlogServer::new(&program("drainer"), &source.system.cluster.url(), &source.url)?;
    server.drainer.syncer += "route = [{ source.schema = 'types', target.schema = 'shop' }]
        replicate-do-table = [{ db-name = 'types', tbl-name = '~^(ints|bits|fixed)$' }]";
    server.start(&[FROM_ZERO])?;
    server.gtids_after(source.system.cluster.now()).map(|_| server)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_dump_has_the_selected_tables_and_their_gtids() -> Result<()> {
    let source = Source::start().await?;
    let mysql = BinlogServer::mysql()?;
    let server = server_of(&source)?;
    mysql.run_script(&server.run(
        "mysqldump",
        &["--single-transaction", "--source-data=2", "--hex-blob", "--all-databases"],
    )?)?;
    assert_eq!(mysql.sql("SELECT @@gtid_executed")?.trim(), server.sql("SELECT @@gtid_executed")?);
    assert_eq!(mysql.sql("SHOW TABLES FROM shop")?, "bits\nfixed\nints\n");
    assert_eq!(
        mysql.sql("SELECT * FROM shop.fixed")?,
        source.tidb.sql("SELECT * FROM types.fixed")?
    );
    let mut session = binlog_testkit::mysql_client("mysql", server.port);
    let mut session = session.arg("-NBn").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    writeln!(
        session.stdin.as_ref().unwrap(),
        "SET autocommit = 0; SHOW MASTER STATUS; COMMIT; SELECT 'done';"
    )?;
    BufReader::new(session.stdout.as_mut().unwrap()).lines().nth(1).unwrap()?;
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    ensure!(source.holds_gc(), "a COMMIT has ended the moment that the client was told");
    session.wait()?;
    for (table, why) in [
        ("shop.nopk", "doesn't exist"),
        ("types.ints", "Unknown database"),
        ("mysql.user", "doesn't exist"),
    ] {
        expect_error(server.sql(&format!("SELECT * FROM {table}")), why);
    }
    ensure!(binlog_testkit::wait_until(std::time::Duration::from_secs(60), || !source.holds_gc()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the clients that ./dev test --long installs"]
async fn debezium_and_python_get_all_rows() -> Result<()> {
    let source = Source::start().await?;
    let server = server_of(&source)?;
    Follower::python(server.port)?.expect(&source.tidb, "types.ints", &["id"])?;
    Follower::debezium(server.port)?.expect(&source.tidb, "types.ints", &["id"])
}
