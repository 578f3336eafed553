//! A server-side cursor, from which a client fetches the rows of a prepared statement in batches.
//!
//! MySQL materializes the whole result first. Here, the statement keeps running while the client
//! fetches, so a result of any size needs only one buffer. If the client sends another command in
//! between, however, the statement runs to completion and the remaining rows must fit in memory.

use std::collections::VecDeque;
use std::io;

use binlog_mysql_query::SqlError;
use tokio::time::timeout;

use super::wire::{
    BUFFER_BYTES, CommandError, Fields, MAX_COMMAND_BYTES, Packets, Wire, command, status,
};

#[derive(Debug, Default)]
pub(super) struct Cursor {
    statement: u32,
    rows: VecDeque<Vec<u8>>,
    /// The memory that the rows take.
    pub(super) bytes: usize,
    max_bytes: usize,
    /// How many more rows the current fetch asks for. `None`: the client waits for no answer.
    pub(super) wanted: Option<u32>,
    /// Why the statement has ended early. The client gets it after the rows.
    pub(super) error: Option<SqlError>,
}

fn memory_of(row: &[u8]) -> usize {
    size_of::<Vec<u8>>() + row.len()
}

impl Cursor {
    pub(super) fn new(statement: u32, max_bytes: usize) -> Self {
        Cursor { statement, max_bytes, ..Cursor::default() }
    }

    /// Takes a row from the running statement. While the buffer is full, answers fetches.
    pub(super) async fn push(&mut self, row: &[u8], wire: &mut Wire) -> Result<(), CommandError> {
        self.bytes += memory_of(row);
        self.rows.push_back(row.to_vec());
        while self.bytes >= BUFFER_BYTES.min(self.max_bytes + 1) {
            if self.wanted.is_some() {
                self.add_wanted_rows(&mut wire.out);
                wire.flush().await?;
                continue;
            }
            let next = timeout(wire.write_timeout, wire.peek(MAX_COMMAND_BYTES)).await;
            let mut fields = Fields(next.map_err(io::Error::from)??.unwrap_or_default());
            let code = fields.u8();
            let is_for_this = fields.u32() == Ok(self.statement);
            match (code, fields.u32()) {
                (Ok(command::FETCH), Ok(count)) if is_for_this => {
                    wire.take_peeked();
                    self.wanted = Some(count);
                }
                (Ok(command::CLOSE_STATEMENT | command::RESET_STATEMENT | command::EXECUTE), _)
                    if is_for_this =>
                {
                    return Err(self.abandon(SqlError::new(1326, "Cursor is not open")));
                }
                _ if self.bytes <= self.max_bytes => break,
                _ => {
                    let why = "the rest of the result is too large to keep: fetch all rows before \
                               the next command";
                    return Err(self.abandon(SqlError::new(1041, why)));
                }
            }
        }
        Ok(())
    }

    fn abandon(&mut self, error: SqlError) -> CommandError {
        self.rows = VecDeque::new();
        self.bytes = 0;
        error.into()
    }

    /// Adds rows to the answer of the current fetch, and ends it if they are enough.
    fn add_wanted_rows(&mut self, out: &mut Packets) {
        let Some(wanted) = &mut self.wanted else { return };
        while *wanted > 0 {
            let Some(row) = self.rows.pop_front() else { return };
            out.add(|out| out.extend_from_slice(&row));
            self.bytes -= memory_of(&row);
            *wanted -= 1;
        }
        out.eof_with(status::CURSOR_EXISTS);
        self.wanted = None;
    }

    /// Answers the current fetch, if there is one, after the statement has ended. Returns the
    /// cursor if it is still open.
    pub(super) fn answer(mut self, out: &mut Packets) -> Result<Option<Self>, SqlError> {
        self.add_wanted_rows(out);
        if self.wanted.is_none() {
            self.rows.shrink_to(2 * self.rows.len().next_power_of_two());
            return Ok(Some(self));
        }
        if let Some(error) = self.error {
            return Err(error);
        }
        out.eof_with(status::LAST_ROW_SENT);
        Ok(None)
    }
}
