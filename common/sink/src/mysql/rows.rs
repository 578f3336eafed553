//! Plans the jobs for the rows between two DDLs.

use std::sync::Arc;

use binlog_catalog::{Table, TableRef, Transaction, doubt_about};
use binlog_types::{CommitTs, DoubtCause};

use crate::Error;
use crate::dml::batch::{
    Batch, InvalidTextColumn, KeyedTable, same_definition, split_at_table_changes,
};
use crate::mysql::sink::MySqlSink;
use crate::mysql::work::apply::StatementWriter;
use crate::mysql::work::job::{Job, PlannedJob};
use crate::mysql::work::progress_transaction::MAX_KEYLESS_BYTES;
use crate::mysql::work::row_statement::Limits;
use crate::mysql::work::transactions::plan_keyless;
use crate::schedule::Claim;
use crate::sql::layout::Layout;
use crate::sql::names::TableName;

/// Maximum number of rows in a statement. Longer statements are not faster.
const MAX_STATEMENT_ROWS: usize = 1000;

impl MySqlSink {
    pub(super) fn plan_rows(
        &mut self,
        transactions: Vec<&Transaction>,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        for transactions in split_at_table_changes(transactions) {
            self.plan_batch(transactions, jobs)?;
        }
        Ok(())
    }

    fn plan_batch(
        &mut self,
        transactions: Vec<&Transaction>,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        let saved_state = self.saved_state.as_ref();
        let is_applied = |table: &_, record| {
            saved_state.is_some_and(|s| s.applied_before.is_applied(table, record))
        };
        let layout_of = |table: &TableRef| {
            let differences = self.destination_columns.differences(table);
            let filter = self.options.change_filter.as_ref();
            let lacks_changes = filter
                .is_some_and(|filter| filter.leaves_out_changes(&table.schema, &table.table.name));
            Layout {
                lacks_changes,
                ..Layout::for_destination(table, &differences).with_kind(self.server.dialect.kind)
            }
        };
        let batch = Batch::new(transactions, self.earlier_progress(), is_applied, layout_of)?;
        for InvalidTextColumn { table, column, commit_ts } in &batch.invalid_text_columns {
            let reason = format!(
                "column `{column}` holds bytes that are not text in its character set: {} stores \
                 \u{fffd} in their place",
                self.server.dialect.name()
            );
            let doubt = doubt_about(table, *commit_ts, DoubtCause::Value, reason);
            self.main_connection.doubts.add(doubt);
        }
        for (table, commit_ts) in batch.skipped_updates() {
            let reason = format!(
                "an update has changed only the types inside a JSON value, which {} ignores",
                self.server.dialect.name()
            );
            let doubt = doubt_about(table, commit_ts, DoubtCause::Value, reason);
            self.main_connection.doubts.add(doubt);
        }
        let row_count: usize = batch.keyed.iter().map(row_count).sum();
        // Spread a small batch across all connections. Use longer statements for a large batch.
        let max_rows = (row_count / (2 * self.options.workers))
            .clamp(self.options.batch_rows, MAX_STATEMENT_ROWS.max(self.options.batch_rows));
        let writer = StatementWriter {
            server: &self.server,
            max_rows,
            run_comment: &self.run_comment,
            gets_net_changes: self.options.late_rows,
        };
        if self.known_definitions.len() > binlog_catalog::packed::MAX_CACHED_TABLES {
            self.known_definitions.clear();
            jobs.push((Job::Fence, Claim::Everything));
        }
        for table in &batch.keyed {
            if let Some((name, definition)) = name_and_definition(table)
                && let Some(earlier) =
                    self.known_definitions.insert(name.clone(), Arc::clone(definition))
                && !same_definition(&earlier, definition)
            {
                // The table's definition has changed, so the conflict keys of these rows cannot be
                // compared with the keys of earlier rows. Wait for the earlier rows instead.
                jobs.push((Job::Fence, Claim::Tables(vec![name])));
            }
            writer.plan_table(table, jobs)?;
        }
        let limits = Limits {
            max_statement_bytes: self.server.max_statement_bytes,
            max_packet_bytes: self.server.max_packet_bytes,
            unsure_through: saved_state.map_or(CommitTs::ZERO, |state| state.unsure_through),
        };
        // With `late_rows`, the keyless changes may be the net changes of many records. The saved
        // row progress is correct only once all of them are applied, so keep them in one
        // transaction.
        let max_bytes = if self.options.late_rows { usize::MAX } else { MAX_KEYLESS_BYTES };
        plan_keyless(&batch.keyless, max_bytes, limits, jobs)
    }
}

fn row_count(table: &KeyedTable<'_>) -> usize {
    match table {
        KeyedTable::NetChanges(changes) => changes.deletes.len() + changes.puts.len(),
        KeyedTable::OneByOne(changes) => changes.len(),
    }
}

fn name_and_definition<'a>(table: &'a KeyedTable<'_>) -> Option<(TableName, &'a Arc<Table>)> {
    let layout = match table {
        KeyedTable::NetChanges(changes) => &changes.layout,
        KeyedTable::OneByOne(changes) => &changes.first()?.layout,
    };
    Some((TableName::of(&layout.table), &layout.table.table))
}
