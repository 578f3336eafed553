//! The limits of a connection, and packets that no driver sends.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};

use anyhow::Result;
use binlog_e2e::raw_client::RawClient;
use rand::prelude::*;

use super::packets::{
    PING, close, dump, execute, fetch, long_data, open_cursor, prepare, query, read_refusal,
    read_through_eof, reset,
};
use super::setup::Port;

const TABLE: &str = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY);
    INSERT INTO d.t VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)";

fn call(client: &mut RawClient, command: &[u8]) -> Result<Vec<Vec<u8>>> {
    client.send_command(command)?;
    read_through_eof(client)
}

fn error_of(client: &mut RawClient, command: &[u8]) -> Result<u16> {
    client.send_command(command)?;
    Ok(read_refusal(client)?.code)
}

/// Fetches rows of statement 1, and returns the first byte of each row's first value.
fn fetch_ids(client: &mut RawClient, count: u32) -> Result<Vec<u8>> {
    let mut rows = call(client, &fetch(1, count))?;
    rows.pop();
    Ok(rows.iter().map(|row| row[2]).collect())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_cursor_streams_more_than_a_connection_may_keep() -> Result<()> {
    let port = Port::start(TABLE, &[])?;
    let client = &mut port.connect()?;
    let sql = "SELECT a.id * 10 + b.id, REPEAT('x', 200000) FROM d.t a, d.t b ORDER BY 1";
    call(client, &prepare(sql))?;
    call(client, &open_cursor(1))?;
    for first in (0..90).step_by(3) {
        assert_eq!(fetch_ids(client, 3)?, [first, first + 1, first + 2]);
    }
    assert_eq!(client.sql("SELECT COUNT(*) FROM d.t")?, "10");
    assert_eq!(fetch_ids(client, 50)?, Vec::from_iter(90..100));

    call(client, &open_cursor(1))?;
    assert_eq!(fetch_ids(client, 1)?, [0]);
    call(client, &open_cursor(1))?;
    assert_eq!(fetch_ids(client, 1)?, [0]);
    assert_eq!(client.sql("SELECT COUNT(*) FROM d.t")?, "10");
    assert_eq!(error_of(client, &fetch(1, 1))?, 1041);

    // The client reads nothing, so the error follows a packet that was sent in part.
    let id = client.sql("SELECT CONNECTION_ID()")?;
    call(client, &query("SELECT REPEAT('x', 200000) FROM d.t a, d.t b, d.t c"))?;
    port.connect()?.sql(&format!("KILL QUERY {id}"))?;
    assert_eq!(read_refusal(client)?.code, 1317);
    assert_eq!(client.sql("SELECT COUNT(*) FROM d.t")?, "10");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn beyond_a_limit_the_client_gets_an_error() -> Result<()> {
    let port = Port::start(TABLE, &[])?;
    let client = &mut port.connect()?;
    for _ in 0..1024 {
        call(client, &prepare("SET @a = ?"))?;
    }
    assert_eq!(error_of(client, &prepare("SET @a = ?"))?, 1461);
    client.send_command(&close(1))?;
    call(client, &prepare("SET @a = ?"))?;
    for _ in 0..2 {
        client.send_command(&long_data(2, 0, &vec![b'x'; 600_000]))?;
    }
    assert_eq!(error_of(client, &execute(2, b"\0\x01\xfd\0"))?, 1105);

    assert_eq!(error_of(client, &query(b"SELECT 1 AS `\xff`"))?, 1300);
    assert_eq!(client.sql("SET character_set_results = utf8; SELECT '🦀'")?, "🦀");
    assert_eq!(client.refusal("SET character_set_results = sjis; SELECT '中'")?.code, 3854);
    assert_eq!(client.refusal("SET NAMES sjis; SELECT 'é'")?.code, 1300);

    let others = (1..100).map(|_| port.connect()).collect::<Result<Vec<_>>>()?;
    assert!(port.connect().unwrap_err().to_string().contains("1040 (08004)"));
    drop(others);
    assert_eq!(error_of(client, &query(vec![b' '; 12 << 20]))?, 1153);
    assert!(client.sql("SELECT 1").is_err());
    Ok(())
}

fn damaged(packet: &[u8], random: &mut impl Rng) -> Vec<u8> {
    let mut packet = packet.to_vec();
    let at = random.random_range(0..packet.len());
    match random.random_range(0..4) {
        0 => packet.truncate(at),
        1 => packet.insert(at, random.random()),
        2 => packet[at] = random.random(),
        _ => {}
    }
    packet
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_drainer_serves_after_damaged_packets() -> Result<()> {
    let seed = std::env::var("BINLOG_SEED").map_or_else(|_| Ok(rand::random()), |s| s.parse())?;
    println!("to repeat: BINLOG_SEED={seed}");
    let random = &mut StdRng::seed_from_u64(seed);
    let port = Port::start(TABLE, &[])?;
    let mut bystander = port.connect()?;
    let wrong_password = b"\x11repl\0\x01a\0\x2d\0mysql_native_password\0";
    assert_eq!(error_of(&mut port.connect()?, wrong_password)?, 1045);
    for flags in [0x02, 0x0a].repeat(50) {
        let login = [&[41, 0, 0, 1, 8, flags, 8, 0][..], &[0; 28], b"repl\0\0d\0\0", &[22; 9]];
        let mut stream = TcpStream::connect(("127.0.0.1", port.server.port))?;
        stream.write_all(&damaged(&login.concat(), random))?;
        // The drainer may reset the connection.
        let _ = stream.shutdown(Shutdown::Write).and_then(|()| stream.read_to_end(&mut Vec::new()));
    }
    let commands = [
        PING.to_vec(),
        query("SET NAMES gbk; SELECT 'a', @@version; SHOW PROCESSLIST"),
        prepare("SELECT id FROM d.t WHERE id > ?"),
        execute(1, b"\0\x01\xfd\0\x0c\0\x01a\x04\xea\x07\x01\x02"),
        long_data(1, 0, b"a"),
        open_cursor(2),
        fetch(2, 1),
        reset(2),
        close(3),
        b"\x02d".to_vec(),
        b"\x04t\0%".to_vec(),
        b"\x15\x07\0\0\0\x01h\0\0\x01\0".to_vec(),
        b"\x1b\0\0".to_vec(),
    ];
    let last_commands = [dump(0), b"\x11repl\0\x01ad\0\x2d\0none\0".to_vec()];
    for last in last_commands.iter().cycle().take(40) {
        let mut client = port.connect()?;
        client.sql("SET @source_binlog_checksum = 'CRC32'")?;
        let mut packets = vec![prepare("SELECT ?, ?"), prepare("SELECT 1 UNION SELECT 2")];
        packets.extend((0..25).map(|_| damaged(commands.choose(random).unwrap(), random)));
        packets.push(damaged(last, random));
        // Damage can make a command that ends the connection.
        let _ = packets.iter().try_for_each(|packet| client.send_command(packet));
        client.finish()?;
    }
    assert_eq!(bystander.sql("SELECT COUNT(*) FROM d.t")?, "10");
    assert_eq!(port.server.sql("SELECT COUNT(*) FROM d.t")?, "10");
    let log = port.server.drainer.log();
    assert!(!log.contains("panic"), "{log}");
    Ok(())
}
