//! The tables that a restore has selected. A drainer or another restore may start where it ended
//! only if it covers their tables.

use std::collections::BTreeSet;

use binlog_catalog::FilterLists;
use binlog_sql_client::literal::without_backslashes;

/// Ends the description of a restore into the scratch databases of an undo, before the commit_ts of
/// the DDL.
pub const FOR_DDL_UNDO: &str = " for undo -with-ddl -txn ";

/// A selection of tables, with the new names of their databases.
#[derive(Debug)]
pub struct RestoredTables {
    databases: BTreeSet<String>,
    tables: BTreeSet<String>,
    ignored_databases: BTreeSet<String>,
    ignored_tables: BTreeSet<String>,
    /// Each as `OLD:NEW`.
    renames: BTreeSet<String>,
    is_scratch: bool,
}

fn names<T: AsRef<str>>(list: impl IntoIterator<Item = T>) -> BTreeSet<String> {
    list.into_iter().map(|name| without_backslashes(&name.as_ref().to_lowercase())).collect()
}

impl RestoredTables {
    /// Parses the description that a restore saves, such as `cluster 1, after 0, databases a b`.
    pub fn parse(description: &str) -> Self {
        let listed = |label: &str| {
            let list = description.split(", ").find_map(|part| part.strip_prefix(label));
            names(list.unwrap_or_default().split_whitespace())
        };
        RestoredTables {
            databases: listed("databases "),
            tables: listed("tables "),
            ignored_databases: listed("without databases "),
            ignored_tables: listed("without tables "),
            renames: listed("renamed "),
            is_scratch: description.contains(FOR_DDL_UNDO),
        }
    }

    /// The selection of a drainer. Each of `renames` is `OLD:NEW`.
    pub fn of_filter(filter: &FilterLists, renames: &[String]) -> Self {
        let joined = |tables: &[(String, String)]| {
            names(tables.iter().map(|(database, table)| format!("{database}.{table}")))
        };
        RestoredTables {
            databases: names(&filter.do_dbs),
            tables: joined(&filter.do_tables),
            ignored_databases: names(&filter.ignore_dbs),
            ignored_tables: joined(&filter.ignore_tables),
            renames: names(renames),
            is_scratch: false,
        }
    }

    fn selects_all(&self) -> bool {
        self.databases.is_empty() && self.tables.is_empty()
    }

    /// Whether this includes all tables of `other`, under the same names. Patterns are compared as
    /// strings, so false negatives are possible.
    pub fn covers(&self, other: &Self) -> bool {
        let has_table = |name: &String| {
            self.tables.contains(name)
                || name
                    .split_once('.')
                    .is_some_and(|(database, _)| self.databases.contains(database))
        };
        let has_selected = !other.selects_all()
            && other.databases.is_subset(&self.databases)
            && other.tables.iter().all(has_table);
        (self.selects_all() || has_selected)
            && self.ignored_databases.is_subset(&other.ignored_databases)
            && self.ignored_tables.is_subset(&other.ignored_tables)
            && self.renames == other.renames
            && self.is_scratch == other.is_scratch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_must_have_all_tables_of_the_drainer() {
        let all = FilterLists::default();
        let shop = FilterLists { do_dbs: vec!["Shop".into()], ..FilterLists::default() };
        let orders = FilterLists {
            do_tables: vec![("shop".into(), "orders".into())],
            ..FilterLists::default()
        };
        for (restored, expected) in [
            (", change by change", [true, true, true]),
            (", databases crm shop", [false, true, true]),
            (", tables shop.orders", [false, false, true]),
            (", tables shop.orders for undo -with-ddl -txn 7", [false; 3]),
            (", without tables shop.orders", [false; 3]),
            (", renamed shop:store", [false; 3]),
        ] {
            let tables = RestoredTables::parse(&format!("cluster 1, after 0, through 9{restored}"));
            let covers = |filter| tables.covers(&RestoredTables::of_filter(filter, &[]));
            assert_eq!([&all, &shop, &orders].map(covers), expected, "{restored}");
        }
        let renamed = RestoredTables::of_filter(&all, &["shop:store".into()]);
        assert!(RestoredTables::parse("cluster 1, renamed shop:store").covers(&renamed));
    }
}
