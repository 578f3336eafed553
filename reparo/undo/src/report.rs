//! The report of `reparo undo`.

mod text;

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::{Ddl, SchemaChange, TableRef};
use binlog_hints::common_flags::CommonFlags;
use binlog_hints::loss::{LOST_COLUMNS, Loss};
use binlog_hints::suggestions;
use binlog_render::masks::Masks;
use binlog_render::row_text::key_text;
use binlog_row_changes::guarded_change::{GuardedChange, Phase};
use binlog_runner::counts::RowCounts;
use binlog_types::{CommitTs, Doubt, Range, RecordId, SourceGap, TransactionId, local_time};

use crate::cascades::LeftCascades;

pub(super) const MAX_LINES: usize = 100;

/// The reason given for a row that is skipped only because of another row in its unit.
pub(super) const LEFT_WITH_UNIT: &str = "it changes only together with another row, which is left";

/// The reason given for a row whose key was changed later, or for a keyless row that was updated.
pub(super) const MOVED: &str =
    "updated by other transactions since, so that -overwrite cannot find it";

/// A row that cannot be undone safely: other transactions changed it later, or another row holds a
/// unique value that it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The table and the key.
    pub row: String,
    /// The change to undo, and what happened to the row later.
    pub history: String,
}

impl Conflict {
    /// Creates a conflict for the row of `change`. `history` explains why it cannot be applied.
    #[doc(hidden)]
    pub fn from_change(change: &GuardedChange, history: &str, masks: &Masks) -> Self {
        let table = &change.table;
        let row = change.expected.as_ref().or(change.wanted.as_ref());
        let key = table.table.key_columns();
        let key =
            row.map(|row| key_text(key.as_deref(), &table.table, row, masks)).unwrap_or_default();
        Conflict {
            row: format!("{}.{} {key}", table.schema, table.table.name),
            history: history.to_owned(),
        }
    }
}

/// What an undo would do, and what it cannot do.
#[derive(Clone, Debug, Default)]
pub struct UndoReport {
    /// The range with the changes to undo.
    pub range: Range,
    /// Accepted gaps between the start of the range and `conflicts_through`. Changes in them are
    /// not known.
    pub gaps: Vec<SourceGap>,
    /// Later changes were checked for conflicts up to this commit_ts.
    pub conflicts_through: CommitTs,
    /// The number of changes to undo.
    pub selected_changes: u64,
    /// The commit_ts of the first selected change. `None` if no change is selected.
    pub first_selected: Option<CommitTs>,
    /// The commit_ts of the last selected change.
    pub last_selected: CommitTs,
    /// The rows that the undo inserts, updates and deletes, by `db.table`. After an undo in a
    /// database, the rows that it has changed.
    pub tables: BTreeMap<String, RowCounts>,
    /// The number of rows in `tables` that were skipped before the undo was interrupted, because
    /// another client had changed them.
    pub skipped_before: u64,
    /// The number of rows that already have their earlier values.
    pub unchanged_rows: u64,
    /// The first conflicts.
    pub conflicts: Vec<Conflict>,
    /// The number of all conflicts. Each copy of a keyless row counts.
    pub conflict_count: u64,
    /// The number of conflicts that `-by-column` would avoid.
    pub conflicts_in_other_columns: u64,
    /// The first later transactions that changed the same values, and so caused the conflicts.
    pub dependents: BTreeSet<RecordId>,
    /// Whether there are more of them.
    pub has_more_dependents: bool,
    /// The later transactions that are also undone, in commit order.
    pub included_dependents: Vec<RecordId>,
    /// The number of rows that cannot be undone, by reason.
    pub impossible_rows: BTreeMap<String, u64>,
    /// Tables that lost rows through a DDL. The binlogs do not contain these rows.
    pub losses: Vec<Loss>,
    /// DDL statements in the range. They are not undone.
    pub ddls: Vec<String>,
    /// Further notes.
    pub notes: Vec<String>,
    /// Rows that the undo cannot recover need a point-in-time restore to just before this TSO.
    /// `None` if the time of the mistake is unknown.
    pub restore_before: Option<CommitTs>,
    /// The command that reverts this undo. Only set after an undo in the upstream cluster.
    pub take_back: Option<String>,
    pub(super) common_flags: CommonFlags,
    /// The columns to mask when a row is named.
    pub(super) masks: Masks,
    /// The rows that foreign keys changed together with selected ones, but that are not selected.
    pub(super) cascades: LeftCascades,
    /// A hint on how to undo these rows as well.
    pub(super) cascade_advice: Option<String>,
    /// The tables whose selected changes were written during a DDL and are not known exactly.
    pub(super) uncertain_tables: BTreeMap<String, Doubt>,
    /// The conflicts that are further copies of a keyless row, and have no line of their own.
    further_copies: u64,
    /// The conflicts that this run has seen, by `db.table`.
    conflicts_by_table: BTreeMap<String, u64>,
    /// The selected DDLs, and whether `-with-ddl` can bring back what they have removed.
    selected_ddls: BTreeMap<CommitTs, bool>,
    /// The undo already runs with `-overwrite`, so the report must not suggest it.
    pub(super) overwrites: bool,
    /// The rows that `-overwrite` resets although they have later changes.
    pub(super) overwritten_rows: u64,
    /// The rows of `unchanged_rows` that have later changes.
    pub(super) rows_reset_by_others: u64,
    /// `-overwrite` would not resolve all conflicts, because it neither frees a unique value nor
    /// finds a moved row.
    pub(super) resists_overwrite: bool,
    /// The undo reverts another undo.
    pub(super) is_reversal: bool,
    /// `-txn` names a DDL.
    pub(super) leaves_named_ddl: bool,
    /// The undo has changed the database.
    is_committed: bool,
}

impl UndoReport {
    #[doc(hidden)]
    pub fn new(range: Range) -> Self {
        UndoReport { range, conflicts_through: range.through, ..UndoReport::default() }
    }

    /// Counts a change to undo. Call this in the order of the stream.
    pub(super) fn add_selected(&mut self, commit_ts: CommitTs) {
        self.selected_changes += 1;
        self.first_selected.get_or_insert(commit_ts);
        self.last_selected = commit_ts;
    }

    pub(super) fn add_conflict(&mut self, conflict: Conflict, change: &GuardedChange) {
        let GuardedChange { table, copies, .. } = change;
        let name = format!("{}.{}", table.schema, table.table.name);
        *self.conflicts_by_table.entry(name).or_default() += copies;
        self.conflict_count += copies;
        self.resists_overwrite |= conflict.history.starts_with(MOVED);
        self.further_copies += copies.saturating_sub(1);
        // The other rows of a large unit must not crowd out the row that blocks it.
        let is_cause = |conflict: &Conflict| conflict.history != LEFT_WITH_UNIT;
        let position = if is_cause(&conflict) {
            self.conflicts.partition_point(is_cause)
        } else {
            self.conflicts.len()
        };
        self.conflicts.insert(position, conflict);
        self.conflicts.truncate(MAX_LINES);
    }

    pub(super) fn add_ddl(&mut self, ddl: &Ddl) {
        let is_exchange = |change| matches!(change, &SchemaChange::ExchangePartition { .. });
        self.selected_ddls.insert(ddl.commit_ts, !ddl.changes.iter().any(is_exchange));
        if self.ddls.len() < MAX_LINES {
            let words: Vec<&str> = ddl.query.split_whitespace().collect();
            let statement: String = words.join(" ").chars().take(160).collect();
            self.ddls.push(format!("{}  {statement}", local_time(ddl.commit_ts.ts())));
        }
    }

    /// Discards losses from later DDLs, which matter only if they removed a row to be undone.
    pub(super) fn forget_harmless_losses(&mut self) {
        if self.impossible_rows.is_empty() {
            self.losses.retain(|loss| {
                loss.cause == LOST_COLUMNS || self.selected_ddls.contains_key(&loss.commit_ts)
            });
        }
    }

    pub(super) fn add_dependents(&mut self, records: Vec<RecordId>) {
        self.dependents.extend(records);
        while self.dependents.len() > MAX_LINES {
            self.dependents.pop_last();
            self.has_more_dependents = true;
        }
    }

    /// Returns the counter for this kind of change in a table.
    pub(super) fn row_count(&mut self, table: &TableRef, phase: Phase) -> &mut u64 {
        let rows =
            self.tables.entry([&*table.schema, ".", &table.table.name].concat()).or_default();
        match phase {
            Phase::Insert => &mut rows.inserted,
            Phase::Delete => &mut rows.deleted,
            Phase::Update => &mut rows.updated,
        }
    }

    /// The number of rows that are not undone.
    pub fn left_rows(&self) -> u64 {
        self.conflict_count + self.impossible_rows.values().sum::<u64>()
    }

    /// Returns the summary line, with the number of rows restored and the number left.
    pub fn outcome(&self) -> String {
        let verb = if self.is_committed { "came" } else { "can come" };
        let rows = self.changed_rows().saturating_sub(self.skipped_before);
        let uncounted = self.uncounted_text();
        match self.left_rows() {
            0 if !uncounted.is_empty() => format!("{rows} rows {verb} back{uncounted}"),
            left => format!("{rows} rows {verb} back, {left} are left{uncounted}"),
        }
    }

    /// The end of the summary line, which lists anything not undone that [`UndoReport::left_rows`]
    /// does not count.
    pub(super) fn uncounted_text(&self) -> String {
        let mut rest = Vec::new();
        if let Some(first) = self.losses.first() {
            let has_more = self.losses.iter().any(|loss| loss.table != first.table);
            let more = if has_more { " and other tables" } else { "" };
            rest.push(format!("what a DDL removed from {}{more}", first.table));
        }
        if self.leaves_named_ddl && self.losses.is_empty() {
            rest.push(
                "the DDL that -txn names, which `reparo rescue` may be able to revert".to_owned(),
            );
        }
        if !self.cascades.is_empty() {
            rest.push(format!("what cascades changed in {}", self.cascades.names().join(", ")));
        }
        for table in self.uncertain_tables.keys() {
            rest.push(format!("possibly some writes to {table} during a DDL"));
        }
        if !self.gaps.is_empty() {
            rest.push("what the missing binlogs had".to_owned());
        }
        if rest.is_empty() { String::new() } else { format!("; not undone: {}", rest.join("; ")) }
    }

    /// The values of `-table` that would add the cascaded rows to the undo.
    #[doc(hidden)]
    pub fn cascade_tables(&self) -> Vec<String> {
        self.cascades.tables()
    }

    /// The transactions whose cascades the undo omits, or `None` if there are too many to list.
    #[doc(hidden)]
    pub fn cascade_transactions(&self) -> Option<Vec<TransactionId>> {
        self.cascades.transactions()
    }

    /// A sentence for each table in which the undo omits cascaded rows.
    #[doc(hidden)]
    pub fn cascade_lines(&self) -> Vec<String> {
        self.cascades.lines()
    }

    /// One line for each transaction that is undone because it depends on the selected changes.
    pub(super) fn included_lines(&self) -> impl Iterator<Item = String> {
        self.included_dependents
            .iter()
            .map(|record| format!("DEPENDENT, taken back too: {}", transaction_text(record)))
    }

    /// The number of rows that the undo changes.
    pub fn changed_rows(&self) -> u64 {
        self.tables.values().map(RowCounts::total).sum()
    }

    /// Records that the undo skips this row: removes it from the row counts, and lists it as a
    /// conflict.
    pub(super) fn skip(&mut self, change: &GuardedChange, phase: Phase, reason: &str) {
        let count = self.row_count(&change.table, phase);
        *count = count.saturating_sub(change.copies);
        self.add_conflict(Conflict::from_change(change, reason, &self.masks), change);
    }

    /// Records that this many rows needed no change, because they already have their earlier
    /// values.
    pub(super) fn add_unchanged(&mut self, table: &TableRef, phase: Phase, rows: u64) {
        let count = self.row_count(table, phase);
        *count = count.saturating_sub(rows);
        self.unchanged_rows += rows;
    }

    /// Records that an earlier run left this many rows. Those that this run has not seen count as
    /// left.
    pub(super) fn add_rest_of_unseen_run(&mut self, rows: u64) {
        if let unseen @ 1.. = rows.saturating_sub(self.changed_rows() + self.left_rows()) {
            let reason = "an earlier run has left them, perhaps in a table without a key, and the \
                          binlogs do not show that run";
            self.impossible_rows.insert(reason.to_owned(), unseen);
            self.unchanged_rows = self.unchanged_rows.saturating_sub(unseen);
        }
    }

    /// Records how many rows the interrupted run skipped. Only their number was saved, not their
    /// tables.
    pub(super) fn add_skipped_before(&mut self, rows: u64) {
        self.skipped_before = rows;
        self.conflict_count += rows;
    }

    /// Marks the undo as committed. `take_back` is the command that reverts it, or empty if there
    /// is none.
    pub(super) fn finish(&mut self, take_back: String) {
        self.is_committed = true;
        self.take_back = Some(take_back).filter(|command| !command.is_empty());
    }

    /// Returns a hint on how to recover the rows of `loss`, and the command for it if there is one.
    pub fn advice_for(&self, loss: &Loss) -> (String, Option<String>) {
        if !self.can_undo_ddl(loss) {
            return self.restore_advice(loss);
        }
        let command = suggestions::undo_ddl(&self.common_flags, loss.commit_ts);
        ("Undo the DDL".to_owned(), Some(command))
    }

    /// Whether `-with-ddl` can undo the DDL of `loss`.
    #[doc(hidden)]
    pub fn can_undo_ddl(&self, loss: &Loss) -> bool {
        self.selected_ddls.get(&loss.commit_ts) == Some(&true)
    }

    fn restore_advice(&self, loss: &Loss) -> (String, Option<String>) {
        let common = &self.common_flags;
        match self.restore_before {
            _ if common.is_tikv => {
                ("Use TiDB's FLASHBACK, before TiKV deletes them".to_owned(), None)
            }
            Some(moment) => (
                "Restore it".to_owned(),
                Some(suggestions::restore(common, moment, Some(&loss.table))),
            ),
            None => {
                let activity = suggestions::activity(common, &loss.table);
                (
                    format!(
                        "Restore it to the moment before the mistake, which `{activity}` shows"
                    ),
                    None,
                )
            }
        }
    }

    /// Whether all selected changes can be undone.
    pub fn is_complete(&self) -> bool {
        self.gaps.is_empty()
            && self.conflict_count == 0
            && self.impossible_rows.is_empty()
            && !self.leaves_named_ddl
            && self.losses.is_empty()
            && self.cascades.is_empty()
            && self.uncertain_tables.is_empty()
    }
}

fn transaction_text(RecordId { commit_ts, start_ts }: &RecordId) -> String {
    format!("{}  commit_ts {commit_ts}  start_ts {start_ts}", local_time(commit_ts.ts()))
}
