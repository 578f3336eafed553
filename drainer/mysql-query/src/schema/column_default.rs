//! How MySQL 8.0 reports a column's default and automatically assigned values.

use binlog_catalog::{Column, TimeDefault, Value, flag, tp};
use binlog_sql_client::literal;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};

use super::column_type::{display_width, is_zerofill};

/// COLUMN_DEFAULT. TiDB keeps a literal nearly as it was written, but MySQL shows its value.
pub(super) fn default_text(column: &Column) -> Option<String> {
    let written = column.default.as_deref()?;
    match column.time_default(written) {
        Some(TimeDefault::Timestamp) => return Some(current_timestamp(column)),
        Some(TimeDefault::Date) => return Some("curdate()".to_owned()),
        None => {}
    }
    let as_written = String::from_utf8_lossy(written);
    if column.default_is_expr {
        let introducer = if as_written.starts_with('\'') { "_utf8mb4" } else { "" };
        return Some(introducer.to_owned() + &expression_text(&as_written));
    }
    let ty = &column.ty;
    let text = match column.value_of(written) {
        Ok(Value::Bit(bits)) => format!("b'{bits:b}'"),
        Ok(Value::Bytes(bytes)) if !bytes.is_empty() => {
            let padding = bytes.iter().rev().take_while(|byte| **byte == 0 && ty.tp == tp::STRING);
            let mut hex = String::new();
            literal::push_hex(&mut hex, &bytes[..(bytes.len() - padding.count()).max(1)]);
            hex
        }
        // MySQL prints six digits of a FLOAT.
        Ok(Value::Float(number)) if ty.decimal < 0 => {
            let rounded = format!("{number:.5e}").parse().ok()?;
            crate::result::Value::Double(rounded).text()?.into_owned()
        }
        Ok(value) => String::from_utf8_lossy(&value.to_text(column)?).into_owned(),
        Err(_) => as_written.into_owned(),
    };
    Some(match ty.tp {
        tp::STRING => text.trim_end_matches(' ').to_owned(),
        _ if is_zerofill(ty) => format!("{text:0>width$}", width = display_width(ty) as usize),
        _ => text,
    })
}

/// Returns the literal default of a TIMESTAMP in the session's time zone, as only SHOW CREATE TABLE
/// shows it. TiDB keeps it in UTC.
pub(super) fn zoned_default(column: &Column, zone: &TimeZone) -> Option<String> {
    let written = column.default.as_deref().filter(|_| column.ty.tp == tp::TIMESTAMP)?;
    let utc: DateTime = str::from_utf8(written).ok()?.parse().ok()?;
    let local = zone.to_datetime(Offset::UTC.to_timestamp(utc).ok()?);
    Some(format!("{local:.digits$}", digits = usize::from(column.ty.fsp())).replace('T', " "))
}

/// Escapes an expression as `information_schema` does. Its spelling stays TiDB's.
pub(super) fn expression_text(expression: &str) -> String {
    expression.replace('\\', r"\\").replace('\'', r"\'")
}

/// EXTRA.
pub(super) fn extra(column: &Column) -> String {
    let is_computed = |text: &[u8]| column.default_is_expr || column.time_default(text).is_some();
    let on_update = format!("on update {}", current_timestamp(column));
    let storage = if column.generated_stored { "STORED GENERATED" } else { "VIRTUAL GENERATED" };
    let words = [
        (column.ty.flag & flag::AUTO_INCREMENT != 0).then_some("auto_increment"),
        column.default.as_deref().is_some_and(is_computed).then_some("DEFAULT_GENERATED"),
        column.updates_itself().then_some(on_update.as_str()),
        column.is_generated().then_some(storage),
    ];
    Vec::from_iter(words.into_iter().flatten()).join(" ")
}

fn current_timestamp(column: &Column) -> String {
    match column.ty.fsp() {
        0 => "CURRENT_TIMESTAMP".to_owned(),
        digits => format!("CURRENT_TIMESTAMP({digits})"),
    }
}
