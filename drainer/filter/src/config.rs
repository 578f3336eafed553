//! The sections of the drainer's configuration file that define event rules and routes.

use serde::Deserialize;

/// A `[[syncer.table-migrate-rule]]` section.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct MigrateRule {
    /// Names of event rules.
    pub binlog_filter_rule: Vec<String>,
    /// The tables to which the rules apply.
    pub source: SourceName,
    /// Has no effect, as in the Go implementation.
    pub target: SourceName,
}

/// A `[[syncer.route]]` section. Its names cannot contain wildcards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Route {
    /// An upstream database or table.
    pub source: SourceName,
    /// Its downstream name.
    pub target: SourceName,
}

/// Selects tables by names with wildcards. If `table` is empty: all tables of the database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct SourceName {
    /// The database.
    pub schema: String,
    /// The table.
    pub table: String,
}

/// A `[syncer.binlog-filter-rule.NAME]` section.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct FilterRule {
    /// Skip these kinds of events.
    pub ignore_event: Vec<String>,
    /// Skip DDLs that match one of these regular expressions.
    pub ignore_sql: Vec<String>,
}
