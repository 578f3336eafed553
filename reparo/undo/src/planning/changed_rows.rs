//! Iterates over the changed rows, each with its history and its planned action.

use std::collections::BTreeSet;

use binlog_error::Error;
use binlog_net_changes::{HistoryEntry, NetChange, NetChanges, RowHistories, TableVersions};
use binlog_render::masks::Masks;
use binlog_row_changes::split_updates::{Link, SplitUpdates};
use binlog_types::RecordId;

use super::history::{Effect, Role, RowHistory};
use super::rows::{self, Action};
use super::rules::Rules;
use super::tables::FollowedTables;

#[derive(Debug)]
pub(super) enum SortedRows {
    Histories(RowHistories),
    Net(NetChanges),
}

/// A link between the selected changes of a row and the changes of other rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dependency {
    Update(Link),
    /// Like [`Dependency::Update`], but some of the other changes are not selected.
    PartlySelected(Link),
    Dependent(RecordId),
}

pub(super) struct DecidedRow<'a> {
    /// The row's position in iteration order.
    pub(super) number: usize,
    pub(super) versions: &'a TableVersions,
    pub(super) tables: &'a FollowedTables,
    pub(super) net: &'a NetChange,
    pub(super) history: &'a RowHistory,
    pub(super) dependencies: &'a [Dependency],
    pub(super) action: Action,
}

#[derive(Debug)]
pub(super) struct ChangedRows {
    pub(super) sorted: SortedRows,
    pub(super) facts: StreamContext,
}

/// What the planner learned from the stream, apart from the row changes themselves.
#[derive(Debug)]
pub(super) struct StreamContext {
    pub(super) tables: FollowedTables,
    pub(super) split_updates: SplitUpdates,
    pub(super) dependents: BTreeSet<RecordId>,
    pub(super) rules: Rules,
    pub(super) masks: Masks,
}

impl ChangedRows {
    /// Calls `each` for every row with a selected change, in a deterministic order.
    pub(super) fn for_each(
        &mut self,
        mut each: impl FnMut(DecidedRow<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let facts = &self.facts;
        let mut next_number = 0;
        let mut decide = |versions: &TableVersions, mut row: OpenRow| {
            if !row.is_selected {
                return Ok(());
            }
            row.end_effect(versions, facts);
            row.history.is_half = row
                .dependencies
                .iter()
                .any(|dependency| !matches!(dependency, Dependency::Dependent(_)));
            let tables = &facts.tables;
            let action = rows::action(versions, tables, &row.history, facts.rules, &facts.masks);
            let number = next_number;
            next_number += 1;
            let net = &row.history.net;
            each(DecidedRow {
                number,
                versions,
                tables,
                history: &row.history,
                net,
                dependencies: &row.dependencies,
                action,
            })
        };
        match &mut self.sorted {
            SortedRows::Net(rows) => rows.for_each(|versions, net| {
                let history = RowHistory { net: net.clone(), ..RowHistory::default() };
                let is_selected = net.selected_count > 0;
                decide(versions, OpenRow { history, is_selected, ..OpenRow::default() })
            }),
            SortedRows::Histories(histories) => {
                let mut row = OpenRow::default();
                histories.for_each::<Error>(|versions, entry| {
                    if entry.is_first {
                        decide(versions, std::mem::take(&mut row))?;
                    }
                    row.add(versions, facts, entry);
                    Ok(())
                })?;
                decide(&histories.versions, row)
            }
        }
    }
}

/// The row whose changes are currently being accumulated.
#[derive(Default)]
struct OpenRow {
    is_selected: bool,
    history: RowHistory,
    /// The latest effect, into which the next change may still be merged.
    effect: Option<Effect>,
    dependencies: Vec<Dependency>,
}

impl OpenRow {
    fn add(&mut self, versions: &TableVersions, facts: &StreamContext, entry: HistoryEntry) {
        let link = entry.link;
        let Some(next) = Effect::from_entry(versions, entry) else { return };
        if next.role == Role::Selected {
            self.is_selected = true;
            self.add_ties(facts, &next, link);
        }

        match &mut self.effect {
            Some(effect) if facts.is_one_effect(effect, &next) => effect.append(next),
            _ => {
                self.end_effect(versions, facts);
                self.effect = Some(next);
            }
        }
    }

    fn add_ties(&mut self, facts: &StreamContext, change: &Effect, stored: Link) {
        for link in facts.split_updates.links(change.record, change.table, stored) {
            let is_partly = facts.split_updates.is_partly_selected(link);
            self.dependencies.push(if is_partly {
                Dependency::PartlySelected(link)
            } else {
                Dependency::Update(link)
            });
        }
        if facts.dependents.contains(&change.record) {
            self.dependencies.push(Dependency::Dependent(change.record));
        }
    }

    fn end_effect(&mut self, versions: &TableVersions, facts: &StreamContext) {
        let Some(effect) = self.effect.take() else { return };
        if !(facts.rules.has_units() && effect.is_nothing()) {
            self.history.add(versions, &facts.tables, effect, facts.rules);
        }
    }
}

impl StreamContext {
    /// Whether two consecutive changes of a row count as one. An undo may delete a row in one
    /// transaction, and insert it again in another.
    fn is_one_effect(&self, first: &Effect, second: &Effect) -> bool {
        let transaction = |effect: &Effect| match effect.role {
            Role::Selected => self.split_updates.transaction_of(effect.record),
            Role::EarlierRun => RecordId::default(),
            Role::Other => effect.record,
        };
        self.rules.has_units()
            && first.role == second.role
            && transaction(first) == transaction(second)
    }
}
