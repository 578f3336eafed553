//! Counts changed rows by table and interval, and ranks the transactions.

use binlog_catalog::ddl::{Statement, StatementEffect};
use binlog_catalog::{Ddl, Event, SchemaChange, TableKind, Transaction};
use binlog_range::CountedInterval;
use binlog_runner::counts::RowCounts;

use super::interval::start_of_interval;
use super::report::{Activity, DdlSummary, TransactionSummary};

/// The most statements in each list of DDLs.
const MAX_DDLS: usize = 200;

impl Activity {
    pub(super) fn add_event(&mut self, event: &Event, is_undo: bool) {
        self.summary.counts.add(event);
        let txn = match event {
            Event::Transaction(txn) => txn,
            Event::Ddl(ddl) => {
                let ddls = if deletes_rows(ddl) {
                    &mut self.destructive_ddls
                } else {
                    &mut self.other_ddls
                };
                if !ddl.early_index_drop {
                    // Evict from the middle, because an accident is usually a recent DDL.
                    if ddls.len() == MAX_DDLS {
                        ddls.remove(MAX_DDLS / 2);
                        self.forgotten_ddls += u64::from(deletes_rows(ddl));
                    }
                    let statement = ddl.query.split_whitespace().collect::<Vec<_>>().join(" ");
                    // The Go drainer appends an extra semicolon to DDL in binlog files.
                    let statement = statement.trim_end_matches(';').to_owned();
                    ddls.push(DdlSummary { commit_ts: ddl.commit_ts, statement });
                }
                return;
            }
        };
        let interval_start = start_of_interval(txn.commit_ts.ts().physical(), self.interval);
        let mut tables: Vec<String> = Vec::new();
        for change in &txn.changes {
            let name = format!("{}.{}", change.table.schema, change.table.table.name);
            if tables.last() != Some(&name) && !tables.contains(&name) {
                tables.push(name.clone());
            }
            if is_undo {
                let intervals = self.undo_rows.entry(name.clone()).or_default();
                intervals.entry(interval_start).or_default().add(&change.kind);
            }
            self.bar(name, interval_start).add(&change.kind);
        }
        self.add_transaction(txn, tables, is_undo);
    }

    /// Adds changes that the pumps have counted. See [`super::interval::counted_interval`].
    pub(super) fn add_counted(&mut self, start_millis: u64, counted: CountedInterval) {
        let interval_start = start_of_interval(start_millis, self.interval);
        self.summary.counts.transactions += counted.transactions;
        for ((database, table), [inserted, updated, deleted]) in counted.tables {
            let add_to = |rows: &mut RowCounts| {
                rows.inserted += inserted;
                rows.updated += updated;
                rows.deleted += deleted;
            };
            add_to(&mut self.summary.counts.rows);
            add_to(self.bar(format!("{database}.{table}"), interval_start));
        }
    }

    fn bar(&mut self, table: String, interval_start: u64) -> &mut RowCounts {
        self.tables.entry(table).or_default().entry(interval_start).or_insert_with(|| {
            self.bars += 1;
            RowCounts::default()
        })
    }

    /// Accumulates a transaction, or one chunk of it. Ranks the transaction after its last chunk.
    fn add_transaction(&mut self, txn: &Transaction, tables: Vec<String>, is_undo: bool) {
        let commit_ts = txn.commit_ts;
        let start_ts = txn.start_ts;
        if self
            .unfinished
            .as_ref()
            .is_some_and(|open| (open.commit_ts, open.start_ts) != (commit_ts, start_ts))
        {
            self.finish_transaction();
        }
        let summary = self.unfinished.get_or_insert_with(|| TransactionSummary {
            commit_ts,
            start_ts,
            ..Default::default()
        });
        if is_undo {
            self.undos.insert(summary.record());
        }
        summary.rows += txn.changes.len() as u64;
        txn.changes.iter().for_each(|change| summary.kinds.add(&change.kind));
        for table in tables {
            if !summary.tables.contains(&table) {
                summary.tables.push(table);
            }
        }
        if txn.chunk.through.is_none() {
            self.finish_transaction();
        }
    }

    /// Ranks the accumulated transaction among the largest and longest ones.
    pub(super) fn finish_transaction(&mut self) {
        let Some(summary) = self.unfinished.take() else { return };
        let deleted_rows = summary.kinds.deleted;
        let most_deleted = self.largest_delete.as_ref().map_or(0, |largest| largest.rows);
        let is_undo = self.is_undo(&summary);
        if deleted_rows > most_deleted && !is_undo {
            self.largest_delete =
                Some(TransactionSummary { rows: deleted_rows, ..summary.clone() });
        }
        insert_sorted(&mut self.largest_transactions, self.top, &summary, |transaction| {
            transaction.rows
        });
        // Binlog files contain no start_ts.
        if summary.start_ts.raw() > 0 {
            insert_sorted(
                &mut self.longest_transactions,
                self.top,
                &summary,
                TransactionSummary::duration_millis,
            );
        }
        if is_undo {
            let ranked = self.largest_transactions.iter().chain(&self.longest_transactions);
            let records = ranked.map(TransactionSummary::record);
            self.undos = records.filter(|record| self.undos.contains(record)).collect();
        }
    }
}

/// Whether a DDL deletes rows. TiDB writes no binlogs for these rows.
pub fn deletes_rows(ddl: &Ddl) -> bool {
    if ddl.changes.is_empty() {
        // A DDL from binlog files has only its text.
        let is_destructive = |effect: &StatementEffect| {
            matches!(
                effect,
                StatementEffect::DropDatabase(_)
                    | StatementEffect::Drop(_)
                    | StatementEffect::Truncate(_)
                    | StatementEffect::ChangePartitions(_)
            )
        };
        return Statement::parse(&ddl.query).effects().iter().any(is_destructive);
    }
    ddl.changes.iter().any(|change| match change {
        SchemaChange::DropTable(table) => table.table.kind == TableKind::Table,
        SchemaChange::DropDatabase { .. }
        | SchemaChange::TruncateTable { .. }
        | SchemaChange::DropPartitions { .. } => true,
        _ => false,
    })
}

/// Inserts `transaction` into `list`, which is sorted by `measure` in descending order. Keeps the
/// first `top` entries.
fn insert_sorted(
    list: &mut Vec<TransactionSummary>,
    top: usize,
    transaction: &TransactionSummary,
    measure: impl Fn(&TransactionSummary) -> u64,
) {
    let value = measure(transaction);
    if list.len() == top && list.last().is_some_and(|least| measure(least) >= value) {
        return;
    }
    let index = list.partition_point(|other| measure(other) >= value);
    list.insert(index, transaction.clone());
    list.truncate(top);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use binlog_runner::counts::RowCounts;
    use binlog_types::{CommitTs, StartTs};

    use super::*;

    #[test]
    fn counts_of_pumps_are_added_to_the_interval_that_contains_them() {
        let interval = Duration::from_secs(3600);
        let mut activity = Activity { interval, ..Activity::default() };
        let table = ("shop".to_owned(), "orders".to_owned());
        for quarter in 0..5 {
            let tables = BTreeMap::from([(table.clone(), [1, 0, 0])]);
            activity.add_counted(quarter * 900_000, CountedInterval { transactions: 1, tables });
        }
        let rows: Vec<(u64, u64)> = activity.tables["shop.orders"]
            .iter()
            .map(|(start, rows)| (*start, rows.inserted))
            .collect();
        assert_eq!(rows, [(0, 4), (3_600_000, 1)]);
    }

    #[test]
    fn lists_keep_the_greatest() {
        let transaction = |rows| TransactionSummary {
            kinds: RowCounts::default(),
            commit_ts: CommitTs::new(2),
            start_ts: StartTs::new(1),
            rows,
            tables: vec![],
        };
        let mut list = Vec::new();
        for rows in [3, 9, 1, 9, 4] {
            insert_sorted(&mut list, 3, &transaction(rows), |n| n.rows);
        }
        assert_eq!(list.iter().map(|n| n.rows).collect::<Vec<_>>(), [9, 9, 4]);
    }
}
