//! Re-adds dropped partitions, unless other partitions have taken their names or values.

use binlog_anomaly::damage::{Damage, json_of, partitions_of};
use binlog_catalog::Table;
use binlog_catalog::names::SqlName as _;
use binlog_error::Error;
use binlog_sql_client::definitions;
use binlog_sql_client::names::backtick;
use serde_json::Value as Json;

use crate::definition::Definition;
use crate::journal::Stage;
use crate::run::{Run, TableUndo};

/// TiDB's number for `PARTITION BY RANGE`.
const BY_RANGE: u64 = 1;

/// Missing partitions that one ALTER adds. All names in this file are in lower case.
#[derive(Debug, PartialEq)]
struct MissingPartitions {
    names: Vec<String>,
    /// The partition that now covers their range.
    successor: Option<String>,
}

fn lowercase(names: &[String]) -> Vec<String> {
    names.iter().map(|name| name.folded()).collect()
}

fn names_in(table: &Table) -> Vec<String> {
    partitions_of(table).iter().map(|partition| partition.name.folded()).collect()
}

async fn live_names(run: &mut Run<'_>, table: &TableUndo) -> Result<Vec<String>, Error> {
    let partitions = run.server.read(definitions::partitions, &table.lineage.table).await?;
    Ok(partitions.iter().map(|partition| partition.name.folded()).collect())
}

pub(super) async fn obstacle(
    run: &mut Run<'_>,
    table: &TableUndo,
) -> Result<Option<String>, Error> {
    let live = live_names(run, table).await?;
    let lineage = &table.lineage;
    let lost = lowercase(table.damage.partitions());
    if matches!(table.damage, Damage::TruncatedPartitions(_)) {
        let dropped = lowercase(&lineage.dropped_partitions);
        let gone = lost.iter().find(|name| dropped.contains(name) && !live.contains(name));
        return Ok(gone.map(|name| format!("a later DDL has dropped the partition {name}")));
    }
    let in_binlogs = names_in(&lineage.table.table);
    let is_ours = |name: &String| {
        table.entry.stage == Stage::Returning
            && (lineage.has_own_alter || !in_binlogs.contains(name))
    };
    if let Some(name) = lost.iter().find(|name| live.contains(name) && !is_ours(name)) {
        return Ok(Some(format!("the name of the partition {name} is taken again")));
    }
    let is_taken = gaps(table, &live).is_none();
    Ok(is_taken.then(|| format!("the range of the partitions {} is taken again", lost.join(", "))))
}

/// Groups the missing partitions by ALTER. Returns `None` if a newer partition covers values of a
/// missing one.
fn gaps(table: &TableUndo, live: &[String]) -> Option<Vec<MissingPartitions>> {
    let mut missing = lowercase(table.damage.partitions());
    missing.retain(|name| !live.contains(name));
    let before = &table.before.table;
    if missing.is_empty() {
        return Some(Vec::new());
    }
    if json_of(before)["partition"]["type"] == BY_RANGE {
        return holes_in_ranges(&names_in(before), &missing, live);
    }
    let taken = listed_values(&table.lineage.table.table, live);
    let is_free = listed_values(before, &missing).iter().all(|value| !taken.contains(value));
    let successor = default_partition(&json_of(&table.lineage.table.table));
    is_free.then(|| vec![MissingPartitions { names: missing, successor }])
}

/// Returns the DEFAULT partition, in whose presence TiDB rejects ADD PARTITION:
/// <https://docs.pingcap.com/tidb/stable/partitioned-table/#default-list-partition>.
fn default_partition(table: &Json) -> Option<String> {
    let is_default = |partition: &&Json| {
        partition["in_values"]
            .as_array()
            .is_none_or(|lists| lists.is_empty() || lists.iter().any(|list| list[0] == "DEFAULT"))
    };
    let default = table["partition"]["definitions"].as_array()?.iter().find(is_default)?;
    default["name"]["L"].as_str().map(str::to_owned)
}

fn listed_values(table: &Table, names: &[String]) -> Vec<Json> {
    let json = json_of(table);
    let definitions = json["partition"]["definitions"].as_array().into_iter().flatten();
    let named = definitions.filter(|json| names.iter().any(|name| json["name"]["L"] == *name));
    named.filter_map(|json| json["in_values"].as_array()).flatten().cloned().collect()
}

/// A range is free if its old neighbors are still adjacent.
fn holes_in_ranges(
    old: &[String],
    missing: &[String],
    live: &[String],
) -> Option<Vec<MissingPartitions>> {
    let mut gaps = Vec::new();
    let mut names = Vec::new();
    let mut next_position = 0;
    for name in old {
        if missing.contains(name) {
            names.push(name.clone());
        } else if let Some(position) = live.iter().position(|other| other == name) {
            if !names.is_empty() {
                if position != next_position {
                    return None;
                }
                let successor = Some(name.clone());
                gaps.push(MissingPartitions { names: std::mem::take(&mut names), successor });
            }
            next_position = position + 1;
        }
    }
    if !names.is_empty() {
        if next_position != live.len() {
            return None;
        }
        gaps.push(MissingPartitions { names, successor: None });
    }
    Some(gaps)
}

pub(super) async fn create(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let live = live_names(run, table).await?;
    let live_definition = run.server.show_create(&table.lineage.table).await?;
    for gap in gaps(table, &live).unwrap_or_default() {
        let clause = clause_for(&gap, &table.entry.definition, &live_definition)?;
        let Some(refusal) = run.alter(table, &clause).await? else { continue };
        let names = gap.names.join(", ");
        match gap.successor {
            Some(successor) => table.problems.push(format!(
                "the partitions {names} are missing, so their rows go into {successor}: {refusal}"
            )),
            None => table.block(format!("the partitions {names} are missing: {refusal}")),
        }
    }
    Ok(())
}

fn clause_for(gap: &MissingPartitions, old: &str, live: &str) -> Result<String, Error> {
    let old = Definition::parse(old)?;
    let parts: Result<Vec<&str>, Error> = gap.names.iter().map(|p| old.partition(p)).collect();
    let parts = parts?.join(", ");
    let Some(successor) = &gap.successor else { return Ok(format!("ADD PARTITION ({parts})")) };
    let live = Definition::parse(live)?;
    let kept = live.partition(successor)?;
    Ok(format!("REORGANIZE PARTITION {} INTO ({parts}, {kept})", backtick(successor)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_free_between_its_old_neighbours() {
        let names = |text: &str| text.chars().map(String::from).collect::<Vec<_>>();
        let gaps = |missing, live| holes_in_ranges(&names("abcd"), &names(missing), &names(live));
        let gap =
            |lost, next| MissingPartitions { names: names(lost), successor: names(next).pop() };
        assert_eq!(gaps("abd", "c"), Some(vec![gap("ab", "c"), gap("d", "")]));
        assert_eq!(gaps("a", "cdx"), Some(vec![gap("a", "c")]));
        assert_eq!(gaps("d", "abcx"), None);
        assert_eq!(gaps("b", "axcd"), None);
    }

    #[test]
    fn a_list_with_the_keyword_default_is_the_default_partition() {
        let of = |value: &str| {
            let partition = serde_json::json!({"name": {"L": "p"}, "in_values": [["1"], [value]]});
            default_partition(&serde_json::json!({"partition": {"definitions": [partition]}}))
        };
        assert_eq!((of("DEFAULT"), of("'DEFAULT'")), (Some("p".to_owned()), None));
    }
}
