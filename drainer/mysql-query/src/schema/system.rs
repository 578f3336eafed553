//! The definitions of the MySQL port's system tables. `system_tables.txt` lists them.

use std::sync::{Arc, LazyLock};

use binlog_catalog::{Column, ColumnType, Table, TableRef, flag};

use super::column_type::result_type;
use crate::charset::Collation;
use crate::result::{self, Type, tp};

pub(super) const INFORMATION_SCHEMA: &str = "information_schema";
pub(super) const PERFORMANCE_SCHEMA: &str = "performance_schema";

pub(super) static SYSTEM_TABLES: LazyLock<Vec<TableRef>> = LazyLock::new(|| {
    let paragraphs = include_str!("system_tables.txt").split("\n\n").skip(1);
    paragraphs.map(|text| parse_table(text).expect("system_tables.txt is well-formed")).collect()
});

/// Whether the tables of this database are served by the MySQL port itself rather than by TiDB.
pub fn is_system_database(name: &str) -> bool {
    [INFORMATION_SCHEMA, PERFORMANCE_SCHEMA].iter().any(|own| own.eq_ignore_ascii_case(name))
}

/// The type that a system table's column has in a result.
pub(super) fn system_result_type(column: &Column) -> Type {
    let declared = result_type(column);
    if column.ty.is_bytes() && column.ty.flen == 0 {
        // A view declares a literal NULL as BINARY(0).
        Type::NULL
    } else if column.ty.flag & flag::BINARY != 0 {
        Type::new(tp::LONG, 10).with(declared.flags | result::flag::BINARY)
    } else {
        declared
    }
}

fn parse_table(text: &str) -> Option<TableRef> {
    let mut lines = text.lines();
    let (database, name) = lines.next()?.split_once('.')?;
    let columns = lines.enumerate().map(|(offset, line)| parse_column(offset, line));
    let table = Table {
        name: name.to_owned(),
        columns: columns.collect::<Option<_>>()?,
        charset: Collation::DEFAULT.charset.name().to_owned(),
        collate: Collation::DEFAULT.name.to_owned(),
        ..Table::default()
    };
    Some(TableRef { schema: database.into(), table: Arc::new(table) })
}

fn parse_column(offset: usize, line: &str) -> Option<Column> {
    let (name, definition) = line.split_once(' ')?;
    let (type_name, rest) = definition.split_once(['(', ' ']).unwrap_or((definition, ""));
    let (argument, options) = rest.split_once(')').unwrap_or(("", rest));
    let mut ty = ColumnType { charset: "binary".to_owned(), flen: -1, ..ColumnType::default() };
    for option in options.split_whitespace() {
        match option {
            "unsigned" => ty.flag |= flag::UNSIGNED,
            "computed" => ty.flag |= flag::BINARY,
            "required" => ty.flag |= flag::NOT_NULL,
            collation => {
                ty.charset = Collation::named(collation)?.charset.name().to_owned();
                ty.collate = collation.to_owned();
            }
        }
    }
    while ty.name() != type_name {
        ty.tp = ty.tp.checked_add(1)?;
    }
    match type_name {
        _ if argument.is_empty() => {}
        "enum" | "set" => ty.elems = argument.split(',').map(str::to_owned).collect(),
        "timestamp" => ty.decimal = argument.parse().ok()?,
        _ => ty.flen = argument.parse().ok()?,
    }
    Some(Column { name: name.to_owned(), offset, ty, public: true, ..Column::default() })
}
