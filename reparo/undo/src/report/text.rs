//! Prints the report of an undo.

use std::fmt;

use binlog_cli::text::{counted, counted_as};
use binlog_hints::loss::Loss;
use binlog_runner::counts::RowCounts;
use binlog_types::{CommitTs, local_time};

use super::{Conflict, UndoReport, transaction_text};

/// Above this many conflicts, the report adds a count per table.
const FEW_CONFLICTS: usize = 10;

impl UndoReport {
    fn write_loss(&self, f: &mut fmt::Formatter<'_>, loss: &Loss) -> fmt::Result {
        let text = |(advice, command): (String, Option<String>)| match command {
            Some(command) => format!("{advice}: {command}"),
            None => advice,
        };
        writeln!(f, "CANNOT UNDO: {loss}. {}", text(self.advice_for(loss)))?;
        let table = format!("{} ", loss.table);
        let has_earlier_changes =
            self.impossible_rows.keys().any(|reason| reason.starts_with(&table));
        if has_earlier_changes && self.can_undo_ddl(loss) {
            let advice = text(self.restore_advice(loss));
            writeln!(f, "  That does not undo the table's changes before the DDL. {advice}")?;
        }
        Ok(())
    }
}

impl fmt::Display for UndoReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.is_committed { "selected" } else { "to undo" };
        match self
            .first_selected
            .map(|first| (local_time(first.ts()), local_time(self.last_selected.ts())))
        {
            Some((first, last)) if first == last => {
                writeln!(f, "{} {verb}, of {first}", counted(self.selected_changes, "change"))?;
            }
            Some((first, last)) => {
                writeln!(f, "{} changes {verb}, from {first} to {last}", self.selected_changes)?;
            }
            None => {
                let start = match self.range.after {
                    CommitTs::ZERO => "the beginning".to_owned(),
                    after => local_time(after.ts().next()),
                };
                writeln!(
                    f,
                    "no changes to undo from {start} to {}",
                    local_time(self.range.through.ts())
                )?;
            }
        }
        for (table, RowCounts { inserted, updated, deleted }) in &self.tables {
            let deleted = counted(*deleted, "row");
            if self.is_committed {
                writeln!(
                    f,
                    "  {table}: {deleted} deleted, {updated} updated, {inserted} inserted again"
                )?;
            } else {
                writeln!(
                    f,
                    "  {table}: {deleted} to delete, {updated} to update, {inserted} to insert \
                     again"
                )?;
            }
        }
        if self.skipped_before > 0 {
            writeln!(
                f,
                "  of these, the undo skipped {} before it was interrupted, because of changes by \
                 others",
                counted(self.skipped_before, "row")
            )?;
        }
        if self.is_reversal && self.tables.values().any(|rows| rows.deleted > rows.inserted) {
            writeln!(
                f,
                "this reverts an undo, so it deletes the rows that the undo has inserted. They \
                 count among the rows that \"come back\""
            )?;
        }
        match self.unchanged_rows {
            0 => {}
            1 => writeln!(f, "1 row is already as it was before")?,
            rows => writeln!(f, "{rows} rows are already as they were before")?,
        }
        if let rows @ 1.. = self.rows_reset_by_others {
            writeln!(
                f,
                "  later changes have made {rows} of them so. In a counter, that may be chance, \
                 and the mistake is still in it"
            )?;
        }
        for line in &self.ddls {
            writeln!(f, "DDL inside the range, which is not undone: {line}")?;
        }
        if self.ddls.len() == super::MAX_LINES {
            writeln!(f, "  these are only the first DDLs of the range")?;
        }
        for note in &self.notes {
            writeln!(f, "note: {note}")?;
        }
        for loss in &self.losses {
            self.write_loss(f, loss)?;
        }
        for doubt in self.uncertain_tables.values() {
            writeln!(
                f,
                "CANNOT UNDO: the changes are not known exactly for {doubt}. Check the rows that \
                 were written during the DDL"
            )?;
        }
        for line in self.cascades.lines() {
            writeln!(f, "CASCADE: {line}")?;
        }
        if let Some(advice) = &self.cascade_advice {
            writeln!(f, "{advice}")?;
        }
        for gap in &self.gaps {
            writeln!(f, "GAP: {gap}")?;
        }
        for (reason, rows) in &self.impossible_rows {
            writeln!(f, "CANNOT UNDO: {}: {reason}", counted(*rows, "row"))?;
        }
        for Conflict { row, history } in &self.conflicts {
            writeln!(f, "CONFLICT: {row}: {history}")?;
        }
        let more =
            self.conflict_count.saturating_sub(self.conflicts.len() as u64 + self.further_copies);
        if more > 0 {
            writeln!(f, "and {}", counted(more, "more conflict"))?;
        }
        for line in self.included_lines() {
            writeln!(f, "{line}")?;
        }
        for record in &self.dependents {
            writeln!(f, "DEPENDENT: {}", transaction_text(record))?;
        }
        if !self.dependents.is_empty() {
            let more = if self.has_more_dependents { " and more" } else { "" };
            writeln!(
                f,
                "these{more} later transactions caused the conflicts; -with-dependents reverts \
                 them, too"
            )?;
        }
        if self.conflicts.len() > FEW_CONFLICTS && self.skipped_before == 0 {
            for (table, count) in &self.conflicts_by_table {
                writeln!(f, "{count} of the conflicts are in {table}")?;
            }
        }
        if let count @ 1.. = self.conflicts_in_other_columns {
            writeln!(
                f,
                "in {count} of these rows, only other columns have changed since; -by-column \
                 undoes them, and keeps those changes"
            )?;
        }
        if let Some(command) = &self.take_back {
            writeln!(f, "to take this undo back: {command}")?;
        }
        if let rows @ 1.. = self.overwritten_rows {
            let label = if self.is_committed { "OVERWRITTEN" } else { "TO OVERWRITE" };
            writeln!(
                f,
                "{label}: {} changed again later. -overwrite discards the later values of what it \
                 resets",
                counted_as(rows, "row was", "rows were")
            )?;
        }
        if self.resists_overwrite && !self.overwrites && !self.is_committed {
            writeln!(f, "-overwrite would leave some of these rows; -dry-run shows which")?;
        }
        let conflicts = counted_as(
            self.conflict_count,
            "conflict: this row is not undone",
            "conflicts: these rows are not undone",
        );
        match self.conflict_count {
            0 if self.overwritten_rows > 0 => {
                write!(f, "no conflicts remain, up to {}", local_time(self.conflicts_through.ts()))
            }
            0 => write!(
                f,
                "no conflicts with later changes, up to {}",
                local_time(self.conflicts_through.ts())
            ),
            _ if self.is_committed || self.overwrites || self.resists_overwrite => {
                f.write_str(&conflicts)
            }
            _ => write!(f, "{conflicts}, unless you add -overwrite"),
        }
    }
}
