//! Decides which events are applied. The checks run in this order: commit_ts, loopback mark (a row
//! that identifies the drainer which wrote the transaction), table filter, event rules.
//!
//! A skipped DDL is still passed to the sink, but without its changes. The sink then reloads the
//! downstream table definitions, because an operator may run the DDL there manually.

use std::collections::HashSet;

use binlog_catalog::{ChangeKind, Event, TableFilter, Transaction, Value};
use binlog_pump_client::{EventFilter, filter_event};
use binlog_sink::{LOOPBACK_MARK_SCHEMA, LOOPBACK_MARK_TABLE};
use binlog_types::CommitTs;

use crate::event_rules::{EventRules, without_effect};

/// Configures which events are replicated.
#[derive(Clone, Debug)]
pub struct EventFilterSettings {
    /// The transactions of `ignore-txn-commit-ts`.
    pub ignored_commits: HashSet<CommitTs>,
    /// For loopback control: skip transactions with this channel's mark, because they came from the
    /// downstream.
    pub own_channel: Option<i64>,
    /// The replicated tables.
    pub table_filter: TableFilter,
    /// The rules that filter out individual events of these tables.
    pub event_rules: EventRules,
    /// Whether DDLs are replicated.
    pub sync_ddl: bool,
}

impl EventFilterSettings {
    /// The tables that the pumps must provide.
    pub fn needed_tables(&self) -> binlog_catalog::FilterLists {
        let mut lists = self.table_filter.lists().clone();
        if self.own_channel.is_none() {
            return lists;
        }
        // The marks are needed even if they are not replicated. Lists cannot make an exception to
        // an ignored pattern, so all of it is needed then.
        let spares_marks = |databases: &[String], tables: &[(String, String)]| {
            let filter = TableFilter::new(&[], &[], databases, tables);
            filter.is_ok_and(|filter| filter.allows(LOOPBACK_MARK_SCHEMA, LOOPBACK_MARK_TABLE))
        };
        lists.ignore_dbs.retain(|database| spares_marks(std::slice::from_ref(database), &[]));
        lists.ignore_tables.retain(|table| spares_marks(&[], std::slice::from_ref(table)));
        if !(lists.do_dbs.is_empty() && lists.do_tables.is_empty()) {
            lists.do_tables.push((LOOPBACK_MARK_SCHEMA.to_owned(), LOOPBACK_MARK_TABLE.to_owned()));
        }
        lists
    }

    /// Returns the filter that a stream applies while it decodes.
    pub fn into_filter(self) -> EventFilter {
        let own_channel = self.own_channel;
        let tables = self.table_filter.clone();
        // The loopback marks must arrive even if their table is not replicated.
        let is_needed = move |schema: &str, table: &str| {
            tables.allows(schema, table) || (own_channel.is_some() && is_mark_table(schema, table))
        };
        let filter = EventFilter::new(move |event| self.filter(event)).with_table_filter(is_needed);
        match own_channel {
            // One marked row is enough to skip a whole transaction.
            Some(channel) => filter.with_transaction_filter(move |txn| is_marked(txn, channel)),
            None => filter,
        }
    }

    fn filter(&self, event: Event) -> Option<Event> {
        if let Event::Ddl(ddl) = &event
            && ddl.early_index_drop
        {
            // An early index drop arrives before its DDL. Apply the drop only if the DDL will be
            // applied. The drop borrows another event's commit_ts, so do not check it against
            // `ignored_commits`.
            let event = filter_event(event, &self.table_filter)?;
            return if self.sync_ddl { self.event_rules.filter(event) } else { None };
        }
        let commit_ts = event.commit_ts();
        let is_ignored = self.ignored_commits.contains(&commit_ts);
        if is_ignored {
            tracing::warn!(%commit_ts, "skipped a transaction or DDL, because ignore-txn-commit-ts \
                contains it");
        }
        // Check the loopback mark first, because the table filter may remove the marked row.
        if let Event::Transaction(txn) = &event
            && self.own_channel.is_some_and(|channel| is_marked(txn, channel))
        {
            tracing::debug!(%commit_ts, "skipped a transaction that came from the downstream");
            return None;
        }
        match filter_event(event, &self.table_filter)? {
            Event::Transaction(_) if is_ignored => None,
            Event::Ddl(ddl) if is_ignored => Some(without_effect(ddl)),
            Event::Ddl(ddl) if !self.sync_ddl => {
                tracing::info!(
                    %commit_ts,
                    query = ddl.query,
                    "skipped a DDL, because sync-ddl is false"
                );
                Some(without_effect(ddl))
            }
            event => self.event_rules.filter(event),
        }
    }
}

fn is_mark_table(schema: &str, table: &str) -> bool {
    schema.eq_ignore_ascii_case(LOOPBACK_MARK_SCHEMA)
        && table.eq_ignore_ascii_case(LOOPBACK_MARK_TABLE)
}

fn is_marked(txn: &Transaction, channel: i64) -> bool {
    txn.changes.iter().any(|change| {
        let table = &change.table;
        if !is_mark_table(&table.schema, &table.table.name) {
            return false;
        }
        let column =
            table.table.columns.iter().position(|c| c.name.eq_ignore_ascii_case("channel_id"));
        let row = match &change.kind {
            ChangeKind::Insert(row)
            | ChangeKind::Delete(row)
            | ChangeKind::Update { after: row, .. } => row,
        };
        let value = column.and_then(|column| row.get(column)).and_then(Option::as_ref);
        matches!(value, Some(Value::Int(id)) if *id == channel)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::Ddl;
    use binlog_catalog::{Chunk, ColumnType, RowChange, SchemaChange, TableBuilder, TableRef};
    use binlog_types::{JobId, SchemaVersion, StartTs, TableId};

    use super::*;

    fn change(schema: &str, name: &str, channel: i64) -> RowChange {
        let table = TableBuilder::new(TableId(1), name, SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("Channel_ID", ColumnType::int())
            .primary_key(&["id"])
            .build();
        let row = vec![Some(Value::Int(1)), Some(Value::Int(channel))];
        let table = TableRef { schema: schema.into(), table: Arc::new(table) };
        RowChange { table, kind: ChangeKind::Update { before: row.clone(), after: row } }
    }

    fn transaction(commit_ts: u64, changes: Vec<RowChange>) -> Event {
        Event::Transaction(Transaction {
            start_ts: StartTs::new(commit_ts - 1),
            commit_ts: CommitTs::new(commit_ts),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes,
        })
    }

    #[test]
    fn own_marks_and_ignored_commits_are_skipped() {
        let selection = EventFilterSettings {
            ignored_commits: HashSet::from([CommitTs::new(5)]),
            own_channel: Some(7),
            table_filter: TableFilter::default(),
            event_rules: EventRules::default(),
            sync_ddl: true,
        };
        let marked =
            |channel| vec![change("RETL", "_Drainer_Repl_Mark", channel), change("d", "t", 0)];
        assert!(selection.filter(transaction(9, marked(7))).is_none());
        assert!(selection.filter(transaction(9, marked(8))).is_some(), "another channel's");
        assert!(selection.filter(transaction(9, vec![change("d", "t", 7)])).is_some());
        assert!(selection.filter(transaction(5, vec![change("d", "t", 0)])).is_none());
        let off = EventFilterSettings { own_channel: None, ..selection };
        assert!(off.filter(transaction(9, marked(7))).is_some());
    }

    #[test]
    fn the_marks_are_needed_even_if_the_filter_ignores_them() {
        let ignored = ["logs".to_owned(), "RETL".to_owned()];
        let marks = [("~.*".to_owned(), "~mark$".to_owned())];
        let settings = EventFilterSettings {
            ignored_commits: HashSet::new(),
            own_channel: Some(7),
            table_filter: TableFilter::new(&[], &[], &ignored, &marks).unwrap(),
            event_rules: EventRules::default(),
            sync_ddl: true,
        };
        let expected = TableFilter::new(&[], &[], &ignored[..1], &[]).unwrap();
        assert_eq!(&settings.needed_tables(), expected.lists());
    }

    /// It depends on its own DDL, not on the record before which it comes.
    #[test]
    fn an_early_index_drop_is_applied_only_if_its_ddl_is() {
        let before = change("d", "t", 0).table;
        let mut without_indexes = binlog_catalog::Table::clone(&before.table);
        without_indexes.indexes.clear();
        let after = TableRef { table: Arc::new(without_indexes), ..before.clone() };
        let early_drop = Event::Ddl(Ddl {
            start_ts: StartTs::new(3),
            commit_ts: CommitTs::new(5),
            job_id: JobId(0),
            job_type: 8,
            schema: "d".to_owned(),
            schema_version: SchemaVersion(1),
            query: "ALTER TABLE `d`.`t` DROP PRIMARY KEY".to_owned(),
            user_query: String::new(),
            zone: None,
            changes: vec![SchemaChange::AlterTable { before, after }],
            early_index_drop: true,
        });
        let mut selection = EventFilterSettings {
            ignored_commits: HashSet::from([CommitTs::new(5)]),
            own_channel: None,
            table_filter: TableFilter::default(),
            event_rules: EventRules::default(),
            sync_ddl: true,
        };
        let filtered = selection.filter(early_drop.clone());
        assert!(matches!(filtered, Some(Event::Ddl(d)) if d.changes.len() == 1));
        selection.sync_ddl = false;
        assert!(selection.filter(early_drop.clone()).is_none());
        selection.sync_ddl = true;
        for (events, sql, passes) in [
            (&["drop table"][..], &[][..], true),
            (&["drop index"], &[], false),
            (&["alter table"], &[], false),
            (&[], &["add +index"], true),
            (&[], &["drop +primary"], false),
        ] {
            selection.event_rules = EventRules::of("d", "t", events, sql);
            assert_eq!(
                selection.filter(early_drop.clone()).is_some(),
                passes,
                "{events:?} {sql:?}"
            );
        }
        selection.event_rules = EventRules::default();
        selection.table_filter = TableFilter::new(&[], &[], &["d".to_owned()], &[]).unwrap();
        assert!(selection.filter(early_drop).is_none());
    }

    #[test]
    fn a_skipped_ddl_loses_its_changes() {
        let ddl = |commit_ts, schema: &str| {
            Event::Ddl(Ddl {
                start_ts: StartTs::new(commit_ts - 1),
                commit_ts: CommitTs::new(commit_ts),
                job_id: JobId(1),
                job_type: 4,
                schema: schema.to_owned(),
                schema_version: SchemaVersion(1),
                query: "DROP TABLE `t`".to_owned(),
                user_query: String::new(),
                zone: None,
                changes: vec![SchemaChange::DropTable(change(schema, "t", 0).table)],
                early_index_drop: false,
            })
        };
        let changes = |selection: &EventFilterSettings, event| match selection.filter(event) {
            Some(Event::Ddl(ddl)) => Some(ddl.changes.len()),
            Some(Event::Transaction(_)) | None => None,
        };
        let tables = TableFilter::new(&[], &[], &["other".to_owned()], &[]).unwrap();
        let mut selection = EventFilterSettings {
            ignored_commits: HashSet::from([CommitTs::new(5)]),
            own_channel: None,
            table_filter: tables,
            event_rules: EventRules::default(),
            sync_ddl: true,
        };
        assert_eq!(changes(&selection, ddl(9, "d")), Some(1));
        assert_eq!(changes(&selection, ddl(5, "d")), Some(0));
        selection.sync_ddl = false;
        assert_eq!(changes(&selection, ddl(9, "d")), Some(0));
        assert_eq!(changes(&selection, ddl(9, "other")), None, "nobody asks for it");
    }
}
