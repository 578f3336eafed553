//! Writes an undo as a SQL script for MySQL, MariaDB and TiDB.
//!
//! The script must commit only if every statement found its row. This must hold even if the client continues after
//! errors, as `source` does in an interactive `mysql`. A conditional COMMIT needs a stored procedure, and TiDB has
//! none. So the script commits with `SET autocommit = 'ON'`. If a row was missing, it assigns an error text to
//! `autocommit` instead. Every server rejects that value, and quotes it in its error message.

use std::io::{self, Write};

use binlog_changes::NetChange;
use binlog_database::literal::text as text_literal;
use binlog_sink::{BEGIN_SQL, GuardedChange, SESSION_SQL, render_guarded_change};
use binlog_types::utc;

use super::plan::UndoPlan;
use super::report::Conflict;
use super::rows::split_copies;
use crate::error::Error;

/// The error text before and after the name of the missing row. Servers show at most 200 characters of the whole text.
const EXPLANATION: [&str; 2] = [
    "Nothing was changed: ",
    " is not as in the binlogs. Run reparo undo again, or read the first lines of this script",
];
const MAX_ROW_NAME: usize = 80;

/// Writes the script to `out`. `path` is only used in errors.
///
/// # Errors
/// If the output cannot be written, or temporary files cannot be read.
pub fn write(plan: &mut UndoPlan, out: &mut dyn Write, path: &str) -> Result<(), Error> {
    let output_error = |source: io::Error| Error::Output { path: path.to_owned(), source };
    write_header(plan, out).map_err(output_error)?;
    let mut rows = 0;
    plan.for_each_change(|net, change| {
        split_copies(change, u64::MAX, |change| {
            let Some(statement) = render_guarded_change(&change) else { return Ok(()) };
            rows += statement.changed_rows;
            writeln!(
                out,
                "-- {}\n{}\nSET @undo_missing = IF(ROW_COUNT() = {}, @undo_missing, {});",
                comment(net),
                statement.sql,
                statement.changed_rows,
                row_name(&change)
            )
            .map_err(output_error)
        })
    })?;
    write_end(rows, out).map_err(output_error)
}

fn write_header(plan: &UndoPlan, out: &mut dyn Write) -> io::Result<()> {
    for line in plan.report().to_string().lines() {
        writeln!(out, "-- {line}")?;
    }
    writeln!(
        out,
        "--\n\
         -- Each statement finds its row by all values that it should have now. If a row has other values, the script ends with an error that names it,\n\
         -- and changes nothing. Then run reparo undo again: if a binlog shows the other change, the new script leaves the row alone. Otherwise correct\n\
         -- the row, or delete its statement here, together with the line after it.\n\
         -- Foreign keys are not checked. Run the script in a new session, because it changes settings of the session."
    )?;
    if plan.inserts_keyless_rows() {
        writeln!(
            out,
            "-- RUN THIS ONLY ONCE: it inserts rows into tables without a key, which accept them again each time."
        )?;
    }
    writeln!(out, "{SESSION_SQL}SET autocommit = 0, @undo_missing = '';\n{BEGIN_SQL};")
}

fn write_end(rows: u64, out: &mut dyn Write) -> io::Result<()> {
    let [before, after] = EXPLANATION;
    writeln!(
        out,
        "-- This commits if no row was missing.\n\
         SET autocommit = IF(@undo_missing = '', 'ON', CONCAT('{before}', @undo_missing, '{after}'));\n\
         ROLLBACK;\n\
         SET autocommit = 1;\n\
         SELECT IF(@undo_missing = '', {rows}, 0) AS changed_rows;"
    )?;
    out.flush()
}

/// Returns the row's table and key as a SQL string literal, truncated if it is long.
fn row_name(change: &GuardedChange) -> String {
    let mut name = Conflict::of_change(change, "").row;
    if let Some((end, _)) = name.char_indices().nth(MAX_ROW_NAME) {
        name.truncate(end);
        name.push('…');
    }
    text_literal(&name)
}

/// Describes the changes that a statement undoes.
fn comment(net: &NetChange) -> String {
    let (first, last, changes) = (net.first_commit_ts, net.last_commit_ts, net.selected_count);
    if first == last {
        format!("{changes} change(s) at {}, commit_ts {first}", utc(first.ts()))
    } else {
        format!(
            "{changes} changes from {} to {}, commit_ts {first} to {last}",
            utc(first.ts()),
            utc(last.ts())
        )
    }
}
