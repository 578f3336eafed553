//! Another history, a doubt and a gap reach the clients as error 1236.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_cluster::{ImportTask, Registry};
use binlog_e2e::raw_client::{RawClient, Refusal};
use binlog_e2e::{System, program};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{BinlogServer, Replayer, ServerKind, SqlServer, wait_until};
use binlog_types::{TlsConfig, Ts};
use prost::Message as _;

use super::setup::Port;

const PATIENCE: Duration = Duration::from_secs(120);
const KEEP_SERVING: &str = "-mysql-keep-serving";
const SHOP: &str = "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY);";
const XID: u8 = 16;
const HEARTBEAT: u8 = 27;

/// A client that reads the binlog from its start, and waits at its end.
struct Stream(RawClient);

impl Stream {
    fn open(server: &BinlogServer) -> Result<Self> {
        const FROM_THE_START: [u8; 11] = [0x12, 4, 0, 0, 0, 0, 0, 77, 0, 0, 0];
        let mut client = RawClient::connect(server.port, "repl", "secret")?;
        client.sql("SET @source_binlog_checksum = 'CRC32', @source_heartbeat_period = 1")?;
        client.send_command(&FROM_THE_START)?;
        Ok(Stream(client))
    }

    /// Reads up to the next heartbeat, and adds the commit_ts of each transaction.
    fn read(&mut self, commits: &mut Vec<u64>) -> Result<()> {
        loop {
            let packet = self.0.read_packet()?;
            match packet[5] {
                HEARTBEAT => return Ok(()),
                XID => commits.push(u64::from_le_bytes(packet[20..28].try_into()?)),
                _ => {}
            }
        }
    }

    /// Reads up to error 1236, and returns its text.
    fn read_to_halt(mut self, commits: &mut Vec<u64>) -> Result<String> {
        let error = (0..12_000).find_map(|_| self.read(commits).err()).context("no halt")?;
        let refusal: Refusal = error.downcast()?;
        assert_eq!(refusal.code, 1236, "{refusal}");
        Ok(refusal.message)
    }
}

/// Where a client continues.
struct Place {
    file: String,
    offset: String,
    gtids: String,
}

impl Place {
    fn at_end_of(server: &BinlogServer) -> Result<Self> {
        let status = server.sql("SHOW MASTER STATUS")?;
        let field = |index| status.split('\t').nth(index).unwrap_or_default().to_owned();
        Ok(Place { file: field(0), offset: field(1), gtids: field(4) })
    }

    fn read_by_position(&self, server: &BinlogServer) -> Result<String> {
        server.run("mysqlbinlog", &["-R", "--start-position", &self.offset, &self.file])
    }
}

fn read_by_gtids(server: &BinlogServer, gtids: &str) -> Result<String> {
    let by_gtids = "--read-from-remote-source=BINLOG-DUMP-GTIDS";
    server.run("mysqlbinlog", &[by_gtids, "--to-last-log", "--exclude-gtids", gtids, ""])
}

#[track_caller]
fn expect_in(text: impl std::fmt::Display, part: &str) {
    assert!(text.to_string().contains(part), "no {part:?} in {text}");
}

/// The value that a message advises for a flag.
fn advised<'a>(message: &'a str, flag: &str) -> Result<&'a str> {
    let (_, rest) = message.split_once(flag).with_context(|| message.to_owned())?;
    rest.split([' ', '=', ',']).nth(1).context("the flag has no value")
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn new_directories_refuse_the_clients_of_the_old_ones() -> Result<()> {
    let mut port = Port::start(SHOP, &["-mysql-numbering=2"])?;
    // The first history has the UUID of a release. The second one has no change.
    for id in 1..=2 {
        let old = Place::at_end_of(&port.server)?;
        old.read_by_position(&port.server)?;
        read_by_gtids(&port.server, &old.gtids)?;
        port.server.drainer.kill9();
        port.source.sql(&format!("INSERT INTO shop.orders VALUES ({id})"))?;
        std::fs::remove_dir_all(port.server.dir())?;
        let a_second_later = Ts::compose(port.source.now().physical() + 1000, 0);
        port.source.cluster().set_tso_floor(a_second_later);
        port.server.start(&[])?;
        expect_in(read_by_gtids(&port.server, &old.gtids).unwrap_err(), "has another history");
        expect_in(old.read_by_position(&port.server).unwrap_err(), "Could not find first log");
    }
    let of_a_mysql = "4d154084-043e-11f2-b3ba-02fc00000001:1-7";
    expect_in(read_by_gtids(&port.server, of_a_mysql)?, &Place::at_end_of(&port.server)?.gtids);
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn streams_and_listed_events_end_at_the_read_lock() -> Result<()> {
    let port = Port::start(SHOP, &[])?;
    let mut client = port.connect()?;
    client.sql("FLUSH TABLES WITH READ LOCK")?;
    let Place { file, offset, gtids } = Place::at_end_of(&port.server)?;
    port.source.sql("INSERT INTO shop.orders VALUES (1)")?;
    let insert = port.source.last_commit().raw();
    port.server.drainer.wait_for_status(|status| status["LastTS"].as_u64() >= Some(insert))?;
    let mut stream = Stream::open(&port.server)?;
    let mut commits = Vec::new();
    for _ in 0..3 {
        stream.read(&mut commits)?;
    }
    assert!(!commits.contains(&insert));
    let show = format!("SHOW BINLOG EVENTS IN '{file}' FROM {offset}");
    assert_eq!(client.sql(&show)?, "");

    client.sql("UNLOCK TABLES")?;
    ensure!(wait_until(PATIENCE, || stream.read(&mut commits).is_ok() && commits.contains(&insert)));
    let listed = client.sql(&show)?;
    let lines = Vec::from_iter(listed.lines());
    let expected = [
        ("Gtid", &*format!("GTID_NEXT= '{}'", gtids.replace(":1-3", ":4"))),
        ("Query", "\tBEGIN"),
        ("Table_map", " (shop.orders)"),
        ("Write_rows", " flags: STMT_END_F"),
        ("Xid", &*format!("COMMIT /* xid={insert} */")),
    ];
    assert_eq!(lines.len(), expected.len(), "{listed}");
    for (line, (kind, info)) in lines.iter().zip(expected) {
        assert!(line.split('\t').nth(2) == Some(kind) && line.ends_with(info), "{line}");
    }
    assert_eq!(client.sql(&format!("{show} LIMIT 2, 1"))?, lines[2]);
    expect_in(client.sql("SHOW BINLOG EVENTS LIMIT 1")?, "\t4\tFormat_desc\t");
    assert_eq!(client.refusal("SHOW BINLOG EVENTS IN 'tidb-bin.json'")?.code, 1220);
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_conversion_that_replicas_do_in_their_own_way_is_a_doubt() -> Result<()> {
    let prices = "CREATE TABLE shop.prices (id INT PRIMARY KEY, v DOUBLE);
        ALTER TABLE shop.prices MODIFY v DOUBLE(10,3)";
    let mut port = Port::start(&format!("{SHOP} {prices}"), &[])?;
    port.server.drainer.wait_for_status(|status| status.to_string().contains("in its own way"))?;

    let accept = format!("-accept-doubts-through={}", port.source.last_commit());
    port.server.start(&["-mysql-strict-ddl", KEEP_SERVING, &accept])?;
    port.source.sql("ALTER TABLE shop.orders MODIFY id BIGINT")?;
    port.source.sql("INSERT INTO shop.prices VALUES (1, 2.675)")?;
    let last_before = port.source.last_commit().raw();
    port.source.sql("ALTER TABLE shop.prices MODIFY v DOUBLE(10,2)")?;
    let mut commits = Vec::new();
    expect_in(Stream::open(&port.server)?.read_to_halt(&mut commits)?, "in doubt: shop.prices");
    assert_eq!(commits.last(), Some(&last_before));
    Ok(())
}

/// Runs the script of the manual, with our addresses. Calls `meanwhile` after its dump.
fn run_the_manual(
    port: &Port,
    replica: &SqlServer,
    meanwhile: impl Fn() -> Result<()>,
) -> Result<()> {
    const MANUAL: &str = include_str!("../../../../../docs/replicate/mysql-replicas.md");
    let script = MANUAL.split("```").find_map(|block| block.strip_prefix("sh\n"));
    let drainer = format!("--no-defaults -h127.0.0.1 -P{} -urepl -psecret", port.server.port);
    let replica = format!("mysql --no-defaults -h127.0.0.1 -P{} -uroot ", replica.port());
    let script = script.context("the manual has no script")?;
    let script =
        script.replace("-h 10.0.0.7 -P 3309 -u repl -p", &drainer).replace("mysql ", &replica);
    ensure!(!script.contains("10.0.0."), "{script}");
    let folder = tempfile::tempdir()?;
    let path = format!("{}:{}", ServerKind::Mysql.tool("").display(), std::env::var("PATH")?);
    let run = |part: &str| {
        let mut shell = Command::new("timeout");
        shell.args(["120", "sh", "-ec", part]).env("PATH", &path).current_dir(&folder);
        let output = shell.output()?;
        ensure!(output.status.success(), "{part}: {output:?}");
        Ok(())
    };
    let (dump, load) = script.split_at(script.find("gtids=").context("no GTIDs")?);
    run(dump)?;
    meanwhile()?;
    run(load)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_manual_brings_a_replica_past_a_doubt() -> Result<()> {
    let ignored = "ignore-table = [{ db-name = 'shop', tbl-name = 'draft' }]";
    let draft = "CREATE TABLE shop.draft (id INT PRIMARY KEY); INSERT INTO shop.draft VALUES (0)";
    let mut port = Port::with_settings(ignored, &format!("{SHOP} {draft}"), &[])?;
    let write = |port: &Port, id: u32| {
        let sql = format!(
            "BEGIN; UPDATE shop.items SET id = {id}; INSERT INTO shop.orders VALUES ({id}); COMMIT"
        );
        port.source.sql(&sql).map(drop)
    };

    // By default, a connected client learns the reason before the drainer exits, despite a lock.
    let mut dumper = port.connect()?;
    dumper.sql("FLUSH TABLES WITH READ LOCK")?;
    let mut stream = Stream::open(&port.server)?;
    let mut commits = Vec::new();
    stream.read(&mut commits)?;
    port.source.sql("INSERT INTO shop.orders VALUES (1)")?;
    let last_before = port.source.last_commit().raw();
    port.source.sql("RENAME TABLE shop.draft TO shop.items")?;
    write(&port, 2)?;
    let reason = stream.read_to_halt(&mut commits)?;
    expect_in(&reason, "a table in doubt: shop.items");
    assert_eq!(commits.last(), Some(&last_before));
    assert_eq!(port.server.drainer.launch(&[])?.wait(PATIENCE)?.code(), Some(2));

    // With the flag, so does a replica that comes later. It has a GTID of its own.
    port.server.start(&[KEEP_SERVING])?;
    let replica = BinlogServer::mysql()?;
    replica.sql("SET GLOBAL gtid_purged = CONCAT(@@server_uuid, ':1')")?;
    port.server.lead(&replica)?;
    let state = || replica.sql("SELECT * FROM shop.orders; SHOW REPLICA STATUS");
    let has_halted = |state: String| state.starts_with("1\n") && state.contains(&reason);
    ensure!(wait_until(PATIENCE, || state().is_ok_and(has_halted)), "{:?}", state());
    expect_in(replica.sql("SELECT @@gtid_executed")?, &Place::at_end_of(&port.server)?.gtids);
    let advice = port.server.drainer.ctl("doctor", 2)?;
    ensure!(advice.contains("-accept-doubts-through") && !advice.contains("skip"), "{advice}");

    replica.sql("STOP REPLICA")?;
    let accept = "-accept-doubts-through";
    port.server.start(&[accept, advised(&reason, accept)?])?;
    run_the_manual(&port, &replica, || {
        write(&port, 3)?;
        port.server.gtids_after(port.source.last_commit()).map(drop)
    })?;
    let advice = port.server.drainer.ctl("doctor", 2)?;
    ensure!(advice.contains("trust") && !advice.contains("copy-table"), "{advice}");
    port.server.drainer.ctl("trust -table shop.items", 0)?;
    port.server.wait_for(&replica, port.source.last_commit())?;
    assert_eq!(replica.sql("TABLE shop.orders; TABLE shop.items")?, "1\n2\n3\n3\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_gap_comes_after_all_that_was_before_it() -> Result<()> {
    const FLAGS: [&str; 2] = ["-initial-commit-ts=0", KEEP_SERVING];
    let mut system = System::start("seed", 1)?;
    let replayer = Replayer::fixture("seed", &system.hosts())?;
    let decoded = replayer.frames().iter().map(|frame| Binlog::decode(frame.payload.clone()));
    let binlogs: Vec<Binlog> = decoded.collect::<Result<_, _>>()?;
    let has_rows = |binlog: &Binlog| !binlog.prewrite_value().is_empty();
    let lost = binlogs.iter().rposition(has_rows).context("no prewrite")?;
    replayer.run(0..lost, Some(&system.cluster)).await?;
    replayer.run(lost + 1..replayer.len(), Some(&system.cluster)).await?;

    let mut server = BinlogServer::new(&program("drainer"), &system.cluster.url(), "")?;
    server.start(&FLAGS)?;
    let mut before = Vec::new();
    let reason = Stream::open(&server)?.read_to_halt(&mut before)?;
    server.start(&FLAGS)?;
    assert_eq!(Stream::open(&server)?.read_to_halt(&mut Vec::new())?, reason);
    // A pump goes online only after the drainer has answered it.
    system.add_pump()?;

    server.start(&["-accept-gap", advised(&reason, "-accept-gap")?])?;
    server.gtids_after(system.cluster.now())?;
    let mut all = Vec::new();
    Stream::open(&server)?.read(&mut all)?;
    assert!(before.len() > 1 && before == all, "{before:?} {all:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restart_does_not_pass_an_import_that_was_noticed_late() -> Result<()> {
    const FLAGS: [&str; 2] = ["-detect-interval=1", KEEP_SERVING];
    let mut system = crate::table_copy::replayed("seed").await;
    let pd = [system.cluster.url()];
    let mut server = BinlogServer::new(&program("drainer"), &pd[0], "")?;
    server.start(&FLAGS)?;
    let imported_at = system.cluster.now();
    server.gtids_after(imported_at)?;
    // A running pump would note the import at the present.
    system.kill_pump(0);
    let registry = Registry::etcd(&pd, &TlsConfig::default()).await?;
    let task = Vec::from_iter(ImportTask::registered("lightning/short"));
    registry.note_imports(task, imported_at.into(), imported_at.into()).await?;
    system.start_pump(0)?;

    let reason = Stream::open(&server)?.read_to_halt(&mut Vec::new())?;
    expect_in(&reason, &format!("-accept-doubts-through {imported_at}"));
    server.start(&FLAGS)?;
    assert_eq!(Stream::open(&server)?.read_to_halt(&mut Vec::new())?, reason);
    Ok(())
}
