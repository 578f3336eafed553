//! The undo command for a group of cascading updates. `-changed` would select only the parent rows
//! and orphan their children, so the command lists the group's transactions instead.

use binlog_hints::flashback::full_name;
use binlog_hints::shell::{Subcommand, Target, shell_command};
use binlog_selection::request::Request;
use binlog_types::{Range, RecordId, TransactionId};

use super::groups::UpdateGroup;
use super::report::Activity;
use super::undo_commands::undo_target;

impl Activity {
    /// The tables that the updates of `group` cascade to.
    fn children_of(&self, group: &UpdateGroup) -> Vec<String> {
        let during = Range { after: group.first.ts().prev().into(), through: group.last };
        self.cascades.tables_below_update(&group.name, group.columns.names(), during)
    }

    /// Returns the new group whose command also undoes `group`, because it has cascaded to it.
    pub(super) fn cause_of(&self, group: &UpdateGroup) -> Option<&UpdateGroup> {
        let records = group.all_records()?;
        let covers = |upper: &UpdateGroup, lower: &UpdateGroup| {
            self.children_of(upper).contains(&full_name(&lower.name.database, &lower.name.table))
        };
        let has_records = |other: &UpdateGroup| {
            let known = other.all_records().unwrap_or_default();
            records.iter().all(|record| known.binary_search(record).is_ok())
        };
        let mut new_groups = self.groups.iter().take_while(|other| other.is_new);
        new_groups.find(|other| has_records(other) && covers(other, group) && !covers(group, other))
    }

    /// Returns `None` if the group does not cascade.
    fn tables_with_children(&self, group: &UpdateGroup) -> Option<Vec<String>> {
        let mut tables = self.children_of(group);
        if tables.is_empty() {
            return None;
        }
        let own = full_name(&group.name.database, &group.name.table);
        if !tables.contains(&own) {
            tables.insert(0, own);
        }
        Some(tables)
    }

    /// Returns the full names of the tables, and the transactions, that an undo of `group` must
    /// select. Returns `None` if the group is not part of a cascade, or has too many transactions
    /// to list.
    #[doc(hidden)]
    pub fn cascade_of(&self, group: &UpdateGroup) -> Option<(Vec<String>, Vec<RecordId>)> {
        let group = self.cause_of(group).unwrap_or(group);
        Some((self.tables_with_children(group)?, group.all_records()?.to_vec()))
    }

    /// Returns `None` if the group does not cascade.
    pub(super) fn command_with_cascades(&self, group: &UpdateGroup) -> Option<String> {
        let tables = self.tables_with_children(group)?;
        let common = self.common_flags.narrowed_to(&tables);
        let mut request = Request { tables: common.selection.clone(), ..Request::default() };
        request.bounds.start_datetime = group.first.to_string();
        request.bounds.stop_datetime = group.last.to_string();
        request.undo.options.by_column = true;
        let target = match group.all_records() {
            Some(records) => {
                request.transactions = records.iter().copied().map(TransactionId::Both).collect();
                // Groups that begin in one transaction must not overwrite each other's scripts.
                let number = self.groups.iter().position(|other| std::ptr::eq(other, group));
                undo_target(&common, format!("{}-{}", group.first, number.unwrap_or_default()))
            }
            None => Target::DryRun,
        };
        Some(shell_command(&Subcommand::Undo(target), &request, &common))
    }

    /// Says what the command for `group` selects beyond its updates.
    pub(super) fn cascade_remark(&self, group: &UpdateGroup) -> &'static str {
        if self.children_of(group).is_empty() {
            ""
        } else if group.all_records().is_some() {
            ". They cascade, so this undoes all that their transactions changed in these tables"
        } else {
            ". They cascade, and their transactions are too many to name. Run activity for shorter \
             ranges, or look at an undo of ALL changes of these tables in that time"
        }
    }
}
