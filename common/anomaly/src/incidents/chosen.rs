//! Builds *runs* (series of similar transactions) from transactions that are not anomalous by
//! themselves, such as those that the user selects with `reparo rescue -where`.

use std::collections::BTreeMap;

use binlog_catalog::Transaction;
use binlog_catalog::undo_marks::UndoMark;
use binlog_types::RecordId;

use super::incident::Run;
use super::outline::{Effect, OpenOutline};

/// Groups whole transactions by *shape* (their operations on each table), excluding the
/// transactions of undos.
#[derive(Debug, Default)]
pub struct ChosenRuns {
    open: OpenOutline,
    is_undo: bool,
    runs: BTreeMap<Vec<Effect>, Run>,
}

impl ChosenRuns {
    /// Adds the next transaction, or its next chunk.
    pub fn add(&mut self, txn: &Transaction) {
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        if record != self.open.record {
            self.end_transaction();
            self.open.record = record;
        }
        self.is_undo |= UndoMark::of(txn).next().is_some();
        txn.changes.iter().for_each(|change| self.open.add(change));
    }

    fn end_transaction(&mut self) {
        let outline = std::mem::take(&mut self.open).finish();
        if std::mem::take(&mut self.is_undo) || outline.shape.is_empty() {
            return;
        }
        let run = self.runs.entry(outline.shape.clone());
        let run = run.or_insert_with(|| Run { samples: outline.samples(), ..Run::default() });
        run.records.push(outline.record);
        for (effect, rows) in outline.shape.into_iter().zip(outline.rows) {
            *run.rows.entry(effect).or_default() += rows;
        }
    }

    /// One run for each shape.
    pub fn finish(mut self) -> impl Iterator<Item = Run> {
        self.end_transaction();
        self.runs.into_values()
    }
}
