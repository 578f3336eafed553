//! Generates CREATE TABLE statements in the MySQL dialect.

use binlog_catalog::{Index, Table, TableRef};
use binlog_sql_client::literal;
use binlog_sql_client::names::{backtick, mysql_table};

use super::column::{DefaultFor, column_definition};
use super::dialect::Dialect;
use super::exact_keys::with_exact_keys;
use super::hidden_key;
use super::innodb_limits::{Adjustments, RowLayout, prefix_lengths, stays_unique};
use super::partition::definition::partition_clause;
use super::supported_parts::{supported_indexes, visible_columns};
use crate::warn_once::WarnOnce;

/// Returns the name of a table, for the start of a warning.
pub(super) fn describe_table(table: &TableRef) -> String {
    format!("table `{}`.`{}`", table.schema, table.table.name)
}

/// Writes the CREATE TABLE statement. Omits foreign keys, because the source has already checked
/// them.
///
/// Only a TiDB gets the partitions and the kind of the primary key. It runs the text of later DDLs,
/// which depend on both.
pub(super) fn create_table(dialect: &Dialect, table: &TableRef, warnings: &mut WarnOnce) -> String {
    let label = describe_table(table);
    let partitions = if dialect.is_tidb() { partition_clause(&table.table) } else { None };
    if table.table.partitioned && partitions.is_none() {
        warnings.report_omission(format!("{label}: it is created without partitions"));
    }
    report_relaxed_keys(dialect, table, warnings);
    let name = mysql_table(&table.schema, &table.table.name);
    let table = &*with_exact_keys(dialect, &table.table, &label, warnings);
    let mut lines = Vec::new();
    let layout = RowLayout::of(dialect, table);
    for column in visible_columns(table) {
        let adjustments = Adjustments::in_layout(dialect, table, &layout, column);
        lines.push(column_definition(
            dialect,
            column,
            &label,
            adjustments,
            DefaultFor::NewRows,
            warnings,
        ));
    }
    for index in supported_indexes(table, &label, warnings) {
        let mut line = index_definition(dialect, table, index);
        if index.primary && dialect.is_tidb() {
            let kind = if table.pk_is_handle || table.is_common_handle {
                "CLUSTERED"
            } else {
                "NONCLUSTERED"
            };
            line += &format!(" /*T![clustered_index] {kind} */");
        }
        lines.push(line);
    }
    if hidden_key::is_needed(dialect, table) {
        lines.extend(hidden_key::create_clauses());
    }
    let options = table_options(dialect, table, &label, warnings);
    format!(
        "CREATE TABLE IF NOT EXISTS {name} ({}){options}{}",
        lines.join(", "),
        partitions.unwrap_or_default()
    )
}

/// Names the unique indexes that become ordinary ones.
pub(super) fn report_relaxed_keys(dialect: &Dialect, table: &TableRef, warnings: &mut WarnOnce) {
    for index in &table.table.indexes {
        if index.unique && !stays_unique(dialect, &table.table, index) {
            warnings.report_omission(format!(
                "{}: index `{}` is not unique in the downstream, because it is too long",
                describe_table(table),
                index.name
            ));
        }
    }
}

/// Writes `` UNIQUE KEY `u` (`a`,`b`(5)) ``.
pub(super) fn index_definition(dialect: &Dialect, table: &Table, index: &Index) -> String {
    let parts: Vec<String> = index
        .columns
        .iter()
        .zip(prefix_lengths(dialect, table, index))
        .map(|(part, prefix)| match prefix {
            Some(length) => format!("{}({length})", backtick(&part.name)),
            None => backtick(&part.name),
        })
        .collect();
    let parts = parts.join(",");
    if index.primary {
        return format!("PRIMARY KEY ({parts})");
    }
    let kind = if stays_unique(dialect, table, index) { "UNIQUE KEY" } else { "KEY" };
    let comment = match index.comment.as_str() {
        "" => String::new(),
        text => format!(" COMMENT {}", literal::text(text)),
    };
    format!("{kind} {} ({parts}){comment}", backtick(&index.name))
}

/// Writes ` DEFAULT CHARACTER SET … COLLATE … COMMENT=…`. Omits options that the table does not
/// set.
pub(super) fn table_options(
    dialect: &Dialect,
    table: &Table,
    label: &str,
    warnings: &mut WarnOnce,
) -> String {
    let mut out = charset_options(dialect, &table.charset, &table.collate, label, warnings);
    if !table.comment.is_empty() {
        out.push_str(&format!(" COMMENT={}", literal::text(&table.comment)));
    }
    out
}

/// Writes ` DEFAULT CHARACTER SET … COLLATE …`. Omits a clause if its value is empty.
pub(super) fn charset_options(
    dialect: &Dialect,
    charset: &str,
    collate: &str,
    label: &str,
    warnings: &mut WarnOnce,
) -> String {
    let (charset, collate) = dialect.charset_and_collation(charset, collate, label, warnings);
    let mut out = String::new();
    if !charset.is_empty() {
        out.push_str(&format!(" DEFAULT CHARACTER SET {charset}"));
    }
    if !collate.is_empty() {
        out.push_str(&format!(" COLLATE {collate}"));
    }
    out
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, TableBuilder, flag};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;
    use binlog_sql_client::DbKind;

    fn shown(table: Table) -> String {
        let dialect = Dialect::new(DbKind::MariaDb, HashSet::new());
        let table_ref = TableRef { schema: "d".into(), table: Arc::new(table) };
        create_table(&dialect, &table_ref, &mut WarnOnce::default())
    }

    #[test]
    fn types_defaults_and_indexes() {
        let mut table = TableBuilder::new(TableId(1), "t`", SchemaVersion(1))
            .column("id", ColumnType::bigint().unsigned())
            .column("b", ColumnType::varchar(10))
            .default_value("it's")
            .column("at", ColumnType::datetime(3))
            .default_value("CURRENT_TIMESTAMP")
            .column("e", ColumnType::enumeration(["x", "y"]).not_null())
            .column("raw", ColumnType::varbinary(4))
            .default_value(vec![0xff, 0])
            .primary_key(&["id"])
            .unique("u", &["b"])
            .build();
        table.columns[0].ty.flag |= flag::AUTO_INCREMENT;
        table.columns[2].ty.flag |= flag::ON_UPDATE_NOW;
        table.indexes[1].columns[0].prefix = Some(5);
        assert_eq!(
            shown(table),
            "CREATE TABLE IF NOT EXISTS `d`.`t``` (`id` BIGINT(20) UNSIGNED NOT NULL \
             AUTO_INCREMENT, `b` VARCHAR(10) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL \
             DEFAULT 'it\\'s', `at` DATETIME(3) NULL DEFAULT CURRENT_TIMESTAMP(3) ON UPDATE \
             CURRENT_TIMESTAMP(3), `e` ENUM('x','y') CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT \
             NULL, `raw` VARBINARY(4) NULL DEFAULT 0xFF00, PRIMARY KEY (`id`), UNIQUE KEY `u` \
             (`b`(5))) DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"
        );
    }

    #[test]
    fn expression_indexes_and_hidden_columns_are_left_out() {
        let mut table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("a", ColumnType::int())
            .column("_v$_ei_0", ColumnType::int())
            .index("ei", &["_v$_ei_0"])
            .build();
        table.columns[1].hidden = true;
        table.columns[1].generated_expr = "lower(`a`)".into();
        assert!(
            shown(table)
                .starts_with("CREATE TABLE IF NOT EXISTS `d`.`t` (`a` INT(11) NULL DEFAULT NULL) ")
        );
    }
}
