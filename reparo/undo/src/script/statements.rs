//! Writes the statements of a script, each followed by its check.
//!
//! | variable | meaning |
//! |---|---|
//! | `@undo_missing` | The name of a row that prevents the script from committing, or empty. |
//! | `@undo_unchanged` | The number of rows that the script has skipped. |
//! | `@undo_left` | The number of skipped rows that do not have their desired values. |
//! | `@undo_unit_N` | 1 if the unit can be undone, otherwise 0. |
//! | `@undo_due` | Bit n is set if the statement of a group attempts change n. |
//! | `@undo_rows` | The number of rows that the statement changed, or -1 if it failed. |
//! | `@undo_warnings` | The number of its warnings. |

use std::collections::HashSet;
use std::io::{self, Write};

use binlog_render::masks::Masks;
use binlog_row_changes::guarded_change::{GuardedChange, Phase};
use binlog_sink::Fingerprints;
use binlog_sql_client::literal::text as text_literal;
use binlog_types::TableId;

use crate::planning::parts::{Content, Part};
use crate::planning::schedule::{Label, StepKind};
use crate::report::Conflict;
use crate::sql::guarded_group::{ChosenSql, GuardedGroup, OnDuplicate, RowState};
use crate::sql::write_zone::WriteZone;

pub(super) const MAX_ROW_NAME: usize = 80;

/// The affected-row count of the last statement, or -1 if it failed. TiDB reports a count even for
/// a failed statement.
const CHANGED_ROWS: &str = "IF(@@error_count = 0, ROW_COUNT(), -1)";

const UNKNOWN_ZONE: &str = "The time zone of a row is not known: see -app-zone of reparo undo";

/// The maximum number of rows per check, each of which takes one bit.
pub(super) const ROWS_PER_CHECK: usize = 62;

pub(super) fn unit_variable(label: &Label) -> String {
    format!("@undo_unit_{}", label.unit)
}

pub(super) struct Statements<'a> {
    pub(super) out: &'a mut dyn Write,
    masks: &'a Masks,
    /// The script skips the units that are not in their expected state.
    skips: bool,
    /// Whether the session is in strict mode at this point of the script.
    is_strict: bool,
    /// The keyless tables into which the script has inserted rows so far.
    sampled_tables: HashSet<TableId>,
}

impl<'a> Statements<'a> {
    pub(super) fn new(out: &'a mut dyn Write, masks: &'a Masks, skips: bool) -> Self {
        Statements { out, masks, skips, is_strict: false, sampled_tables: HashSet::new() }
    }

    pub(super) fn write_group(&mut self, part: &Part, group: &GuardedGroup) -> io::Result<()> {
        self.set_mode_for(group)?;
        if group.is_search() {
            return self.write_search(part, group);
        }
        if self.may_skip_units(part) {
            return self.write_units(part, group);
        }
        let indexes = &group.changes()[0].table.table.indexes;
        let is_lenient =
            self.skips && (group.has_key() || indexes.iter().any(|index| index.unique));
        let on_duplicate = if is_lenient { OnDuplicate::Ignore } else { OnDuplicate::Fail };
        let count = group.row_count().to_string();
        let all = (1_u64 << group.changes().len()) - 1;
        if group.needs_zone() {
            self.write_chosen(group, &all.to_string(), on_duplicate)?;
            return self.write_check(group, &count, "@undo_rows");
        }
        match on_duplicate {
            OnDuplicate::Ignore => writeln!(self.out, "{};", group.lenient_statement())?,
            OnDuplicate::Fail => writeln!(self.out, "{};", group.statement())?,
        }
        if !is_keyless_insert(group) {
            return self.write_check(group, &count, CHANGED_ROWS);
        }
        writeln!(
            self.out,
            "SET @undo_rows = {CHANGED_ROWS}, @undo_warnings = @@warning_count, @undo_due = {all};"
        )?;
        self.require_whole_values(group)?;
        self.write_check(group, &count, "@undo_rows")
    }

    /// Changes the rows whose units can be undone. None of them may be missing.
    fn write_units(&mut self, part: &Part, group: &GuardedGroup) -> io::Result<()> {
        writeln!(self.out, "SET @undo_units = {};", unit_bits(part, group))?;
        self.write_chosen(group, "@undo_units", OnDuplicate::Fail)?;
        let is_complete = format!("@undo_rows = {}", rows_of(group, "@undo_units"));
        self.require(&is_complete, &group_name(group, self.masks))?;
        self.count_left_units(part, group)
    }

    /// Counts and names the rows whose units cannot be undone.
    fn count_left_units(&mut self, part: &Part, group: &GuardedGroup) -> io::Result<()> {
        // A row that is deleted and reinserted is counted at the insert.
        let counted = part.choose(group, |label| label.share != StepKind::Removal);
        for indexes in counted.chunks(ROWS_PER_CHECK) {
            let rows = group.subset(indexes);
            writeln!(self.out, "SET @undo_units = {};", unit_bits(part, &rows))?;
            let changed = rows_of(&rows, "@undo_units");
            self.count_skipped(
                &rows,
                &rows.row_count().to_string(),
                &changed,
                Some("~@undo_units"),
            )?;
        }
        Ok(())
    }

    /// Applies the changes whose bits are set in `bits`, each in its time zone. Sets `@undo_rows`.
    fn write_chosen(
        &mut self,
        group: &GuardedGroup,
        bits: &str,
        on_duplicate: OnDuplicate,
    ) -> io::Result<()> {
        writeln!(self.out, "SET @undo_due = {bits}, @undo_rows = 0, @undo_warnings = 0;")?;
        if group.needs_zone() {
            for statement in group.zone_choice() {
                writeln!(self.out, "{statement};")?;
                self.require("@@error_count = 0", &group_name(group, self.masks))?;
            }
            writeln!(
                self.out,
                "SELECT '{UNKNOWN_ZONE}' AS warning FROM DUAL WHERE BIT_COUNT({}) < {};",
                zone_bits(),
                group.changes().len()
            )?;
            writeln!(self.out, "SET @undo_due = @undo_due & {};", zone_bits())?;
            for zone in WriteZone::ALL {
                writeln!(self.out, "{};", zone.statement())?;
                self.execute(group, &format!("@undo_due & {}", zone.variable()), on_duplicate)?;
            }
        } else {
            self.execute(group, "@undo_due", on_duplicate)?;
        }
        if is_keyless_insert(group) {
            self.require_whole_values(group)?;
        }
        Ok(())
    }

    /// Writes the statement for `bits`, and adds its result to `@undo_rows` and `@undo_warnings`.
    fn execute(
        &mut self,
        group: &GuardedGroup,
        bits: &str,
        on_duplicate: OnDuplicate,
    ) -> io::Result<()> {
        let add_result = format!(
            "SET @undo_rows = IF(@@error_count = 0 AND @undo_rows >= 0, @undo_rows + ROW_COUNT(), \
             -1), @undo_warnings = @undo_warnings + IF({bits}, @@warning_count, 0)"
        );
        match group.statement_for(bits, on_duplicate) {
            ChosenSql::Statement(statement) => writeln!(self.out, "{statement};\n{add_result};"),
            // Clean up, so that the next EXECUTE cannot run a stale statement after an error.
            ChosenSql::ToPrepare(text) => writeln!(
                self.out,
                "SET @undo_sql = {text};\nPREPARE undo_insert FROM @undo_sql;\n\
                 EXECUTE undo_insert;\n{add_result}, @undo_sql = NULL;\n\
                 DEALLOCATE PREPARE undo_insert;"
            ),
        }
    }

    /// Makes the script fail if the server truncated a value of an inserted keyless row.
    ///
    /// Reading the rows back may scan the whole table, so the check relies on the warning count: a
    /// skipped duplicate and a truncated value each raise one warning. Non-strict mode also raises
    /// harmless warnings, in which case the rows are read back. The first rows inserted into a
    /// table are read back as well, because servers round some values without a warning.
    fn require_whole_values(&mut self, group: &GuardedGroup) -> io::Result<()> {
        let name = group_name(group, self.masks);
        let due = rows_of(group, "@undo_due");
        let mut is_suspect = format!("@undo_rows + @undo_warnings > {due}");
        if self.sampled_tables.insert(group.changes()[0].table.table.id) {
            is_suspect += &format!(" OR @undo_rows = {due}");
        } else if self.is_strict {
            return self.require(&format!("NOT ({is_suspect})"), &name);
        }
        writeln!(self.out, "SET @undo_bits = IF({is_suspect}, @undo_due, 0), @undo_whole = 0;")?;
        writeln!(self.out, "SET @undo_whole = ({});", group.presence_query("@undo_bits"))?;
        self.require("@undo_whole", &name)
    }

    fn may_skip_units(&self, part: &Part) -> bool {
        self.skips && part.content != Content::SingleRows
    }

    /// Sets the SQL mode for a group. In strict mode, the server rejects a value for a column that
    /// has been narrowed since reparo wrote the script.
    pub(super) fn set_mode_for(&mut self, group: &GuardedGroup) -> io::Result<()> {
        let is_strict = group.phase() != Phase::Delete && !group.may_need_lax_mode();
        if std::mem::replace(&mut self.is_strict, is_strict) == is_strict {
            return Ok(());
        }
        let strict = if is_strict { ",STRICT_ALL_TABLES" } else { "" };
        writeln!(self.out, "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES{strict}';")
    }

    /// Deletes a keyless row if `is_due` holds, and its unit can be undone.
    fn delete_row(
        &mut self,
        part: &Part,
        row: &GuardedGroup,
        is_due: Option<&str>,
    ) -> io::Result<()> {
        let unit = self.may_skip_units(part).then(|| unit_variable(part.label(row, 0)));
        let conditions: Vec<&str> = is_due.into_iter().chain(unit.as_deref()).collect();
        let mut count = row.row_count().to_string();
        if conditions.is_empty() {
            writeln!(self.out, "{};", row.statement())?;
        } else {
            let condition = conditions.join(" AND ");
            writeln!(self.out, "{};", row.delete_if(&condition))?;
            count = format!("IF({condition}, {count}, 0)");
        }
        match unit {
            Some(_) => self.require_all(row, &count, CHANGED_ROWS),
            None => self.write_check(row, &count, CHANGED_ROWS),
        }
    }

    /// Checks that the number of `changed` rows is `count`, or counts the skipped ones.
    fn write_check(&mut self, group: &GuardedGroup, count: &str, changed: &str) -> io::Result<()> {
        if self.skips {
            self.count_skipped(group, count, changed, None)
        } else {
            self.require_all(group, count, changed)
        }
    }

    fn require_all(&mut self, group: &GuardedGroup, count: &str, changed: &str) -> io::Result<()> {
        let name = group_name(group, self.masks);
        // The error of an INSERT names the key.
        let is_name_unknown = group.changes().len() > 1 && group.phase() != Phase::Insert;
        let may_be_cut = !self.is_strict && group.phase() != Phase::Delete;
        let query = (is_name_unknown || may_be_cut).then(|| group.state_query(RowState::Wanted));
        let Some(query) = query.flatten() else {
            return self.require(&format!("{changed} = {count}"), &name);
        };
        writeln!(self.out, "SET @undo_rows = {changed}, @undo_bits = 0;")?;
        writeln!(self.out, "SET @undo_bits = ({query});")?;
        let lowest_bit = "@undo_bits & (~@undo_bits + (@undo_bits > 0))";
        let first_row = row_names(group, lowest_bit, self.masks);
        self.require(
            &format!("@undo_rows = {count} AND @undo_bits = 0"),
            &format!("IF(@undo_bits = 0, {name}, {first_row})"),
        )
    }

    /// Counts and lists the skipped rows. `skipped_bits` identifies them, if that is possible
    /// without a query.
    fn count_skipped(
        &mut self,
        group: &GuardedGroup,
        count: &str,
        changed: &str,
        skipped_bits: Option<&str>,
    ) -> io::Result<()> {
        let name = group_name(group, self.masks);
        let skipped = format!("{count} - @undo_rows");
        writeln!(self.out, "SET @undo_rows = {changed};")?;
        let (left, names) = match group.state_query(RowState::Wanted) {
            Some(query) => {
                writeln!(self.out, "SET @undo_bits = ({query});")?;
                ("BIT_COUNT(@undo_bits)".to_owned(), row_names(group, "@undo_bits", self.masks))
            }
            None => {
                let names = skipped_bits.map(|bits| row_names(group, bits, self.masks));
                (skipped.clone(), names.unwrap_or_else(|| name.clone()))
            }
        };
        // If more rows are left than were skipped, the server stored different values.
        let is_sound = format!("@undo_rows >= 0 AND @@error_count = 0 AND {left} <= {skipped}");
        writeln!(
            self.out,
            "SET @undo_missing = IF({is_sound}, @undo_missing, {name}), @undo_unchanged = \
             @undo_unchanged + {skipped}, @undo_left = @undo_left + {left};\n\
             SELECT {names} AS skipped FROM DUAL WHERE {left} > 0;"
        )
    }

    /// Makes the script fail for the row `name`, unless `condition` holds.
    fn require(&mut self, condition: &str, name: &str) -> io::Result<()> {
        writeln!(self.out, "SET @undo_missing = IF({condition}, @undo_missing, {name});")
    }

    /// Deletes rows of a keyless table. One statement deletes the rows whose copies must all be
    /// removed. Each row also has a fallback statement, which scans the table only if the first
    /// statement did not cover that row.
    fn write_search(&mut self, part: &Part, group: &GuardedGroup) -> io::Result<()> {
        let prints = group.fingerprints();
        if let Some(prints) = &prints {
            self.delete_by_fingerprints(part, group, prints)?;
        }
        for index in 0..group.changes().len() {
            let hash = prints.as_ref().and_then(|prints| prints.hash(index));
            let is_due = hash.map(|hash| format!("LOCATE('{hash}', @undo_deleted) <=> 0"));
            self.delete_row(part, &group.only(index), is_due.as_deref())?;
        }
        if self.may_skip_units(part) {
            self.count_left_units(part, group)?;
        }
        Ok(())
    }

    /// Stores the hashes of the deleted rows in `@undo_deleted`, or NULL if all rows were deleted.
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

fn is_keyless_insert(group: &GuardedGroup) -> bool {
    group.phase() == Phase::Insert && !group.has_key()
}

/// Builds a bitmask expression whose bit n is set if the unit of change n can be undone.
fn unit_bits(part: &Part, group: &GuardedGroup) -> String {
    let bit = |index| format!("{} << {index}", unit_variable(part.label(group, index)));
    (0..group.changes().len()).map(bit).collect::<Vec<_>>().join(" | ")
}

/// Builds a bitmask expression whose bit n is set if [`GuardedGroup::zone_choice`] found a time
/// zone for change n.
pub(super) fn zone_bits() -> String {
    format!("({})", WriteZone::ALL.map(WriteZone::variable).join(" | "))
}

/// Builds an expression for the number of rows in the changes selected by the variable `bits`.
fn rows_of(group: &GuardedGroup, bits: &str) -> String {
    let mut sql = format!("BIT_COUNT({bits})");
    for (index, change) in group.changes().iter().enumerate() {
        if change.copies > 1 {
            sql += &format!(" + IF({bits} >> {index} & 1, {}, 0)", change.copies - 1);
        }
    }
    sql
}

/// A hash, and the comma after it.
const HASH_WIDTH: usize = Fingerprints::HASH_DIGITS + 1;

/// Builds an expression that lists the hashes in [`Fingerprints::count_query`] that meet
/// `condition`.
pub(super) fn hash_list(condition: &str) -> String {
    format!("IFNULL(GROUP_CONCAT(IF({condition}, hash, NULL)), '')")
}

/// One more than the length of the list of all hashes.
pub(super) fn hash_list_length(group: &GuardedGroup, prints: &Fingerprints) -> usize {
    (0..group.changes().len()).filter_map(|index| prints.hash(index)).count() * HASH_WIDTH
}

/// Names the row's table and key, in at most [`MAX_ROW_NAME`] characters.
fn short_name(change: &GuardedChange, masks: &Masks) -> String {
    let mut name = Conflict::from_change(change, "", masks).row;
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
