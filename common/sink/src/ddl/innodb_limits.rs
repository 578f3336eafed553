//! Decides how a column or index must deviate from its upstream definition to fit the limits of
//! MySQL and MariaDB.
//!
//! These servers have lower limits on row and key length than TiDB. Some columns also need more
//! space there, because their character set becomes utf8mb4.

use std::collections::HashSet;

use binlog_catalog::{Column, Index, IndexColumn, Table, flag, tp};
use binlog_sql_client::DbKind;

use super::dialect::Dialect;
use super::expression::has_collated_column;
use super::hidden_key;
use super::numbering::Numbering;
use super::supported_parts::{is_over_columns, visible_columns};
use crate::sql::generated::is_zoned;

/// Maximum length of the values in an index entry, in bytes.
const MAX_KEY_BYTES: u64 = 3072;
/// Maximum length of a row in bytes, without the contents of TEXTs and BLOBs.
const MAX_ROW_BYTES: u64 = 65_535;
/// If a row would be too long, columns longer than this many bytes become TEXT or BLOB first.
const MIN_CHANGED_BYTES: u64 = 768;

/// If a column cannot be longer than this, InnoDB always stores its values inside the page:
/// <https://dev.mysql.com/doc/refman/8.4/en/innodb-row-format.html#innodb-row-format-dynamic>.
const MAX_INLINE_BYTES: u64 = 255;
/// The most bytes that a longer column needs inside the page.
const MOVED_VALUE_BYTES: u64 = 42;
/// The room for the values of a row in a page of 16 KiB.
const MAX_PAGE_BYTES: u64 = 8000;

/// How a column differs from the source.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Adjustments {
    /// Why the column cannot have AUTO_INCREMENT.
    pub(super) auto_increment_obstacle: Option<&'static str>,
    /// The column keeps its character set and does not become utf8mb4, because a unique index would
    /// then be too long.
    pub(super) keeps_charset: bool,
    /// The column becomes a TEXT or BLOB, because the row would be too long.
    pub(super) becomes_text: bool,
    /// The string literals in this generated column's expression need a COLLATE clause.
    pub(super) needs_explicit_collation: bool,
    /// The length that a short VARCHAR gets, because the row would not fit into a page.
    pub(super) widened_length: Option<u64>,
    /// See [`super::zoned_columns`].
    pub(super) becomes_plain: bool,
}

impl Adjustments {
    pub(super) fn new(dialect: &Dialect, table: &Table, column: &Column) -> Self {
        Self::in_layout(dialect, table, &RowLayout::of(dialect, table), column)
    }

    /// Like [`Adjustments::new`], for a caller that goes through all columns.
    pub(super) fn in_layout(
        dialect: &Dialect,
        table: &Table,
        layout: &RowLayout,
        column: &Column,
    ) -> Self {
        let becomes_plain = dialect.has_plain_zoned_columns && is_zoned(table, column);
        if dialect.is_tidb() {
            return Adjustments { becomes_plain, ..Adjustments::default() };
        }

        Adjustments {
            becomes_plain,
            widened_length: layout
                .widened
                .contains(&column.id)
                .then(|| MAX_INLINE_BYTES / max_character_bytes(dialect, table, column) + 1),
            auto_increment_obstacle: auto_increment_obstacle(dialect, table, column),
            keeps_charset: column.ty.is_text() && keeps_charset(table, column),
            becomes_text: layout.texts.contains(&column.id),
            needs_explicit_collation: column.is_generated() && !has_collated_column(table, column),
        }
    }
}

/// Whether the destination's column has AUTO_INCREMENT.
pub(super) fn has_auto_increment(dialect: &Dialect, table: &Table, column: &Column) -> bool {
    column.ty.flag & flag::AUTO_INCREMENT != 0
        && Adjustments::new(dialect, table, column).auto_increment_obstacle.is_none()
}

fn auto_increment_obstacle(
    dialect: &Dialect,
    table: &Table,
    column: &Column,
) -> Option<&'static str> {
    let starts_with_column =
        |i: &Index| i.columns.first().is_some_and(|part| part.offset == column.offset);
    if dialect.kind == DbKind::MySql && matches!(column.ty.tp, tp::FLOAT | tp::DOUBLE) {
        Some("MySQL supports it only for integers")
    } else if hidden_key::is_needed(dialect, table) {
        Some("the table's hidden primary key has it")
    } else if !column_indexes(table).any(starts_with_column) {
        Some("no index starts with the column")
    } else {
        None
    }
}

fn column_indexes(table: &Table) -> impl Iterator<Item = &Index> {
    table.indexes.iter().filter(|i| i.public && is_over_columns(table, i))
}

fn keeps_charset(table: &Table, column: &Column) -> bool {
    let utf8mb4_bytes = |part: &IndexColumn| match table.columns.get(part.offset) {
        Some(column) => value_length(column, part.prefix) * if column.ty.is_text() { 4 } else { 1 },
        None => 0,
    };
    column_indexes(table).any(|i| {
        i.unique
            && i.columns.iter().any(|part| part.offset == column.offset)
            && i.columns.iter().map(utf8mb4_bytes).sum::<u64>() > MAX_KEY_BYTES
    })
}

/// Returns the maximum length of a value: in characters for texts, otherwise in bytes.
fn value_length(column: &Column, prefix: Option<u32>) -> u64 {
    // The clamp keeps sums of lengths from overflowing. No real column reaches it.
    let declared = column.ty.flen.clamp(0, u32::MAX.into()).unsigned_abs();
    if column.ty.is_string() {
        return prefix.map_or(declared, u64::from);
    }
    match column.ty.tp {
        tp::NEW_DECIMAL => declared.max(10) / 2 + 2,
        _ => 8,
    }
}

/// Returns the maximum length of a character in the destination's column.
fn max_character_bytes(dialect: &Dialect, table: &Table, column: &Column) -> u64 {
    if !column.ty.is_text() {
        return 1;
    }
    let charset = column.ty.charset.to_ascii_lowercase();
    if dialect.converts_to_utf8mb4(&charset) && !keeps_charset(table, column) {
        return 4;
    }
    match charset.as_str() {
        "latin1" | "ascii" => 1,
        "gbk" => 2,
        "utf8" | "utf8mb3" => 3,
        _ => 4,
    }
}

/// Whether the index is unique in the destination.
///
/// TiDB lets an index outgrow the limit when its table is converted to utf8mb4:
/// <https://github.com/pingcap/tidb/issues/56930>. A unique prefix would let different rows replace
/// each other. So the index becomes an ordinary one, unless the sink finds the rows by it.
pub(super) fn stays_unique(dialect: &Dialect, table: &Table, index: &Index) -> bool {
    if !index.unique || index.primary || !dialect.relaxes_long_keys {
        return index.unique;
    }
    let bytes = |part: &IndexColumn| match table.columns.get(part.offset) {
        Some(column) if column.ty.is_string() => {
            value_length(column, part.prefix) * max_character_bytes(dialect, table, column)
        }
        Some(column) => RowLayout::default().row_bytes(dialect, table, column),
        None => 0,
    };
    index.columns.iter().map(bytes).sum::<u64>() <= MAX_KEY_BYTES
        || table.key_columns() == Some(index.columns.iter().map(|part| part.offset).collect())
}

/// Returns the prefix length of each index column, in characters or bytes. `None`: the whole
/// column. If a non-unique index would be too long, it gets shorter prefixes than in the source.
/// That only makes queries slower.
pub(super) fn prefix_lengths(dialect: &Dialect, table: &Table, index: &Index) -> Vec<Option<u32>> {
    let source_prefixes = index.columns.iter().map(|part| part.prefix);
    let parts: Vec<KeyPart> = index
        .columns
        .iter()
        .filter_map(|part| Some((table.columns.get(part.offset)?, part.prefix)))
        .map(|(column, prefix)| {
            let can_have_prefix = column.ty.is_string();
            let unit =
                if can_have_prefix { max_character_bytes(dialect, table, column) } else { 1 };
            KeyPart { can_have_prefix, unit, bytes: unit * value_length(column, prefix) }
        })
        .collect();
    if stays_unique(dialect, table, index)
        || dialect.is_tidb()
        || parts.iter().map(|part| part.bytes).sum::<u64>() <= MAX_KEY_BYTES
    {
        return source_prefixes.collect();
    }
    let fixed_bytes: u64 =
        parts.iter().filter(|part| !part.can_have_prefix).map(|part| part.bytes).sum();
    let mut lengths: Vec<u64> =
        parts.iter().filter(|part| part.can_have_prefix).map(|part| part.bytes).collect();
    lengths.sort_unstable();
    // Short columns keep their length, and the others get equal shares of the rest.
    let mut rest = MAX_KEY_BYTES.saturating_sub(fixed_bytes);
    let mut share = 0;
    for (remaining_columns, length) in (1..=lengths.len() as u64).rev().zip(lengths) {
        share = rest / remaining_columns;
        rest -= length.min(share);
    }
    let shorten = |(source_prefix, part): (Option<u32>, KeyPart)| {
        if part.can_have_prefix && part.bytes > share {
            u32::try_from(share / part.unit).ok()
        } else {
            source_prefix
        }
    };
    source_prefixes.zip(parts).map(shorten).collect()
}

/// A column of an index.
struct KeyPart {
    can_have_prefix: bool,
    /// Maximum length of a character in bytes, or 1.
    unit: u64,
    /// Maximum length in bytes.
    bytes: u64,
}

/// Returns the ids of the short VARCHARs that must become long ones, so that every row fits into a
/// page. Takes the newest columns, and none that is in an index.
fn widened_columns(dialect: &Dialect, table: &Table) -> Vec<i64> {
    let is_indexed = |c: &Column| {
        table.indexes.iter().any(|i| i.columns.iter().any(|part| part.offset == c.offset))
    };
    let bytes = |c: &Column| {
        let max_bytes = value_length(c, None) * max_character_bytes(dialect, table, c);
        let can_leave_page = c.ty.tp == tp::JSON || max_bytes > MAX_INLINE_BYTES;
        if can_leave_page { MOVED_VALUE_BYTES } else { max_bytes + 1 }
    };
    let mut total: u64 = visible_columns(table).map(bytes).sum();
    if total <= MAX_PAGE_BYTES {
        return Vec::new();
    }
    let mut short: Vec<&Column> = visible_columns(table).collect();
    short.retain(|c| {
        matches!(c.ty.tp, tp::VARCHAR | tp::VAR_STRING)
            && bytes(c) > MOVED_VALUE_BYTES
            && !is_indexed(c)
    });
    short.sort_by_key(|c| std::cmp::Reverse(c.id));
    let mut widened = Vec::new();
    for column in short {
        if total <= MAX_PAGE_BYTES {
            break;
        }
        total -= bytes(column) - MOVED_VALUE_BYTES;
        widened.push(column.id);
    }
    widened
}

/// The ids of the columns that get another type, so that the rows of a table fit.
#[derive(Debug, Default)]
pub(super) struct RowLayout {
    widened: HashSet<i64>,
    texts: HashSet<i64>,
}

impl RowLayout {
    /// Changes the newest columns first, so that adding a column rarely changes an old one.
    pub(super) fn of(dialect: &Dialect, table: &Table) -> Self {
        let widened = widened_columns(dialect, table).into_iter().collect();
        let mut layout = RowLayout { widened, texts: HashSet::new() };
        let mut strings: Vec<&Column> = visible_columns(table).collect();
        strings.retain(|column| can_become_text(table, column));
        strings.sort_by_key(|column| std::cmp::Reverse(column.id));
        layout.change_long_varchars(dialect, table, &strings);
        if dialect.numbering >= Numbering::EXACT_COLUMNS {
            layout.change_until_it_fits(dialect, table, &strings);
        }
        layout
    }

    /// Whether the column becomes a TEXT or BLOB.
    pub(super) fn is_text(&self, column: &Column) -> bool {
        self.texts.contains(&column.id)
    }

    /// Works with an estimate. Existing replicas have the types that follow from it, so it must stay.
    fn change_long_varchars(&mut self, dialect: &Dialect, table: &Table, strings: &[&Column]) {
        let bytes = |c: &Column| match c.ty.tp {
            tp::TINY_BLOB | tp::BLOB | tp::MEDIUM_BLOB | tp::LONG_BLOB | tp::JSON => 12,
            _ if self.widened.contains(&c.id) => MAX_INLINE_BYTES + 6,
            _ => value_length(c, None) * max_character_bytes(dialect, table, c) + 2,
        };
        let mut total: u64 = visible_columns(table).map(bytes).sum();
        for column in strings {
            if total > MAX_ROW_BYTES
                && column.ty.tp != tp::STRING
                && bytes(column) > MIN_CHANGED_BYTES
            {
                self.texts.insert(column.id);
                total -= bytes(column);
            }
        }
    }

    /// Counts as the server does, and so changes only tables that it would refuse.
    fn change_until_it_fits(&mut self, dialect: &Dialect, table: &Table, strings: &[&Column]) {
        let nullable = visible_columns(table).filter(|c| !c.ty.is_not_null()).count() as u64;
        let hidden_key_bytes = if hidden_key::is_needed(dialect, table) { 8 } else { 0 };
        let values: u64 = visible_columns(table).map(|c| self.row_bytes(dialect, table, c)).sum();
        let mut total = values + nullable.div_ceil(8) + hidden_key_bytes;
        for column in strings {
            let bytes = self.row_bytes(dialect, table, column);
            if total > MAX_ROW_BYTES && bytes > MOVED_VALUE_BYTES {
                self.texts.insert(column.id);
                self.widened.remove(&column.id);
                total -= bytes - self.row_bytes(dialect, table, column);
            }
        }
    }

    /// What a column counts towards [`MAX_ROW_BYTES`]:
    /// <https://dev.mysql.com/doc/refman/8.4/en/storage-requirements.html>.
    fn row_bytes(&self, dialect: &Dialect, table: &Table, column: &Column) -> u64 {
        let ty = &column.ty;
        let unit = max_character_bytes(dialect, table, column);
        let string_bytes = value_length(column, None) * unit;
        let length = ty.flen.clamp(0, 255).unsigned_abs();
        let scale = ty.decimal.clamp(0, 255).unsigned_abs();
        let digit_bytes = |digits: u64| digits / 9 * 4 + (digits % 9).div_ceil(2);
        match ty.tp {
            _ if self.texts.contains(&column.id) => 10 + u64::from(string_bytes > MAX_ROW_BYTES),
            _ if self.widened.contains(&column.id) => (MAX_INLINE_BYTES / unit + 1) * unit + 2,
            tp::VARCHAR | tp::VAR_STRING => string_bytes + 1 + u64::from(string_bytes > 255),
            tp::STRING => string_bytes,
            tp::TINY | tp::YEAR => 1,
            tp::SHORT => 2,
            tp::INT24 | tp::DATE => 3,
            tp::LONG | tp::FLOAT => 4,
            tp::DURATION => 3 + scale.div_ceil(2),
            tp::TIMESTAMP => 4 + scale.div_ceil(2),
            tp::DATETIME => 5 + scale.div_ceil(2),
            tp::NEW_DECIMAL => digit_bytes(length.saturating_sub(scale)) + digit_bytes(scale),
            tp::BIT => length.div_ceil(8),
            tp::ENUM => 1 + u64::from(ty.elems.len() > 255),
            tp::SET if ty.elems.len() <= 32 => ty.elems.len().div_ceil(8) as u64,
            tp::LONGLONG | tp::DOUBLE | tp::SET => 8,
            tp::TINY_BLOB => 9,
            tp::BLOB => 10,
            tp::MEDIUM_BLOB => 11,
            _ => 12,
        }
    }
}

fn can_become_text(table: &Table, column: &Column) -> bool {
    let mut index_parts = table.indexes.iter().flat_map(|index| &index.columns);
    // A BLOB would not pad its values when a BINARY grows.
    let is_char = column.ty.tp == tp::STRING && column.ty.is_text();
    (is_char || matches!(column.ty.tp, tp::VARCHAR | tp::VAR_STRING))
        && !column.is_generated()
        && !index_parts.any(|part| part.offset == column.offset && part.prefix.is_none())
}
