//! Reports the cascaded rows that an undo omits.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::QualifiedName;
use binlog_cli::text::counted;
use binlog_hints::flashback::full_name;
use binlog_types::{RecordId, TransactionId};

use super::links::Certainty;

/// The maximum number of transactions to list in a printed command.
const MAX_TRANSACTIONS: usize = 100;

/// The unselected rows that a cascade has changed together with selected ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeftCascades {
    tables: BTreeMap<String, LeftRows>,
    /// The other tables that cascades from omitted parent rows may have changed.
    pub(super) related: BTreeSet<String>,
    /// Holds at most [`MAX_TRANSACTIONS`] + 1 entries, so that an overflow can be detected.
    transactions: Vec<RecordId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LeftRows {
    /// Rows that referenced a value that was removed from their parent.
    pub(super) certain: u64,
    /// Rows that the transaction may also have changed directly.
    pub(super) possible: u64,
    pub(super) is_uncaptured: bool,
    /// Whether the table contains parents of selected rows.
    pub(super) has_parents: Option<Certainty>,
}

impl LeftCascades {
    /// Records that the transaction has omitted rows in `table`, and returns the table's counts.
    pub(super) fn entry(&mut self, record: RecordId, table: &QualifiedName) -> &mut LeftRows {
        if self.transactions.last() != Some(&record) && self.transactions.len() <= MAX_TRANSACTIONS
        {
            self.transactions.push(record);
        }
        self.tables.entry(full_name(&table.database, &table.table)).or_default()
    }

    /// Whether no rows are omitted.
    pub(crate) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// The tables with omitted rows, as `DB.TABLE`.
    pub(crate) fn names(&self) -> Vec<String> {
        self.tables.keys().cloned().collect()
    }

    /// The additional tables that an undo from the same source should select.
    pub(crate) fn tables(&self) -> Vec<String> {
        let captured = self.tables.iter().filter(|(_, rows)| !rows.is_uncaptured);
        let mut tables = self.related.clone();
        tables.extend(captured.map(|(name, _)| name.clone()));
        tables.into_iter().collect()
    }

    /// The transactions with omitted rows, or `None` if there are too many to list.
    pub(crate) fn transactions(&self) -> Option<Vec<TransactionId>> {
        let ids = self.transactions.iter().copied().map(TransactionId::Both);
        (self.transactions.len() <= MAX_TRANSACTIONS).then(|| ids.collect())
    }

    /// The report lines for each table: one for its omitted parent rows and one for its child rows.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, rows) in &self.tables {
            lines.extend(rows.has_parents.map(|certainty| describe_parents(name, certainty)));
            if rows.is_uncaptured || rows.certain + rows.possible > 0 {
                lines.push(rows.describe(name));
            }
        }
        lines
    }
}

impl LeftRows {
    fn describe(self, table: &str) -> String {
        if self.is_uncaptured {
            return format!(
                "a foreign key may have changed rows of {table} together with the selected ones, \
                 but the pump does not capture this table. Add it to this undo, and read a pump \
                 that has it, or use -from tikv://, while TiKV still has the rows"
            );
        }
        let verb = if self.possible == 0 { "has changed" } else { "may have changed" };
        let rows = counted(self.certain + self.possible, "row");
        format!(
            "a foreign key {verb} {rows} of {table} together with the selected ones, and this \
             undo leaves them out"
        )
    }
}

fn describe_parents(table: &str, certainty: Certainty) -> String {
    let verb = if certainty == Certainty::Certain { "have" } else { "may have" };
    format!(
        "parents in {table} {verb} lost their keys together with the selected rows, and this undo \
         leaves them out: without them, these rows refer to nothing"
    )
}
