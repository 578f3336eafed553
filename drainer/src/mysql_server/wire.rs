//! The packets of MySQL's protocol:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_basic_packets.html>.

use std::io;
use std::time::Duration;

use binlog_catalog::tp;
use binlog_cli::tls::Connection;
use binlog_formats::mysql_binlog::event::{put_counted, put_length};
use binlog_snapshot::ResultColumn;
use bytes::BufMut as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::source::failure::Failure;

/// A longer payload continues in the next packet.
const MAX_PAYLOAD: usize = 0xff_ffff;
pub(super) const BUFFER_BYTES: usize = 256 << 10;
/// The connection is closed if the client does not read one buffer within this time.
const WRITE_TIMEOUT: Duration = Duration::from_secs(600);
pub(super) const UTF8MB4: u8 = 45;
// Server status flags.
pub(super) const IN_TRANSACTION: u16 = 1;
pub(super) const AUTOCOMMIT: u16 = 2;

/// Why a command has failed.
#[derive(Debug)]
pub(super) enum CommandError {
    /// The client gets this MySQL error code and message, and the session continues.
    Reply(u16, String),
    /// An I/O error, which ends the session.
    Io(io::Error),
}

impl CommandError {
    pub(super) fn unsupported(what: &str) -> Self {
        CommandError::Reply(
            1235,
            format!("the drainer serves MySQL's binlog and reads of single tables, but not {what}"),
        )
    }
}

impl From<io::Error> for CommandError {
    fn from(error: io::Error) -> Self {
        CommandError::Io(error)
    }
}

impl From<Failure> for CommandError {
    fn from(failure: Failure) -> Self {
        CommandError::Reply(1105, failure.to_string())
    }
}

/// The packets that wait to be sent.
#[derive(Debug, Default)]
pub(super) struct Packets {
    bytes: Vec<u8>,
    sequence: u8,
    /// The server status flags for OK and EOF packets.
    pub(super) status: u16,
}

impl Packets {
    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() >= BUFFER_BYTES
    }

    fn next_header(&mut self, len: usize) -> [u8; 4] {
        let [a, b, c, ..] = len.to_le_bytes();
        let sequence = self.sequence;
        self.sequence = sequence.wrapping_add(1);
        [a, b, c, sequence]
    }

    /// Adds a packet, whose payload `write` appends to the buffer. Splits a long payload.
    pub(super) fn add(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        self.bytes.extend([0; 4]);
        write(&mut self.bytes);
        let len = (self.bytes.len() - start - 4).min(MAX_PAYLOAD);
        let header = self.next_header(len);
        self.bytes[start..][..4].copy_from_slice(&header);
        if len == MAX_PAYLOAD {
            let rest = self.bytes.split_off(start + 4 + len);
            // The last packet must be shorter than the maximum, even if that leaves it empty.
            for at in (0..=rest.len()).step_by(MAX_PAYLOAD) {
                let part = &rest[at..rest.len().min(at + MAX_PAYLOAD)];
                let header = self.next_header(part.len());
                self.bytes.extend(header);
                self.bytes.extend_from_slice(part);
            }
        }
    }

    pub(super) fn ok(&mut self) {
        let [low, high] = self.status.to_le_bytes();
        self.add(|out| out.extend([0, 0, 0, low, high, 0, 0]));
    }

    pub(super) fn eof(&mut self) {
        let [low, high] = self.status.to_le_bytes();
        self.add(|out| out.extend([0xfe, 0, 0, low, high]));
    }

    pub(super) fn error(&mut self, code: u16, message: &str) {
        let state: &[u8] = if code == 1045 { b"#28000" } else { b"#HY000" };
        self.add(|out| {
            out.extend([&[0xff], &code.to_le_bytes()[..], state, message.as_bytes()].concat())
        });
    }

    /// Begins a result set with its column definitions. `length_of` returns the declared length of
    /// the column with a given name.
    pub(super) fn columns(
        &mut self,
        columns: &[ResultColumn],
        length_of: impl Fn(&str) -> Option<u32>,
    ) {
        const BINARY: u8 = 63;
        const BINARY_FLAG: u16 = 128;
        const UNSIGNED_FLAG: u16 = 32;
        self.add(|out| put_length(out, columns.len()));
        for ResultColumn { name, type_name } in columns {
            let base = type_name.trim_end_matches(" UNSIGNED").to_ascii_lowercase();
            let is_text = base.ends_with("char")
                || base.ends_with("text")
                || ["enum", "set", "json"].contains(&base.as_str());
            let code = if base == "boolean" {
                tp::TINY
            } else {
                match binlog_database::describe::type_code(&base) {
                    tp::VARCHAR | tp::ENUM | tp::SET => tp::VAR_STRING,
                    code => code,
                }
            };
            let charset = if is_text { UTF8MB4 } else { BINARY };
            // Connector/J reads BIT(1) correctly only with its length, and without the binary flag.
            let length = if is_text { None } else { length_of(name) };
            let binary_flag = if is_text || code == tp::BIT { 0 } else { BINARY_FLAG };
            let unsigned_flag = if type_name.ends_with(" UNSIGNED") { UNSIGNED_FLAG } else { 0 };
            let is_time = matches!(code, tp::DATETIME | tp::TIMESTAMP | tp::DURATION);
            let decimals: u8 = if is_time { 6 } else { 0 };
            // A ColumnDefinition41 packet.
            self.add(|out| {
                for text in ["def", "", "", "", name, name] {
                    put_counted(out, text.as_bytes());
                }
                out.extend([12, charset, 0]);
                out.put_u32_le(length.unwrap_or(u16::MAX.into()));
                out.push(code);
                out.put_u16_le(binary_flag | unsigned_flag);
                out.extend([decimals, 0, 0]);
            });
        }
        self.eof();
    }

    /// Adds a row of a result set. `None` is NULL.
    pub(super) fn row<'a>(&mut self, values: impl Iterator<Item = Option<&'a [u8]>>) {
        self.add(|out| {
            for value in values {
                match value {
                    Some(bytes) => put_counted(out, bytes),
                    None => out.push(0xfb),
                }
            }
        });
    }
}

/// A client's connection, with its output buffer.
pub(super) struct Wire {
    pub(super) stream: Connection,
    pub(super) out: Packets,
}

impl Wire {
    /// Sends the buffered packets, and reads the client's next packet.
    pub(super) async fn exchange(&mut self, max_bytes: usize) -> io::Result<Vec<u8>> {
        self.flush().await?;
        let header = self.stream.read_u32_le().await?;
        self.out.sequence = ((header >> 24) as u8).wrapping_add(1);
        let len = header as usize & MAX_PAYLOAD;
        if len > max_bytes {
            let message = format!("a packet has {len} bytes, and the limit is {max_bytes}");
            return Err(self.send_fatal_error(1153, &message).await);
        }
        let mut payload = vec![0; len];
        self.stream.read_exact(&mut payload).await?;
        Ok(payload)
    }

    /// Sends a last error packet. Returns an error with which the caller ends the connection.
    pub(super) async fn send_fatal_error(&mut self, code: u16, message: &str) -> io::Error {
        self.out.error(code, message);
        self.flush().await.err().unwrap_or_else(|| io::Error::other(message))
    }

    pub(super) async fn flush(&mut self) -> io::Result<()> {
        for part in self.out.bytes.chunks(2 * BUFFER_BYTES) {
            timeout(WRITE_TIMEOUT, self.stream.write_all(part)).await??;
        }
        self.out.bytes.clear();
        self.out.bytes.shrink_to(2 * BUFFER_BYTES);
        timeout(WRITE_TIMEOUT, self.stream.flush()).await?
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
            let headers: Vec<&[u8]> =
                packets.bytes.chunks(4 + MAX_PAYLOAD).map(|packet| &packet[..4]).collect();
            assert_eq!(headers, [[255, 255, 255, 0], [255, 255, 255, 1], [rest as u8, 0, 0, 2]]);
        }
    }
}
