//! Writes an undo as a SQL script for MySQL, MariaDB and TiDB.
//!
//! The script must commit only if every statement found its row. This must hold even if the client
//! continues after errors, as `source` does in an interactive `mysql`. A conditional COMMIT needs a
//! stored procedure, and TiDB has none. So the script commits with `SET autocommit = 'ON'`. If a
//! row was missing, it assigns an error text to `autocommit` instead. Every server rejects that
//! value, and quotes it in its error message.

use std::io::{self, Write};

use binlog_database::literal::text as text_literal;
use binlog_sink::{
    BEGIN_SQL, Fingerprints, GuardedChange, GuardedGroup, GuardedGroups, RowState, SESSION_SQL,
};
use binlog_types::{CommitTs, utc};

use super::plan::{UndoPlan, is_half};
use super::report::Conflict;
use super::rows::{change_size, split_copies};
use crate::error::Error;
use crate::output::masks::Masks;

/// The error text before and after the name of the missing row. Servers show at most 200 characters
/// of the whole text.
const EXPLANATION: [&str; 2] = [
    "Nothing was changed: ",
    " is not as in the binlogs. Run reparo undo again, or read the first lines of this script",
];
const MAX_ROW_NAME: usize = 80;

/// Up to this many rows, each has a statement of its own, which is easier to read and to edit.
const MAX_SINGLE_ROWS: u64 = 20;

/// The rows that the last statement has changed, or -1 if it has failed. TiDB also counts the rows
/// of a failed statement.
const CHANGED_ROWS: &str = "IF(@@error_count = 0, ROW_COUNT(), -1)";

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
    let mut script =
        Script { out, masks: &masks, groups: GuardedGroups::new(None), skips, rows: 0 };
    plan.for_each_change(|net, change| {
        let may_skip = skips && !is_half(net, &change);
        if is_small || may_skip != script.skips {
            script.end_groups().map_err(output_error)?;
            script.skips = may_skip;
        }
        if is_small {
            let comment = comment(net.selected_count, net.first_commit_ts, net.last_commit_ts);
            writeln!(script.out, "-- {comment}").map_err(output_error)?;
        }
        split_copies(change, u64::MAX, |change| script.add(change).map_err(output_error))
    })?;
    script.end_groups().and_then(|()| script.write_end(plan)).map_err(output_error)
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
            "If a row has other values, the script names it and goes on. It stops and changes \
             nothing if a statement fails, or if the row\n\
             -- exchanges a unique value with another one."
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
    if plan.inserts_keyless_rows {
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

struct Script<'a> {
    out: &'a mut dyn Write,
    masks: &'a Masks,
    groups: GuardedGroups,
    /// The open groups skip rows that are not as expected.
    skips: bool,
    /// How many rows the statements so far should change.
    rows: u64,
}

impl Script<'_> {
    fn add(&mut self, change: GuardedChange) -> io::Result<()> {
        let bytes = change_size(&change);
        self.groups.add(change, bytes).iter().try_for_each(|group| self.write_group(group))
    }

    fn end_groups(&mut self) -> io::Result<()> {
        self.groups.finish().iter().try_for_each(|group| self.write_group(group))
    }

    fn write_group(&mut self, group: &GuardedGroup) -> io::Result<()> {
        self.rows += group.row_count();
        if group.is_search() {
            return self.write_search(group);
        }
        match self.skips {
            true => writeln!(self.out, "{};", group.lenient_statement())?,
            false => writeln!(self.out, "{};", group.statement())?,
        }
        self.write_check(group, &group.row_count().to_string())
    }

    /// Writes what follows the statement of a group, which should have changed `count` rows.
    fn write_check(&mut self, group: &GuardedGroup, count: &str) -> io::Result<()> {
        let masks = self.masks;
        let changes = group.changes();
        let name = group_name(group, masks);
        let names = |bits: &str| {
            let rows: Vec<String> = changes.iter().map(|change| row_name(change, masks)).collect();
            format!("MAKE_SET({bits}, {})", rows.join(", "))
        };
        if !self.skips {
            // The error of an INSERT names the key.
            let query = (changes.len() > 1 && changes[0].expected.is_some())
                .then(|| group.state_query(RowState::Wanted))
                .flatten();
            let Some(query) = query else {
                return self.require(&format!("{CHANGED_ROWS} = {count}"), &name);
            };
            writeln!(
                self.out,
                "SET @undo_rows = {CHANGED_ROWS}, @undo_bits = 0;\nSET @undo_bits = ({query});"
            )?;
            let first_row = format!(
                "IF(@undo_bits = 0, {name}, {})",
                names("@undo_bits & (~@undo_bits + (@undo_bits > 0))")
            );
            return self.require(&format!("@undo_rows = {count}"), &first_row);
        }
        writeln!(self.out, "SET @undo_rows = {CHANGED_ROWS};")?;
        let (left, names) = match group.state_query(RowState::Wanted) {
            Some(query) => {
                writeln!(self.out, "SET @undo_bits = ({query} AND @undo_rows < {count});")?;
                ("BIT_COUNT(@undo_bits)".to_owned(), names("@undo_bits"))
            }
            None => (format!("{count} - @undo_rows"), name.clone()),
        };
        writeln!(
            self.out,
            "SET @undo_missing = IF(@undo_rows >= 0 AND @@error_count = 0, @undo_missing, {name}), \
             @undo_unchanged = @undo_unchanged + {count} - @undo_rows, @undo_left = @undo_left + \
             IF(@undo_rows < {count}, {left}, 0);\n\
             SELECT {names} AS skipped FROM DUAL WHERE @undo_rows < {count} AND {left} > 0;"
        )
    }

    /// Lets the script fail for the row `name`, unless `condition` holds.
    fn require(&mut self, condition: &str, name: &str) -> io::Result<()> {
        writeln!(self.out, "SET @undo_missing = IF({condition}, @undo_missing, {name});")
    }

    /// Deletes rows of a keyless table. One statement deletes those of which all copies must go.
    /// Each row also has a statement of its own, which reads the table only if the row was not
    /// among them.
    fn write_search(&mut self, group: &GuardedGroup) -> io::Result<()> {
        let prints = group.fingerprints();
        let copies = group.changes()[0].copies;
        if let Some(prints) = &prints {
            self.delete_by_fingerprints(group, prints)?;
        }
        for index in 0..group.changes().len() {
            let row = group.only(index);
            let Some(hash) = prints.as_ref().and_then(|prints| prints.hash(index)) else {
                writeln!(self.out, "{};", row.statement())?;
                self.write_check(&row, &copies.to_string())?;
                continue;
            };
            // TiDB computes a subquery before it plans, but it reads a variable for each row.
            let is_left = format!("LOCATE('{hash}', @undo_deleted) <=> 0");
            writeln!(self.out, "{};", row.statement_if(&format!("(SELECT {is_left})")))?;
            self.write_check(&row, &format!("IF({is_left}, {copies}, 0)"))?;
        }
        Ok(())
    }

    /// Leaves the hashes of the deleted rows in `@undo_deleted`, or NULL if these are all.
    fn delete_by_fingerprints(
        &mut self,
        group: &GuardedGroup,
        prints: &Fingerprints,
    ) -> io::Result<()> {
        let copies = group.changes()[0].copies;
        let name = group_name(group, self.masks);
        let width = Fingerprints::HASH_DIGITS + 1;
        let length =
            (0..group.changes().len()).filter_map(|index| prints.hash(index)).count() * width;
        let hashes = |test: &str| {
            format!("IFNULL(GROUP_CONCAT(IF(copies {test} {copies}, hash, NULL)), '')")
        };
        writeln!(
            self.out,
            "SET group_concat_max_len = {length};\nSET @undo_found = (SELECT CONCAT({}, '/', {}) \
             FROM ({}) AS found);",
            hashes("="),
            hashes("<>"),
            prints.count_query()
        )?;
        self.require("@@error_count = 0", &name)?;
        writeln!(
            self.out,
            "SET @undo_deleted = SUBSTRING_INDEX(@undo_found, '/', 1), @undo_others = \
             SUBSTRING_INDEX(@undo_found, '/', -1);\n\
             DELETE {} AND LOCATE({}, @undo_others) = 0;",
            prints.source(|_| true),
            prints.hash_sql()
        )?;
        self.require(
            &format!("{CHANGED_ROWS} = (LENGTH(@undo_deleted) + 1) DIV {width} * {copies}"),
            &name,
        )?;
        writeln!(
            self.out,
            "SET @undo_deleted = IF(LENGTH(@undo_deleted) + 1 = {length}, NULL, @undo_deleted);"
        )
    }

    fn write_end(&mut self, plan: &UndoPlan) -> io::Result<()> {
        let [before, after] = EXPLANATION;
        let rows = self.rows;
        let planned = plan.report().changed_rows();
        let left = plan.report().left_rows();
        let result = match plan.rules.skip_conflicts {
            false => format!("IF(@undo_missing = '', {rows}, 0) AS changed_rows"),
            true => format!(
                "IF(@undo_missing = '', {rows} - @undo_unchanged, 0) AS changed_rows, \
                 IF(@undo_missing = '', CONCAT({planned} - @undo_unchanged, ' rows came back, ', \
                 {left} + @undo_left, ' are left'), 'Nothing was changed') AS result"
            ),
        };
        writeln!(
            self.out,
            "-- This commits if no row was missing.\n\
             SET autocommit = IF(@undo_missing = '', 'ON', CONCAT('{before}', LEFT(@undo_missing, \
             {MAX_ROW_NAME}), '{after}'));\n\
             ROLLBACK;\n\
             SET autocommit = 1;\n\
             SELECT {result};"
        )?;
        self.out.flush()
    }
}

/// Names the row's table and key, in at most [`MAX_ROW_NAME`] characters.
fn short_name(change: &GuardedChange, masks: &Masks) -> String {
    let mut name = Conflict::of_change(change, "", masks).row;
    if let Some((end, _)) = name.char_indices().nth(MAX_ROW_NAME - 1) {
        name.truncate(end);
        name.push('…');
    }
    name
}

fn row_name(change: &GuardedChange, masks: &Masks) -> String {
    text_literal(&short_name(change, masks))
}

fn group_name(group: &GuardedGroup, masks: &Masks) -> String {
    let first = short_name(&group.changes()[0], masks);
    text_literal(&if group.changes().len() == 1 { first } else { first + " or a row after it" })
}

/// Describes the changes that a statement undoes.
fn comment(changes: u64, first: CommitTs, last: CommitTs) -> String {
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
