//! Converts a server's metadata for a table into a catalog table definition.

use std::collections::HashMap;

use binlog_catalog::ddl::unquoted_text;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{TokenKind, tokens};
use binlog_catalog::{Column, ColumnType, Index, IndexColumn, Table, flag, tp};

use crate::definitions::{ColumnInfo, IndexPartInfo};

/// Builds a table definition. `None`: the server has no such table.
pub fn table_definition(
    name: &str,
    columns: Vec<ColumnInfo>,
    indexes: Vec<IndexPartInfo>,
) -> Option<Table> {
    let columns: Vec<Column> = columns
        .into_iter()
        .filter(|column| !column.is_hidden_key())
        // While a MODIFY COLUMN runs, TiDB 6 lists the column that it fills.
        .filter(|column| !column.name.folded().starts_with("_col$_"))
        .enumerate()
        .map(|(offset, column)| parse_column(offset, column))
        .collect();
    if columns.is_empty() {
        return None;
    }
    let mut found_indexes: Vec<Index> = Vec::new();
    for info in indexes {
        let IndexPartInfo { index, column: part, .. } = &info;
        let offset =
            part.as_ref().and_then(|part| columns.iter().position(|c| c.name.is_same_name(part)));
        // TiDB names the column of an expression with the text NULL. See
        // `setDataForStatisticsInTable` in its `executor/infoschema_reader.go`.
        let part = part.as_ref().filter(|name| offset.is_some() || *name != "NULL");
        if part.is_some() && offset.is_none() {
            // The index is over the hidden primary key, which is not in `columns`.
            continue;
        }
        let column = IndexColumn {
            name: part.cloned().unwrap_or_default(),
            // An index over an expression has no column. An invalid offset prevents its use as a
            // key.
            offset: offset.unwrap_or(usize::MAX),
            prefix: info.prefix,
        };
        match found_indexes.last_mut().filter(|last| last.name == *index) {
            Some(last) => last.columns.push(column),
            None => found_indexes.push(Index {
                id: found_indexes.len() as i64 + 1,
                name: index.clone(),
                columns: vec![column],
                unique: info.is_unique,
                primary: info.is_primary(),
                public: true,
                invisible: false,
                comment: String::new(),
            }),
        }
    }
    Some(Table { name: name.to_owned(), columns, indexes: found_indexes, ..Table::default() })
}

fn parse_column(offset: usize, info: ColumnInfo) -> Column {
    let generated = info.is_generated();
    let ColumnInfo { name, data_type, column_type, extra, charset, collation: collate, .. } = info;
    let (numbers, elems) = type_arguments(&column_type);
    let column_type = column_type.to_ascii_lowercase();
    let mut flags = 0;
    if info.is_not_null {
        flags |= flag::NOT_NULL;
    }
    if column_type.contains(" unsigned") {
        flags |= flag::UNSIGNED;
    }
    if extra.contains("ON UPDATE") {
        flags |= flag::ON_UPDATE_NOW;
    }

    let tp = type_code(&data_type.to_ascii_lowercase());
    let first = numbers.first().copied().unwrap_or(-1);
    let second = numbers.get(1).copied().unwrap_or(-1);
    let (flen, decimal) = match tp {
        tp::DATETIME | tp::TIMESTAMP | tp::DURATION => (-1, first),
        _ => (first, second),
    };
    let ty = ColumnType {
        tp,
        flag: flags,
        flen,
        decimal,
        elems,
        charset: if charset.is_empty() { "binary".to_owned() } else { charset },
        collate: if collate.is_empty() { "binary".to_owned() } else { collate },
        ..ColumnType::default()
    };
    Column {
        id: offset as i64 + 1,
        name,
        offset,
        ty,
        public: true,
        generated_expr: if generated { extra.clone() } else { String::new() },
        generated_stored: generated && extra.contains("STORED"),
        ..Column::default()
    }
}

/// Returns the numbers and the names in the parentheses of a type, such as `decimal(10,2)` or
/// `enum('a','it''s')`.
pub fn type_arguments(column_type: &str) -> (Vec<i64>, Vec<String>) {
    let mut numbers = Vec::new();
    let mut names = Vec::new();
    for token in tokens(column_type).skip_while(|token| !token.is_symbol('(')) {
        match token.kind {
            TokenKind::Text => names.push(unquoted_text(token.text)),
            TokenKind::Word => {
                if let Ok(number) = token.text.parse::<i64>() {
                    numbers.push(number);
                }
            }
            TokenKind::QuotedName | TokenKind::Symbol(_) => {}
        }
    }
    (numbers, names)
}

/// Returns the type code that TiDB and the MySQL protocol use for a type name.
pub fn type_code(name: &str) -> u8 {
    let codes: HashMap<&str, u8> = HashMap::from([
        ("tinyint", tp::TINY),
        ("smallint", tp::SHORT),
        ("mediumint", tp::INT24),
        ("int", tp::LONG),
        ("bigint", tp::LONGLONG),
        ("float", tp::FLOAT),
        ("double", tp::DOUBLE),
        ("decimal", tp::NEW_DECIMAL),
        ("date", tp::DATE),
        ("datetime", tp::DATETIME),
        ("timestamp", tp::TIMESTAMP),
        ("time", tp::DURATION),
        ("year", tp::YEAR),
        ("bit", tp::BIT),
        ("json", tp::JSON),
        ("vector", tp::VECTOR_FLOAT32),
        ("enum", tp::ENUM),
        ("set", tp::SET),
        ("char", tp::STRING),
        ("binary", tp::STRING),
        ("varchar", tp::VARCHAR),
        ("varbinary", tp::VARCHAR),
        ("tinytext", tp::TINY_BLOB),
        ("tinyblob", tp::TINY_BLOB),
        ("text", tp::BLOB),
        ("blob", tp::BLOB),
        ("mediumtext", tp::MEDIUM_BLOB),
        ("mediumblob", tp::MEDIUM_BLOB),
        ("longtext", tp::LONG_BLOB),
        ("longblob", tp::LONG_BLOB),
    ]);
    codes.get(name).copied().unwrap_or(tp::VAR_STRING)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arguments_of_a_type_are_read() {
        let names =
            |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        for (column_type, arguments) in [
            ("decimal(10,2) unsigned", (vec![10, 2], vec![])),
            ("datetime(3)", (vec![3], vec![])),
            ("text", (vec![], vec![])),
            ("enum('A','it''s','','x,y')", (vec![], names(&["A", "it's", "", "x,y"]))),
            (r"set('a\\b','(1)')", (vec![], names(&[r"a\b", "(1)"]))),
        ] {
            assert_eq!(type_arguments(column_type), arguments, "{column_type}");
        }
    }

    #[test]
    fn a_vector_is_no_binary_string() {
        let info = ColumnInfo {
            data_type: "vector".to_owned(),
            column_type: "vector(2)".to_owned(),
            ..ColumnInfo::default()
        };
        let column = parse_column(0, info);
        assert!(!column.ty.is_bytes());
        let value = binlog_catalog::Value::from_text(b"[1,2]", &column).unwrap();
        assert_eq!(value, binlog_catalog::Value::Text("[1,2]".into()));
    }

    #[test]
    fn an_expression_stays_a_part_of_its_index() {
        // As MySQL and as TiDB show `UNIQUE (tenant, (LOWER(mail)))`.
        for expression in [None, Some("NULL")] {
            let tenant = ColumnInfo {
                name: "tenant".to_owned(),
                is_not_null: true,
                ..ColumnInfo::default()
            };
            let parts = [Some("tenant"), expression].map(|column| IndexPartInfo {
                index: "u".to_owned(),
                is_unique: true,
                column: column.map(str::to_owned),
                prefix: None,
            });
            let table = table_definition("t", vec![tenant], parts.into()).unwrap();
            assert_eq!(table.indexes[0].columns.len(), 2);
            assert_eq!(table.key_columns(), None);
        }
    }
}
