//! Writes an undo as a SQL script for MySQL, MariaDB and TiDB.
//!
//! The script must commit only if every statement found its row, even if the client continues after
//! errors, as `source` does in an interactive `mysql`. A conditional COMMIT would need a stored
//! procedure, which TiDB does not support. The script therefore commits with `SET autocommit =
//! 'ON'`. If a row was missing, it assigns an error text to `autocommit` instead. Every server
//! rejects that value and quotes it in its error message.

mod statements;
mod unit_checks;

use std::io::{self, Write};

use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_sink::{BEGIN_SQL, SESSION_SQL};
use binlog_sql_client::literal::text as text_literal;
use binlog_types::utc;

use super::planning::parts::{Content, Part, SplitOptions, for_each_part};
use super::planning::plan::UndoPlan;
use super::planning::schedule::{Origin, Stage};
use statements::{MAX_ROW_NAME, Statements};
use unit_checks::write_unit_checks;

/// The error text before and after the name of the missing row. Servers show at most 200 characters
/// of the whole text.
const EXPLANATION: [&str; 2] = [
    "Nothing was changed: ",
    " is not as in the binlogs. Run reparo undo again, or read the first lines of this script",
];

/// Up to this many rows, each has a statement of its own, which is easier to read and to edit.
const MAX_SINGLE_ROWS: u64 = 20;

const CUT: SplitOptions = SplitOptions { server: None, done: 0, max_rows: u64::MAX };

/// Writes the script to `out`. `path` is only used in errors.
///
/// # Errors
/// If the output cannot be written, or temporary files cannot be read.
pub fn write(plan: &mut UndoPlan, out: &mut dyn Write, path: &str) -> Result<(), Error> {
    let output_error = |source: io::Error| Error::Output { path: path.to_owned(), source };
    write_header(plan, out).map_err(output_error)?;
    let skips = plan.rules.skip_conflicts;
    let is_small = plan.report().changed_rows() <= MAX_SINGLE_ROWS;
    let masks = plan.report().masks.clone();
    if skips && plan.schedule.counts.of(Stage::Units) > 0 {
        writeln!(out, "-- Some rows change only together. These statements check them first.")
            .map_err(output_error)?;
        for_each_part(&mut plan.schedule, CUT, |part| match part.content {
            Content::SingleRows => Ok(()),
            _ => write_unit_checks(out, &part).map_err(output_error),
        })?;
    }
    let mut statements = Statements::new(out, &masks, skips);
    for_each_part(&mut plan.schedule, CUT, |part| {
        let written = if is_small {
            write_row_by_row(&mut statements, &part)
        } else {
            part.groups.iter().try_for_each(|group| statements.write_group(&part, group))
        };
        written.map_err(output_error)
    })?;
    write_end(plan, out).map_err(output_error)
}

fn write_row_by_row(statements: &mut Statements<'_>, part: &Part) -> io::Result<()> {
    let mut rows = Vec::new();
    for group in &part.groups {
        rows.extend((0..group.changes().len()).map(|index| group.only(index)));
    }
    rows.sort_by_key(|row| row.positions()[0]);
    for row in rows {
        statements.set_mode_for(&row)?;
        writeln!(statements.out, "-- {}", comment(part.label(&row, 0).origin))?;
        statements.write_group(part, &row)?;
    }
    Ok(())
}

fn write_header(plan: &UndoPlan, out: &mut dyn Write) -> io::Result<()> {
    for line in plan.report().to_string().lines() {
        writeln!(out, "-- {line}")?;
    }
    let values = match plan.rules.options.by_column {
        true => "An update finds its rows by their keys and by the values that it changes.",
        false => "Each statement finds its rows by all values that they should have now.",
    };
    let conflicts = match plan.rules.skip_conflicts {
        true => {
            "If a row has other values, the script names it, and goes on without it and the rows \
             that change together with it.\n\
             -- It stops and changes nothing if a statement fails."
        }
        false => {
            "If a row has other values, the script ends with an error that names it, and changes \
             nothing. Then run reparo undo again\n\
             -- with -leave-conflicts: that script skips such rows."
        }
    };
    writeln!(
        out,
        "--\n-- {values}\n-- {conflicts}\n\
         -- Foreign keys are not checked. Run the script in a new session, because it changes \
         settings of the session."
    )?;
    if plan.keyless.has_inserts {
        writeln!(
            out,
            "-- RUN THIS ONLY ONCE: it inserts rows into tables without a key, which accept them \
             again each time."
        )?;
    }
    writeln!(
        out,
        "{SESSION_SQL}SET autocommit = 0, @undo_missing = '', @undo_unchanged = 0, @undo_left = \
         0;\n{BEGIN_SQL};"
    )
}

fn write_end(plan: &UndoPlan, out: &mut dyn Write) -> io::Result<()> {
    let [before, after] = EXPLANATION;
    let report = plan.report();
    let changed = format!("{} - @undo_unchanged", report.changed_rows());
    let mut result = format!("IF(@undo_missing = '', {changed}, 0) AS changed_rows");
    if plan.rules.skip_conflicts {
        let left = report.left_rows();
        let end = text_literal(&format!(" are left{}", report.uncounted_text()));
        result += &format!(
            ", IF(@undo_missing = '', CONCAT({changed}, ' rows came back, ', {left} + @undo_left, \
             {end}), 'Nothing was changed') AS result"
        );
    }
    writeln!(
        out,
        "-- This commits if no row was missing.\n\
         SET autocommit = IF(@undo_missing = '', 'ON', CONCAT('{before}', LEFT(@undo_missing, \
         {MAX_ROW_NAME}), '{after}'));\n\
         ROLLBACK;\n\
         SET autocommit = 1;\n\
         SELECT {result};"
    )?;
    out.flush()
}

/// Describes the changes that a statement undoes.
fn comment(Origin { changes, first, last, .. }: Origin) -> String {
    if first == last {
        format!("{} at {}, commit_ts {first}", counted(changes, "change"), utc(first.ts()))
    } else {
        format!(
            "{changes} changes from {} to {}, commit_ts {first} to {last}",
            utc(first.ts()),
            utc(last.ts())
        )
    }
}
