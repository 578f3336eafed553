//! The variables of a session. The names of user variables begin with `@`, and those of functions
//! end with `()`.

use std::collections::BTreeMap;

use binlog_catalog::internals::Cursor;
use binlog_formats::mysql_binlog::event::SERVER_VERSION;

use super::statement::{take_value, take_variable};
use super::wire::CommandError;

/// The system variables that clients check before they read the binlog. No session can change them.
const FIXED: &str = "log_bin=ON log_replica_updates=ON log_slave_updates=ON binlog_format=ROW \
    binlog_row_image=FULL binlog_row_metadata=FULL binlog_row_value_options= binlog_checksum=CRC32 \
    binlog_transaction_compression=OFF gtid_mode=ON enforce_gtid_consistency=ON read_only=ON \
    lower_case_table_names=0 system_time_zone=UTC performance_schema=OFF \
    character_set_server=utf8mb4 character_set_database=utf8mb4 character_set_client=utf8mb4 \
    character_set_connection=utf8mb4 character_set_results=utf8mb4 collation_server=utf8mb4_bin \
    collation_database=utf8mb4_bin collation_connection=utf8mb4_bin auto_increment_increment=1 \
    init_connect= license=Apache-2.0 max_allowed_packet=1073741824 interactive_timeout=3600 \
    wait_timeout=3600 net_write_timeout=600 transaction_isolation=REPEATABLE-READ \
    transaction_read_only=OFF sql_mode= version_comment=drainer";
const MAX_VARIABLES: usize = 200;
const MAX_VARIABLE_BYTES: usize = 1024;

#[derive(Clone, Debug)]
pub(super) struct Variables(pub(super) BTreeMap<String, String>);

impl Variables {
    pub(super) fn new() -> Self {
        let others = [
            ("version", SERVER_VERSION),
            ("version()", SERVER_VERSION),
            ("autocommit", "ON"),
            ("time_zone", "+00:00"),
        ];
        let all = FIXED.split(' ').filter_map(|pair| pair.split_once('=')).chain(others);
        Variables(all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    pub(super) fn put(&mut self, name: &str, value: impl ToString) {
        self.0.insert(name.to_owned(), value.to_string());
    }

    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns a variable's value as a SELECT shows it: most switches become 1 or 0. `None` is
    /// NULL.
    pub(super) fn value(&self, name: &str) -> Result<Option<String>, CommandError> {
        match self.0.get(name).map(String::as_str) {
            Some(switch @ ("ON" | "OFF")) if !name.contains("gtid") => {
                Ok(Some(u8::from(switch == "ON").to_string()))
            }
            None if !name.starts_with('@') && name != "database()" => {
                Err(CommandError::Reply(1193, format!("Unknown system variable '{name}'")))
            }
            value => Ok(value.map(str::to_owned)),
        }
    }

    /// Executes a SET statement, given its tokens after SET. Ignores settings that affect no
    /// result, such as timeouts.
    pub(super) fn set(&mut self, mut words: Cursor<'_>) -> Result<(), CommandError> {
        if words.take_any(&["transaction", "session transaction"]) {
            return if words.has_ahead("timestamp") {
                Err(CommandError::unsupported("another snapshot"))
            } else {
                Ok(())
            };
        }
        for mut words in words.rest().split(|word| word.is_symbol(',')).map(Cursor::new) {
            if words.take_any(&[
                "global",
                "persist",
                "persist_only",
                "password",
                "config",
                "@ @ global",
                "@ @ persist",
                "@ @ persist_only",
            ]) {
                return Err(CommandError::unsupported("changes of the server"));
            }
            words.take_any(&["session", "local", "character"]);
            let name = take_variable(&mut words)
                .or_else(|| take_value(&mut words))
                .unwrap_or_default()
                .to_lowercase();
            words.take_any(&["=", ": ="]);
            let value = match take_variable(&mut words) {
                Some(other) => self.value(&other)?,
                None => take_value(&mut words),
            };
            self.assign(&name, &value.unwrap_or_default())?;
        }
        Ok(())
    }

    fn assign(&mut self, name: &str, value: &str) -> Result<(), CommandError> {
        let is_any = |values: &[&str]| values.iter().any(|known| known.eq_ignore_ascii_case(value));
        if name.len() + value.len() > MAX_VARIABLE_BYTES || self.0.len() > MAX_VARIABLES {
            return Err(CommandError::unsupported("so many or such long variables"));
        }
        if name.starts_with("tidb_") || name == "tx_read_ts" {
            return Err(CommandError::unsupported("the variables of TiDB"));
        }
        match name {
            "names" | "set" | "charset" | "character_set_results"
                if !is_any(&["utf8", "utf8mb3", "utf8mb4", "binary", "null", "default"]) =>
            {
                return Err(CommandError::unsupported("other character sets than utf8mb4"));
            }
            "autocommit" => {
                self.put(name, if is_any(&["0", "off", "false"]) { "OFF" } else { "ON" })
            }
            "time_zone" => {
                self.put(name, if is_any(&["system", "default"]) { "+00:00" } else { value })
            }
            _ if name.starts_with('@') => self.put(name, value),
            _ => {}
        }
        Ok(())
    }
}
