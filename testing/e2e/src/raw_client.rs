//! A MySQL client that sends only what a test tells it to, and shows all of each answer. Drivers
//! send statements of their own, and hide most of a column's definition.
//!
//! See <https://dev.mysql.com/doc/dev/mysql-server/latest/PAGE_PROTOCOL.html>.
#![expect(clippy::missing_errors_doc, reason = "every function fails if the connection does")]

use std::fmt;
use std::io::{self, BufReader, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

const TIMEOUT: Duration = Duration::from_secs(120);
const MAX_PAYLOAD: usize = 0xff_ffff;
/// LONG_PASSWORD, LONG_FLAG, PROTOCOL_41, TRANSACTIONS, SECURE_CONNECTION, MULTI_STATEMENTS,
/// MULTI_RESULTS and PLUGIN_AUTH.
const CAPABILITIES: u32 = 0x000b_a205;
const UTF8MB4_GENERAL_CI: u8 = 45;
const MORE_RESULTS: u16 = 8;
const QUERY: u8 = 3;

// The first byte of a packet or a value.
const OK: u8 = 0;
const NULL: u8 = 0xfb;
const EOF: u8 = 0xfe;
const SWITCH_PLUGIN: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// The definition of a column in a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The database of its table.
    pub database: String,
    /// The name or alias of its table.
    pub table: String,
    /// Its name or alias.
    pub name: String,
    /// The id of its collation. 63 is binary.
    pub collation: u16,
    /// The greatest length of a value.
    pub length: u32,
    /// MySQL's number of its type.
    pub type_code: u8,
    /// NOT NULL, UNSIGNED and others.
    pub flags: u16,
    /// The digits after the point.
    pub decimals: u8,
}

/// What a statement returns. One that is no query has no columns.
#[derive(Clone, Debug, Default)]
pub struct ResultSet {
    /// The definitions.
    pub columns: Vec<Column>,
    /// The values. `None` is NULL.
    pub rows: Vec<Vec<Option<Vec<u8>>>>,
    /// The server's status flags.
    pub status: u16,
}

/// An error that the server has sent.
#[derive(Clone, Debug)]
pub struct Refusal {
    /// MySQL's number of the error.
    pub code: u16,
    /// Its SQLSTATE.
    pub state: String,
    /// Its text.
    pub message: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "ERROR {} ({}): {}", self.code, self.state, self.message)
    }
}

impl std::error::Error for Refusal {}

/// The answer to one statement.
pub type Answer = Result<ResultSet, Refusal>;

/// A connection to a port of 127.0.0.1.
#[derive(Debug)]
pub struct RawClient {
    stream: BufReader<TcpStream>,
    sequence: u8,
}

impl RawClient {
    /// Logs in with `mysql_native_password`, without TLS.
    pub fn connect(port: u16, user: &str, password: &str) -> Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut client = RawClient { stream: BufReader::new(stream), sequence: 0 };
        let salt = salt_of_greeting(&client.read_packet()?)?;
        let proof = prove(password, &salt);
        let mut response = CAPABILITIES.to_le_bytes().to_vec();
        response.extend((1_u32 << 30).to_le_bytes());
        response.push(UTF8MB4_GENERAL_CI);
        response.extend([0; 23]);
        response.extend(user.bytes());
        response.extend([0, u8::try_from(proof.len())?]);
        response.extend(proof);
        response.extend(b"mysql_native_password\0");
        client.write_packet(&response)?;
        loop {
            match client.read_packet()?.split_first() {
                Some((&OK, _)) => return Ok(client),
                Some((&SWITCH_PLUGIN, request)) => {
                    let mut fields = Fields(request);
                    fields.skip_c_string()?;
                    client.write_packet(&prove(password, fields.bytes(20)?))?;
                }
                other => bail!("unexpected in a login: {other:?}"),
            }
        }
    }

    /// Runs statements. Returns their rows as lines, with tabs between the values.
    pub fn sql(&mut self, sql: &str) -> Result<String> {
        let mut lines = Vec::new();
        for answer in self.query(sql)? {
            for row in answer.with_context(|| sql.to_owned())?.rows {
                let values = row.iter().map(|value| value.as_deref().unwrap_or(b"NULL"));
                lines.push(Vec::from_iter(values.map(String::from_utf8_lossy)).join("\t"));
            }
        }
        Ok(lines.join("\n"))
    }

    /// Runs statements that must fail, and returns the error.
    pub fn refusal(&mut self, sql: &str) -> Result<Refusal> {
        let answers = self.query(sql)?;
        let refusal = answers.iter().find_map(|answer| answer.as_ref().err());
        refusal.cloned().with_context(|| format!("{sql} was answered: {answers:?}"))
    }

    /// Sends statements in one packet, and returns their answers.
    pub fn query(&mut self, sql: impl AsRef<[u8]>) -> Result<Vec<Answer>> {
        self.send_command(&[&[QUERY], sql.as_ref()].concat())?;
        let mut answers = Vec::new();
        loop {
            let answer = match self.read_result() {
                Ok(result) => Ok(result),
                Err(error) => Err(error.downcast::<Refusal>()?),
            };
            let has_more = answer.as_ref().is_ok_and(|result| result.status & MORE_RESULTS != 0);
            answers.push(answer);
            if !has_more {
                return Ok(answers);
            }
        }
    }

    /// Sends any command, and does not wait for its answer.
    pub fn send_command(&mut self, payload: &[u8]) -> Result<()> {
        self.sequence = 0;
        self.write_packet(payload)
    }

    /// Reads a packet. An error packet becomes an error with a [`Refusal`] in it.
    pub fn read_packet(&mut self) -> Result<Vec<u8>> {
        let mut payload = Vec::new();
        loop {
            let mut header = [0; 4];
            self.stream.read_exact(&mut header)?;
            ensure!(header[3] == self.sequence, "a packet is out of order");
            self.sequence = self.sequence.wrapping_add(1);
            let length: usize = Fields(&header).number(3)?;
            let start = payload.len();
            payload.resize(start + length, 0);
            self.stream.read_exact(&mut payload[start..])?;
            if length < MAX_PAYLOAD {
                break;
            }
        }
        let Some((&ERROR, error)) = payload.split_first() else { return Ok(payload) };
        let mut fields = Fields(error);
        let code = fields.number(2)?;
        let state = String::from_utf8_lossy(&fields.bytes(6)?[1..]).into_owned();
        Err(Refusal { code, state, message: String::from_utf8_lossy(fields.0).into_owned() }.into())
    }

    /// Sends no more, and discards all answers until the server closes the connection.
    pub fn finish(mut self) -> Result<()> {
        // This fails if the server has closed it already.
        let _ = self.stream.get_ref().shutdown(Shutdown::Write);
        match io::copy(&mut self.stream, &mut io::sink()) {
            Err(error) if error.kind() != io::ErrorKind::ConnectionReset => Err(error.into()),
            _ => Ok(()),
        }
    }

    fn write_packet(&mut self, payload: &[u8]) -> Result<()> {
        ensure!(payload.len() < MAX_PAYLOAD, "this client does not split packets");
        let [low, middle, high, ..] = payload.len().to_le_bytes();
        let packet = [&[low, middle, high, self.sequence], payload].concat();
        self.sequence = self.sequence.wrapping_add(1);
        Ok(self.stream.get_mut().write_all(&packet)?)
    }

    fn read_result(&mut self) -> Result<ResultSet> {
        let mut result = ResultSet::default();
        let first = self.read_packet()?;
        let mut fields = Fields(&first);
        let count = fields.length()?;
        if count == 0 {
            let _affected_rows = fields.length()?;
            let _last_insert_id = fields.length()?;
            result.status = fields.number(2)?;
            return Ok(result);
        }
        for _ in 0..count {
            result.columns.push(parse_column(&self.read_packet()?)?);
        }
        ensure!(self.read_packet()?.first() == Some(&EOF), "no EOF follows the columns");
        loop {
            let packet = self.read_packet()?;
            if let [EOF, _, _, low, high] = packet[..] {
                result.status = u16::from_le_bytes([low, high]);
                return Ok(result);
            }
            let mut fields = Fields(&packet);
            result.rows.push((0..count).map(|_| fields.value()).collect::<Result<_>>()?);
            ensure!(fields.0.is_empty(), "a row has more values than columns");
        }
    }
}

fn salt_of_greeting(greeting: &[u8]) -> Result<Vec<u8>> {
    let mut fields = Fields(greeting);
    fields.skip_c_string()?;
    let _connection_id = fields.bytes(4)?;
    let start = fields.bytes(8)?;
    let _capabilities = fields.bytes(19)?;
    Ok([start, fields.bytes(12)?].concat())
}

fn prove(password: &str, salt: &[u8]) -> Vec<u8> {
    if password.is_empty() {
        return Vec::new();
    }
    let sha1 = |bytes: &[u8]| digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref().to_vec();
    let hash = sha1(password.as_bytes());
    let mask = sha1(&[salt, &sha1(&hash)].concat());
    hash.iter().zip(mask).map(|(hash, mask)| hash ^ mask).collect()
}

fn parse_column(packet: &[u8]) -> Result<Column> {
    let mut fields = Fields(packet);
    let _catalog = fields.text()?;
    let database = fields.text()?;
    let table = fields.text()?;
    let _original_table = fields.text()?;
    let name = fields.text()?;
    let _original_name = fields.text()?;
    let _length_of_the_rest = fields.length()?;
    Ok(Column {
        database,
        table,
        name,
        collation: fields.number(2)?,
        length: fields.number(4)?,
        type_code: fields.number(1)?,
        flags: fields.number(2)?,
        decimals: fields.number(1)?,
    })
}

/// The unread part of a packet.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        self.0.split_off(..count).context("a packet is too short")
    }

    fn skip_c_string(&mut self) -> Result<()> {
        while self.bytes(1)? != [0] {}
        Ok(())
    }

    fn number<T: TryFrom<u64>>(&mut self, width: usize) -> Result<T> {
        let mut bytes = [0; 8];
        bytes[..width].copy_from_slice(self.bytes(width)?);
        T::try_from(u64::from_le_bytes(bytes)).ok().context("a number is too large")
    }

    fn length(&mut self) -> Result<usize> {
        match self.number(1)? {
            0xfc => self.number(2),
            0xfd => self.number(3),
            0xfe => self.number(8),
            small => Ok(small),
        }
    }

    fn value(&mut self) -> Result<Option<Vec<u8>>> {
        if let Some((&NULL, rest)) = self.0.split_first() {
            self.0 = rest;
            return Ok(None);
        }
        let length = self.length()?;
        Ok(Some(self.bytes(length)?.to_vec()))
    }

    fn text(&mut self) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.value()?.context("a name is NULL")?).into_owned())
    }
}
