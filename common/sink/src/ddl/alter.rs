//! Generates the ALTER TABLE statements (MySQL dialect) that turn one version of a table into
//! another.
//!
//! Each statement makes a single change, so it is atomic. After a crash, the sink may repeat a
//! statement. The server's error then shows that the change was already made.

use binlog_catalog::{Ddl, Index, TableRef};
use binlog_sql_client::names::{backtick, mysql_table};

use super::auto_increment::AutoIncrementChange;
use super::column_changes::ColumnChanges;
use super::create::{describe_table, index_definition, report_relaxed_keys, table_options};
use super::dialect::Dialect;
use super::exact_keys::with_exact_keys;
use super::hidden_key;
use super::index_diff::IndexDiff;
use super::innodb_limits::RowLayout;
use super::statement::PlannedSql;
use super::supported_parts::supported_indexes;
use super::table_diff::TableDiff;
use crate::warn_once::WarnOnce;

/// Returns the statements that turn `before` into `after`.
pub(super) fn alter_table(
    dialect: &Dialect,
    before: &TableRef,
    after: &TableRef,
    ddl: &Ddl,
    warnings: &mut WarnOnce,
) -> Vec<PlannedSql> {
    let label = describe_table(after);
    report_relaxed_keys(dialect, after, warnings);
    let old = &*with_exact_keys(dialect, &before.table, &label, &mut WarnOnce::silent());
    let new = &*with_exact_keys(dialect, &after.table, &label, warnings);
    let auto_increment = AutoIncrementChange { dialect, before: old, after: new, label: &label };
    let old = &auto_increment.strip_unless_kept(old);
    let new = &auto_increment.strip_unless_kept(new);
    let diff = TableDiff::new(old, new, ddl);
    let old_indexes: Vec<&Index> = supported_indexes(old, &label, warnings).collect();
    let new_indexes: Vec<&Index> = supported_indexes(new, &label, warnings).collect();
    let index_diff = IndexDiff::new(dialect, &diff, (old, &old_indexes), (new, &new_indexes));
    let definition = |index: &Index| index_definition(dialect, new, index);
    let alter_table = format!("ALTER TABLE {}", mysql_table(&before.schema, &before.table.name));

    let mut clauses: Vec<PlannedSql> =
        auto_increment.drop_clause(warnings).map(PlannedSql::from).into_iter().collect();
    let needs_hidden_key = |table| hidden_key::is_needed(dialect, table);
    let add_hidden_key = (needs_hidden_key(new) && !needs_hidden_key(old))
        .then(|| hidden_key::create_clauses().map(|clause| format!("ADD {clause}")).join(", "));
    if index_diff.old_primary.is_none()
        && let Some(add_hidden_key) = &add_hidden_key
    {
        clauses.push(add_hidden_key.clone().into());
    }
    for index in &index_diff.dropped {
        clauses.push(format!("DROP INDEX {}", backtick(&index.name)).into());
    }
    let mut columns = ColumnChanges {
        dialect,
        ddl,
        diff: &diff,
        schema: &before.schema,
        before: old,
        after: new,
        old_layout: RowLayout::of(dialect, old),
        new_layout: RowLayout::of(dialect, new),
        label: &label,
        warnings,
        clauses,
        converted: Vec::new(),
    };
    columns.write_clauses();
    clauses = columns.clauses;
    match (index_diff.old_primary, index_diff.new_primary) {
        (Some(_), Some(new)) => {
            clauses.push(format!("DROP PRIMARY KEY, ADD {}", definition(new)).into())
        }
        (Some(_), None) => {
            let add_hidden_key = add_hidden_key
                .map(|add_hidden_key| format!(", {add_hidden_key}"))
                .unwrap_or_default();
            clauses.push(format!("DROP PRIMARY KEY{add_hidden_key}").into());
        }
        (None, Some(new)) => {
            let primary_key =
                Some(hidden_key::AddedPrimaryKey::new(&alter_table, new, &definition(new)));
            clauses.push(PlannedSql {
                primary_key,
                ..PlannedSql::from(format!("ADD {}", definition(new)))
            });
        }
        (None, None) => {}
    }
    for (old, new) in &index_diff.renamed {
        clauses.push(
            format!("RENAME INDEX {} TO {}", backtick(&old.name), backtick(&new.name)).into(),
        );
    }
    for index in &index_diff.added {
        clauses.push(format!("ADD {}", definition(index)).into());
    }
    clauses.extend(auto_increment.add_clause(warnings).map(PlannedSql::from));
    if (&old.charset, &old.collate, &old.comment) != (&new.charset, &new.collate, &new.comment) {
        let mut options = table_options(dialect, new, &label, warnings);
        if new.comment.is_empty() && !old.comment.is_empty() {
            options.push_str(" COMMENT=''");
        }
        clauses.push(options.trim_start().to_owned().into());
    }
    clauses.retain(|clause| !clause.sql.is_empty());
    for clause in &mut clauses {
        if !clause.changes_rows {
            clause.sql = format!("{alter_table} {}", clause.sql);
        }
    }
    clauses
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, Table, TableBuilder};
    use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId, Zone};

    use super::*;
    use binlog_sql_client::DbKind;

    fn table() -> Table {
        TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("a", ColumnType::int())
            .column("b", ColumnType::int())
            .primary_key(&["id"])
            .index("ia", &["a"])
            .build()
    }

    fn alter(query: &str, job_type: u8, after: impl FnOnce(&mut Table)) -> Vec<String> {
        alter_in(None, query, job_type, after)
    }

    fn alter_in(
        zone: Option<Zone>,
        query: &str,
        job_type: u8,
        after: impl FnOnce(&mut Table),
    ) -> Vec<String> {
        alter_table(table(), zone, query, job_type, after)
    }

    fn alter_table(
        before: Table,
        zone: Option<Zone>,
        query: &str,
        job_type: u8,
        after: impl FnOnce(&mut Table),
    ) -> Vec<String> {
        let mut next = before.clone();
        after(&mut next);
        for (at, column) in next.columns.iter_mut().enumerate() {
            column.offset = at;
        }
        let of = |table| TableRef { schema: "d".into(), table: Arc::new(table) };
        let ddl = Ddl {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            job_id: JobId(1),
            job_type,
            schema: "d".into(),
            schema_version: SchemaVersion(2),
            query: query.into(),
            user_query: String::new(),
            zone,
            changes: Vec::new(),
            early_index_drop: false,
        };
        let dialect = Dialect::new(DbKind::MariaDb, HashSet::new());
        let statements =
            super::alter_table(&dialect, &of(before), &of(next), &ddl, &mut WarnOnce::default());
        let shown = |s: &PlannedSql| {
            let zone = if s.needs_time_zone { "zoned: " } else { "" };
            format!("{zone}{}", s.sql.replace("ALTER TABLE `d`.`t` ", ""))
        };
        statements.iter().map(shown).collect()
    }

    #[test]
    fn nothing_changed_is_nothing_to_do() {
        assert!(alter("", 0, |t| t.version = SchemaVersion(7)).is_empty());
    }

    #[test]
    fn existing_rows_get_the_first_default_of_a_new_column() {
        let clauses = alter("", 5, |t| {
            let mut c = t.columns[1].clone();
            c.id = 9;
            c.name = "c".into();
            c.default = Some(b"2".to_vec());
            c.origin_default = Some(b"1".to_vec());
            t.columns.push(c);
        });
        assert_eq!(
            clauses,
            [
                "ADD COLUMN `c` INT(11) NULL DEFAULT '1'",
                "CHANGE COLUMN `c` `c` INT(11) NULL DEFAULT '2'"
            ]
        );
    }

    #[test]
    fn timestamps_are_converted_in_the_time_zone_of_the_session() {
        let zone = Zone::of_location("UTC", 28_800);
        let clauses = alter_in(zone, "", 12, |t| {
            t.columns[1].ty = ColumnType::timestamp(0);
            t.columns[1].default = Some(b"2020-01-01 00:00:00".to_vec());
            t.columns[2].ty = ColumnType::bigint();
        });
        let definition = "CHANGE COLUMN `a` `a` TIMESTAMP NULL DEFAULT '2020-01-01 00:00:00'";
        assert_eq!(
            clauses,
            [
                format!("zoned: {definition}"),
                definition.to_owned(),
                "CHANGE COLUMN `b` `b` BIGINT(20) NULL DEFAULT NULL".to_owned()
            ]
        );
    }

    #[test]
    fn current_date_is_a_default_expression() {
        let clauses = alter("", 5, |t| {
            let mut c = t.columns[1].clone();
            c.id = 9;
            c.name = "c".into();
            c.ty = ColumnType::date();
            c.default = Some(b"CURRENT_DATE".to_vec());
            c.origin_default = Some(b"CURRENT_DATE".to_vec());
            t.columns.push(c);
        });
        assert_eq!(
            clauses,
            [
                "ADD COLUMN `c` DATE NULL DEFAULT '1970-01-01'",
                "CHANGE COLUMN `c` `c` DATE NULL DEFAULT (CURRENT_DATE)"
            ]
        );
    }

    #[test]
    fn a_column_with_a_new_id_is_changed_in_place() {
        let rewrite = |t: &mut Table, name: &str| {
            let mut c = t.columns[1].clone();
            c.id = 9;
            c.name = name.into();
            c.ty = ColumnType::varchar(10);
            t.columns[1] = c;
            t.indexes[1].id = 77;
            t.indexes[1].columns[0].name = name.into();
        };
        let varchar = "VARCHAR(10) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL DEFAULT NULL";
        assert_eq!(
            alter("alter table t modify a varchar(10)", 12, |t| rewrite(t, "a")),
            [format!("CHANGE COLUMN `a` `a` {varchar}")]
        );
        assert_eq!(
            alter("alter table t drop column b, change a `new` varchar(10)", 61, |t| {
                rewrite(t, "new");
                t.columns.remove(2);
            }),
            ["DROP COLUMN `b`".to_owned(), format!("CHANGE COLUMN `a` `new` {varchar}")]
        );
    }

    #[test]
    fn utf8_columns_of_a_backup_become_utf8mb4_when_they_change() {
        let utf8 = |chars| ColumnType {
            charset: "utf8".into(),
            collate: "utf8_bin".into(),
            ..ColumnType::varchar(chars)
        };
        let before = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("a", utf8(500))
            .column("b", utf8(500))
            .column("c", utf8(20))
            .index("ab", &["a", "b"])
            .index("c", &["c"])
            .build();
        let utf8mb4 = "CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NULL DEFAULT NULL";
        assert_eq!(
            alter_table(before.clone(), None, "", 12, |t| t.columns[2].ty =
                ColumnType::varchar(20)),
            [format!("CHANGE COLUMN `c` `c` VARCHAR(20) {utf8mb4}")]
        );
        // In utf8mb4, the index would be too long.
        assert_eq!(
            alter_table(before, None, "", 12, |t| t.columns[0].comment = "new".into()),
            [
                "DROP INDEX `ab`".to_owned(),
                format!("CHANGE COLUMN `a` `a` VARCHAR(500) {utf8mb4} COMMENT 'new'"),
                "ADD KEY `ab` (`a`(384),`b`(384))".to_owned(),
            ]
        );
    }

    #[test]
    fn columns_move_and_swap_names() {
        let clauses = alter("", 12, |t| {
            t.columns.swap(1, 2);
            t.indexes[1].columns[0].offset = 2;
        });
        assert_eq!(clauses, ["CHANGE COLUMN `b` `b` INT(11) NULL DEFAULT NULL AFTER `id`"]);
        let clauses = alter("", 61, |t| {
            t.columns[1].name = "b".into();
            t.columns[2].name = "a".into();
            t.indexes[1].columns[0].name = "b".into();
        });
        let int = "INT(11) NULL DEFAULT NULL";
        assert_eq!(
            clauses,
            [
                format!("CHANGE COLUMN `a` `_binlog_rename_2` {int}"),
                format!("CHANGE COLUMN `b` `_binlog_rename_3` {int}"),
                format!("CHANGE COLUMN `_binlog_rename_2` `b` {int}"),
                format!("CHANGE COLUMN `_binlog_rename_3` `a` {int}"),
            ]
        );
    }

    #[test]
    fn indexes_are_added_dropped_and_renamed() {
        let clauses = alter("", 61, |t| {
            let mut unique = t.indexes[1].clone();
            t.indexes[1].name = "renamed".into();
            unique.id = 9;
            unique.name = "u".into();
            unique.unique = true;
            t.indexes.push(unique);
            t.indexes.remove(0);
        });
        assert_eq!(
            clauses,
            ["DROP PRIMARY KEY", "RENAME INDEX `ia` TO `renamed`", "ADD UNIQUE KEY `u` (`a`)"]
        );
        let clauses = alter("", 61, |t| {
            t.indexes.remove(1);
            t.comment = "it's".into();
        });
        assert_eq!(
            clauses,
            [
                "DROP INDEX `ia`",
                "DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin COMMENT='it\\'s'"
            ]
        );
    }

    #[test]
    fn a_vector_gets_no_default_that_only_tidb_can_compute() {
        let clauses = alter("", 5, |t| {
            let mut c = t.columns[1].clone();
            c.id = 9;
            c.name = "v".into();
            c.ty.tp = binlog_catalog::tp::VECTOR_FLOAT32;
            c.default = Some(b"vec_from_text(_utf8mb4'[0,0]')".to_vec());
            c.default_is_expr = true;
            c.origin_default = Some(b"[0,0]".to_vec());
            t.columns.push(c);
        });
        assert_eq!(
            clauses,
            ["ADD COLUMN `v` LONGTEXT NULL DEFAULT '[0,0]'", "CHANGE COLUMN `v` `v` LONGTEXT NULL"]
        );
    }
}
