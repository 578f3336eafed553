//! Determines which mistakes are still unresolved, and suggests a single undo command for each.

use binlog_anomaly::{Accident, AccidentKind, Undone};
use binlog_cli::text::counted;
use binlog_hints::common_flags::CommonFlags;
use binlog_hints::suggestions;
use binlog_runner::Context;
use binlog_types::{CommitTs, RecordId, local_time};

use super::accidents::{self, MAX_ACCIDENTS};
use super::authors::{Authorship, Search, SlowLog};
use super::groups::UpdateGroup;
use super::report::{Activity, TransactionSummary};
use super::undo_commands;

/// Something that looks like a mistake, and that is not undone.
pub(super) struct Remedy {
    commit_ts: CommitTs,
    /// What happened, and when.
    pub(super) title: String,
    pub(super) command: String,
    pub(super) search: Search,
}

impl Activity {
    /// Returns the command that undoes `accident`. All accidents in a transaction share one
    /// command.
    #[doc(hidden)]
    pub fn command_for(&self, accident: &Accident) -> Option<String> {
        // The command for an update undoes the transaction's deletes as well.
        let is_its_update = |other: &&Accident| {
            other.record == accident.record && other.kind == AccidentKind::Update
        };
        let accident = self.accidents.iter().find(is_its_update).unwrap_or(accident);
        if !accident.kind.can_be_undone() {
            return undo_commands::for_accident(&self.common_flags, accident);
        }
        undo_commands::for_accident(&self.flags_with_cascades(accident.record.commit_ts), accident)
    }

    /// Returns the command that undoes the updates of `group`.
    #[doc(hidden)]
    pub fn command_for_group(&self, group: &UpdateGroup) -> Option<String> {
        let UpdateGroup { table_flag, columns, first, last, .. } = group;
        if self.common_flags.is_files {
            return Some(suggestions::restore(&self.common_flags, *first, None));
        }
        if let Some(command) = self.command_with_cascades(self.cause_of(group).unwrap_or(group)) {
            return Some(command);
        }
        match self.accidents_in(group)[..] {
            [accident] if group.transactions == 1 => self.command_for(accident),
            _ => {
                undo_commands::undo_changed(&self.common_flags, table_flag, columns, *first, *last)
            }
        }
    }

    /// Returns the tables outside the selection that cascades could reach at `commit_ts`.
    #[doc(hidden)]
    pub fn cascade_tables(&self, commit_ts: CommitTs) -> Vec<String> {
        self.cascades.tables_beyond_at(&self.filter, commit_ts)
    }

    /// Returns who ran `accident`. Only the newest unresolved mistakes are looked up.
    #[doc(hidden)]
    pub fn author_of(&self, accident: &Accident) -> Option<&Authorship> {
        self.authors.get(&[accident.record][..])
    }

    /// Like [`Activity::author_of`], for a new group.
    #[doc(hidden)]
    pub fn author_of_group(&self, group: &UpdateGroup) -> Option<&Authorship> {
        self.authors.get(&group.longest)
    }

    pub(super) async fn find_authors(&mut self, context: &Context) {
        let mut slow_log = SlowLog::new(context);
        for Remedy { search, .. } in self.remedies().into_iter().rev().take(MAX_ACCIDENTS) {
            let author = slow_log.find(&search).await;
            self.authors.insert(search.records, author);
        }
    }

    /// Returns the open accidents and new groups in commit order, or else the largest DELETE.
    pub(super) fn remedies(&self) -> Vec<Remedy> {
        let mut remedies = self.remedies_for_findings();
        if remedies.is_empty() {
            remedies.extend(self.open_delete().map(|delete| self.remedy_for_delete(delete)));
        }
        remedies
    }

    /// Returns the largest DELETE, if it is offered only because nothing stands out.
    pub(super) fn guessed_delete(&self) -> Option<&TransactionSummary> {
        self.open_delete().filter(|_| self.remedies_for_findings().is_empty())
    }

    fn open_delete(&self) -> Option<&TransactionSummary> {
        let delete = self.largest_delete.as_ref()?;
        let is_accident = self.accidents.iter().any(|accident| accident.record == delete.record());
        (!is_accident).then_some(delete)
    }

    fn remedies_for_findings(&self) -> Vec<Remedy> {
        let by_record = self.accidents.chunk_by(|one, next| one.record == next.record);
        let of_accidents = by_record.filter_map(|accidents| self.remedy_for_record(accidents));
        let of_groups = self.groups.iter().filter_map(|group| self.remedy_for_group(group));
        let mut remedies: Vec<Remedy> = of_accidents.chain(of_groups).collect();
        remedies.sort_by_key(|remedy| remedy.commit_ts);
        remedies
    }

    fn remedy_for_record(&self, accidents: &[Accident]) -> Option<Remedy> {
        let open = accidents.iter().find(|accident| accident.undone != Undone::Yes)?;
        let commit_ts = open.record.commit_ts;
        let parts: Vec<String> = accidents.iter().map(accidents::describe).collect();
        let is_ddl = !open.kind.can_be_undone();
        // A statement does not name the tables that its cascades change.
        let table = (!is_ddl && accidents.len() == 1).then(|| open.table.clone());
        Some(Remedy {
            commit_ts,
            title: format!("{} ({})", parts.join(", "), local_time(commit_ts.ts())),
            command: self.command_for(open)?,
            search: Search { records: vec![open.record], table, is_ddl },
        })
    }

    fn remedy_for_group(&self, group: &UpdateGroup) -> Option<Remedy> {
        let UpdateGroup { table, columns, rows, first, .. } = group;
        if !group.is_new || group.undone == Undone::Yes {
            return None;
        }
        let has_only_accidents = self.accidents_in(group).len() as u64 == group.transactions;
        if has_only_accidents {
            return None;
        }
        let cause = self.cause_of(group);
        if cause.is_some_and(|cause| cause.undone != Undone::Yes) {
            return None;
        }
        let remark = self.cascade_remark(cause.unwrap_or(group));
        let time = local_time(first.ts());
        let records = group.longest.clone();
        Some(Remedy {
            commit_ts: *first,
            title: format!("{rows} updates of {columns} in {table} (new since {time}){remark}"),
            command: self.command_for_group(group)?,
            search: Search { records, table: Some(table.clone()), is_ddl: false },
        })
    }

    fn remedy_for_delete(&self, delete: &TransactionSummary) -> Remedy {
        let TransactionSummary { commit_ts, rows, tables, .. } = delete;
        let time = local_time(commit_ts.ts());
        let undo = undo_commands::undo(&self.flags_with_cascades(*commit_ts), delete.record());
        let restore = || suggestions::restore(&self.common_flags, *commit_ts, None);
        Remedy {
            commit_ts: *commit_ts,
            title: format!(
                "{} of {} {} deleted ({time})",
                counted(*rows, "row"),
                tables.join(", "),
                if *rows == 1 { "was" } else { "were" }
            ),
            command: undo.unwrap_or_else(restore),
            search: Search { records: vec![delete.record()], table: None, is_ddl: false },
        }
    }

    /// Returns the accidents among the transactions that `group` remembers.
    fn accidents_in(&self, group: &UpdateGroup) -> Vec<&Accident> {
        let accident_of =
            |record: &RecordId| self.accidents.iter().find(|accident| accident.record == *record);
        group.longest.iter().filter_map(accident_of).collect()
    }

    fn flags_with_cascades(&self, commit_ts: CommitTs) -> CommonFlags {
        self.common_flags.with_tables(&self.cascade_tables(commit_ts))
    }
}
