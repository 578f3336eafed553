//! Detects *backfills*: transactions that copy one column into another, and are kept (not labeled
//! as mistakes). `labels::derived` uses them to find columns that were filled from damaged values.
//! The detector sees every change, including those that `relevance_filter` drops.

use std::collections::{BTreeMap, HashMap};

use binlog_catalog::{ChangeKind, RowChange, Value};
use binlog_row_changes::fit::integer_of;

/// Longer strings are not compared with numbers.
const MAX_NUMBER_BYTES: usize = 80;

/// The transactions that set a column to the value of another column in every row where they
/// changed it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backfill {
    /// Sequence numbers of transactions in the history, not timestamps.
    pub(crate) positions: Vec<u64>,
    /// If false, they may have set a constant that the other column happens to contain.
    pub(crate) has_several_values: bool,
}

/// All maps are keyed by layout (the index of the table definition that the row images have), and
/// then by column offsets.
#[derive(Debug, Default)]
pub(crate) struct Backfills {
    /// Keyed by the written column and the column it was copied from.
    pub(crate) copies: BTreeMap<(usize, usize, usize), Backfill>,
    /// The positions of the updates of each column that a DDL has added.
    pub(crate) fills: BTreeMap<(usize, usize), Vec<u64>>,
    position: u64,
    open: HashMap<(usize, usize), WrittenColumn>,
}

#[derive(Debug)]
struct WrittenColumn {
    /// The unchanged columns that have equaled the new value in every row so far.
    sources: Vec<usize>,
    first_value: Option<Value>,
    has_several_rows: bool,
    has_several_values: bool,
}

impl Backfills {
    /// Call this before the changes of each transaction, and after the last one.
    pub(crate) fn begin(&mut self, position: u64) {
        let position = std::mem::replace(&mut self.position, position);
        for ((layout, at), written) in self.open.drain().filter(|(_, one)| one.has_several_rows) {
            let only_clears =
                !written.has_several_values && written.first_value == Some(Value::Null);
            for source in written.sources.iter().filter(|_| !only_clears) {
                let known = self.copies.entry((layout, at, *source)).or_default();
                known.positions.push(position);
                known.has_several_values |= written.has_several_values;
            }
        }
    }

    /// `is_added` returns whether the column at an offset was added after the start of the history.
    pub(super) fn add(
        &mut self,
        layout: usize,
        change: &RowChange,
        is_added: impl Fn(usize) -> bool,
    ) {
        let ChangeKind::Update { before, after } = &change.kind else { return };
        let columns = &change.table.table.columns;
        let is_plain = |at: usize| columns.get(at).is_some_and(|column| column.is_writable());
        let is_changed = |at: usize| before.get(at) != after.get(at);
        for at in (0..after.len()).filter(|at| is_changed(*at) && is_plain(*at)) {
            let value = &after[at];
            let is_source = |source: &usize| {
                !is_changed(*source)
                    && after.get(*source).is_some_and(|one| is_copy(one.as_ref(), value.as_ref()))
            };
            if let Some(written) = self.open.get_mut(&(layout, at)) {
                written.sources.retain(is_source);
                written.has_several_rows = true;
                written.has_several_values |= written.first_value != *value;
                continue;
            }
            if is_added(at) {
                self.fills.entry((layout, at)).or_default().push(self.position);
            }
            let written = WrittenColumn {
                sources: (0..after.len()).filter(is_source).collect(),
                first_value: value.clone(),
                has_several_rows: false,
                has_several_values: false,
            };
            self.open.insert((layout, at), written);
        }
    }
}

/// A migration often copies a number in order to change its type.
fn is_copy(source: Option<&Value>, copy: Option<&Value>) -> bool {
    let Some((source, copy)) = source.zip(copy) else { return false };
    let is_converted = std::mem::discriminant(source) != std::mem::discriminant(copy)
        || matches!(copy, Value::Decimal(_));
    source == copy
        || is_converted && number_of(source).is_some_and(|one| Some(one) == number_of(copy))
}

fn number_of(value: &Value) -> Option<f64> {
    match value {
        Value::Double(number) => Some(*number),
        Value::Decimal(text) => text.parse().ok(),
        Value::Text(text) if text.len() <= MAX_NUMBER_BYTES => {
            str::from_utf8(text).ok()?.parse().ok()
        }
        _ => integer_of(value).map(|number| number as f64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_may_have_another_numeric_type() {
        let copies =
            [Value::Decimal("7.00".into()), Value::Text("7".into()), Value::UInt(7), Value::Int(8)];
        let found = copies.map(|copy| is_copy(Some(&Value::Int(7)), Some(&copy)));
        assert_eq!(found, [true, true, true, false]);
    }
}
