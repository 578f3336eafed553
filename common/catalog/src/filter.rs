//! Selects databases and tables by name.

use std::collections::{BTreeMap, BTreeSet};

use regex::{Regex, RegexBuilder};

use crate::undo_marks::is_undo_mark;

/// The system databases: TiDB's own, and those in which the drainer and reparo keep their progress
/// and dropped tables. If that progress were replicated, another cluster would mistake it for its
/// own.
pub const SYSTEM_SCHEMAS: [&str; 8] = [
    "mysql",
    "sys",
    "information_schema",
    "performance_schema",
    "metrics_schema",
    "tidb_binlog",
    "tidb_binlog_reparo",
    "tidb_binlog_recycle_bin",
];

/// Selects tables by `do` and `ignore` lists, like the Go implementation of TiDB Binlog.
///
/// A pattern with a leading `~` is a regular expression, which may match anywhere in the name. Any
/// other pattern is a literal name. Matching is case-insensitive. Unlike in the Go implementation,
/// `.` and `*` have no special meaning in a literal name.
///
/// A table passes if it matches a `do` list and no `ignore` list. If both `do` lists are empty,
/// they match all tables.
///
/// # Examples
/// ```
/// use binlog_catalog::TableFilter;
///
/// let do_dbs = ["shop".to_owned()];
/// let ignore_tables = [("shop".to_owned(), "~^tmp_".to_owned())];
/// let filter = TableFilter::new(&do_dbs, &[], &[], &ignore_tables)?;
/// assert!(filter.allows("Shop", "orders"));
/// assert!(!filter.allows("shop", "tmp_orders"));
/// assert!(!filter.allows("crm", "orders"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct TableFilter {
    do_dbs: Vec<Regex>,
    do_tables: TablePatterns,
    ignore_dbs: Vec<Regex>,
    ignore_tables: TablePatterns,
    lists: FilterLists,
    has_undo_marks: bool,
}

/// The patterns of a [`TableFilter`], from which it can be built again. Tables are given as
/// (database, table).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it")]
pub struct FilterLists {
    pub do_dbs: Vec<String>,
    pub do_tables: Vec<(String, String)>,
    pub ignore_dbs: Vec<String>,
    pub ignore_tables: Vec<(String, String)>,
}

pub(crate) fn pattern(text: &str) -> Result<Regex, regex::Error> {
    let pattern = match text.strip_prefix('~') {
        Some(regex) => regex.to_owned(),
        None => format!("^{}$", regex::escape(text)),
    };
    RegexBuilder::new(&pattern).case_insensitive(true).dot_matches_new_line(true).build()
}

/// Converts a name with wildcards to a pattern of a [`TableFilter`]: `*` is any text, `?` any
/// character.
pub fn wildcard_pattern(name: &str) -> String {
    if name.starts_with('~') || !name.contains(['*', '?']) {
        return name.to_owned();
    }
    let regex: String = name
        .chars()
        .map(|c| match c {
            '*' => ".*".to_owned(),
            '?' => ".".to_owned(),
            c => regex::escape(c.encode_utf8(&mut [0; 4])),
        })
        .collect();
    format!("~^{regex}$")
}

/// A pattern for a name: with the wildcards `*` and `?`, or with a leading `~` a regular
/// expression.
#[derive(Clone, Debug)]
pub struct NamePattern(Regex);

impl NamePattern {
    /// Compiles the pattern.
    ///
    /// # Errors
    /// When the regular expression is invalid.
    pub fn new(text: &str) -> Result<Self, regex::Error> {
        pattern(&wildcard_pattern(text)).map(NamePattern)
    }

    /// Whether the pattern matches. Case does not matter.
    pub fn matches(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}

fn patterns(texts: &[String]) -> Result<Vec<Regex>, regex::Error> {
    texts.iter().map(|text| pattern(text)).collect()
}

/// The compiled patterns of a list of tables.
#[derive(Clone, Debug, Default)]
struct TablePatterns {
    /// The tables with literal ASCII names, in lower case and keyed by database. A list may have
    /// thousands of them, too many to match one by one.
    plain: BTreeMap<String, BTreeSet<String>>,
    others: Vec<(Regex, Regex)>,
}

impl TablePatterns {
    fn new(tables: &[(String, String)]) -> Result<Self, regex::Error> {
        let is_plain = |name: &str| name.is_ascii() && !name.starts_with('~');
        let mut patterns = Self::default();
        for (db, table) in tables {
            if is_plain(db) && is_plain(table) {
                patterns.plain.entry(plain_key(db)).or_default().insert(plain_key(table));
            } else {
                patterns.others.push((pattern(db)?, pattern(table)?));
            }
        }
        Ok(patterns)
    }

    fn plain_tables_of(&self, schema: &str) -> Option<&BTreeSet<String>> {
        // Most filters list no plain tables. Avoid allocating the lower-case name for them.
        if self.plain.is_empty() { None } else { self.plain.get(&plain_key(schema)) }
    }

    fn has_database(&self, schema: &str) -> bool {
        self.plain_tables_of(schema).is_some()
            || self.others.iter().any(|(d, _)| d.is_match(schema))
    }

    fn matches(&self, schema: &str, table: &str) -> bool {
        self.plain_tables_of(schema).is_some_and(|tables| tables.contains(&plain_key(table)))
            || self.others.iter().any(|(d, t)| d.is_match(schema) && t.is_match(table))
    }
}

/// Folds all case variants of ASCII letters to lowercase. To agree with case-insensitive regular
/// expressions, this includes the Kelvin sign and the long s.
fn plain_key(name: &str) -> String {
    let key = name.to_ascii_lowercase();
    if key.is_ascii() { key } else { key.replace('\u{212a}', "k").replace('\u{17f}', "s") }
}

impl TableFilter {
    /// Builds a filter from the four lists; tables are given as (database, table).
    ///
    /// # Errors
    /// When a regular expression is invalid.
    pub fn new(
        do_dbs: &[String],
        do_tables: &[(String, String)],
        ignore_dbs: &[String],
        ignore_tables: &[(String, String)],
    ) -> Result<Self, regex::Error> {
        Ok(TableFilter {
            do_dbs: patterns(do_dbs)?,
            do_tables: TablePatterns::new(do_tables)?,
            ignore_dbs: patterns(ignore_dbs)?,
            ignore_tables: TablePatterns::new(ignore_tables)?,
            lists: FilterLists {
                do_dbs: do_dbs.to_vec(),
                do_tables: do_tables.to_vec(),
                ignore_dbs: ignore_dbs.to_vec(),
                ignore_tables: ignore_tables.to_vec(),
            },
            has_undo_marks: false,
        })
    }

    /// Also allows the undo marker table, regardless of the lists. With this filter, a stream
    /// delivers the marker row in the first chunk of its transaction. This shifts the chunk
    /// boundaries, so a sink must not use it.
    #[doc(hidden)]
    #[must_use]
    pub fn with_undo_marks(self) -> Self {
        TableFilter { has_undo_marks: true, ..self }
    }

    /// Whether this filter comes from [`TableFilter::with_undo_marks`].
    #[doc(hidden)]
    pub fn has_undo_marks(&self) -> bool {
        self.has_undo_marks
    }

    /// The patterns of this filter.
    pub fn lists(&self) -> &FilterLists {
        &self.lists
    }

    /// Like [`TableFilter::new`], but also ignores the [`SYSTEM_SCHEMAS`], unless a `do` list names
    /// them. This is needed because pumps also receive the rows of TiDB's system tables.
    ///
    /// # Errors
    /// When a regular expression is invalid.
    pub fn user_tables(
        do_dbs: &[String],
        do_tables: &[(String, String)],
        ignore_dbs: &[String],
        ignore_tables: &[(String, String)],
    ) -> Result<Self, regex::Error> {
        let named = |schema: &str| {
            do_dbs
                .iter()
                .chain(do_tables.iter().map(|(db, _)| db))
                .any(|db| db.eq_ignore_ascii_case(schema))
        };
        let system = SYSTEM_SCHEMAS
            .iter()
            .filter(|schema| !named(schema))
            .map(|schema| (*schema).to_owned());
        let ignore_dbs: Vec<String> = ignore_dbs.iter().cloned().chain(system).collect();
        Self::new(do_dbs, do_tables, &ignore_dbs, ignore_tables)
    }

    /// Adds `tables` to the filter's `ignore` list.
    ///
    /// # Errors
    /// When a name begins with `~`, and the rest is not a regular expression.
    pub fn ignoring(self, tables: &[(String, String)]) -> Result<Self, regex::Error> {
        let FilterLists { do_dbs, do_tables, ignore_dbs, mut ignore_tables } = self.lists;
        ignore_tables.extend_from_slice(tables);
        let filter = Self::new(&do_dbs, &do_tables, &ignore_dbs, &ignore_tables)?;
        Ok(TableFilter { has_undo_marks: self.has_undo_marks, ..filter })
    }

    /// Whether the filter allows the database, or might allow one of its tables.
    pub fn needs_database(&self, schema: &str) -> bool {
        let matches_database = |list: &[Regex]| list.iter().any(|r| r.is_match(schema));
        let has_tables = self.do_tables.has_database(schema);
        self.allows(schema, "") || has_tables && !matches_database(&self.ignore_dbs)
    }

    /// Whether a table passes the filter. With an empty table name: whether the database does.
    pub fn allows(&self, schema: &str, table: &str) -> bool {
        if self.has_undo_marks && is_undo_mark(schema, table) {
            return true;
        }
        let matches_database = |list: &[Regex]| list.iter().any(|r| r.is_match(schema));
        let wanted = self.do_dbs.is_empty() && self.lists.do_tables.is_empty()
            || matches_database(&self.do_dbs)
            || self.do_tables.matches(schema, table);
        wanted && !matches_database(&self.ignore_dbs) && !self.ignore_tables.matches(schema, table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(list: &[&str]) -> Vec<String> {
        list.iter().map(|s| (*s).to_owned()).collect()
    }

    fn tables(list: &[(&str, &str)]) -> Vec<(String, String)> {
        list.iter().map(|(d, t)| ((*d).to_owned(), (*t).to_owned())).collect()
    }

    #[test]
    fn system_schemas_pass_only_if_named() {
        let all = TableFilter::user_tables(&[], &[], &[], &[]).unwrap();
        assert!(all.allows("shop", "t") && !all.allows("mysql", "user") && !all.allows("SYS", "v"));
        let named = TableFilter::user_tables(&texts(&["MySQL", "shop"]), &[], &[], &[]).unwrap();
        assert!(
            named.allows("mysql", "user") && named.allows("shop", "t") && !named.allows("sys", "v")
        );
        for own in ["tidb_binlog", "tidb_binlog_reparo", "TiDB_Binlog_recycle_bin"] {
            assert!(!all.allows(own, "restore") && !all.needs_database(own), "{own}");
        }
    }

    #[test]
    fn wildcards_match_whole_names() {
        let filter = TableFilter::new(
            &texts(&[&wildcard_pattern("log_20??")]),
            &tables(&[("shop", &wildcard_pattern("*_a.b"))]),
            &[],
            &[],
        )
        .unwrap();
        assert!(filter.allows("LOG_2024", "x") && filter.allows("shop", "orders_a.b"));
        assert!(!filter.allows("log_2024b", "x") && !filter.allows("shop", "orders_a_b"));
        assert_eq!(
            (wildcard_pattern("t.1"), wildcard_pattern("~a*")),
            ("t.1".to_owned(), "~a*".to_owned())
        );
    }

    #[test]
    fn a_filter_can_be_built_again_from_its_lists() {
        let filter =
            TableFilter::new(&texts(&["shop"]), &[], &[], &tables(&[("shop", "a")])).unwrap();
        let filter = filter.ignoring(&tables(&[("shop", "b")])).unwrap();
        let FilterLists { do_dbs, do_tables, ignore_dbs, ignore_tables } = filter.lists();
        let again = TableFilter::new(do_dbs, do_tables, ignore_dbs, ignore_tables).unwrap();
        for (table, is_allowed) in [("a", false), ("b", false), ("c", true)] {
            assert_eq!(
                [&filter, &again].map(|filter| filter.allows("shop", table)),
                [is_allowed; 2]
            );
        }
    }

    #[test]
    fn ignore_lists_win_over_do_lists() {
        let filter = TableFilter::new(
            &texts(&["Shop", "~^log"]),
            &tables(&[("other", "t1")]),
            &texts(&["log_old"]),
            &tables(&[("shop", "~_tmp$")]),
        )
        .unwrap();
        for (db, table, allowed) in [
            ("shop", "orders", true),
            ("SHOP", "Orders_TMP", false),
            ("log2024", "x", true),
            ("log_old", "x", false),
            ("other", "t1", true),
            ("other", "t2", false),
            ("other", "", false),
            ("shop", "", true),
        ] {
            assert_eq!(filter.allows(db, table), allowed, "{db}.{table}");
        }
    }

    #[test]
    fn a_do_table_includes_its_database() {
        let filter = TableFilter::new(
            &[],
            &tables(&[("shop", "t"), ("gone", "t")]),
            &texts(&["gone"]),
            &tables(&[("shop", "~.*")]),
        )
        .unwrap();
        assert!(filter.needs_database("shop") && !filter.allows("shop", ""));
        assert!(!filter.needs_database("gone") && !filter.needs_database("other"));
    }

    #[test]
    fn dots_in_literal_names_match_only_dots() {
        let filter = TableFilter::new(&texts(&["a.b"]), &[], &[], &[]).unwrap();
        assert!(filter.allows("a.b", "t") && !filter.allows("axb", "t"));
        let result = TableFilter::new(&texts(&["~("]), &[], &[], &[]);
        assert!(matches!(result, Err(regex::Error::Syntax(_))), "{result:?}");
        assert!(TableFilter::default().allows("any", "thing"));
    }
}
