//! Stores a compact summary of each transaction in a range, excluding those of undos and rescues.
//!
//! `fields` selects the values that may link rows, and `assignment` summarizes the updates.

pub(crate) mod assignment;
pub(crate) mod fields;

use std::collections::{BTreeMap, HashMap};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use binlog_anomaly::incidents::{Effect, Run, Verb, is_scratch};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::is_undo_mark;
use binlog_catalog::{ChangeKind, Ddl, RowChange, SchemaChange, TableRef, Transaction};
use binlog_types::{CommitTs, RecordId};

use self::assignment::Assignment;
pub use self::fields::DeclaredKey;
use self::fields::{FieldId, Fields, Trace, value_of};

/// An index into [`Timeline::entries`].
pub(crate) type EntryId = u32;

/// The memory limits of a [`Timeline`].
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// At this many transactions, the older half is evicted. Each takes about 44 bytes.
    pub transactions: usize,
    /// The maximum number of key and reference values to store. Each takes 8 bytes.
    pub values: usize,
}

impl Limits {
    /// A list needs no links, and therefore no values.
    pub const OF_LISTS: Self = Limits { transactions: 2_000_000, values: 0 };
    /// About 130 MB.
    pub const OF_PLANS: Self = Limits { transactions: 1_500_000, values: 8_000_000 };
}

/// One transaction.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) record: RecordId,
    /// An index into [`Timeline::shapes`].
    pub(crate) shape: u32,
    pub(crate) assignment: Assignment,
    /// Where its part of [`Timeline::row_counts`] begins.
    first_count: u32,
    traces: Range<u32>,
}

/// One definition of a table.
#[derive(Debug)]
struct Layout {
    table: TableRef,
    is_scratch: bool,
    is_undo_mark: bool,
    fields: Vec<(FieldId, Vec<usize>)>,
}

/// An [`Effect`] that uses indexes instead of names, which makes comparisons faster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NumberedEffect {
    layout: usize,
    verb: Verb,
    /// The sorted offsets of the changed columns.
    columns: Vec<usize>,
}

/// The transaction whose chunks are arriving.
#[derive(Debug, Default)]
struct OpenEntry {
    record: RecordId,
    is_wanted: bool,
    is_undo: bool,
    effects: Vec<NumberedEffect>,
    /// One count per effect.
    rows: Vec<u32>,
    assignment: Option<Assignment>,
}

/// The transactions of a range, in commit order.
#[derive(Debug)]
pub struct Timeline {
    pub(crate) entries: Vec<Entry>,
    /// Each is sorted.
    pub(crate) shapes: Vec<Vec<Effect>>,
    pub(crate) fields: Fields,
    pub(crate) creations: Vec<(QualifiedName, CommitTs)>,
    /// How many of the oldest transactions have been evicted.
    pub forgotten: u64,
    /// The first transaction whose values were dropped because of the limit.
    pub lacks_values_from: Option<CommitTs>,
    /// If not empty, only transactions of these shapes are added.
    pub(crate) only_shapes: Vec<u32>,
    limits: Limits,
    /// For each entry, the rows of each effect of its shape.
    row_counts: Vec<u32>,
    traces: Vec<Trace>,
    /// For each shape, see [`Run::whole_tables`].
    whole_tables: Vec<Vec<TableRef>>,
    layouts: Vec<Layout>,
    layouts_by_address: BTreeMap<(usize, Arc<str>), usize>,
    last_layout: usize,
    shapes_by_name: HashMap<Vec<Effect>, u32>,
    /// Also has the position of each effect in the shape.
    shapes_by_number: HashMap<Vec<NumberedEffect>, (u32, Vec<usize>)>,
    open: OpenEntry,
}

pub(crate) fn millis(ts: CommitTs) -> i64 {
    ts.ts().physical().cast_signed()
}

impl Timeline {
    /// Creates an empty timeline.
    pub fn new(limits: Limits, declared: Vec<DeclaredKey>) -> Self {
        let mut fields = Fields::default();
        fields.declared = declared;
        Timeline {
            // Untouched pages use no memory, whereas a growing vector briefly needs twice its size.
            entries: Vec::with_capacity(limits.transactions),
            traces: Vec::with_capacity(limits.values),
            shapes: Vec::new(),
            fields,
            creations: Vec::new(),
            forgotten: 0,
            lacks_values_from: None,
            only_shapes: Vec::new(),
            limits,
            row_counts: Vec::new(),
            whole_tables: Vec::new(),
            layouts: Vec::new(),
            layouts_by_address: BTreeMap::new(),
            last_layout: 0,
            shapes_by_name: HashMap::new(),
            shapes_by_number: HashMap::new(),
            open: OpenEntry::default(),
        }
    }

    /// Adds the next DDL.
    pub fn add_ddl(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            if let SchemaChange::CreateTable(table) = change {
                self.creations.push((QualifiedName::of(table), ddl.commit_ts));
            }
        }
    }

    /// Adds the next transaction, or its next chunk. It is retained if `is_wanted` is set for any
    /// chunk.
    pub fn add_transaction(&mut self, txn: &Transaction, is_wanted: bool) {
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        if record != self.open.record {
            self.end_transaction();
            self.open.record = record;
        }
        self.open.is_wanted |= is_wanted;
        txn.changes.iter().for_each(|change| self.add_change(change));
        if txn.chunk.through.is_none() {
            self.end_transaction();
        }
    }

    fn add_change(&mut self, change: &RowChange) {
        let at = self.layout_of(&change.table);
        let layout = &self.layouts[at];
        self.open.is_undo |= layout.is_undo_mark;
        if layout.is_scratch || self.open.is_undo {
            return;
        }
        self.open.add(at, change);
        let images = match &change.kind {
            ChangeKind::Insert(row) | ChangeKind::Delete(row) => [Some(row), None],
            ChangeKind::Update { before, after } => [Some(before), Some(after)],
        };
        for (field, offsets) in &layout.fields {
            let [old, new] = images.map(|row| value_of(&change.table.table, row?, offsets));
            for value in old.into_iter().chain(new.filter(|_| new != old)) {
                if self.traces.len() == self.limits.values {
                    self.lacks_values_from.get_or_insert(self.open.record.commit_ts);
                    return;
                }
                self.traces.push(Trace::new(*field, value, Verb::of(change)));
            }
        }
    }

    fn layout_of(&mut self, table: &TableRef) -> usize {
        let is_same = |known: &Layout| {
            Arc::ptr_eq(&known.table.table, &table.table) && known.table.schema == table.schema
        };
        if !self.layouts.get(self.last_layout).is_some_and(is_same) {
            // The layout keeps the definition alive, so no other one can get its address.
            let address = (Arc::as_ptr(&table.table).addr(), table.schema.clone());
            self.last_layout =
                *self.layouts_by_address.entry(address).or_insert(self.layouts.len());
        }
        if self.last_layout == self.layouts.len() {
            let is_scratch = is_scratch(&QualifiedName::of(table));
            let has_values = self.limits.values > 0 && !is_scratch;
            self.layouts.push(Layout {
                table: table.clone(),
                is_scratch,
                is_undo_mark: is_undo_mark(&table.schema, &table.table.name),
                fields: if has_values { self.fields.add_table(table) } else { Vec::new() },
            });
        }
        self.last_layout
    }

    /// Call this after the last event, because a filter may have removed the last chunk.
    pub fn end_transaction(&mut self) {
        let first_trace = self.entries.last().map_or(0, |last| last.traces.end);
        if self.open.is_wanted && !self.open.is_undo && !self.open.effects.is_empty() {
            if self.entries.len() == self.limits.transactions {
                self.forget_older_half();
            }
            self.traces[first_trace as usize..].sort_unstable();
            let first_count = self.row_counts.len() as u32;
            let shape = self.add_row_counts();
            if !self.only_shapes.is_empty() && !self.only_shapes.contains(&shape) {
                self.row_counts.truncate(first_count as usize);
                self.traces.truncate(first_trace as usize);
                return self.open.clear();
            }
            self.entries.push(Entry {
                record: self.open.record,
                shape,
                assignment: self.open.assignment.unwrap_or_default(),
                first_count,
                traces: first_trace..self.traces.len() as u32,
            });
        } else {
            self.traces.truncate(first_trace as usize);
        }
        self.open.clear();
    }

    /// Returns the shape of the open transaction.
    fn add_row_counts(&mut self) -> u32 {
        let Some((shape, positions)) = self.shapes_by_number.get(&self.open.effects) else {
            self.add_shape();
            return self.add_row_counts();
        };
        let start = self.row_counts.len();
        self.row_counts.resize(start + self.shapes[*shape as usize].len(), 0);
        for (position, rows) in positions.iter().zip(&self.open.rows) {
            self.row_counts[start + position] += rows;
        }
        *shape
    }

    fn add_shape(&mut self) {
        let effects = Vec::from_iter(self.open.effects.iter().map(|one| {
            Effect::new(one.verb, &self.layouts[one.layout].table, one.columns.iter().copied())
        }));
        let mut shape = effects.clone();
        shape.sort();
        shape.dedup();
        let positions = effects.iter().map(|own| shape.partition_point(|one| one < own)).collect();
        let id = *self.shapes_by_name.entry(shape.clone()).or_insert(self.shapes.len() as u32);
        self.shapes.extend((id as usize == self.shapes.len()).then_some(shape));
        self.whole_tables.resize(self.shapes.len(), Vec::new());
        let whole = self.open.effects.iter().filter(|one| one.verb != Verb::Update);
        self.whole_tables[id as usize]
            .extend(whole.map(|one| self.layouts[one.layout].table.clone()));
        self.shapes_by_number.insert(self.open.effects.clone(), (id, positions));
    }

    fn forget_older_half(&mut self) {
        self.forgotten += self.entries.drain(..self.entries.len() / 2).len() as u64;
        let first_count = self.entries[0].first_count;
        self.row_counts.drain(..first_count as usize);
        self.entries.iter_mut().for_each(|entry| entry.first_count -= first_count);
    }

    /// The commit_ts of the oldest retained transaction.
    pub fn first(&self) -> Option<CommitTs> {
        self.entries.first().map(|entry| entry.record.commit_ts)
    }

    pub(crate) fn entry(&self, id: EntryId) -> &Entry {
        &self.entries[id as usize]
    }

    pub(crate) fn find(&self, record: RecordId) -> Option<EntryId> {
        // Entries are ordered only by commit_ts, which several transactions may share.
        let start = self.entries.partition_point(|one| one.record.commit_ts < record.commit_ts);
        let records = self.entries[start..].iter().map(|entry| entry.record);
        let mut alike = records.take_while(|one| one.commit_ts == record.commit_ts);
        alike.position(|one| one == record).map(|at| (start + at) as EntryId)
    }

    pub(crate) fn time(&self, id: EntryId) -> i64 {
        millis(self.entry(id).record.commit_ts)
    }

    /// The entries whose times lie in `span`.
    pub(crate) fn between(&self, span: &RangeInclusive<i64>) -> Range<EntryId> {
        let before = |time| self.entries.partition_point(|one| millis(one.record.commit_ts) < time);
        before(*span.start()) as EntryId..before(span.end() + 1) as EntryId
    }

    /// The part of the sorted `entries` whose times lie in `span`.
    pub(crate) fn within<'a>(
        &self,
        entries: &'a [EntryId],
        span: &RangeInclusive<i64>,
    ) -> &'a [EntryId] {
        let entries = &entries[entries.partition_point(|id| self.time(*id) < *span.start())..];
        &entries[..entries.partition_point(|id| self.time(*id) <= *span.end())]
    }

    pub(crate) fn shape(&self, id: EntryId) -> &[Effect] {
        &self.shapes[self.entry(id).shape as usize]
    }

    fn row_counts(&self, id: EntryId) -> &[u32] {
        &self.row_counts[self.entry(id).first_count as usize..][..self.shape(id).len()]
    }

    pub(crate) fn rows(&self, id: EntryId) -> u64 {
        self.row_counts(id).iter().copied().map(u64::from).sum()
    }

    /// The sorted traces of an entry, with one for each row and field.
    pub(crate) fn traces(&self, id: EntryId) -> &[Trace] {
        let Range { start, end } = self.entry(id).traces;
        &self.traces[start as usize..end as usize]
    }

    /// The entries of each shape.
    pub(crate) fn by_shape(&self) -> Vec<Vec<EntryId>> {
        let mut lists = vec![Vec::new(); self.shapes.len()];
        self.entries.iter().zip(0..).for_each(|(entry, id)| lists[entry.shape as usize].push(id));
        lists
    }

    /// `entries` have one shape, are sorted, and are not empty.
    pub(crate) fn run_of(&self, entries: &[EntryId]) -> Run {
        let sum = |at: usize| entries.iter().map(|id| u64::from(self.row_counts(*id)[at])).sum();
        Run {
            records: entries.iter().map(|id| self.entry(*id).record).collect(),
            rows: self.shape(entries[0]).iter().cloned().zip((0..).map(sum)).collect(),
            whole_tables: self.whole_tables[self.entry(entries[0]).shape as usize].clone(),
            ..Run::default()
        }
    }
}

impl OpenEntry {
    fn add(&mut self, layout: usize, change: &RowChange) {
        let verb = Verb::of(change);
        let known = self.effects.iter().rposition(|one| (one.layout, one.verb) == (layout, verb));
        let at = known.unwrap_or_else(|| {
            self.effects.push(NumberedEffect { layout, verb, columns: Vec::new() });
            self.rows.push(0);
            self.effects.len() - 1
        });
        self.rows[at] += 1;
        let ChangeKind::Update { before, after } = &change.kind else { return };
        let columns = &mut self.effects[at].columns;
        let mut assignment = Assignment::default();
        for (offset, (old, new)) in before.iter().zip(after).enumerate() {
            if old == new {
                continue;
            }
            if let Err(position) = columns.binary_search(&offset) {
                columns.insert(position, offset);
            }
            if let (Some(old), Some(new)) = (old, new) {
                assignment.add_column(&change.table.table.columns[offset], old, new);
            }
        }
        self.assignment = Some(self.assignment.unwrap_or(assignment).common_with(assignment));
    }

    /// Keeps the buffers.
    fn clear(&mut self) {
        self.effects.clear();
        self.rows.clear();
        self.is_wanted = false;
        self.is_undo = false;
        self.assignment = None;
    }
}
