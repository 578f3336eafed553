//! Writes the statements of a script, each with the check that follows it.
//!
//! | variable | meaning |
//! |---|---|
//! | `@undo_missing` | The name of a row that keeps the script from committing, or empty. |
//! | `@undo_unchanged` | The number of rows that the script has skipped. |
//! | `@undo_left` | Those of them that lack their wanted values. |
//! | `@undo_unit_N` | 1 if the unit can be undone, else 0. |

use std::io::{self, Write};

use binlog_database::literal::text as text_literal;
use binlog_sink::{Fingerprints, GuardedChange, GuardedGroup, Phase, RowState};

use crate::commands::undo::planning::parts::{Content, Part};
use crate::commands::undo::planning::schedule::{Label, Share};
use crate::commands::undo::report::Conflict;
use crate::output::masks::Masks;

pub(super) const MAX_ROW_NAME: usize = 80;

/// The rows that the last statement has changed, or -1 if it has failed. TiDB also counts the rows
/// of a failed statement.
const CHANGED_ROWS: &str = "IF(@@error_count = 0, ROW_COUNT(), -1)";

pub(super) fn unit_variable(label: &Label) -> String {
    format!("@undo_unit_{}", label.unit)
}

pub(super) struct Statements<'a> {
    pub(super) out: &'a mut dyn Write,
    pub(super) masks: &'a Masks,
    /// The script skips the units that are not as expected.
    pub(super) skips: bool,
    /// Whether the session is in strict mode at this point of the script.
    pub(super) is_strict: bool,
}

impl Statements<'_> {
    pub(super) fn write_group(&mut self, part: &Part, group: &GuardedGroup) -> io::Result<()> {
        self.set_mode_for(group)?;
        if group.is_search() {
            return self.write_search(part, group);
        }
        if self.may_skip_units(part) {
            for index in 0..group.changes().len() {
                self.write_row(part, &group.only(index), None)?;
            }
        } else {
            // IGNORE also lets the server cut values, and nothing reads a keyless row back.
            let indexes = &group.changes()[0].table.table.indexes;
            if self.skips && (group.has_key() || indexes.iter().any(|index| index.unique)) {
                writeln!(self.out, "{};", group.lenient_statement())?;
            } else {
                writeln!(self.out, "{};", group.statement())?;
            }
            self.write_check(group, &group.row_count().to_string())?;
        }
        if let Some([leave_utc, update, return_to_utc]) = group.server_zone_statements() {
            writeln!(self.out, "{leave_utc};\n{update};")?;
            self.require("@@error_count = 0", &group_name(group, self.masks))?;
            writeln!(self.out, "{return_to_utc};")?;
        }
        Ok(())
    }

    fn may_skip_units(&self, part: &Part) -> bool {
        self.skips && part.content != Content::SingleRows
    }

    /// In strict mode, the server refuses a value for a column that somebody has narrowed since
    /// reparo wrote the script.
    pub(super) fn set_mode_for(&mut self, group: &GuardedGroup) -> io::Result<()> {
        let is_strict = group.phase() != Phase::Delete && !group.may_need_lax_mode();
        if std::mem::replace(&mut self.is_strict, is_strict) == is_strict {
            return Ok(());
        }
        let strict = if is_strict { ",STRICT_ALL_TABLES" } else { "" };
        writeln!(self.out, "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES{strict}';")
    }

    /// Writes the statement of one row. It runs only if `is_due` holds, and its unit can be undone.
    fn write_row(
        &mut self,
        part: &Part,
        row: &GuardedGroup,
        is_due: Option<&str>,
    ) -> io::Result<()> {
        let label = part.label(row, 0);
        let unit = self.may_skip_units(part).then(|| unit_variable(label));
        let conditions: Vec<&str> = is_due.into_iter().chain(unit.as_deref()).collect();
        if conditions.is_empty() {
            writeln!(self.out, "{};", row.statement())?;
            return self.write_check(row, &row.row_count().to_string());
        }
        // TiDB computes a subquery before it plans, but it reads a variable for each row.
        let statement = row.statement_if(&format!("(SELECT {})", conditions.join(" AND ")));
        let statements = if row.phase() == Phase::Insert { row.row_count() } else { 1 };
        let copies = row.row_count() / statements;
        let count =
            is_due.map_or(copies.to_string(), |is_due| format!("IF({is_due}, {copies}, 0)"));
        for _ in 0..statements {
            writeln!(self.out, "{statement};")?;
            if label.share == Share::Removal {
                writeln!(self.out, "SET @undo_rows = {CHANGED_ROWS};")?;
            } else {
                self.write_check(row, &count)?;
            }
            if let Some(unit) = &unit {
                let name = group_name(row, self.masks);
                self.require(&format!("@undo_rows = {count} * {unit}"), &name)?;
            }
        }
        Ok(())
    }

    /// Writes what follows the statement of a group, which should have changed `count` rows.
    fn write_check(&mut self, group: &GuardedGroup, count: &str) -> io::Result<()> {
        if self.skips { self.count_skipped(group, count) } else { self.require_all(group, count) }
    }

    fn require_all(&mut self, group: &GuardedGroup, count: &str) -> io::Result<()> {
        let name = group_name(group, self.masks);
        // The error of an INSERT names the key.
        let is_name_unknown = group.changes().len() > 1 && group.phase() != Phase::Insert;
        let may_be_cut = !self.is_strict && group.phase() != Phase::Delete;
        let query = (is_name_unknown || may_be_cut).then(|| group.state_query(RowState::Wanted));
        let Some(query) = query.flatten() else {
            return self.require(&format!("{CHANGED_ROWS} = {count}"), &name);
        };
        writeln!(self.out, "SET @undo_rows = {CHANGED_ROWS}, @undo_bits = 0;")?;
        writeln!(self.out, "SET @undo_bits = ({query});")?;
        let lowest_bit = "@undo_bits & (~@undo_bits + (@undo_bits > 0))";
        let first_row = row_names(group, lowest_bit, self.masks);
        self.require(
            &format!("@undo_rows = {count} AND @undo_bits = 0"),
            &format!("IF(@undo_bits = 0, {name}, {first_row})"),
        )
    }

    fn count_skipped(&mut self, group: &GuardedGroup, count: &str) -> io::Result<()> {
        let name = group_name(group, self.masks);
        let skipped = format!("{count} - @undo_rows");
        writeln!(self.out, "SET @undo_rows = {CHANGED_ROWS};")?;
        let (left, names) = match group.state_query(RowState::Wanted) {
            Some(query) => {
                writeln!(self.out, "SET @undo_bits = ({query});")?;
                ("BIT_COUNT(@undo_bits)".to_owned(), row_names(group, "@undo_bits", self.masks))
            }
            None => (skipped.clone(), name.clone()),
        };
        // If more rows are left than skipped, the server has stored other values.
        let is_sound = format!("@undo_rows >= 0 AND @@error_count = 0 AND {left} <= {skipped}");
        writeln!(
            self.out,
            "SET @undo_missing = IF({is_sound}, @undo_missing, {name}), @undo_unchanged = \
             @undo_unchanged + {skipped}, @undo_left = @undo_left + {left};\n\
             SELECT {names} AS skipped FROM DUAL WHERE {left} > 0;"
        )
    }

    /// Lets the script fail for the row `name`, unless `condition` holds.
    fn require(&mut self, condition: &str, name: &str) -> io::Result<()> {
        writeln!(self.out, "SET @undo_missing = IF({condition}, @undo_missing, {name});")
    }

    /// Deletes rows of a keyless table. One statement deletes those of which all copies must go.
    /// Each row also has a statement of its own, which reads the table only if the row was not
    /// among them.
    fn write_search(&mut self, part: &Part, group: &GuardedGroup) -> io::Result<()> {
        let prints = group.fingerprints();
        if let Some(prints) = &prints {
            self.delete_by_fingerprints(part, group, prints)?;
        }
        for index in 0..group.changes().len() {
            let hash = prints.as_ref().and_then(|prints| prints.hash(index));
            let is_due = hash.map(|hash| format!("LOCATE('{hash}', @undo_deleted) <=> 0"));
            self.write_row(part, &group.only(index), is_due.as_deref())?;
        }
        Ok(())
    }

    /// Leaves the hashes of the deleted rows in `@undo_deleted`, or NULL if these are all.
    fn delete_by_fingerprints(
        &mut self,
        part: &Part,
        group: &GuardedGroup,
        prints: &Fingerprints,
    ) -> io::Result<()> {
        let copies = group.changes()[0].copies;
        let name = group_name(group, self.masks);
        let length = hash_list_length(group, prints);
        let mut must_go = format!("copies = {copies}");
        if self.may_skip_units(part) {
            let held = (0..group.changes().len()).filter_map(|index| {
                let unit = unit_variable(part.label(group, index));
                Some(format!("IF({unit}, NULL, '{}')", prints.hash(index)?))
            });
            let held: Vec<String> = held.collect();
            writeln!(self.out, "SET @undo_held = CONCAT_WS(',', {});", held.join(", "))?;
            must_go += " AND LOCATE(hash, CAST(@undo_held AS BINARY)) = 0";
        }
        writeln!(
            self.out,
            "SET group_concat_max_len = {length};\nSET @undo_found = (SELECT CONCAT({}, '/', {}) \
             FROM ({}) AS found);",
            hash_list(&must_go),
            hash_list(&format!("NOT ({must_go})")),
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
        let rows = format!("(LENGTH(@undo_deleted) + 1) DIV {HASH_WIDTH} * {copies}");
        self.require(&format!("{CHANGED_ROWS} = {rows}"), &name)?;
        writeln!(
            self.out,
            "SET @undo_deleted = IF(LENGTH(@undo_deleted) + 1 = {length}, NULL, @undo_deleted);"
        )
    }
}

/// A hash, and the comma after it.
const HASH_WIDTH: usize = Fingerprints::HASH_DIGITS + 1;

/// Writes the list of the hashes in [`Fingerprints::count_query`] that meet `condition`.
pub(super) fn hash_list(condition: &str) -> String {
    format!("IFNULL(GROUP_CONCAT(IF({condition}, hash, NULL)), '')")
}

/// One more than the length of the list of all hashes.
pub(super) fn hash_list_length(group: &GuardedGroup, prints: &Fingerprints) -> usize {
    (0..group.changes().len()).filter_map(|index| prints.hash(index)).count() * HASH_WIDTH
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

/// Writes an expression for the names of the rows whose bits are set in `bits`.
fn row_names(group: &GuardedGroup, bits: &str, masks: &Masks) -> String {
    let names = group.changes().iter().map(|change| text_literal(&short_name(change, masks)));
    format!("MAKE_SET({bits}, {})", names.collect::<Vec<_>>().join(", "))
}

fn group_name(group: &GuardedGroup, masks: &Masks) -> String {
    let first = short_name(&group.changes()[0], masks);
    text_literal(&if group.changes().len() == 1 { first } else { first + " or a row after it" })
}
