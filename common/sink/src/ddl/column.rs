//! Generates column definitions in the MySQL dialect.

use std::borrow::Cow;

use binlog_catalog::codec::PackedTime;
use binlog_catalog::sql::tokens;
use binlog_catalog::{Column, ColumnType, Ddl, TimeDefault, TimeKind, Value, flag, tp};
use binlog_sql_client::names::backtick;
use binlog_sql_client::{DbKind, literal};

use super::dialect::Dialect;
use super::expression::{with_explicit_collation, without_prefix_of_escaped_literals};
use super::innodb_limits::Adjustments;
use super::zoned_columns::plain_warning;
use crate::warn_once::WarnOnce;

/// Which default a column definition contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DefaultFor {
    /// The column's default.
    NewRows,
    /// The value that an ADD COLUMN gave to the existing rows in the source.
    ExistingRows,
}

/// Writes `` `name` TYPE … `` as in CREATE TABLE. `label` names the table in warnings.
pub(super) fn column_definition(
    dialect: &Dialect,
    column: &Column,
    label: &str,
    adjustments: Adjustments,
    default: DefaultFor,
    warnings: &mut WarnOnce,
) -> String {
    let mut out = backtick(&column.name);
    out.push(' ');
    out.push_str(&type_text(dialect, column, label, adjustments, warnings));
    if adjustments.becomes_plain {
        warnings.report_omission(plain_warning(label, column));
        out.push_str(if column.ty.is_not_null() { " NOT NULL" } else { " NULL" });
    } else if column.is_generated() {
        let kind = if column.generated_stored { "STORED" } else { "VIRTUAL" };
        let text = &column.generated_expr;
        let text = if adjustments.needs_explicit_collation {
            Cow::Owned(with_explicit_collation(text))
        } else {
            Cow::Borrowed(text)
        };
        let text = match dialect.kind {
            DbKind::MariaDb => Cow::Owned(without_prefix_of_escaped_literals(&text)),
            _ => text,
        };
        out.push_str(&format!(" GENERATED ALWAYS AS ({text}) {kind}"));
        if column.ty.is_not_null() && dialect.allows_generated_not_null() {
            out.push_str(" NOT NULL");
        }
    } else {
        out.push_str(if column.ty.is_not_null() { " NOT NULL" } else { " NULL" });
        if column.ty.flag & flag::AUTO_INCREMENT != 0 {
            match adjustments.auto_increment_obstacle {
                None => out.push_str(" AUTO_INCREMENT"),
                Some(why) => warnings.report(format!(
                    "{label}: column `{}` does not get AUTO_INCREMENT: {why}",
                    column.name
                )),
            }
        } else {
            out.push_str(&default_text(dialect, column, label, adjustments, default, warnings));
        }
        if column.ty.flag & flag::ON_UPDATE_NOW != 0 {
            out.push_str(&format!(" ON UPDATE {}", current_timestamp(column)));
        }
    }
    if !column.comment.is_empty() {
        out.push_str(&format!(" COMMENT {}", literal::text(&column.comment)));
    }
    out
}

/// Generates a column definition for TiDB, which needs no adjustments.
pub fn tidb_column_definition(column: &Column) -> String {
    let dialect = Dialect::new(DbKind::TiDb, Default::default());
    column_definition(
        &dialect,
        column,
        "",
        Adjustments::default(),
        DefaultFor::NewRows,
        &mut WarnOnce::silent(),
    )
}

fn current_timestamp(column: &Column) -> String {
    match column.ty.fsp() {
        0 => "CURRENT_TIMESTAMP".to_owned(),
        fsp => format!("CURRENT_TIMESTAMP({fsp})"),
    }
}

/// Returns the DDL's commit time as a value of the column's type. Existing rows get this value when
/// the DDL adds a column that defaults to the current time. `None`: the type is not DATE, DATETIME
/// or TIMESTAMP.
pub(super) fn ddl_time(ddl: &Ddl, column: &Column) -> Option<Value> {
    let millis = ddl.commit_ts.ts().physical();
    let utc_seconds = i64::try_from(millis / 1000).ok()?;
    let kind = match column.ty.tp {
        tp::TIMESTAMP => TimeKind::Timestamp,
        tp::DATETIME => TimeKind::DateTime,
        tp::DATE | tp::NEW_DATE => TimeKind::Date,
        _ => return None,
    };
    let zone_offset = match (kind, &ddl.zone) {
        (TimeKind::Timestamp, _) | (_, None) => 0,
        (_, Some(zone)) => zone.offset_at_utc(utc_seconds).unwrap_or(0),
    };
    let mut time =
        PackedTime::of_seconds(utc_seconds + zone_offset, (millis % 1000) as u32 * 1000)?;
    let time_default = column.origin_default.as_deref().and_then(|text| column.time_default(text));
    if kind == TimeKind::Date || time_default == Some(TimeDefault::Date) {
        time = PackedTime { hour: 0, minute: 0, second: 0, micros: 0, ..time };
    }
    Some(Value::Time { kind, packed: time.pack(), fsp: column.ty.fsp() })
}

pub(super) fn default_text(
    dialect: &Dialect,
    column: &Column,
    label: &str,
    adjustments: Adjustments,
    default: DefaultFor,
    warnings: &mut WarnOnce,
) -> String {
    let (value, is_expression) = match default {
        DefaultFor::NewRows => (column.default.as_deref(), column.default_is_expr),
        DefaultFor::ExistingRows => (column.origin_default.as_deref(), false),
    };
    let Some(value) = value else {
        // Without DEFAULT NULL, MariaDB gives the first TIMESTAMP column of a table the current
        // time as its default.
        return if column.ty.is_not_null() { String::new() } else { " DEFAULT NULL".to_owned() };
    };
    match column.time_default(value) {
        Some(TimeDefault::Timestamp) => return format!(" DEFAULT {}", current_timestamp(column)),
        Some(TimeDefault::Date) if dialect.has_expression_defaults() => {
            return " DEFAULT (CURRENT_DATE)".to_owned();
        }
        Some(TimeDefault::Date) => {
            warn_no_expression_default(dialect, column, label, warnings);
            return String::new();
        }
        None => {}
    }
    let text = String::from_utf8_lossy(value);
    if is_expression {
        let lower = text.to_ascii_lowercase();
        if lower.contains("nextval") || lower.contains("next value") {
            if dialect.has_all_sequences && dialect.kind.has_sequences() {
                return format!(" DEFAULT {text}");
            }
            warnings.report_omission(format!(
                "{label}: column `{}` does not get its default, the next value of a sequence",
                column.name
            ));
            return String::new();
        }
        if let Some(function) = missing_function(dialect, &text) {
            warnings.report_omission(format!(
                "{label}: column `{}` does not get its default, because {} does not have the \
                 function {function}",
                column.name,
                dialect.name()
            ));
            return String::new();
        }
        if !dialect.has_expression_defaults() {
            warn_no_expression_default(dialect, column, label, warnings);
            return String::new();
        }
        return format!(" DEFAULT ({text})");
    }
    let is_refused = refuses_literal_default(dialect, column);
    if is_refused && (default == DefaultFor::NewRows || is_implicit_default(dialect, column, value))
    {
        return String::new();
    }
    // MySQL accepts a default for a TEXT, BLOB or JSON column only in the form of an expression.
    let needs_expression = is_refused || adjustments.becomes_text;
    if needs_expression && !dialect.has_expression_defaults() {
        warn_no_expression_default(dialect, column, label, warnings);
        return String::new();
    }
    let (open, close) = if needs_expression { ("(", ")") } else { ("", "") };
    let mut out = format!(" DEFAULT {open}");
    if column.ty.tp == tp::BIT {
        out.push_str(&format!("b'{:b}'", bit_value(value)));
    } else if column.ty.is_bytes() {
        // TiDB stores each invalid UTF-8 byte as three bytes, so the default may be longer than the
        // column.
        let fitting = usize::try_from(column.ty.flen).ok().and_then(|len| value.get(..len));
        literal::push_hex(&mut out, fitting.unwrap_or(value));
    } else if column.ty.tp == tp::ENUM
        || column.ty.tp == tp::SET
        || std::str::from_utf8(value).is_ok()
    {
        literal::push_text(&mut out, &text);
    } else {
        literal::push_hex(&mut out, value);
    }
    out + close
}

/// The first function in a default expression that the server lacks. TiDB allows only a few there:
/// see `getFuncCallDefaultValue` in
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/ddl/add_column.go>.
fn missing_function(dialect: &Dialect, expression: &str) -> Option<&'static str> {
    let missing: &[&str] = match dialect.kind {
        DbKind::TiDb => &[],
        DbKind::MySql => &["VEC_FROM_TEXT"],
        DbKind::MariaDb | DbKind::Sqlite => &["VEC_FROM_TEXT", "UUID_TO_BIN"],
    };
    missing.iter().copied().find(|name| tokens(expression).any(|token| token.is_word(name)))
}

/// Whether the server refuses `DEFAULT 'literal'` for the type that it gives this column.
fn refuses_literal_default(dialect: &Dialect, column: &Column) -> bool {
    use tp::{BLOB, JSON, LONG_BLOB, MEDIUM_BLOB, TINY_BLOB, VECTOR_FLOAT32};
    dialect.kind != DbKind::MariaDb
        && matches!(
            column.ty.tp,
            TINY_BLOB | BLOB | MEDIUM_BLOB | LONG_BLOB | JSON | VECTOR_FLOAT32
        )
}

/// Whether existing rows get `value` if a TEXT, BLOB, JSON or VECTOR is added without a default.
fn is_implicit_default(dialect: &Dialect, column: &Column, value: &[u8]) -> bool {
    let implicit: &[u8] = match column.ty.tp {
        tp::JSON => b"null",
        tp::VECTOR_FLOAT32 if dialect.is_tidb() => b"[]",
        _ => b"",
    };
    column.ty.is_not_null() && value == implicit
}

/// Returns the VARCHAR or VARBINARY as which `column` must be added, if the server has no other way
/// to give the existing rows their value. TiDB and MySQL 5.7 accept no constant default for a TEXT,
/// BLOB or JSON, not even as an expression.
pub(super) fn interim_column(dialect: &Dialect, column: &Column) -> Option<Column> {
    let value = column.origin_default.as_deref()?;
    if !refuses_literal_default(dialect, column)
        || is_implicit_default(dialect, column, value)
        || column.is_generated()
        || !dialect.is_tidb() && dialect.has_expression_defaults()
    {
        return None;
    }
    let mut ty = ColumnType::varchar(value.len().max(1) as u32);
    ty.flag = column.ty.flag & flag::NOT_NULL;
    if column.ty.is_string() {
        ty.charset.clone_from(&column.ty.charset);
        ty.collate.clone_from(&column.ty.collate);
    }
    Some(Column { ty, ..column.clone() })
}

fn warn_no_expression_default(
    dialect: &Dialect,
    column: &Column,
    label: &str,
    warnings: &mut WarnOnce,
) {
    warnings.report(format!(
        "{label}: column `{}` does not get its default: this {} does not support expressions there",
        column.name,
        dialect.name()
    ));
}

/// Decodes the big-endian bytes of a BIT default.
pub(super) fn bit_value(bytes: &[u8]) -> u64 {
    bytes.iter().rev().take(8).rev().fold(0, |n, byte| n << 8 | u64::from(*byte))
}

/// The type that [`type_text`] gives a column in MySQL.
pub(crate) fn stored_type(
    dialect: &Dialect,
    table: &binlog_catalog::Table,
    column: &Column,
) -> ColumnType {
    let mut ty = column.ty.clone();
    let adjustments = Adjustments::new(dialect, table, column);
    if ty.tp == tp::VECTOR_FLOAT32 {
        ty.tp = tp::LONG_BLOB;
        ty.charset = table.charset.clone();
        ty.collate = table.collate.clone();
    } else if adjustments.becomes_text {
        ty.tp = if needs_medium_text(column) { tp::MEDIUM_BLOB } else { tp::BLOB };
    }
    ty.flen = adjustments.widened_length.map_or(ty.flen, |length| length as i64);
    let silent = &mut WarnOnce::silent();
    (ty.charset, ty.collate) = if adjustments.keeps_charset {
        dialect.collation_in_charset(&ty.charset, &ty.collate, "", silent)
    } else {
        dialect.charset_and_collation(&ty.charset, &ty.collate, "", silent)
    };
    ty
}

fn needs_medium_text(Column { ty, .. }: &Column) -> bool {
    let character_bytes = if ty.charset == "binary" { 1 } else { 4 };
    ty.flen > 65_535 / character_bytes
}

/// The type of a string column that must leave the row.
fn text_type(column: &Column) -> &'static str {
    match (column.ty.is_bytes(), needs_medium_text(column)) {
        (true, false) => "BLOB",
        (true, true) => "MEDIUMBLOB",
        (false, false) => "TEXT",
        (false, true) => "MEDIUMTEXT",
    }
}

pub(super) fn type_text(
    dialect: &Dialect,
    column: &Column,
    label: &str,
    adjustments: Adjustments,
    warnings: &mut WarnOnce,
) -> String {
    let ty = &column.ty;
    let is_binary = ty.charset == "binary";
    let with_length =
        |name: &str| if ty.flen > 0 { format!("{name}({})", ty.flen) } else { name.to_owned() };
    let with_fraction =
        |name: &str| if ty.fsp() > 0 { format!("{name}({})", ty.fsp()) } else { name.to_owned() };
    let with_scale = |name: &str| {
        if ty.flen > 0 && ty.decimal >= 0 {
            format!("{name}({},{})", ty.flen, ty.decimal)
        } else {
            name.to_owned()
        }
    };
    let with_values = |kind: &str| {
        let list: Vec<String> = ty.elems.iter().map(|e| literal::text(e)).collect();
        format!("{kind}({})", list.join(","))
    };
    let mut out = match ty.tp {
        tp::TINY => with_length("TINYINT"),
        tp::SHORT => with_length("SMALLINT"),
        tp::INT24 => with_length("MEDIUMINT"),
        tp::LONG => with_length("INT"),
        tp::LONGLONG => with_length("BIGINT"),
        tp::FLOAT => with_scale("FLOAT"),
        tp::DOUBLE => with_scale("DOUBLE"),
        tp::NEW_DECIMAL => {
            if ty.flen > 0 {
                format!("DECIMAL({},{})", ty.flen, ty.decimal.max(0))
            } else {
                "DECIMAL".to_owned()
            }
        }
        tp::BIT => with_length("BIT"),
        tp::YEAR => "YEAR".to_owned(),
        tp::DATE | tp::NEW_DATE => "DATE".to_owned(),
        tp::DURATION => with_fraction("TIME"),
        tp::DATETIME => with_fraction("DATETIME"),
        tp::TIMESTAMP => with_fraction("TIMESTAMP"),
        tp::JSON => "JSON".to_owned(),
        tp::ENUM => with_values("ENUM"),
        tp::SET => with_values("SET"),
        tp::VARCHAR | tp::VAR_STRING | tp::STRING if adjustments.becomes_text => {
            let text = text_type(column);
            warnings.report(format!(
                "{label}: column `{}` becomes {text}, because rows would be too long for {}",
                column.name,
                dialect.name()
            ));
            text.to_owned()
        }
        tp::VARCHAR | tp::VAR_STRING => {
            let length = adjustments.widened_length.map_or(ty.flen.max(0), |length| length as i64);
            if length != ty.flen.max(0) {
                warnings.report(format!(
                    "{label}: short VARCHAR columns become longer, so that InnoDB can store them \
                     outside of the row"
                ));
            }
            format!("{}({length})", if is_binary { "VARBINARY" } else { "VARCHAR" })
        }
        tp::VECTOR_FLOAT32 if dialect.is_tidb() => with_length("VECTOR"),
        tp::VECTOR_FLOAT32 => {
            warnings
                .report(format!("{label}: the VECTOR column `{}` becomes LONGTEXT", column.name));
            return "LONGTEXT".to_owned();
        }
        tp::STRING if is_binary => format!("BINARY({})", ty.flen.max(0)),
        tp::STRING => format!("CHAR({})", ty.flen.max(0)),
        tp::TINY_BLOB => if is_binary { "TINYBLOB" } else { "TINYTEXT" }.to_owned(),
        tp::BLOB => if is_binary { "BLOB" } else { "TEXT" }.to_owned(),
        tp::MEDIUM_BLOB => if is_binary { "MEDIUMBLOB" } else { "MEDIUMTEXT" }.to_owned(),
        tp::LONG_BLOB => if is_binary { "LONGBLOB" } else { "LONGTEXT" }.to_owned(),
        other => {
            warnings.report(format!(
                "{label}: column `{}` of type {other:#x} becomes LONGBLOB: {} has no such type",
                column.name,
                dialect.name()
            ));
            return "LONGBLOB".to_owned();
        }
    };
    if ty.is_unsigned()
        && (ty.is_integer() || matches!(ty.tp, tp::FLOAT | tp::DOUBLE | tp::NEW_DECIMAL))
    {
        out.push_str(" UNSIGNED");
        if ty.flag & flag::ZEROFILL != 0 {
            out.push_str(" ZEROFILL");
        }
    }
    let has_charset = ty.is_text() || matches!(ty.tp, tp::ENUM | tp::SET);
    if has_charset && !is_binary && !ty.charset.is_empty() {
        let label = format!("{label}, column `{}`", column.name);
        let stays_narrow = adjustments.keeps_charset && dialect.converts_to_utf8mb4(&ty.charset);
        let (charset, collate) = if stays_narrow {
            warnings.report(format!(
                "{label}: the column keeps character set {}, because its unique index would be too \
                 long in utf8mb4: {} replaces characters that {} cannot represent with `?`",
                ty.charset,
                dialect.name(),
                ty.charset
            ));
            dialect.collation_in_charset(&ty.charset, &ty.collate, &label, warnings)
        } else {
            dialect.charset_and_collation(&ty.charset, &ty.collate, &label, warnings)
        };
        out.push_str(&format!(" CHARACTER SET {charset}"));
        if !collate.is_empty() {
            out.push_str(&format!(" COLLATE {collate}"));
        }
    }
    out
}
