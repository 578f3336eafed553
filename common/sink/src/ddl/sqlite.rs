//! Generates the statements of a DDL for SQLite.
//!
//! - Integers become INTEGER, floating-point numbers REAL, and bytes BLOB.
//! - Everything else becomes TEXT, including decimals, times and BIGINT UNSIGNED: SQLite would
//!   round or reject them.
//! - Strings are compared bytewise, because SQLite does not have the upstream collations. Values
//!   that are unique upstream are therefore unique in SQLite as well.
//! - For an ALTER TABLE, the sink creates a new table and copies the rows into it.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{TokenKind, tokens};
use binlog_catalog::{Column, Ddl, Error, Index, Table, TableRef, TimeDefault, Value, tp};
use binlog_sql_client::literal::{push_hex_digits, sqlite_text};
use binlog_sql_client::names::{double_quote, sqlite_table, sqlite_table_name};

use super::column::ddl_time;
use super::create::describe_table;
use super::rename::Rename;
use super::sqlite_copy::{TableCopy, ValueSource};
use super::statement::PlannedSql;
use super::supported_parts::{supported_indexes, visible_columns};
use super::table_diff::TableDiff;
use crate::sql::names::Syntax;
use crate::warn_once::WarnOnce;

/// Whether the column's integers may be too large for SQLite, whose integers are signed 64-bit.
/// Such columns become TEXT.
pub(crate) fn is_wide_number(column: &Column) -> bool {
    (column.ty.tp == tp::LONGLONG && column.ty.is_unsigned())
        || (column.ty.tp == tp::BIT && column.ty.flen > 63)
}

pub(super) fn sqlite_type(column: &Column) -> &'static str {
    if is_wide_number(column) {
        return "TEXT";
    }
    match column.ty.tp {
        tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG | tp::YEAR | tp::BIT => {
            "INTEGER"
        }
        tp::FLOAT | tp::DOUBLE => "REAL",
        _ if column.ty.is_bytes() => "BLOB",
        tp::NEW_DECIMAL | tp::DATE | tp::NEW_DATE | tp::DATETIME | tp::TIMESTAMP | tp::DURATION => {
            "TEXT"
        }
        tp::JSON | tp::ENUM | tp::SET => "TEXT",
        _ if column.ty.is_text() => "TEXT",
        _ => "BLOB",
    }
}

/// Whether SQLite evaluates a generated column as MySQL does. True only if the expression just
/// adds, subtracts and multiplies integers.
fn is_portable(table: &Table, column: &Column) -> bool {
    let is_integer =
        |name: String| table.column(&name).is_some_and(|c| c.ty.is_integer() && !is_wide_number(c));
    tokens(&column.generated_expr).all(|token| match token.kind {
        TokenKind::QuotedName => token.name().is_some_and(is_integer),
        TokenKind::Word => token.text.bytes().all(|b| b.is_ascii_digit()),
        TokenKind::Symbol(symbol) => matches!(symbol, '+' | '-' | '*' | '(' | ')'),
        TokenKind::Text => false,
    })
}

pub(super) fn sqlite_literal(column: &Column, value: &Value) -> String {
    let text = || value.to_text(column).unwrap_or_default();
    let number = || match value {
        Value::Bit(v) => v.to_string(),
        _ => String::from_utf8_lossy(&text()).into_owned(),
    };
    if *value == Value::Null {
        return "NULL".to_owned();
    }
    match sqlite_type(column) {
        "INTEGER" | "REAL" => number(),
        "BLOB" => blob_literal(&text()),
        _ if matches!(value, Value::Bit(_)) => sqlite_text(&number()),
        _ => String::from_utf8(text())
            .map_or_else(|e| blob_literal(e.as_bytes()), |text| sqlite_text(&text)),
    }
}

fn blob_literal(bytes: &[u8]) -> String {
    let mut out = "x'".to_owned();
    push_hex_digits(&mut out, bytes);
    out.push('\'');
    out
}

fn default_text(column: &Column, label: &str, warnings: &mut WarnOnce) -> String {
    let Some(text) = &column.default else { return String::new() };
    match column.time_default(text) {
        Some(TimeDefault::Date) if column.ty.tp == tp::DATETIME => {
            return " DEFAULT (CURRENT_DATE || ' 00:00:00')".to_owned();
        }
        Some(TimeDefault::Date) => return " DEFAULT CURRENT_DATE".to_owned(),
        Some(TimeDefault::Timestamp) => return " DEFAULT CURRENT_TIMESTAMP".to_owned(),
        // SQLite may evaluate the expression differently, or not at all.
        None if column.default_is_expr => return String::new(),
        None => {}
    }
    match column.value_of(text) {
        Ok(value) => format!(" DEFAULT {}", sqlite_literal(column, &value)),
        Err(error) => {
            warnings.report(format!(
                "{label}: column `{}` does not get its default: {error}",
                column.name
            ));
            String::new()
        }
    }
}

fn column_definition(
    table: &Table,
    column: &Column,
    label: &str,
    warnings: &mut WarnOnce,
) -> String {
    let mut out = format!("{} {}", double_quote(&column.name), sqlite_type(column));
    if column.is_generated() {
        if is_portable(table, column) {
            // The expression has names in backticks, which SQLite accepts.
            let kind = if column.generated_stored { "STORED" } else { "VIRTUAL" };
            out.push_str(&format!(" GENERATED ALWAYS AS ({}) {kind}", column.generated_expr));
        } else {
            warnings.report(format!(
                "{label}: generated column `{}` stays empty, because SQLite cannot evaluate {}",
                column.name, column.generated_expr
            ));
        }
        return out;
    }
    if column.ty.is_not_null() {
        out.push_str(" NOT NULL");
    }
    out + &default_text(column, label, warnings)
}

fn create_table_statement(
    name: &str,
    table: &Table,
    label: &str,
    warnings: &mut WarnOnce,
) -> String {
    format!("CREATE TABLE IF NOT EXISTS {name} {}", table_definition(table, label, warnings))
}

fn table_definition(table: &Table, label: &str, warnings: &mut WarnOnce) -> String {
    let mut lines: Vec<String> =
        visible_columns(table).map(|c| column_definition(table, c, label, warnings)).collect();
    if let Some(primary) = supported_indexes(table, label, warnings).find(|i| i.primary) {
        lines.push(format!("PRIMARY KEY ({})", index_columns(primary)));
    }
    format!("({})", lines.join(", "))
}

/// Lists the columns of an index. Drops prefix lengths, which SQLite lacks. This is safe, because
/// values with unique prefixes are themselves unique.
fn index_columns(index: &Index) -> String {
    let parts: Vec<String> = index.columns.iter().map(|part| double_quote(&part.name)).collect();
    parts.join(", ")
}

/// Returns the name of an index in SQLite, where all tables of a file share one namespace for
/// indexes.
fn index_name(schema: &str, table: &str, index: &str) -> String {
    double_quote(&format!("{}.{index}", sqlite_table_name(schema, table)))
}

fn create_index_statements(
    schema: &str,
    table_name: &str,
    table: &Table,
    label: &str,
    warnings: &mut WarnOnce,
) -> Vec<String> {
    supported_indexes(table, label, warnings)
        .filter(|i| !i.primary)
        .map(|index| {
            format!(
                "CREATE {}INDEX IF NOT EXISTS {} ON {} ({})",
                if index.unique { "UNIQUE " } else { "" },
                index_name(schema, table_name, &index.name),
                sqlite_table(schema, table_name),
                index_columns(index)
            )
        })
        .collect()
}

/// Writes the statements that create a table and its indexes.
pub(super) fn create_table(table: &TableRef, warnings: &mut WarnOnce) -> Vec<String> {
    let label = describe_table(table);
    let schema = &table.schema;
    let name = &table.table.name;
    let mut statements =
        vec![create_table_statement(&sqlite_table(schema, name), &table.table, &label, warnings)];
    statements.extend(create_index_statements(schema, name, &table.table, &label, warnings));
    statements
}

/// Writes the statements that rename a table and its indexes.
pub(super) fn rename_table(rename: &Rename) -> Vec<String> {
    let from = &rename.from;
    let to = &rename.to;
    let mut statements = vec![format!(
        "ALTER TABLE {} RENAME TO {}",
        from.quoted(Syntax::Sqlite),
        to.quoted(Syntax::Sqlite)
    )];
    for index in &rename.table.indexes {
        let old_name = index_name(&from.schema, &from.table, &index.name);
        statements.push(format!("DROP INDEX IF EXISTS {old_name}"));
    }
    let mut warnings = WarnOnce::default();
    statements.extend(create_index_statements(
        &to.schema,
        &to.table,
        &rename.table,
        "",
        &mut warnings,
    ));
    statements
}

/// Generates the statements that rename a SQLite table, and its indexes, to the name of `to`.
pub fn sqlite_rename(from: &TableRef, to: &TableRef) -> Vec<String> {
    super::rename::order_renames(&[(from, to)]).iter().flat_map(rename_table).collect()
}

/// Writes the statements for an ALTER TABLE. If the SQLite definition or the stored values change,
/// the statements copy the rows into a new table.
///
/// # Errors
/// If the default of a new column does not fit its type.
pub(super) fn alter_table(
    before: &TableRef,
    after: &TableRef,
    ddl: &Ddl,
    warnings: &mut WarnOnce,
) -> Result<Vec<PlannedSql>, Error> {
    let label = describe_table(after);
    let schema = &after.schema;
    let name = &after.table.name;
    let old_name = sqlite_table(&before.schema, &before.table.name);
    let old_definition = table_definition(&before.table, &label, &mut WarnOnce::default());
    let new_definition = table_definition(&after.table, &label, warnings);
    let diff = TableDiff::new(&before.table, &after.table, ddl);
    let converts_values =
        diff.kept.iter().any(|(old, new)| !old.is_compatible_with(new) && new.is_writable());
    let mut statements: Vec<PlannedSql> = Vec::new();
    for index in &before.table.indexes {
        let name = index_name(&before.schema, &before.table.name, &index.name);
        statements.push(format!("DROP INDEX IF EXISTS {name}").into());
    }
    if old_definition != new_definition || converts_values {
        let new_name = double_quote(&format!("{}#new", sqlite_table_name(schema, name)));
        statements.push(
            create_table_statement(&new_name, &after.table, &label, &mut WarnOnce::default())
                .into(),
        );
        let copy = plan_copy(&old_name, old_definition, &new_name, &diff, before, after, ddl)?;
        let sql = format!("INSERT INTO {new_name} SELECT … FROM {old_name}");
        statements.push(PlannedSql { sqlite_copy: Some(Box::new(copy)), ..PlannedSql::from(sql) });
        statements.push(format!("DROP TABLE {old_name}").into());
        statements.push(
            format!("ALTER TABLE {new_name} RENAME TO {}", sqlite_table(schema, name)).into(),
        );
    }
    statements.extend(
        create_index_statements(schema, name, &after.table, &label, warnings)
            .into_iter()
            .map(PlannedSql::from),
    );
    Ok(statements)
}

fn plan_copy(
    old_table: &str,
    old_definition: String,
    new_table: &str,
    diff: &TableDiff<'_>,
    before: &TableRef,
    after: &TableRef,
    ddl: &Ddl,
) -> Result<TableCopy, Error> {
    let mut columns = Vec::new();
    for column in visible_columns(&after.table) {
        if column.is_generated() && is_portable(&after.table, column) {
            continue;
        }
        let source = match diff.old_version(column) {
            Some(old) if old.is_compatible_with(column) || column.is_generated() => {
                // The column becomes NOT NULL. If binlogs were lost, the destination may still have
                // NULLs.
                let for_null =
                    (column.ty.is_not_null() && !old.ty.is_not_null()).then(|| column.zero());
                ValueSource::Column { name: double_quote(&old.name), for_null }
            }
            Some(old) => ValueSource::ConvertedColumn {
                name: double_quote(&old.name),
                old: Box::new(old.clone()),
            },
            None if column.is_generated() => ValueSource::Constant(Value::Null),
            None => match column.origin_value()? {
                Some(value) => ValueSource::Constant(value),
                None => ValueSource::Constant(ddl_time(ddl, column).unwrap_or(Value::Null)),
            },
        };
        columns.push((column.clone(), source));
    }
    let old_table = old_table.to_owned();
    let new_table = new_table.to_owned();
    let row_id = row_id(&before.table);
    let time_zone = ddl.zone.clone();
    let old_columns = before.table.columns.iter().map(|c| c.name.folded()).collect();
    Ok(TableCopy { old_table, old_columns, old_definition, new_table, columns, row_id, time_zone })
}

/// Returns an alias of SQLite's row ID that no column of `table` shadows.
pub(crate) fn row_id(table: &Table) -> Option<&'static str> {
    let is_taken = |id: &&str| table.columns.iter().any(|c| c.name.eq_ignore_ascii_case(id));
    ["rowid", "_rowid_", "oid"].into_iter().find(|id| !is_taken(id))
}
