//! The prepared statements of one connection to the drainer's MySQL port, and their parameters:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_command_phase_ps.html>.

use std::collections::BTreeMap;

use binlog_mysql_query::charset::Charset;
use binlog_mysql_query::tree::{Literal, Statement};
use binlog_mysql_query::{SqlError, parse};

use super::binary_values::{ParameterType, wrong_arguments};
use super::cursor::Cursor;
use super::wire::{Fields, MAX_COMMAND_BYTES, malformed};

const MAX_STATEMENTS: usize = 1024;
/// The most memory for their texts, parameters and unfetched rows together.
const MAX_BYTES: usize = 16 << 20;
/// What a part of a parameter counts at least, for its entry in the map.
const MIN_PART_BYTES: usize = 64;

pub(super) struct PreparedStatement {
    parsed: parse::Prepared,
    text_bytes: usize,
    /// The start of the text, for SHOW PROCESSLIST.
    pub(super) shown_text: String,
    /// The database in which it was prepared. It runs there, also after a USE.
    pub(super) database: Option<String>,
    /// A client sends the types only when they change.
    types: Vec<ParameterType>,
    /// COM_STMT_SEND_LONG_DATA has no answer, so its error waits for the next execution.
    long_data: Result<LongData, SqlError>,
    pub(super) cursor: Option<Cursor>,
}

/// The parameters that were sent ahead, by their index.
#[derive(Default)]
struct LongData {
    values: BTreeMap<usize, Vec<u8>>,
    bytes: usize,
}

/// What COM_STMT_EXECUTE asks for.
pub(super) struct Execution {
    pub(super) statement: Statement,
    pub(super) wants_cursor: bool,
}

impl PreparedStatement {
    pub(super) fn new(parsed: parse::Prepared, text_bytes: usize, shown_text: String) -> Self {
        let long_data = Ok(LongData::default());
        let types = Vec::new();
        Self { parsed, text_bytes, shown_text, database: None, types, long_data, cursor: None }
    }

    fn bytes(&self) -> usize {
        let long_data = self.long_data.as_ref().map_or(0, |data| data.bytes);
        self.text_bytes + long_data + self.cursor.as_ref().map_or(0, |cursor| cursor.bytes)
    }

    pub(super) fn reset(&mut self) {
        self.long_data = Ok(LongData::default());
        self.cursor = None;
    }

    /// Reads COM_STMT_EXECUTE from after the statement's id.
    pub(super) fn bind(
        &mut self,
        mut fields: Fields<'_>,
        charset: Charset,
    ) -> Result<Execution, SqlError> {
        const READ_ONLY_CURSOR: u8 = 1;
        self.cursor = None;
        let long_data = std::mem::replace(&mut self.long_data, Ok(LongData::default()));
        let wants_cursor = fields.u8()? & READ_ONLY_CURSOR != 0;
        let _iterations = fields.u32()?;
        let count = self.parsed.parameters();
        let nulls = fields.bytes(count.div_ceil(8))?;
        if count > 0 && fields.u8()? != 0 {
            let types = (0..count).map(|_| ParameterType::take(&mut fields));
            self.types = types.collect::<Result<_, _>>()?;
        }
        if self.types.len() != count {
            return Err(malformed());
        }
        let long_data = long_data?;
        let mut values = Vec::with_capacity(count);
        for (index, ty) in self.types.iter().enumerate() {
            values.push(match long_data.values.get(&index) {
                Some(bytes) => ty.string(bytes, charset)?,
                None if nulls[index / 8] & (1 << (index % 8)) != 0 => Literal::Null,
                None => ty.take_value(&mut fields, charset)?,
            });
        }
        Ok(Execution { statement: self.parsed.bind(&values)?, wants_cursor })
    }
}

#[derive(Default)]
pub(super) struct PreparedStatements {
    by_id: BTreeMap<u32, PreparedStatement>,
    last_id: u32,
}

impl PreparedStatements {
    /// How much more memory they may take.
    pub(super) fn room(&self) -> usize {
        MAX_BYTES.saturating_sub(self.by_id.values().map(PreparedStatement::bytes).sum())
    }

    /// Keeps a statement, and returns its id.
    pub(super) fn add(&mut self, statement: PreparedStatement) -> Result<u32, SqlError> {
        if self.by_id.len() >= MAX_STATEMENTS || statement.bytes() > self.room() {
            let message = format!(
                "Can't create more than max_prepared_stmt_count statements: a connection may have \
                 {MAX_STATEMENTS}, with {MAX_BYTES} bytes in all"
            );
            return Err(SqlError::new(1461, message));
        }
        self.last_id = self.last_id.wrapping_add(1);
        while self.last_id == 0 || self.by_id.contains_key(&self.last_id) {
            self.last_id = self.last_id.wrapping_add(1);
        }
        self.by_id.insert(self.last_id, statement);
        Ok(self.last_id)
    }

    pub(super) fn get(&mut self, id: u32) -> Result<&mut PreparedStatement, SqlError> {
        let unknown = || SqlError::new(1243, format!("Unknown prepared statement handler ({id})"));
        self.by_id.get_mut(&id).ok_or_else(unknown)
    }

    pub(super) fn close(&mut self, id: u32) {
        self.by_id.remove(&id);
    }

    /// Ids are not used again, so that an old one cannot run another statement.
    pub(super) fn close_all(&mut self) {
        self.by_id.clear();
    }

    /// Appends to a parameter of the next execution.
    pub(super) fn add_long_data(&mut self, id: u32, index: usize, part: &[u8]) {
        let room = self.room();
        let Some(statement) = self.by_id.get_mut(&id) else { return };
        let Ok(data) = &mut statement.long_data else { return };
        let bytes = part.len().max(MIN_PART_BYTES);
        if index >= statement.parsed.parameters() {
            statement.long_data = Err(wrong_arguments());
        } else if bytes > room.min(MAX_COMMAND_BYTES - data.bytes) {
            let message = "the parameters are longer than 'max_allowed_packet' bytes";
            statement.long_data = Err(SqlError::new(1105, message));
        } else {
            data.values.entry(index).or_default().extend_from_slice(part);
            data.bytes += bytes;
        }
    }
}
