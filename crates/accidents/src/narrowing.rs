//! Recognises the changes of a column's type that may round or cut its values.

use binlog_catalog::internals::new_column_ids;
use binlog_catalog::{Column, ColumnType, Ddl, Table, tp};

/// The columns of `before` that `ddl` has narrowed.
pub fn narrowed_columns(before: &Table, after: &Table, ddl: &Ddl) -> Vec<Column> {
    let new_ids = new_column_ids(before, after, Some(ddl));
    let is_narrowed = |old: &&Column| {
        let id = *new_ids.get(&old.id).unwrap_or(&old.id);
        let new = after.columns.iter().find(|new| new.id == id);
        old.is_writable() && new.is_some_and(|new| narrows(&old.ty, &new.ty))
    };
    before.columns.iter().filter(is_narrowed).cloned().collect()
}

/// Whether `new` cannot store some value of `old`. Strict mode refuses only some of these changes,
/// and a binlog does not have the mode.
pub fn narrows(old: &ColumnType, new: &ColumnType) -> bool {
    if let (Some(old_digits), Some(new_digits)) = (whole_digits(old), whole_digits(new)) {
        let changes_sign = old.is_unsigned() != new.is_unsigned();
        let loses_range = changes_sign && (new.is_unsigned() || new_digits == old_digits);
        return new_digits < old_digits || scale(new) < scale(old) || loses_range;
    }
    match (old.tp, new.tp) {
        (tp::FLOAT, tp::FLOAT | tp::DOUBLE) | (tp::DOUBLE, tp::DOUBLE) => {
            new.decimal >= 0 && !(0..=new.decimal).contains(&old.decimal)
        }
        (tp::DATE, tp::DATETIME) => false,
        (tp::DATETIME | tp::TIMESTAMP, tp::DATETIME | tp::TIMESTAMP)
        | (tp::DURATION, tp::DURATION) => new.fsp() < old.fsp(),
        (tp::ENUM, tp::ENUM) | (tp::SET, tp::SET) => {
            old.elems.iter().any(|member| !new.elems.contains(member))
        }
        (tp::BIT, tp::BIT) => new.flen < old.flen,
        _ if new.is_string() => length(new) < length(old),
        _ => old.tp != new.tp,
    }
}

fn whole_digits(ty: &ColumnType) -> Option<i64> {
    match ty.tp {
        tp::TINY => Some(3),
        tp::SHORT => Some(5),
        tp::INT24 => Some(8),
        tp::LONG => Some(10),
        tp::LONGLONG => Some(20),
        tp::NEW_DECIMAL => Some(ty.flen - scale(ty)),
        _ => None,
    }
}

fn scale(ty: &ColumnType) -> i64 {
    if ty.tp == tp::NEW_DECIMAL { ty.decimal.max(0) } else { 0 }
}

/// About the longest text of a value.
fn length(ty: &ColumnType) -> i64 {
    match ty.tp {
        tp::TINY_BLOB => 1 << 8,
        tp::BLOB => 1 << 16,
        tp::MEDIUM_BLOB | tp::LONG_BLOB | tp::JSON => 1 << 24,
        _ => ty.flen,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_way_to_the_smaller_type_narrows() {
        let of = |tp, decimal| ColumnType { tp, decimal, ..ColumnType::int() };
        for (wide, narrow) in [
            (ColumnType::decimal(12, 2), ColumnType::int()),
            (ColumnType::bigint(), ColumnType::int()),
            (ColumnType::text(), ColumnType::varchar(90)),
            (ColumnType::varchar(9), ColumnType::varchar(5)),
            (of(tp::DATETIME, 0), of(tp::DATE, 0)),
            (of(tp::DATETIME, 6), of(tp::DATETIME, 0)),
            (of(tp::DOUBLE, -1), of(tp::FLOAT, -1)),
        ] {
            assert!(narrows(&wide, &narrow), "{wide:?}");
            assert!(!narrows(&narrow, &wide) && !narrows(&wide, &wide), "{wide:?}");
        }
    }
}
