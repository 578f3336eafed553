//! Writes the preamble of a script that may skip rows, which determines the units that can be
//! undone.
//!
//! A script can only roll back its entire transaction, so it checks all units before it changes any
//! row. If a statement of a unit still misses its row, the script changes nothing.

use std::collections::BTreeMap;
use std::io::{self, Write};

use binlog_row_changes::guarded_change::Phase;

use super::statements::{ROWS_PER_CHECK, hash_list, hash_list_length, unit_variable, zone_bits};
use crate::planning::parts::Part;
use crate::planning::schedule::{Label, StepKind};
use crate::sql::guarded_group::{GuardedGroup, RowState};

pub(super) fn write_unit_checks(out: &mut dyn Write, part: &Part) -> io::Result<()> {
    if !part.continues_unit() {
        let mut units: Vec<&Label> = part.labels.iter().collect();
        units.sort_by_key(|label| label.unit);
        units.dedup_by_key(|label| label.unit);
        for labels in units.chunks(ROWS_PER_CHECK) {
            let variables: Vec<String> = labels.iter().map(|label| unit_variable(label)).collect();
            writeln!(out, "SET {} = 1;", variables.join(" = 1, "))?;
        }
    }
    for group in &part.groups {
        if group.has_key() {
            check_keyed_rows(out, part, group)?;
        } else if group.phase() == Phase::Delete {
            check_copies(out, part, group)?;
        }
        check_unique_values(out, part, group)?;
        if group.needs_zone() {
            check_zones(out, part, group)?;
        }
    }
    Ok(())
}

/// Marks the unit of each change in `indexes` as skipped if the change has a `condition` that does
/// not hold.
fn require(
    out: &mut dyn Write,
    part: &Part,
    group: &GuardedGroup,
    indexes: &[usize],
    condition: impl Fn(usize) -> Option<String>,
) -> io::Result<()> {
    for indexes in indexes.chunks(ROWS_PER_CHECK) {
        // Servers differ in how they evaluate a SET that assigns a variable twice.
        let mut units = BTreeMap::<String, Vec<String>>::new();
        for &index in indexes {
            if let Some(condition) = condition(index) {
                units.entry(unit_variable(part.label(group, index))).or_default().push(condition);
            }
        }
        let assignments: Vec<String> = units
            .iter()
            .map(|(unit, all)| format!("{unit} = IF({}, {unit}, 0)", all.join(" AND ")))
            .collect();
        if !assignments.is_empty() {
            writeln!(out, "SET {};", assignments.join(", "))?;
        }
    }
    Ok(())
}

fn check_zones(out: &mut dyn Write, part: &Part, group: &GuardedGroup) -> io::Result<()> {
    writeln!(out, "{};", group.zone_choice().join(";\n"))?;
    let all = part.choose(group, |_| true);
    require(out, part, group, &all, |index| Some(format!("{} >> {index} & 1", zone_bits())))
}

fn check_keyed_rows(out: &mut dyn Write, part: &Part, group: &GuardedGroup) -> io::Result<()> {
    // A reinserted row is checked at its removal step.
    let indexes = part.choose(group, |label| label.share != StepKind::Return);
    let query = group.state_query(RowState::Expected).filter(|_| !indexes.is_empty());
    let Some(query) = query else { return Ok(()) };
    writeln!(out, "SET @undo_bits = ({query} FOR UPDATE);")?;
    require(out, part, group, &indexes, |index| Some(format!("(@undo_bits >> {index} & 1) = 0")))
}

/// Checks that enough copies of each keyless row exist. One scan finds most rows by their
/// fingerprints, and only the others need a scan of their own.
fn check_copies(out: &mut dyn Write, part: &Part, group: &GuardedGroup) -> io::Result<()> {
    let copies = group.changes()[0].copies;
    let prints = group.fingerprints();
    if let Some(prints) = &prints {
        let length = hash_list_length(group, prints);
        writeln!(
            out,
            "SET group_concat_max_len = {length};\n\
             SET @undo_found = (SELECT {} FROM ({}) AS found);\n\
             SET @undo_found = IF(LENGTH(@undo_found) + 1 = {length}, NULL, @undo_found);",
            hash_list(&format!("copies >= {copies}")),
            prints.count_query()
        )?;
    }
    let all = part.choose(group, |_| true);
    require(out, part, group, &all, |index| {
        let query = group.only(index).copies_query(RowState::Expected);
        Some(match prints.as_ref().and_then(|prints| prints.hash(index)) {
            Some(hash) => {
                let is_unsure = format!("LOCATE('{hash}', @undo_found) <=> 0");
                format!("({query} AND (SELECT {is_unsure})) >= IF({is_unsure}, {copies}, 0)")
            }
            None => format!("({query}) >= {copies}"),
        })
    })
}

fn check_unique_values(out: &mut dyn Write, part: &Part, group: &GuardedGroup) -> io::Result<()> {
    for (position, index) in group.changes()[0].table.table.indexes.iter().enumerate() {
        let needing = part.choose(group, |label| label.outside_values.contains(position));
        require(out, part, group, &needing, |change| {
            Some(format!("({}) = 0", group.holders_query(change, index)?))
        })?;
    }
    Ok(())
}
