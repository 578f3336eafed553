//! Warns about table features that are replicated only to a TiDB downstream.

use binlog_catalog::{Table, TableKind, TableRef};

use super::create::describe_table;
use super::dialect::Dialect;
use crate::warn_once::WarnOnce;

/// Logs a warning for each TiDB-only feature that is new in `after`. `before` is `None` for a new
/// table.
pub(super) fn report(
    dialect: &Dialect,
    before: Option<&Table>,
    after: &TableRef,
    warnings: &mut WarnOnce,
) {
    let table = &after.table;
    if table.kind != TableKind::Table || dialect.is_tidb() {
        return;
    }
    let label = describe_table(after);
    let no_names: &[String] = &[];
    let added_names = |before: &[String], after: &[String]| -> String {
        let names =
            after.iter().filter(|name| !before.contains(name)).map(|name| format!("`{name}`"));
        names.collect::<Vec<_>>().join(", ")
    };
    let foreign_keys =
        added_names(before.map_or(no_names, |b| &b.foreign_keys), &table.foreign_keys);
    if !foreign_keys.is_empty() {
        warnings.report(format!(
            "{label}: foreign keys are not created: {foreign_keys}. If TiDB enforces them, its \
             binlogs include cascaded changes"
        ));
    }
    let checks = added_names(before.map_or(no_names, |b| &b.checks), &table.checks);
    if !checks.is_empty() {
        warnings.report(format!(
            "{label}: CHECK constraints are not created: {checks}. TiDB has checked them"
        ));
    }
    let invisible = |t: &Table| -> Vec<String> {
        t.indexes.iter().filter(|i| i.public && i.invisible).map(|i| i.name.clone()).collect()
    };
    let invisible_indexes =
        added_names(&before.map(invisible).unwrap_or_default(), &invisible(table));
    if !invisible_indexes.is_empty() {
        warnings.report(format!(
            "{label}: these indexes are INVISIBLE only in TiDB: {invisible_indexes}"
        ));
    }
    if table.temporary && before.is_none_or(|b| !b.temporary) {
        warnings.report(format!(
            "{label}: it is a GLOBAL TEMPORARY table in TiDB. The binlogs do not have its rows, so \
             it is a normal, empty table here"
        ));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Arc;

    use binlog_catalog::TableBuilder;
    use binlog_types::{SchemaVersion, TableId};

    use super::*;
    use binlog_sql_client::DbKind;

    #[test]
    fn new_features_are_logged() {
        let plain = TableBuilder::new(TableId(1), "t", SchemaVersion(1)).build();
        let mut full = plain.clone();
        full.foreign_keys = vec!["fk_1".into()];
        full.checks = vec!["t_chk_1".into(), "t_chk_2".into()];
        full.temporary = true;
        let full = TableRef { schema: "d".into(), table: Arc::new(full) };
        let told = |kind, before: Option<&Table>| {
            let mut warnings = WarnOnce::default();
            report(&Dialect::new(kind, HashSet::new()), before, &full, &mut warnings);
            warnings.logged()
        };
        let all = told(DbKind::MariaDb, None);
        assert_eq!(all.len(), 3, "{all:?}");
        assert!(all.iter().any(|t| t.contains("`t_chk_1`, `t_chk_2`")), "{all:?}");
        assert_eq!(told(DbKind::Sqlite, Some(&plain)).len(), 3);
        assert!(told(DbKind::Sqlite, Some(&full.table)).is_empty());
        assert!(told(DbKind::TiDb, None).is_empty());
    }
}
