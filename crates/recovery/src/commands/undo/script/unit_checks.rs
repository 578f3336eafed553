//! Writes the first part of a script that may skip rows. It finds out which units can be undone.
//!
//! A script can take nothing back but its whole transaction. So it asks before it changes a row. If
//! a statement of a unit still misses its row, the script changes nothing.

use std::io::{self, Write};

use binlog_sink::{GuardedGroup, Phase, RowState};

use super::statements::{hash_list, hash_list_length, unit_variable};
use crate::commands::undo::planning::parts::Part;
use crate::commands::undo::planning::schedule::{Label, Share};

pub(super) fn write_unit_checks(out: &mut dyn Write, part: &Part) -> io::Result<()> {
    if !part.continues_unit() {
        let mut units: Vec<&Label> = part.labels.iter().collect();
        units.sort_by_key(|label| label.unit);
        units.dedup_by_key(|label| label.unit);
        for label in units {
            writeln!(out, "SET {} = 1;", unit_variable(label))?;
        }
    }
    for group in &part.groups {
        if group.has_key() {
            check_keyed_rows(out, part, group)?;
        } else if group.phase() == Phase::Delete {
            check_copies(out, part, group)?;
        }
        check_unique_values(out, part, group)?;
    }
    Ok(())
}

/// Leaves the unit of a row, unless `condition` holds.
fn require(out: &mut dyn Write, label: &Label, condition: &str) -> io::Result<()> {
    let unit = unit_variable(label);
    writeln!(out, "SET {unit} = IF({condition}, {unit}, 0);")
}

fn check_keyed_rows(out: &mut dyn Write, part: &Part, group: &GuardedGroup) -> io::Result<()> {
    // A row that returns is checked for its removal.
    let indexes = part.choose(group, |label| label.share != Share::Return);
    let query = group.state_query(RowState::Expected).filter(|_| !indexes.is_empty());
    let Some(query) = query else { return Ok(()) };
    writeln!(out, "SET @undo_bits = ({query} FOR UPDATE);")?;
    for index in indexes {
        require(out, part.label(group, index), &format!("(@undo_bits >> {index} & 1) = 0"))?;
    }
    Ok(())
}

/// One search finds most rows by their fingerprints. Only the others get a search of their own.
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
    for index in 0..group.changes().len() {
        let query = group.only(index).copies_query(RowState::Expected);
        let condition = match prints.as_ref().and_then(|prints| prints.hash(index)) {
            Some(hash) => {
                let is_unsure = format!("LOCATE('{hash}', @undo_found) <=> 0");
                format!("({query} AND (SELECT {is_unsure})) >= IF({is_unsure}, {copies}, 0)")
            }
            None => format!("({query}) >= {copies}"),
        };
        require(out, part.label(group, index), &condition)?;
    }
    Ok(())
}

fn check_unique_values(out: &mut dyn Write, part: &Part, group: &GuardedGroup) -> io::Result<()> {
    for (position, index) in group.changes()[0].table.table.indexes.iter().enumerate() {
        for change in part.choose(group, |label| label.outside_values.contains(position)) {
            if let Some(query) = group.holders_query(change, index) {
                require(out, part.label(group, change), &format!("({query}) = 0"))?;
            }
        }
    }
    Ok(())
}
