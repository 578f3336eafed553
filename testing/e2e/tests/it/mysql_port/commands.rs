//! The commands of the protocol get the packets that MySQL 8.0 sends.

use anyhow::Result;
use binlog_e2e::raw_client::{RawClient, Refusal};
use binlog_testkit::ServerKind;

use super::packets::{
    EOF, PING, close, execute, fetch, long_data, open_cursor, prepare, query, read_through_eof,
    reset,
};
use super::setup::Port;

const SCHEMA: &str = include_str!("../../../../../testdata/mysql-clients/schema.sql");
const MORE_TABLES: &str = "
    CREATE TABLE shop.words (id INT NOT NULL, `词` VARCHAR(8) CHARACTER SET gbk COLLATE gbk_bin, \
     PRIMARY KEY (id));
    INSERT INTO shop.words VALUES (1, '中文');";
/// All status flags but those of the optimizer.
const COMPARED_STATUS: u16 = 0x2cb;
const MORE_RESULTS: u16 = 8;
const CURSOR_EXISTS: u16 = 0x40;
const RESET_CONNECTION: &[u8] = b"\x1f";

/// The answer to one command, with a line for each packet.
struct Transcript<'a> {
    client: &'a mut RawClient,
    lines: Vec<String>,
}

impl Transcript<'_> {
    fn of(client: &mut RawClient, command: &[u8]) -> Result<Vec<String>> {
        client.send_command(command)?;
        let mut transcript = Transcript { client, lines: Vec::new() };
        if let Err(error) = transcript.read_answer(command.first().copied()) {
            let Refusal { code, state, .. } = error.downcast()?;
            transcript.lines.push(format!("error {code} {state}"));
        }
        Ok(transcript.lines)
    }

    fn read_answer(&mut self, code: Option<u8>) -> Result<()> {
        match code {
            // SEND_LONG_DATA and CLOSE.
            Some(0x18 | 0x19) => {}
            // FIELD_LIST, SET_OPTION and FETCH.
            Some(0x04 | 0x1b | 0x1c) => _ = self.read_list()?,
            // PREPARE. MySQL derives the types of parameters, and the drainer does not.
            Some(0x16) => {
                let counts = self.client.read_packet()?;
                self.lines.push(counts[..9].escape_ascii().to_string());
                for _ in [counts[5], counts[7]].iter().filter(|count| **count > 0) {
                    self.lines.push(read_through_eof(self.client)?.len().to_string());
                }
            }
            _ => while self.read_result()? & MORE_RESULTS != 0 {},
        }
        Ok(())
    }

    fn read_result(&mut self) -> Result<u16> {
        let first = self.client.read_packet()?;
        if first[0] == 0 {
            return Ok(self.note_status(&first));
        }
        let status = self.read_list()?;
        if status & CURSOR_EXISTS == 0 { self.read_list() } else { Ok(status) }
    }

    fn read_list(&mut self) -> Result<u16> {
        loop {
            let packet = self.client.read_packet()?;
            if packet[0] == EOF {
                return Ok(self.note_status(&packet));
            }
            self.lines.push(packet.escape_ascii().to_string());
        }
    }

    fn note_status(&mut self, ok_or_eof: &[u8]) -> u16 {
        let status = u16::from_le_bytes([ok_or_eof[3], ok_or_eof[4]]) & COMPARED_STATUS;
        self.lines.push(format!("status {status:#x}"));
        status
    }
}

fn small_commands() -> Vec<Vec<u8>> {
    let commands: &[&[u8]] = &[
        PING,
        b"",
        b"\x7f",
        b"\x02",
        b"\x02none",
        b"\x04users\0",
        b"\x02shop",
        b"\x04users\0%n%",
        b"\x04none\0",
        b"\x15\x01",
        b"\x0c\xff\xff\xff\xff",
        b"\x03",
        b"\x03SELECT 1; SET @a = 2; SELECT @a; ",
        b"\x03SELECT 1; SELECT FROM; SELECT 3",
        b"\x1b\x01\0",
        b"\x03SELECT 1; SELECT 2",
        b"\x1b\x05\0",
        b"\x1b\0\0",
        b"\x03SET sql_mode = NO_BACKSLASH_ESCAPES, autocommit = 0; SELECT '\\'; BEGIN",
        RESET_CONNECTION,
        b"\x03SELECT name FROM users WHERE @a IS NULL AND id = 1",
    ];
    commands.iter().map(|command| command.to_vec()).collect()
}

fn character_sets() -> Vec<Vec<u8>> {
    let mut commands = vec![
        query("USE shop"),
        query(b"SELECT raw FROM kinds WHERE raw = '\x80'"),
        query(b"SET NAMES latin1; SELECT name `\xe9` FROM users WHERE name = 'Zo\xeb'"),
        query(b"SELECT raw FROM kinds WHERE raw = _binary'\x80'"),
        query(b"SET NAMES gbk; SELECT id FROM words WHERE `\xb4\xca` = '\xd6\xd0\xce\xc4'"),
        // The second byte of this character is a backslash.
        query(b"SELECT '\x95\\' AS a"),
    ];
    for charset in ["latin1", "gbk", "ascii", "utf8mb3", "utf8mb4", "binary", "NULL"] {
        commands.push(query(format!(
            "SET character_set_results = {charset}; SELECT name FROM users ORDER BY id;
             SELECT * FROM words; SELECT raw, data, story FROM kinds ORDER BY id"
        )));
    }
    commands
}

fn prepared_statements() -> Vec<Vec<u8>> {
    vec![
        query("USE shop; SET time_zone = '+00:00'"),
        prepare("SELECT * FROM kinds WHERE id >= ? ORDER BY id LIMIT ?"),
        execute(1, b"\0\0"),
        execute(1, b"\0\x01\x01\0\x01\x80\xff\xff"),
        execute(1, b"\0\0\x02\x01"),
        execute(1, b"\x01\0\x01"),
        prepare("SELECT * FROM orders WHERE total = ? AND made = ? AND note = ?"),
        long_data(2, 2, b"it's a "),
        long_data(2, 2, b"\\ note"),
        execute(
            2,
            b"\0\x01\xf6\0\x0c\0\xfd\0\x0412.5\x0b\xea\x07\x01\x02\x03\x04\x05\x70\x58\x0a\0",
        ),
        long_data(2, 3, b"x"),
        execute(2, b"\x07\0"),
        prepare("SELECT born FROM users WHERE name = ?"),
        execute(3, b"\0\x01\xfe\0\x08' OR ''="),
        execute(3, b"\0\0\x04Zo\xc3\xab"),
        query("USE information_schema"),
        execute(3, b"\0\0\x04Zo\xc3\xab"),
        query("SELECT DATABASE() = 'shop' AS a; USE shop"),
        prepare("SELECT born FROM users ORDER BY id"),
        fetch(4, 1),
        open_cursor(4),
        fetch(4, 2),
        query("SELECT 1"),
        fetch(4, 1),
        fetch(4, 1),
        fetch(4, 1),
        open_cursor(4),
        reset(4),
        fetch(4, 1),
        close(4),
        execute(4, b""),
        prepare("SET @a = ?"),
        execute(5, b"\0\x01\x08\x80\xff\xff\xff\xff\xff\xff\xff\xff"),
        query("SELECT @a"),
        prepare("SELECT * FROM none"),
        prepare("SELECT 1; SELECT 2"),
        query("SELECT ?"),
        RESET_CONNECTION.to_vec(),
        execute(3, b"\x01\0"),
    ]
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_packets_are_those_of_mysql() -> Result<()> {
    let schema = format!("{SCHEMA}{MORE_TABLES}");
    let port = Port::start(&schema, &[])?;
    let mysql = ServerKind::Mysql80.start(&["--default-time-zone=+00:00"])?;
    RawClient::connect(mysql.port(), "root", "")?.sql(&schema)?;
    let mut differences = Vec::new();
    for commands in [small_commands(), character_sets(), prepared_statements()] {
        let mut theirs = RawClient::connect(mysql.port(), "root", "")?;
        let mut ours = port.connect()?;
        for command in commands {
            let expected = Transcript::of(&mut theirs, &command)?.join("\n");
            let found = Transcript::of(&mut ours, &command)?.join("\n");
            if found != expected {
                let command = command.escape_ascii();
                differences.push(format!("{command}\nMySQL:\n{expected}\ndrainer:\n{found}"));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
    Ok(())
}
