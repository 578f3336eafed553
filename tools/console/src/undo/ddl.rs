//! The data that DDLs have removed, and the commands that recover it (`reparo undo -with-ddl`).

use std::path::Path;

use binlog_formats::backup::BackupKind;
use binlog_hints::common_flags::table_argument;
use binlog_hints::flashback::advice_for_losses;
use binlog_hints::loss::Loss;
use binlog_hints::shell::{Subcommand, Target};
use binlog_inspect::BackupWindow;
use binlog_range::Source;
use binlog_status_page::page::Tone;
use binlog_types::CommitTs;
use binlog_undo::UndoReport;
use maud::{Html, html};

use crate::command::Command;
use crate::console::Console;
use crate::parts::{self, notice};
use crate::scope::Scope;
use crate::text;

/// A DROP DATABASE may take thousands of tables.
const MAX_NAMED_TABLES: usize = 10;

/// Renders a section for each DDL that has removed rows or columns of the selection.
pub(super) async fn offers(
    console: &Console,
    report: &UndoReport,
    scope: &Scope,
) -> anyhow::Result<Html> {
    let settings = &console.settings.window;
    let mut sections = Vec::new();
    let mut backups = Vec::new();
    if !report.losses.is_empty() && !settings.backups.is_empty() {
        match binlog_inspect::window_of_ranges(&settings.range, &settings.backups).await {
            Ok(window) => backups = window.backups,
            // TiKV may still have the rows, so the commands are needed all the same.
            Err(error) => {
                sections.push(notice(Tone::Warning, format!("No backup can be used: {error}.")));
            }
        }
    }
    let ddls = report.losses.chunk_by(|one, next| one.commit_ts == next.commit_ts);
    if ddls.clone().count() > 1 {
        sections.push(html! { p { "Undo the DDLs in this order, from the last to the first." } });
    }
    for losses in ddls.rev() {
        let commit_ts = losses[0].commit_ts;
        let offer = Offer { console, scope, commit_ts, losses };
        let flashbacks = advice_for_losses(&settings.range, offer.named_losses()).await;
        sections.push(html! {
            h2 { "The DDL at " (text::commit_time(commit_ts)) }
            div.card {
                (offer.what_is_lost())
                @if report.can_undo_ddl(&losses[0]) {
                    @if report.first_selected.is_some_and(|first| first < commit_ts) {
                        p { "Undoing it does not revert the changes that came before it." }
                    }
                    (offer.commands(newest_backup(&backups, commit_ts))?)
                } @else {
                    p { "Reparo cannot undo this kind of DDL. The rows need a restore." }
                }
                (offer.other_ways(report, &flashbacks))
            }
        });
    }
    Ok(html! { @for section in sections { (section) } })
}

/// Returns the newest backup that reparo can load, and roll forward to the DDL.
fn newest_backup(backups: &[BackupWindow], ddl: CommitTs) -> Option<&Path> {
    backups.iter().rev().find_map(|found| {
        let can_be_loaded = matches!(found.backup.as_ref()?.kind, BackupKind::Directory(_));
        (can_be_loaded && found.range?.contains(ddl)).then_some(found.path.as_path())
    })
}

/// The undo of one DDL.
struct Offer<'a> {
    console: &'a Console,
    scope: &'a Scope,
    commit_ts: CommitTs,
    losses: &'a [Loss],
}

impl Offer<'_> {
    fn named_losses(&self) -> &[Loss] {
        &self.losses[..self.losses.len().min(MAX_NAMED_TABLES)]
    }

    fn what_is_lost(&self) -> Html {
        let more = self.losses.len() - self.named_losses().len();
        html! {
            @for loss in self.named_losses() { div { code { (loss.table) } " " (loss.cause) "." } }
            @if more > 0 { div { "It also took " (text::count(more as u64, "more table")) "." } }
        }
    }

    fn commands(&self, backup: Option<&Path>) -> anyhow::Result<Html> {
        let ddl = Scope {
            table: self.scope.table.clone(),
            txn: self.commit_ts.to_string(),
            ..Scope::default()
        };
        let target = self.console.settings.common_flags.database_target();
        let command = Command::of_ddl_undo(self.console, &ddl, backup)?;
        let command = command.for_shell(&Subcommand::Undo(target));
        Ok(html! {
            p { "Check that the data is still there, and see the plan:" }
            (parts::command(format!("{command} -dry-run")))
            p { "Recover it, and keep what was written since:" }
            (parts::command(command))
            p.dim {
                "Reparo reads TiKV's old versions, or a pump's saved copy. Without these, it "
                @if backup.is_some() {
                    "reads this backup and the binlogs after it."
                } @else {
                    "needs the binlogs since the CREATE TABLE, or "
                    code { "-full-backup DIR" } " from before the DDL. "
                    a href="/window" { "See which one you can use." }
                }
            }
        })
    }

    fn other_ways(&self, report: &UndoReport, flashbacks: &[String]) -> Html {
        // TiKV keeps too little history to rebuild a table.
        let is_tikv = matches!(self.console.settings.window.range.source, Source::Tikv);
        let moment = report.restore_before.filter(|_| !is_tikv);
        html! {
            @if moment.is_some() || !flashbacks.is_empty() {
                details open[!report.can_undo_ddl(&self.losses[0])] {
                    summary { "Only make a copy" }
                    @for advice in flashbacks { p { (advice) } }
                    @if let Some(moment) = moment {
                        p { "Restore the rows that the binlogs have into a file:" }
                        (parts::command(self.restore_command(moment)))
                    }
                }
            }
        }
    }

    fn restore_command(&self, moment: CommitTs) -> String {
        let table = match self.losses {
            [database] if database.table.ends_with(".*") => database.table.clone(),
            [loss] => table_argument(&loss.table),
            _ => self.scope.table.clone(),
        };
        let scope = Scope { table, before: moment.to_string(), ..Scope::default() };
        let file = Target::Database(format!("sqlite:before-{moment}.db"));
        Command::of_range(self.console, &scope).for_shell(&Subcommand::Restore(file))
    }
}

#[cfg(test)]
mod tests {
    use binlog_range::Backup;
    use binlog_types::Range;

    use super::*;

    #[test]
    fn the_backup_is_the_newest_one_that_leads_to_the_ddl() {
        let found = |after: u64, through: u64, kind: BackupKind| {
            let tso = CommitTs::new(after);
            BackupWindow {
                path: after.to_string().into(),
                backup: Some(Backup { tso, cluster: None, description: String::new(), kind }),
                range: Some(Range { after: tso, through: CommitTs::new(through) }),
                problem: None,
            }
        };
        let directory = || BackupKind::Directory("".into());
        let backups = [
            found(10, 15, directory()),
            found(20, 90, directory()),
            found(30, 90, directory()),
            found(40, 90, BackupKind::OneFile),
            found(50, 90, directory()),
        ];
        assert_eq!(newest_backup(&backups, CommitTs::new(50)), Some(Path::new("30")));
        assert_eq!(newest_backup(&backups, CommitTs::new(17)), None);
    }
}
