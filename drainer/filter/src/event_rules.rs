//! Per-table rules that skip events by kind, and DDLs by their SQL text. They are configured in
//! `[[syncer.table-migrate-rule]]` and `[syncer.binlog-filter-rule.NAME]`.

use binlog_catalog::cursor::Cursor;
use binlog_catalog::ddl::{Object, Verb, join_batch, split_batch};
use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_catalog::{ChangeKind, Ddl, Event, SchemaChange, TableRef};
use binlog_sink::ChangeFilter;
use regex::{Regex, RegexBuilder};

use crate::config::{FilterRule, MigrateRule};

/// All event rules. As in the Go implementation, the first matching entry decides.
#[derive(Clone, Debug, Default)]
pub struct EventRules {
    rules: Vec<Rule>,
    /// Whether a batch of CREATE TABLE is kept or skipped as a whole, by the rules for its last
    /// table. Version 1 of the GTID numbering depends on that.
    pub judges_whole_batches: bool,
}

#[derive(Clone, Debug)]
struct Rule {
    schema: Regex,
    table: Option<Regex>,
    ignored_events: Vec<String>,
    ignored_sql: Vec<Regex>,
}

const KNOWN_EVENTS: [&str; 29] = [
    "",
    "all",
    "all ddl",
    "all dml",
    "none",
    "none ddl",
    "none dml",
    "insert",
    "update",
    "delete",
    "create database",
    "create schema",
    "drop database",
    "drop schema",
    "alter database",
    "alter schema",
    "create table",
    "drop table",
    "truncate table",
    "rename table",
    "create index",
    "add index",
    "drop index",
    "create view",
    "drop view",
    "alter table",
    "add table partition",
    "drop table partition",
    "truncate table partition",
];

impl ChangeFilter for EventRules {
    fn leaves_out_changes(&self, database: &str, table: &str) -> bool {
        ["insert", "update", "delete"].iter().any(|kind| self.ignores(database, table, kind, None))
    }
}

impl EventRules {
    /// Creates the rules. Combines each table rule with the filter rules that it refers to.
    ///
    /// # Errors
    /// When a rule is invalid. The text names the rule.
    pub fn new(
        table_rules: &[MigrateRule],
        filter_rules: &std::collections::BTreeMap<String, FilterRule>,
        case_sensitive: bool,
    ) -> Result<Self, String> {
        let mut rules = Vec::new();
        for rule in table_rules {
            if rule.source.schema.is_empty() {
                return Err("table-migrate-rule: source.schema must not be empty".to_owned());
            }
            for name in &rule.binlog_filter_rule {
                let filter_rule = filter_rules.get(name).ok_or_else(|| {
                    format!("table-migrate-rule: there is no binlog-filter-rule {name:?}")
                })?;
                let events: Vec<String> =
                    filter_rule.ignore_event.iter().map(|e| e.trim().to_lowercase()).collect();
                if let Some(unknown) = events.iter().find(|e| !KNOWN_EVENTS.contains(&e.as_str())) {
                    return Err(format!("binlog-filter-rule {name}: unknown event {unknown:?}"));
                }
                let sql = filter_rule.ignore_sql.iter().map(|pattern| {
                    RegexBuilder::new(pattern).case_insensitive(true).build().map_err(|e| {
                        format!(
                            "binlog-filter-rule {name}: {pattern:?} is no regular expression: {e}"
                        )
                    })
                });
                let table = &rule.source.table;
                rules.push(Rule {
                    schema: glob_to_regex(&rule.source.schema, case_sensitive)?,
                    table: if table.is_empty() {
                        None
                    } else {
                        Some(glob_to_regex(table, case_sensitive)?)
                    },
                    ignored_events: events,
                    ignored_sql: sql.collect::<Result<_, _>>()?,
                });
            }
        }
        Ok(EventRules { rules, judges_whole_batches: false })
    }

    /// Whether there are no rules. Rules may skip DDLs, so the downstream tables may differ from
    /// the upstream ones.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Removes the changes that the rules skip. A skipped DDL is still returned, but without its
    /// changes.
    pub(crate) fn filter(&self, event: Event) -> Option<Event> {
        if self.rules.is_empty() {
            return Some(event);
        }
        match event {
            Event::Transaction(mut txn) => {
                txn.changes.retain(|change| {
                    let kind = match change.kind {
                        ChangeKind::Insert(_) => "insert",
                        ChangeKind::Update { .. } => "update",
                        ChangeKind::Delete(_) => "delete",
                    };
                    !self.ignores(&change.table.schema, &change.table.table.name, kind, None)
                });
                (!txn.changes.is_empty()).then_some(Event::Transaction(txn))
            }
            Event::Ddl(mut ddl) if ddl.early_index_drop => {
                ddl.changes.retain(|change| !self.ignores_early_index_drop(change));
                (!ddl.changes.is_empty()).then_some(Event::Ddl(ddl))
            }
            Event::Ddl(mut ddl) => match split_batch(&ddl) {
                Some(mut parts) if !self.judges_whole_batches => {
                    parts.retain(|part| !self.ignores_ddl(part));
                    join_batch(&mut ddl, parts);
                    Some(Event::Ddl(ddl))
                }
                _ if self.ignores_ddl(&ddl) => Some(without_effect(ddl)),
                _ => Some(Event::Ddl(ddl)),
            },
        }
    }

    fn ignores_ddl(&self, ddl: &Ddl) -> bool {
        let kind = statement_kind(&ddl.query);
        let (schema, table) = changed_table(ddl);
        // Match against the SQL as the user typed it, not against TiDB's normalized form.
        let text = if ddl.user_query.is_empty() { &ddl.query } else { &ddl.user_query };
        let is_ignored = self.ignores(&schema, &table, kind, Some(text.as_str()));
        if is_ignored {
            tracing::info!(commit_ts = %ddl.commit_ts, query = ddl.query, "skipped a DDL, because \
                a binlog-filter-rule matches");
        }
        is_ignored
    }

    /// Predicts whether the rules will skip the DDL that follows this early index drop. The DDL's
    /// text is not known yet, so this tests both statements that can drop an index.
    fn ignores_early_index_drop(&self, change: &SchemaChange) -> bool {
        let SchemaChange::AlterTable { before, after } = change else { return false };
        let schema = &after.schema;
        let table = &after.table.name;
        let dropped_indexes = before.table.indexes.iter();
        let mut dropped_indexes =
            dropped_indexes.filter(|old| !after.table.indexes.iter().any(|new| new.id == old.id));
        dropped_indexes.any(|index| {
            let name = &index.name;
            let dropped =
                if index.primary { "PRIMARY KEY".to_owned() } else { format!("INDEX {name}") };
            let alter_table = format!("ALTER TABLE {table} DROP {dropped}");
            let drop_index = format!("DROP INDEX {name} ON {table}");
            self.ignores(schema, table, "alter table", Some(&alter_table))
                || self.ignores(schema, table, "drop index", Some(&drop_index))
        })
    }

    fn rules_of(&self, schema: &str, table: &str) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(|rule| {
            rule.schema.is_match(schema) && rule.table.as_ref().is_none_or(|t| t.is_match(table))
        })
    }

    /// Whether a rule may filter out row changes or DDLs of this table.
    pub fn may_skip_events_of(&self, schema: &str, table: &str) -> bool {
        self.rules_of(schema, table)
            .any(|rule| !rule.ignored_events.is_empty() || !rule.ignored_sql.is_empty())
    }

    /// Whether the rules filter out all row changes of this table.
    pub fn keeps_rows_out_of(&self, schema: &str, table: &str) -> bool {
        ["insert", "update", "delete"].iter().all(|kind| self.ignores(schema, table, kind, None))
    }

    /// Whether the rules skip an event. `ddl_text` is `None` for a row change.
    fn ignores(&self, schema: &str, table: &str, event_kind: &str, ddl_text: Option<&str>) -> bool {
        let is_ddl = ddl_text.is_some();
        let matching_rules = || self.rules_of(schema, table);
        let all_of_kind = if is_ddl { "all ddl" } else { "all dml" };
        let none_of_kind = if is_ddl { "none ddl" } else { "none dml" };
        let synonym = match event_kind {
            "create database" => "create schema",
            "drop database" => "drop schema",
            "alter database" => "alter schema",
            "create index" => "add index",
            other => other,
        };
        for entry in matching_rules().flat_map(|rule| &rule.ignored_events) {
            match entry.as_str() {
                "none" => return false,
                entry if entry == none_of_kind => return false,
                "all" => return true,
                entry if entry == all_of_kind => return true,
                entry if !event_kind.is_empty() && (entry == event_kind || entry == synonym) => {
                    return true;
                }
                _ => {}
            }
        }
        let Some(query) = ddl_text else { return false };
        matching_rules().flat_map(|rule| &rule.ignored_sql).any(|sql| sql.is_match(query))
    }
}

/// Converts the Go implementation's wildcards: `*` at the end, `?`, `[a-z]` and `[!a-z]`.
fn glob_to_regex(pattern: &str, case_sensitive: bool) -> Result<Regex, String> {
    let mut regex = String::from("^");
    let mut chars = pattern.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '*' if chars.peek().is_none() => regex.push_str(".*"),
            '*' => return Err(format!("{pattern:?}: * may only be the last character")),
            '?' => regex.push('.'),
            '[' => {
                regex.push('[');
                if chars.next_if_eq(&'!').is_some() {
                    regex.push('^');
                }
                for c in chars.by_ref() {
                    match c {
                        ']' => break,
                        '-' => regex.push('-'),
                        c => regex.push_str(&regex::escape(&c.to_string())),
                    }
                }
                regex.push(']');
            }
            c => regex.push_str(&regex::escape(&c.to_string())),
        }
    }
    regex.push('$');
    RegexBuilder::new(&regex)
        .case_insensitive(!case_sensitive)
        .dot_matches_new_line(true)
        .build()
        .map_err(|e| format!("invalid pattern {pattern:?}: {e}"))
}

/// Returns the kind of a statement by its first words, or an empty string if rules cannot refer to
/// that kind.
fn statement_kind(query: &str) -> &'static str {
    // Rules skip fewer modifiers than `DdlKind` does. For example, ALTER IGNORE TABLE has no kind.
    const MODIFIERS: [&str; 7] =
        ["or", "replace", "unique", "fulltext", "spatial", "temporary", "global"];
    let mut words: Vec<Token<'_>> =
        tokens(query).filter(|token| token.kind == TokenKind::Word).take(16).collect();
    words.retain(|word| !MODIFIERS.iter().any(|modifier| word.is_word(modifier)));
    let mut cursor = Cursor::new(&words);
    let Some(verb) = Verb::take(&mut cursor) else { return "" };
    let mentions_view = cursor.has_ahead("view");
    match (verb, Object::take(&mut cursor)) {
        (Verb::Create, Some(Object::Database)) => "create database",
        (Verb::Create, Some(Object::Table)) => "create table",
        (Verb::Create, Some(Object::Index)) => "create index",
        (Verb::Create, _) if mentions_view => "create view",
        (Verb::Alter, Some(Object::Database)) => "alter database",
        (Verb::Alter, Some(Object::Table)) => "alter table",
        (Verb::Drop, Some(Object::Database)) => "drop database",
        (Verb::Drop, Some(Object::Table)) => "drop table",
        (Verb::Drop, Some(Object::Index)) => "drop index",
        (Verb::Drop, Some(Object::View)) => "drop view",
        (Verb::Rename, Some(Object::Table)) => "rename table",
        (Verb::Truncate, _) => "truncate table",
        _ => "",
    }
}

/// Returns the database and table names to match against the rules. These are the names after the
/// DDL.
fn changed_table(ddl: &Ddl) -> (String, String) {
    let names = |t: &TableRef| (t.schema.to_string(), t.table.name.clone());
    match ddl.changes.last() {
        Some(SchemaChange::CreateDatabase(d)) => (d.name.clone(), String::new()),
        Some(SchemaChange::AlterDatabase { after, .. }) => (after.name.clone(), String::new()),
        Some(SchemaChange::DropDatabase { database, .. }) => (database.name.clone(), String::new()),
        Some(
            SchemaChange::CreateTable(t)
            | SchemaChange::DropTable(t)
            | SchemaChange::RecoverTable(t)
            | SchemaChange::AlterTable { after: t, .. }
            | SchemaChange::RenameTable { after: t, .. }
            | SchemaChange::TruncateTable { after: t, .. }
            | SchemaChange::DropPartitions { after: t, .. }
            | SchemaChange::ExchangePartition { partitioned: t, .. },
        ) => names(t),
        None => (ddl.schema.clone(), String::new()),
    }
}

/// Removes the changes of a DDL that is skipped.
pub(crate) fn without_effect(ddl: Ddl) -> Event {
    Event::Ddl(Ddl { changes: Vec::new(), ..ddl })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::Database;
    use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

    use super::*;

    impl EventRules {
        /// One rule for one table.
        pub(crate) fn of(schema: &str, table: &str, events: &[&str], sql: &[&str]) -> Self {
            rules(schema, table, events, sql).unwrap()
        }
    }

    fn rules(
        schema: &str,
        table: &str,
        events: &[&str],
        sql: &[&str],
    ) -> Result<EventRules, String> {
        let texts = |list: &[&str]| list.iter().map(|s| (*s).to_owned()).collect::<Vec<_>>();
        let rule = MigrateRule {
            binlog_filter_rule: vec!["r".to_owned()],
            source: crate::config::SourceName {
                schema: schema.to_owned(),
                table: table.to_owned(),
            },
            ..MigrateRule::default()
        };
        let template = FilterRule { ignore_event: texts(events), ignore_sql: texts(sql) };
        EventRules::new(&[rule], &[("r".to_owned(), template)].into(), false)
    }

    #[test]
    fn events_are_ignored_by_kind_and_text() {
        let r = rules(
            "shop?",
            "o*",
            &["truncate table", "Delete", "drop database"],
            &["^drop\\s+view"],
        )
        .unwrap();
        for (schema, table, event, ddl_text, ignored) in [
            ("shop1", "orders", "delete", None, true),
            ("SHOP1", "ORDERS", "delete", None, true),
            ("shop1", "orders", "insert", None, false),
            ("shop", "orders", "delete", None, false),
            ("shop1", "x", "delete", None, false),
            ("shop1", "orders", "truncate table", Some("TRUNCATE TABLE `orders`"), true),
            ("shop1", "o", "drop view", Some("DROP VIEW `o`"), true),
        ] {
            assert_eq!(
                r.ignores(schema, table, event, ddl_text),
                ignored,
                "{schema}.{table} {event}"
            );
        }
        let first = rules("s", "", &["none ddl", "all"], &[]).unwrap();
        assert!(
            first.ignores("s", "t", "insert", None)
                && !first.ignores("s", "t", "drop table", Some(""))
        );
    }

    #[test]
    fn ddls_are_matched_by_the_text_that_was_typed() {
        let rules = rules("shop", "", &[], &["^alter +table +orders +add"]).unwrap();
        let database = Arc::new(Database {
            id: 1,
            name: "shop".into(),
            charset: "utf8mb4".into(),
            collate: "utf8mb4_bin".into(),
            version: SchemaVersion(4),
        });
        // A skipped DDL stays in the stream without its changes.
        let applied = |typed: &str| {
            let ddl = Event::Ddl(Ddl {
                start_ts: StartTs::new(1),
                commit_ts: CommitTs::new(2),
                job_id: JobId(3),
                job_type: 5,
                schema: "shop".into(),
                schema_version: SchemaVersion(4),
                query: "ALTER TABLE `orders` ADD COLUMN `c` INT;".into(),
                user_query: typed.into(),
                zone: None,
                changes: vec![SchemaChange::CreateDatabase(Arc::clone(&database))],
                early_index_drop: false,
            });
            match rules.filter(ddl) {
                Some(Event::Ddl(ddl)) => !ddl.changes.is_empty(),
                other => panic!("{other:?}"),
            }
        };
        assert!(!applied("alter  table orders add c int"));
        assert!(applied("/* later */ alter table orders add c int"));
        assert!(applied(""), "only TiDB's form is known, and the expression is not about that");
    }

    #[test]
    fn kinds_are_those_of_the_statement() {
        for (query, kind) in [
            ("CREATE DATABASE `d`", "create database"),
            ("create unique index `i` on `t`(`a`)", "create index"),
            (
                "CREATE ALGORITHM = UNDEFINED DEFINER = `r`@`%` SQL SECURITY DEFINER VIEW `v` AS \
                 SELECT 1",
                "create view",
            ),
            ("ALTER TABLE `t` ADD INDEX `i`(`a`)", "alter table"),
            ("ALTER IGNORE TABLE `t` DROP `a`", "alter table"),
            ("RENAME TABLES `a` TO `b`", "rename table"),
            ("DROP TABLES `a`", "drop table"),
            ("CREATE SEQUENCE `s`", ""),
            ("/* new */ CREATE TABLE`view`(`a` INT)", "create table"),
        ] {
            assert_eq!(statement_kind(query), kind, "{query}");
        }
    }

    #[test]
    fn invalid_rules_are_refused() {
        assert!(rules("", "t", &[], &[]).unwrap_err().contains("source.schema must not be empty"));
        assert!(
            rules("a*b", "t", &[], &[]).unwrap_err().contains("may only be the last character")
        );
        assert!(
            rules("s", "t", &["drop everything"], &[]).unwrap_err().contains("drop everything")
        );
        assert!(rules("s", "t", &[], &["("]).unwrap_err().contains("no regular expression"));
        assert!(rules("s[!x-z]", "t", &["all"], &[]).unwrap().ignores("sa", "t", "insert", None));
    }

    #[test]
    fn a_rule_decides_about_each_table_of_a_batch() {
        let create = |name: &str| {
            let table =
                Arc::new(binlog_catalog::Table { name: name.to_owned(), ..Default::default() });
            SchemaChange::CreateTable(TableRef { schema: "shop".into(), table })
        };
        let batch = Ddl {
            job_type: binlog_catalog::meta::job_type::CREATE_TABLES,
            query: "CREATE TABLE log (a INT);CREATE TABLE orders (a INT);".to_owned(),
            ..binlog_snapshot::ddl_of(CommitTs::new(2), vec![create("log"), create("orders")])
        };
        let rules = rules("shop", "log", &["create table"], &[]).unwrap();
        let released = EventRules { judges_whole_batches: true, ..rules.clone() };
        let whole = released.filter(Event::Ddl(batch.clone()));
        assert!(matches!(whole, Some(Event::Ddl(ddl)) if ddl.changes.len() == 2));
        let Some(Event::Ddl(left)) = rules.filter(Event::Ddl(batch)) else { panic!("no DDL") };
        assert_eq!(
            (left.query.as_str(), left.changes),
            ("CREATE TABLE orders (a INT);", vec![create("orders")])
        );
    }
}
