//! Checks whether a downstream column can store every value of the upstream column.

use binlog_catalog::{Column, tp};
use binlog_sql_client::describe::{type_arguments, type_code};

use crate::ddl::existing_table::listed_member;

/// The type of a column, as the destination's server describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DestinationType {
    /// For example `varchar(20)`, in lower case.
    pub(crate) column_type: String,
    /// Maximum length of a string in characters, or in bytes for binary columns.
    pub(crate) max_length: Option<u64>,
}

/// Whether the destination's column is too small for some values of the source's column. False if
/// they have different kinds of types, such as a number and a string.
pub(crate) fn is_narrower(destination: &DestinationType, source: &Column) -> bool {
    let (name, arguments) = name_and_arguments(&destination.column_type);
    let numbers: Vec<i64> = arguments.split(',').filter_map(|n| n.trim().parse().ok()).collect();
    let first_number = numbers.first().copied();
    let ty = &source.ty;
    match ty.tp {
        tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG => {
            let unsigned = destination.column_type.contains(" unsigned");
            let (Some(bits), Some(source_bits)) =
                (integer_bits(type_code(name)), integer_bits(ty.tp))
            else {
                return false;
            };
            match (ty.is_unsigned(), unsigned) {
                (true, false) => bits <= source_bits,
                (false, true) => true,
                (true, true) | (false, false) => bits < source_bits,
            }
        }
        tp::NEW_DECIMAL if name == "decimal" => {
            let digits = first_number.unwrap_or(10);
            let scale = numbers.get(1).copied().unwrap_or(0);
            scale < ty.decimal.max(0) || digits - scale < ty.flen - ty.decimal.max(0)
        }
        tp::DATETIME | tp::TIMESTAMP | tp::DURATION
            if matches!(name, "datetime" | "timestamp" | "time") =>
        {
            let loses_date = name == "time" && ty.tp != tp::DURATION;
            loses_date || first_number.unwrap_or(0) < i64::from(ty.fsp())
        }
        tp::ENUM | tp::SET if matches!(name, "enum" | "set") => {
            // The sink writes ENUM and SET values as numbers, so the destination must have the same
            // labels in the same order.
            let (_, names) = type_arguments(&destination.column_type);
            let is_same = |(name, elem): (&String, &String)| {
                listed_member(name) == listed_member(&elem.to_lowercase())
            };
            names.len() < ty.elems.len() || !names.iter().zip(&ty.elems).all(is_same)
        }
        tp::DOUBLE => name == "float",
        _ if ty.is_string() => match (destination.max_length, source_max_length(source)) {
            (Some(length), Some(source_length)) => length < source_length,
            _ => false,
        },
        _ => false,
    }
}

/// Splits `varchar(20) binary` into `varchar` and `20`.
fn name_and_arguments(column_type: &str) -> (&str, &str) {
    match column_type.split_once('(') {
        Some((name, rest)) => (name.trim(), rest.rsplit_once(')').map_or(rest, |(inner, _)| inner)),
        None => (column_type.split_whitespace().next().unwrap_or_default(), ""),
    }
}

fn integer_bits(type_code: u8) -> Option<u32> {
    Some(match type_code {
        tp::TINY => 8,
        tp::SHORT => 16,
        tp::INT24 => 24,
        tp::LONG => 32,
        tp::LONGLONG => 64,
        _ => return None,
    })
}

fn source_max_length(source: &Column) -> Option<u64> {
    match source.ty.tp {
        tp::TINY_BLOB => Some(255),
        tp::BLOB => Some(65_535),
        tp::MEDIUM_BLOB => Some(16_777_215),
        tp::LONG_BLOB => Some(u64::from(u32::MAX)),
        _ => u64::try_from(source.ty.flen).ok(),
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::ColumnType;

    use super::*;

    fn narrower(column_type: &str, characters: Option<u64>, ty: ColumnType) -> bool {
        let column = Column { ty, ..Column::default() };
        is_narrower(
            &DestinationType { column_type: column_type.to_owned(), max_length: characters },
            &column,
        )
    }

    #[test]
    fn narrower_columns_are_found() {
        let int = ColumnType::int;
        assert!(!narrower("int(11)", None, int()) && !narrower("bigint(20)", None, int()));
        assert!(narrower("smallint(6)", None, int()) && narrower("int(10) unsigned", None, int()));
        assert!(narrower("int(11)", None, int().unsigned()));
        assert!(!narrower("bigint", None, int().unsigned()));
        let text = || ColumnType::varchar(20);
        assert!(
            narrower("varchar(10)", Some(10), text()) && !narrower("text", Some(65_535), text())
        );
        let decimal =
            || ColumnType { tp: tp::NEW_DECIMAL, flen: 10, decimal: 2, ..ColumnType::default() };
        assert!(
            narrower("decimal(10,3)", None, decimal()) && narrower("decimal(9,1)", None, decimal())
        );
        assert!(!narrower("decimal(12,2)", None, decimal()));
        assert!(narrower("datetime", None, ColumnType::datetime(3)));
        assert!(!narrower("datetime(6)", None, ColumnType::datetime(3)));
        let names = || ColumnType::enumeration(["a", "it's"]);
        assert!(!narrower(r"enum('\\')", None, ColumnType::enumeration(["\\"])));
        assert!(!narrower("enum('a','it''s','c')", None, names()));
        assert!(narrower("enum('it''s','a')", None, names()));
        assert!(!narrower("json", None, names()));
    }
}
