//! Lets the server coerce values that it cannot store exactly, and logs a warning about them.
//!
//! Sessions use strict mode, so the server initially rejects such a value. The sink then reruns the
//! statement without strict mode, and the server coerces the value and returns a warning that names
//! the column.

use std::sync::Arc;

use binlog_catalog::names::SqlName as _;
use binlog_types::server_message_without_values;
use sqlx::Row as _;

use crate::connection::{Connection, TimeLimit, Warning};
use crate::definitions::{self, ColumnAttributes, ColumnInfo};
use crate::error_class::{NO_DEFAULT_VALUE, REFUSED_VALUE};
use crate::shorten_sql;

const DISABLE_STRICT_MODE: &str =
    "SET SESSION sql_mode = REPLACE(@@SESSION.sql_mode, 'STRICT_ALL_TABLES', '')";
const ENABLE_STRICT_MODE: &str =
    "SET SESSION sql_mode = CONCAT(@@SESSION.sql_mode, ',STRICT_ALL_TABLES')";

/// Warning codes for a DDL: the server shortened an index, or substituted another column type.
const CHANGED_BY_DDL: [u32; 2] = [1071, 1246];

/// Warning code: the server has cut a value.
const DATA_TRUNCATED: u32 = 1265;
const TOO_LONG_IN_TIDB: &str = "Data Too Long, field len";

impl Connection {
    /// Runs a statement without strict mode, and logs the values that the server changed.
    pub(crate) async fn run_without_strict_mode(
        &mut self,
        sql: &Arc<String>,
        limit: TimeLimit,
    ) -> sqlx::Result<u64> {
        self.execute_once(DISABLE_STRICT_MODE).await?;
        let mut result = self.execute_within(sql, limit).await;
        if result.is_ok()
            && let Err(error) = self.log_changed_values(sql).await
        {
            result = Err(error);
        }
        self.enable_strict_mode().await?;
        result
    }

    /// Like [`Connection::run_without_strict_mode`], for a caller that checks the values itself.
    pub(crate) async fn run_unchecked(&mut self, sql: &Arc<String>) -> sqlx::Result<u64> {
        self.execute_once(DISABLE_STRICT_MODE).await?;
        let result = self.execute_within(sql, TimeLimit::None).await;
        self.enable_strict_mode().await?;
        result
    }

    async fn enable_strict_mode(&mut self) -> sqlx::Result<()> {
        // If the connection was lost, the next one uses strict mode anyway.
        if self.is_open() {
            self.execute_once(ENABLE_STRICT_MODE).await?;
        }
        Ok(())
    }

    async fn log_changed_values(&mut self, sql: &str) -> sqlx::Result<()> {
        let mut warnings = Vec::new();
        for row in self.fetch_once("SHOW WARNINGS").await? {
            let level: String = row.try_get_unchecked(0)?;
            let code: u32 = row.try_get_unchecked(1)?;
            let is_changed_value = code != NO_DEFAULT_VALUE
                && (REFUSED_VALUE.contains(&code) || CHANGED_BY_DDL.contains(&code));
            if level == "Warning" && is_changed_value {
                warnings.push(Warning { code, message: row.try_get_unchecked(2)? });
            }
        }
        if let Some(first) = warnings.first() {
            tracing::warn!(
                values = warnings.len(),
                statement = shorten_sql(sql),
                "the downstream cannot store a value unchanged: {}",
                server_message_without_values(&first.message)
            );
        }
        self.changed_values = warnings;
        Ok(())
    }

    /// Returns the server's warning if the server coerced a value of the last statement. That
    /// statement must have written to `schema`.`table`.
    pub async fn take_changed_value(&mut self, schema: &str, table: &str) -> Option<String> {
        let mut warnings = std::mem::take(&mut self.changed_values);
        if warnings.iter().any(|warning| warning.message.starts_with(TOO_LONG_IN_TIDB)) {
            let query = definitions::column_attributes(schema, table);
            let rows = self.fetch_once(query.sql()).await;
            let columns = rows.and_then(|rows| query.parse_lossy(&rows)).unwrap_or_default();
            let harmless = Vec::from_iter(
                columns.iter().filter_map(|one| warning_about_default(one, &columns)),
            );
            warnings.retain(|warning| !harmless.contains(&warning.message));
        }
        let mut columns = Vec::new();
        if warnings.first()?.code == DATA_TRUNCATED {
            // A retry could reconnect, and so leave the open transaction. Without the columns, each
            // warning counts.
            let query = definitions::columns(schema, table);
            let rows = self.fetch_once(query.sql()).await;
            columns = rows.and_then(|rows| query.parse_lossy(&rows)).unwrap_or_default();
        }
        let warning = warnings.iter().find(|warning| !is_about_an_enum(warning, &columns))?;
        Some(server_message_without_values(&warning.message).to_string())
    }
}

/// TiDB keeps a default as JSON, where a byte that is no UTF-8 becomes three. If the default is
/// then too long, TiDB warns whenever it reads it. See `OriginDefaultValue` in
/// <https://github.com/pingcap/tidb/blob/ad01574a71b3/parser/model/model.go>.
fn warning_about_default(column: &ColumnAttributes, all: &[ColumnAttributes]) -> Option<String> {
    let length = column.column_type.split_once("binary(")?.1.strip_suffix(')')?;
    // The warning names no column, so it could also mean another string of this length.
    let types = [format!("binary({length})"), format!("char({length})")];
    let as_long = all.iter().filter(|one| types.iter().any(|ty| one.column_type.ends_with(ty)));
    if as_long.count() > 1 {
        return None;
    }
    let is_damaged = column.default.contains(char::REPLACEMENT_CHARACTER);
    is_damaged.then(|| format!("{TOO_LONG_IN_TIDB} {length}, data len {}", column.default.len()))
}

/// A server also warns about the empty value of an ENUM, although it stores that value unchanged.
fn is_about_an_enum(warning: &Warning, columns: &[ColumnInfo]) -> bool {
    let mut enums = columns.iter().filter(|column| column.data_type == "enum");
    match warning.message.split('\'').nth(1) {
        _ if warning.code != DATA_TRUNCATED => false,
        // TiDB does not fill in the name of an ENUM or a SET. See `CastValue` in
        // <https://github.com/pingcap/tidb/blob/ad01574a71b3/table/column.go>.
        Some("%s") => {
            enums.next().is_some() && columns.iter().all(|column| column.data_type != "set")
        }
        Some(name) => enums.any(|column| column.name.is_same_name(name)),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_about_a_default_only_if_no_other_column_can_cause_it() {
        let column = |ty: &str, default: &str| ColumnAttributes {
            column_type: ty.to_owned(),
            default: default.to_owned(),
            ..ColumnAttributes::default()
        };
        let warning = |default: &str, other: &str| {
            let all = [column("binary(2)", default), column(other, "")];
            warning_about_default(&all[0], &all)
        };
        assert_eq!(
            warning("\u{fffd}a", "int(2)").unwrap(),
            "Data Too Long, field len 2, data len 4"
        );
        assert_eq!(warning("\u{fffd}a", "varchar(2)"), None);
        assert_eq!(warning("a", "int(2)"), None);
    }

    #[test]
    fn only_warnings_about_an_enum_are_harmless() {
        for (named, types, is_harmless) in [
            ("enum", ["enum", "set"], true),
            ("set", ["enum", "set"], false),
            ("%s", ["enum", "int"], true),
            ("%s", ["enum", "set"], false),
            ("%s", ["int", "char"], false),
        ] {
            let columns = types.map(|ty| ColumnInfo {
                name: ty.to_owned(),
                data_type: ty.to_owned(),
                ..ColumnInfo::default()
            });
            let message = format!("Data truncated for column '{named}' at row %d");
            let warning = Warning { code: DATA_TRUNCATED, message };
            assert_eq!(is_about_an_enum(&warning, &columns), is_harmless, "{named} of {types:?}");
        }
    }
}
