//! Determines which capturing pumps hold the wanted tables at the merge's position.

use std::borrow::Cow;

use binlog_catalog::captured::Coverage;
use binlog_catalog::{CapturedTables, FilterLists};
use binlog_types::{CommitTs, Range, RecordId};

use super::member_queue::MemberQueue;

/// Who has which tables. Comparing patterns is slow, so the merge keeps this until it reaches
/// `through`, or learns something about a member. The default has expired at every position.
#[derive(Debug, Default)]
pub(super) struct Holders {
    /// Together they are all wanted tables. Never empty.
    pub(super) shares: Vec<Share>,
    pub(super) through: RecordId,
    /// Whether any member has, or had, only some tables.
    pub(super) has_selections: bool,
    /// Whether two members may send the same wanted table.
    pub(super) may_overlap: bool,
}

/// Wanted tables that the same members have.
#[derive(Debug)]
pub(super) struct Share {
    /// Names some of them.
    pub(super) tables: String,
    /// The indexes of the members. Any one of them is enough.
    pub(super) holders: Vec<usize>,
    /// After this, other members have the tables.
    pub(super) through: CommitTs,
}

impl Holders {
    /// With `needed = None`, the wanted tables are all tables that any member has.
    pub(super) fn new(
        members: &[MemberQueue],
        needed: Option<&FilterLists>,
        position: RecordId,
    ) -> Self {
        let after = position.complete_through();
        let mut changes = Vec::new();
        let mut known = Vec::new();
        let mut selections = Vec::new();
        let mut has_unknown = false;
        for (index, member) in members.iter().enumerate().filter(|(_, m)| m.is_replica) {
            if !member.is_live && member.failure.is_none() {
                if member.received_through <= position {
                    continue;
                }
                changes.push(member.received_through);
            }
            changes.extend(member.next_announcement(position));
            let Some(captured) = member.captured_at(position) else {
                has_unknown = true;
                continue;
            };
            known.push(index);
            // The periods say "all tables" for the time before a pump began. But its gap there
            // concerns only the tables with which it begins.
            selections.push(match member.idle_through(position) {
                Some(start)
                    if start < CommitTs::MAX && captured.list_after(after).tables.is_all() =>
                {
                    changes.push(RecordId::last_at(start));
                    Cow::Owned(CapturedTables::always(&captured.list_after(start).tables))
                }
                _ => Cow::Borrowed(captured),
            });
        }
        let selections: Vec<&CapturedTables> = selections.iter().map(Cow::as_ref).collect();
        let coverage = match needed {
            Some(needed) => Coverage::new(needed, &selections),
            // A pump that was never reached may have any table.
            None if has_unknown => Coverage::new(&FilterLists::default(), &selections),
            None => Coverage::of_captured(&selections),
        };
        // With no records at hand, each share is a hole for as long as it lasts.
        let mut shares = Vec::new();
        for hole in coverage.holes(Range { after, through: CommitTs::MAX }, &[]) {
            if hole.range.after > after {
                changes.push(RecordId::last_at(hole.range.after));
                break;
            }
            changes.push(RecordId::last_at(hole.range.through));
            let holders = hole.pumps.iter().map(|pump| known[*pump]).collect();
            shares.push(Share { tables: hole.tables, holders, through: hole.range.through });
        }
        Holders {
            through: changes.into_iter().min().unwrap_or(position),
            has_selections: selections.iter().any(|captured| !captured.is_everything()),
            may_overlap: has_unknown || shares.iter().any(|share| share.holders.len() > 1),
            shares,
        }
    }

    /// Whether the member has any wanted table.
    pub(super) fn includes(&self, member: usize) -> bool {
        self.shares.iter().any(|share| share.holders.contains(&member))
    }
}
