//! Gives a table the definition that it would have in TiDB, and a DDL its kind of job.

use anyhow::{Result, ensure};
use binlog_catalog::ddl::{Statement, StatementEffect};
use binlog_catalog::meta::{job_type, table_json};
use binlog_catalog::sql::{backtick, tokens};
use binlog_catalog::{ColumnType, Table, TableBuilder, TableKind, TableRef, flag, tp};
use binlog_types::{SchemaVersion, TableId};

use super::queries::quoted;
use crate::Connection;

pub(super) const CHARSET: &str = "utf8mb4";
pub(super) const COLLATION: &str = "utf8mb4_bin";
const MAX_COLUMNS: i64 = 4096;
const UNSUPPORTED: [&str; 6] = ["VIEW", "SEQUENCE", "PARTITION", "REFERENCES", "AS", "SELECT"];

#[derive(Clone, Debug)]
pub(super) struct Definition {
    /// What the texts of the DDLs tell.
    pub(super) declared: TableRef,
    pub(super) in_tidb: Table,
}

/// Returns one statement for each job of a DDL. Each job changes one table or one database.
pub(super) fn split_into_jobs(ddl: &str) -> Result<Vec<String>> {
    for word in UNSUPPORTED {
        let has_word = tokens(ddl).any(|token| token.is_word(word));
        ensure!(!has_word, "the stand-in has no DDL with {word}; use a live test for {ddl}");
    }
    let name = |(database, table): &(Option<String>, String)| match database {
        Some(database) => quoted(database, table),
        None => backtick(table),
    };
    let job = |effect: &StatementEffect| match effect {
        StatementEffect::Drop(table) => Some(format!("DROP TABLE IF EXISTS {}", name(table))),
        StatementEffect::Rename { from, to } => {
            Some(format!("RENAME TABLE {} TO {}", name(from), name(to)))
        }
        _ => None,
    };
    let jobs = Vec::from_iter(Statement::parse(ddl).effects().iter().filter_map(job));
    Ok(if jobs.len() > 1 { jobs } else { vec![ddl.to_owned()] })
}

/// Completes what the text of the DDLs has told about a table with what MariaDB knows.
pub(super) fn complete(
    connection: &mut Connection,
    declared: &TableRef,
    earlier: Option<&Definition>,
    version: SchemaVersion,
) -> Result<Definition> {
    let name = quoted(&declared.schema, &declared.table.name);
    // The declared ids are in the range of TiDB's own tables, whose DDLs nobody replicates.
    let same_table = earlier.filter(|earlier| earlier.declared.table.id == declared.table.id);
    let comment = connection.texts(&format!(
        "SELECT TABLE_COMMENT FROM information_schema.TABLES
         WHERE TABLE_SCHEMA = '{}' AND TABLE_NAME = '{}'",
        declared.schema.replace('\'', "''"),
        declared.table.name.replace('\'', "''")
    ))?;
    let mut table = Table {
        id: same_table.map_or(TableId(version.0), |earlier| earlier.in_tidb.id),
        version,
        charset: CHARSET.to_owned(),
        collate: COLLATION.to_owned(),
        comment: comment.concat().concat(),
        ..Table::clone(&declared.table)
    };
    let shown_columns = connection.texts(&format!("SHOW FULL COLUMNS FROM {name}"))?;
    for (column, shown) in table.columns.iter_mut().zip(shown_columns) {
        column.comment = shown.last().cloned().unwrap_or_default();
        if let [_name, _type, collation, ..] = &shown[..]
            && let Some((charset, _)) = collation.split_once('_')
            && column.ty.is_text()
        {
            charset.clone_into(&mut column.ty.charset);
            column.ty.collate.clone_from(collation);
        }
    }
    let unique = connection.texts(&format!("SHOW INDEX FROM {name} WHERE Non_unique = 0"))?;
    for index in &mut table.indexes {
        index.unique =
            unique.iter().any(|shown| matches!(&shown[..], [_, _, key, ..] if *key == index.name));
    }
    cluster_primary_key(&mut table);
    number_columns(&mut table, earlier);
    table.json = table_json(&table).into();
    Ok(Definition { declared: declared.clone(), in_tidb: table })
}

/// Returns the definition of a view. Only the names of its columns count, and not their types.
pub(super) fn view(
    name: &str,
    query: &str,
    shown_columns: &[Vec<String>],
    version: SchemaVersion,
) -> Result<Table> {
    let mut builder = TableBuilder::new(TableId(version.0), name, version);
    for column in shown_columns.iter().filter_map(|shown| shown.first()) {
        builder = builder.column(column.as_str(), ColumnType::int());
    }
    let table = builder.build();
    let mut json: serde_json::Value = serde_json::from_slice(&table_json(&table))?;
    json["view"] = serde_json::json!({ "view_select": query });
    Ok(Table { kind: TableKind::View, json: json.to_string().into_bytes().into(), ..table })
}

fn cluster_primary_key(table: &mut Table) {
    let Some(key) = table.indexes.iter().find(|index| index.primary) else { return };
    for part in &key.columns {
        table.columns[part.offset].ty.flag |= flag::PRI_KEY;
    }
    table.pk_is_handle =
        matches!(&key.columns[..], [part] if table.columns[part.offset].ty.is_integer());
    table.is_common_handle = !table.pk_is_handle;
}

/// The kind of job with which TiDB would alter `before` into `after`.
pub(super) fn kind_of_alter(before: &Table, after: &Table) -> u8 {
    use std::cmp::Ordering::{Equal, Greater, Less};
    let columns = after.columns.len().cmp(&before.columns.len());
    let indexes = after.indexes.len().cmp(&before.indexes.len());
    match (columns, indexes) {
        (Greater, Equal) => job_type::ADD_COLUMN,
        (Less, Equal | Less) => job_type::DROP_COLUMN,
        (Equal, Greater) => job_type::ADD_INDEX,
        (Equal, Less) => job_type::DROP_INDEX,
        (Equal, Equal) if before.columns == after.columns => job_type::MODIFY_TABLE_COMMENT,
        (Equal, Equal) => job_type::MODIFY_COLUMN,
        _ => job_type::MULTI_SCHEMA_CHANGE,
    }
}

/// Gives the columns their ids. As in TiDB, a column gets a new one if its values are rewritten.
fn number_columns(table: &mut Table, earlier: Option<&Definition>) {
    let first_new_id = table.version.0 * MAX_COLUMNS;
    for (new_id, column) in (first_new_id..).zip(&mut table.columns) {
        let old = earlier.and_then(|Definition { declared, in_tidb }| {
            in_tidb.columns.get(declared.table.columns.iter().position(|old| old.id == column.id)?)
        });
        column.id =
            old.filter(|old| keeps_values(&old.ty, &column.ty)).map_or(new_id, |old| old.id);
    }
}

fn keeps_values(old: &ColumnType, new: &ColumnType) -> bool {
    let is_wider = match new.tp {
        tp::LONGLONG => old.is_integer(),
        tp::NEW_DECIMAL => old.tp == new.tp && old.flen == new.flen,
        _ => old.tp == new.tp && old.flen <= new.flen && new.elems.starts_with(&old.elems),
    };
    is_wider && old.decimal == new.decimal && old.is_unsigned() == new.is_unsigned()
}
