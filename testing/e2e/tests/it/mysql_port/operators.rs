//! Operators see the clients of the MySQL port, and can end them.

use std::os::unix::fs::PermissionsExt as _;

use anyhow::Result;
use binlog_e2e::raw_client::RawClient;
use serde_json::Value;

use super::packets::{dump, read_refusal};
use super::setup::Port;

const TABLE: &str = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)";

fn wait_for_client(port: &Port, is_wanted: impl Fn(&Value) -> bool) -> Result<()> {
    port.server.drainer.wait_for_status(|status| {
        status["MysqlPort"]["clients"].as_array().unwrap().iter().any(&is_wanted)
    })
}

fn metric(port: &Port, name: &str, label: &str) -> Result<Option<f64>> {
    let text = port.server.drainer.http("GET", "/metrics")?;
    let name = format!("binlog_drainer_mysql_{name}{{");
    let line = text.lines().find(|line| line.starts_with(&name) && line.contains(label));
    Ok(line.and_then(|line| line.rsplit(' ').next()?.parse().ok()))
}

fn follow(mut client: RawClient, server_id: u32, uuid: &str) -> Result<RawClient> {
    client.sql(&format!("SET @source_binlog_checksum = 'CRC32', @replica_uuid = '{uuid}'"))?;
    client.send_command(&dump(server_id))?;
    client.read_packet()?;
    Ok(client)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn followers_are_listed_replaced_and_killed() -> Result<()> {
    let port = &Port::start(TABLE, &[])?;
    let mut operator = port.connect()?;
    let mut replica = port.connect()?;
    let id = replica.sql("SELECT CONNECTION_ID()")?;
    replica.send_command(b"\x15\x07\0\0\0\x04east\0\0\xea\x0c\0\0\0\0\0\0\0\0")?;
    replica.read_packet()?;
    let mut replica = follow(replica, 7, "a")?;
    let mut same_id = follow(port.connect()?, 7, "b")?;
    let mut tool = follow(port.connect()?, 8, "")?;
    let source = operator.sql("SELECT @@server_id")?;
    assert_eq!(
        operator.sql("SHOW SLAVE HOSTS")?,
        format!(
            "7\teast\t3306\t{source}\ta\n7\t127.0.0.1\t0\t{source}\tb\n8\t127.0.0.1\t0\t{source}\t"
        )
    );
    let end = Vec::from_iter(operator.sql("SHOW MASTER STATUS")?.split('\t').take(2)).join(":");
    wait_for_client(port, |client| client["server_id"] == 8 && client["position"] == end)?;
    assert_eq!(metric(port, "client_lag_seconds", "server_id=\"8\"")?, Some(0.0));
    assert_eq!(metric(port, "clients", "following")?, Some(3.0));
    assert!(port.server.drainer.http("GET", "/")?.contains(&end));
    assert!(operator.sql("SHOW REPLICAS")?.ends_with(&format!("\t{end}\t0\tNULL\tNULL")));
    assert!(operator.sql("SHOW PROCESSLIST")?.contains(&format!("{end}; 0 s behind")));
    assert!(port.server.run("mysqladmin", &["status"])?.contains("Threads: 5"));

    let _successors = [follow(port.connect()?, 8, "")?, follow(port.connect()?, 9, "b")?];
    for replaced in [&mut tool, &mut same_id] {
        assert!(read_refusal(replaced)?.message.contains("same server_uuid/server_id"));
    }
    wait_for_client(port, |client| {
        client["state"] == "left" && client["last_refusal"]["code"] == 1236
    })?;
    operator.sql(&format!("KILL CONNECTION {id}"))?;
    assert_eq!(read_refusal(&mut replica)?.code, 1317);

    let mut holder = port.connect()?;
    let id: u64 = holder.sql("FLUSH TABLES WITH READ LOCK; SELECT CONNECTION_ID()")?.parse()?;
    wait_for_client(port, |client| client["id"] == id && client["hold"].is_u64())?;
    assert_eq!(metric(port, "read_locks", "")?, Some(1.0));
    port.source.sql("INSERT INTO d.t VALUES (1)")?;
    wait_for_client(port, |client| client["lag_seconds"].as_u64() > Some(0))?;
    operator.sql(&format!("KILL {id}"))?;
    assert!(holder.sql("SELECT 1").is_err());
    wait_for_client(port, |client| client["server_id"] == 9 && client["position"] != end)?;

    let id = operator.sql("SELECT CONNECTION_ID()")?;
    assert_eq!(operator.refusal(&format!("KILL {id}"))?.code, 1317);
    assert!(operator.sql("SELECT 1").is_err());
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn refusals_are_shown_without_secrets_and_without_a_flood() -> Result<()> {
    let port = &mut Port::start(TABLE, &[])?;
    for _ in 0..50 {
        assert!(RawClient::connect(port.server.port, "hunter2", "hunter2").is_err());
    }
    port.connect()?.refusal("SELECT FROM 'hunter2'")?;
    port.connect()?.refusal("CREATE USER ann IDENTIFIED BY 'hunter2'")?;
    for code in [1045, 1064, 1290] {
        wait_for_client(port, |client| {
            client["state"] == "left" && client["last_refusal"]["code"] == code
        })?;
    }
    assert_eq!(metric(port, "failed_logins_total", "")?, Some(50.0));
    assert_eq!(metric(port, "refusals_total", "")?, Some(2.0));
    let drainer = &mut port.server.drainer;
    drainer.wait_for("CREATE USER ann")?;
    let page = drainer.http("GET", "/")?;
    assert_eq!(page.matches("Access denied").count(), 1);
    assert!((1..20).contains(&drainer.log().matches("a login has failed").count()));
    for text in [page, drainer.http("GET", "/status")?, drainer.log()] {
        assert!(!text.contains("hunter2"), "{text}");
    }
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_drainer_offers_and_keeps_a_certificate_of_its_own() -> Result<()> {
    let Port { server, .. } = &mut Port::start(TABLE, &[])?;
    let copy = tempfile::NamedTempFile::new()?;
    std::fs::copy(server.dir().join("mysql-cert.pem"), &copy)?;
    assert_eq!(server.dir().join("mysql-key.pem").metadata()?.permissions().mode() & 0o77, 0);
    server.start(&[])?;
    let authority = format!("--ssl-ca={}", copy.path().display());
    server.run("mysql", &["--ssl-mode=VERIFY_CA", &authority, "-eSELECT 1"])?;
    server.run("mysql", &["--ssl-mode=DISABLED", "-eSELECT 1"])?;
    let flags =
        ["--default-character-set=gbk", "-NBeSELECT @@character_set_client, DATABASE()", "d"];
    assert_eq!(server.run("mysql", &flags)?, "gbk\td\n");

    server.start(&["-mysql-own-certificate=false"])?;
    assert!(server.run("mysql", &["--ssl-mode=REQUIRED", "-eSELECT 1"]).is_err());
    assert_eq!(server.sql("SELECT 1")?, "1");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_drainer_from_before_tls_offers_it_only_when_told() -> Result<()> {
    let Port { server, .. } =
        &mut Port::start(TABLE, &["-mysql-numbering=1", "-mysql-own-certificate=false"])?;
    let with_tls = ["--ssl-mode=REQUIRED", "-eSELECT 1"];
    server.start(&[])?;
    assert!(server.run("mysql", &with_tls).is_err());
    server.start(&["-mysql-own-certificate=true"])?;
    server.run("mysql", &with_tls)?;

    // This client knows no cipher for the certificate's key.
    let old_client =
        ["--tls-version=TLSv1.2", "--ssl-cipher=ECDHE-RSA-AES128-GCM-SHA256", "-eSELECT 1"];
    assert!(server.run("mysql", &old_client).is_err());
    server.drainer.wait_for("start the drainer with -mysql-own-certificate=false")?;
    assert!(server.drainer.http("GET", "/status")?.contains("FailedHandshake"));
    Ok(())
}
