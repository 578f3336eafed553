//! The packets of MySQL's protocol:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_basic_packets.html>.

use std::io;
use std::time::Duration;

use binlog_cli::tls::Connection;
use binlog_mysql_query::SqlError;
use binlog_mysql_query::charset::Charset;
use binlog_upstream::Failure;
use bytes::{Buf as _, BufMut as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

const HEADER_LEN: usize = 4;
/// A longer payload continues in the next packet.
const MAX_PAYLOAD: usize = 0xff_ffff;
pub(super) const MAX_COMMAND_BYTES: usize = 1 << 20;
pub(super) const BUFFER_BYTES: usize = 256 << 10;
/// How long a client has to take the error that ends its connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_MESSAGE_BYTES: usize = 4096;

/// The first byte of a command. `dump` has the commands that ask for the binlog.
pub(super) mod command {
    pub(crate) const QUIT: u8 = 0x01;
    pub(crate) const INIT_DB: u8 = 0x02;
    pub(crate) const QUERY: u8 = 0x03;
    pub(crate) const FIELD_LIST: u8 = 0x04;
    pub(crate) const STATISTICS: u8 = 0x09;
    pub(crate) const PROCESS_KILL: u8 = 0x0c;
    pub(crate) const PING: u8 = 0x0e;
    pub(crate) const CHANGE_USER: u8 = 0x11;
    pub(crate) const REGISTER_REPLICA: u8 = 0x15;
    pub(crate) const PREPARE: u8 = 0x16;
    pub(crate) const EXECUTE: u8 = 0x17;
    pub(crate) const SEND_LONG_DATA: u8 = 0x18;
    pub(crate) const CLOSE_STATEMENT: u8 = 0x19;
    pub(crate) const RESET_STATEMENT: u8 = 0x1a;
    pub(crate) const SET_OPTION: u8 = 0x1b;
    pub(crate) const FETCH: u8 = 0x1c;
    pub(crate) const RESET_CONNECTION: u8 = 0x1f;
}

/// The server's status flags.
pub(super) mod status {
    pub(crate) const IN_TRANSACTION: u16 = 0x01;
    pub(crate) const AUTOCOMMIT: u16 = 0x02;
    pub(crate) const MORE_RESULTS: u16 = 0x08;
    pub(crate) const CURSOR_EXISTS: u16 = 0x40;
    pub(crate) const LAST_ROW_SENT: u16 = 0x80;
    pub(crate) const NO_BACKSLASH_ESCAPES: u16 = 0x200;
}

/// Why a command has failed.
#[derive(Debug)]
pub(super) enum CommandError {
    /// The client gets this MySQL error code and message, and the session continues.
    Reply(u16, String),
    /// An I/O error, which ends the session.
    Io(io::Error),
}

impl CommandError {
    /// Returns the error for the client. Fails if the connection has.
    pub(super) fn for_client(self) -> io::Result<SqlError> {
        match self {
            CommandError::Reply(code, message) => Ok(SqlError { code, message }),
            CommandError::Io(error) => Err(error),
        }
    }
}

impl From<io::Error> for CommandError {
    fn from(error: io::Error) -> Self {
        CommandError::Io(error)
    }
}

impl From<SqlError> for CommandError {
    fn from(error: SqlError) -> Self {
        CommandError::Reply(error.code, error.message)
    }
}

impl From<Failure> for CommandError {
    fn from(failure: Failure) -> Self {
        CommandError::Reply(1105, failure.to_string())
    }
}

pub(super) fn malformed() -> SqlError {
    SqlError::new(1835, "Malformed communication packet.")
}

/// The unread part of a client's packet.
pub(super) struct Fields<'a>(pub(super) &'a [u8]);

impl<'a> Fields<'a> {
    pub(super) fn bytes(&mut self, len: usize) -> Result<&'a [u8], SqlError> {
        self.0.split_off(..len).ok_or_else(malformed)
    }

    pub(super) fn u8(&mut self) -> Result<u8, SqlError> {
        Ok(self.bytes(1)?.get_u8())
    }

    pub(super) fn u16(&mut self) -> Result<u16, SqlError> {
        Ok(self.bytes(2)?.get_u16_le())
    }

    pub(super) fn u32(&mut self) -> Result<u32, SqlError> {
        Ok(self.bytes(4)?.get_u32_le())
    }

    /// Reads a string whose length is in one byte.
    pub(super) fn short(&mut self) -> Result<&'a [u8], SqlError> {
        let len = self.u8()?;
        self.bytes(len.into())
    }

    /// Reads a length-encoded string.
    pub(super) fn length_encoded_string(&mut self) -> Result<&'a [u8], SqlError> {
        let width = match self.u8()? {
            0xfc => 2,
            0xfd => 3,
            0xfe => 8,
            len => return self.bytes(len.into()),
        };
        let len = self.bytes(width)?.get_uint_le(width);
        self.bytes(len.try_into().unwrap_or(usize::MAX))
    }

    /// Reads a string that ends with a zero, or with the packet.
    pub(super) fn zero_terminated_string(&mut self) -> &'a [u8] {
        let text = self.0.split(|byte| *byte == 0).next().unwrap_or_default();
        self.0 = self.0.get(text.len() + 1..).unwrap_or_default();
        text
    }
}

fn payload_len(mut header: &[u8]) -> usize {
    header.get_uint_le(3) as usize
}

/// The packets that wait to be sent. They get their sequence numbers only then.
#[derive(Debug, Default)]
pub(super) struct Packets {
    bytes: Vec<u8>,
    /// How many of the bytes belong to packets that have their number.
    numbered: usize,
    /// How many of the bytes the connection has taken.
    sent: usize,
    /// The session's flags for OK and EOF packets.
    pub(super) status: u16,
    /// The number of warnings for OK and EOF packets.
    pub(super) warnings: u16,
}

impl Packets {
    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() >= BUFFER_BYTES
    }

    /// Adds a packet, whose payload `write` appends to the buffer. Splits a long payload.
    pub(super) fn add(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        self.bytes.extend([0; HEADER_LEN]);
        write(&mut self.bytes);
        let len = (self.bytes.len() - start - HEADER_LEN).min(MAX_PAYLOAD);
        (&mut self.bytes[start..]).put_u32_le(len as u32);
        if len == MAX_PAYLOAD {
            let rest = self.bytes.split_off(start + HEADER_LEN + len);
            // The last packet must be shorter than the maximum, even if that leaves it empty.
            for at in (0..=rest.len()).step_by(MAX_PAYLOAD) {
                let part = &rest[at..rest.len().min(at + MAX_PAYLOAD)];
                self.bytes.put_u32_le(part.len() as u32);
                self.bytes.extend_from_slice(part);
            }
        }
    }

    fn number(&mut self, sequence: &mut u8) {
        while let Some(header) = self.bytes.get_mut(self.numbered..self.numbered + HEADER_LEN) {
            header[3] = *sequence;
            *sequence = sequence.wrapping_add(1);
            self.numbered += HEADER_LEN + payload_len(header);
        }
    }

    pub(super) fn ok(&mut self) {
        self.ok_with(0);
    }

    /// Adds an OK packet with further status flags.
    pub(super) fn ok_with(&mut self, flags: u16) {
        let Packets { status, warnings, .. } = *self;
        self.add(|out| {
            // No rows are affected, and no id is made.
            out.extend([0, 0, 0]);
            out.put_u16_le(status | flags);
            out.put_u16_le(warnings);
        });
    }

    pub(super) fn eof(&mut self) {
        self.eof_with(0);
    }

    /// Adds an EOF packet with further status flags.
    pub(super) fn eof_with(&mut self, flags: u16) {
        let Packets { status, warnings, .. } = *self;
        self.add(|out| {
            out.push(0xfe);
            out.put_u16_le(warnings);
            out.put_u16_le(status | flags);
        });
    }

    pub(super) fn error(&mut self, error: &SqlError, charset: Charset) {
        let message = &error.message[..error.message.floor_char_boundary(MAX_MESSAGE_BYTES)];
        self.add(|out| {
            out.push(0xff);
            out.put_u16_le(error.code);
            out.push(b'#');
            out.extend_from_slice(error.sql_state().as_bytes());
            out.extend_from_slice(&charset.encode_lossy(message));
        });
    }
}

/// A client's connection, with its buffers. `flush` and `peek` lose nothing if they are cancelled,
/// so an error can follow whatever an interrupted statement has sent.
pub(super) struct Wire {
    pub(super) stream: Connection,
    pub(super) out: Packets,
    /// The connection is closed if the client takes no data for this time.
    pub(super) write_timeout: Duration,
    /// What has arrived of the next packet. Never more, because TLS may begin after it.
    input: Vec<u8>,
    /// The number of the next packet that is sent.
    sequence: u8,
}

impl Wire {
    pub(super) fn new(stream: Connection) -> Self {
        Wire {
            stream,
            out: Packets::default(),
            write_timeout: CLOSE_TIMEOUT,
            input: Vec::new(),
            sequence: 0,
        }
    }

    async fn fill_input(&mut self, len: usize) -> io::Result<()> {
        while self.input.len() < len {
            let missing = len - self.input.len();
            self.input.reserve(missing);
            if self.stream.read_buf(&mut (&mut self.input).limit(missing)).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }

    /// Sends the buffered packets, and shows the client's next one. `None`: it is too long.
    pub(super) async fn peek(&mut self, max_bytes: usize) -> io::Result<Option<&[u8]>> {
        self.flush().await?;
        self.fill_input(HEADER_LEN).await?;
        let len = payload_len(&self.input);
        if len > max_bytes {
            return Ok(None);
        }
        self.fill_input(HEADER_LEN + len).await?;
        Ok(Some(&self.input[HEADER_LEN..]))
    }

    /// Takes the packet that `peek` has shown. The next packets answer it.
    pub(super) fn take_peeked(&mut self) -> Vec<u8> {
        self.sequence = self.input[3].wrapping_add(1);
        self.input.drain(..HEADER_LEN);
        std::mem::take(&mut self.input)
    }

    /// Sends the buffered packets, and reads the client's next one.
    pub(super) async fn exchange(&mut self, max_bytes: usize) -> Result<Vec<u8>, CommandError> {
        if self.peek(max_bytes).await?.is_some() {
            return Ok(self.take_peeked());
        }
        // A client reads no answer before it has sent everything.
        timeout(CLOSE_TIMEOUT, self.skip_payload()).await.unwrap_or(Ok(()))?;
        let message = format!(
            "Got a packet bigger than 'max_allowed_packet' bytes: the limit is {max_bytes}"
        );
        Err(CommandError::Reply(1153, message))
    }

    async fn skip_payload(&mut self) -> io::Result<()> {
        loop {
            self.fill_input(HEADER_LEN).await?;
            let len = payload_len(&self.input);
            self.take_peeked();
            let mut payload = (&mut self.stream).take(len as u64);
            tokio::io::copy(&mut payload, &mut tokio::io::sink()).await?;
            if len < MAX_PAYLOAD {
                return Ok(());
            }
        }
    }

    /// Sends the last packets, and ends the connection.
    pub(super) async fn close(&mut self) -> io::Result<()> {
        let close = async {
            self.flush().await?;
            self.stream.shutdown().await
        };
        timeout(CLOSE_TIMEOUT, close).await?
    }

    pub(super) async fn flush_if_full(&mut self) -> io::Result<()> {
        if self.out.is_full() { self.flush().await } else { Ok(()) }
    }

    pub(super) async fn flush(&mut self) -> io::Result<()> {
        let out = &mut self.out;
        out.number(&mut self.sequence);
        while out.sent < out.bytes.len() {
            match timeout(self.write_timeout, self.stream.write(&out.bytes[out.sent..])).await?? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                len => out.sent += len,
            }
        }
        out.bytes.clear();
        out.bytes.shrink_to(2 * BUFFER_BYTES);
        out.numbered = 0;
        out.sent = 0;
        timeout(self.write_timeout, self.stream.flush()).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_payload_ends_with_a_shorter_packet() {
        for rest in [0, 3] {
            let mut packets = Packets::default();
            packets.add(|out| out.resize(4 + 2 * MAX_PAYLOAD + rest, 7));
            packets.number(&mut 0);
            let headers: Vec<&[u8]> =
                packets.bytes.chunks(4 + MAX_PAYLOAD).map(|packet| &packet[..4]).collect();
            assert_eq!(headers, [[255, 255, 255, 0], [255, 255, 255, 1], [rest as u8, 0, 0, 2]]);
        }
    }
}
