//! Determines what a DDL removed from each table. The incident list, the alert, the pump's saved
//! copies and the undo all rely on [`damaged_tables`].

use binlog_catalog::column_pairs::new_column_ids;
use binlog_catalog::meta::job_type;
use binlog_catalog::{Column, Ddl, SchemaChange, Table, TableFilter, TableKind, TableRef};
use serde_json::Value as Json;

use crate::narrowing::narrowed_columns;

/// What a DDL has removed from one table.
#[derive(Clone, Debug)]
pub enum Damage {
    /// The table, view or sequence itself.
    Dropped,
    /// All rows.
    Truncated,
    /// These partitions.
    DroppedPartitions(Vec<String>),
    /// The rows of these partitions.
    TruncatedPartitions(Vec<String>),
    /// The dropped columns, and then the narrowed ones.
    Columns(Vec<Column>),
}

impl Damage {
    /// The partitions whose rows are lost, or an empty slice if the damage affects all rows.
    pub fn partitions(&self) -> &[String] {
        match self {
            Damage::DroppedPartitions(names) | Damage::TruncatedPartitions(names) => names,
            _ => &[],
        }
    }

    /// The lost columns, or an empty slice if whole rows are lost.
    pub fn columns(&self) -> &[Column] {
        match self {
            Damage::Columns(columns) => columns,
            _ => &[],
        }
    }

    /// Whether `table` has lost stored values.
    pub fn has_values(&self, table: &Table) -> bool {
        match self {
            Damage::Columns(columns) => columns.iter().any(Column::is_writable),
            _ => table.kind == TableKind::Table && !table.temporary,
        }
    }

    /// The physical IDs under which TiKV stores the data that `table` has lost.
    pub fn storage_ids(&self, table: &Table) -> Vec<i64> {
        let partitions = partitions_of(table);
        if partitions.is_empty() {
            return vec![table.id.0];
        }
        let names = self.partitions();
        let lost = partitions.iter().filter(|part| names.is_empty() || names.contains(&part.name));
        lost.map(|partition| partition.id).collect()
    }

    /// The column offsets of a key of `table` that contains none of the `lost` columns.
    pub fn kept_key(lost: &[Column], table: &Table) -> Option<Vec<usize>> {
        let is_kept = |column: &Column| column.is_writable() && !lost.contains(column);
        table.key_columns_among(|at| table.columns.get(at).is_some_and(is_kept))
    }

    /// Describes how the undo repairs the damage.
    pub fn remedy(&self) -> String {
        let merge = "move the old rows in, unless newer rows have their keys";
        match self {
            Damage::Dropped => "create it again, with all that it had".to_owned(),
            Damage::Truncated => format!("advance its AUTO_INCREMENT, and {merge}"),
            Damage::TruncatedPartitions(_) => merge.to_owned(),
            Damage::DroppedPartitions(names) => {
                format!("add the partitions {}, and {merge}", names.join(", "))
            }
            Damage::Columns(columns) => {
                let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
                format!("add the columns {}, their values, and their indexes", names.join(", "))
            }
        }
    }
}

/// A table as it was before the DDL, and its damage.
#[derive(Debug)]
pub struct DamagedTable {
    /// The table.
    pub before: TableRef,
    /// What it has lost.
    pub damage: Damage,
}

/// Lists the selected tables from which `ddl` has removed something.
pub fn damaged_tables(ddl: &Ddl, selected: &TableFilter) -> Vec<DamagedTable> {
    let mut damaged = Vec::new();
    let mut add = |before: &TableRef, damage| {
        if selected.allows(&before.schema, &before.table.name) {
            damaged.push(DamagedTable { before: before.clone(), damage });
        }
    };
    for change in &ddl.changes {
        match change {
            SchemaChange::DropTable(table) => add(table, Damage::Dropped),
            SchemaChange::DropDatabase { tables, .. } => {
                tables.iter().for_each(|table| add(table, Damage::Dropped));
            }
            SchemaChange::TruncateTable { before, .. } => add(before, Damage::Truncated),
            SchemaChange::DropPartitions { before, after } => {
                match lost_partitions(&before.table, &after.table) {
                    names if names.is_empty() => {}
                    names if ddl.job_type == job_type::DROP_TABLE_PARTITION => {
                        add(before, Damage::DroppedPartitions(names));
                    }
                    names => add(before, Damage::TruncatedPartitions(names)),
                }
            }
            SchemaChange::AlterTable { before, after } if before.table.id == after.table.id => {
                let mut columns = dropped_columns(&before.table, &after.table, ddl);
                columns.extend(narrowed_columns(&before.table, &after.table, ddl));
                if !columns.is_empty() {
                    add(before, Damage::Columns(columns));
                }
            }
            _ => {}
        }
    }
    damaged
}

fn dropped_columns(before: &Table, after: &Table, ddl: &Ddl) -> Vec<Column> {
    let new_ids = new_column_ids(before, after, Some(ddl));
    let is_kept = |old: &Column| {
        new_ids.contains_key(&old.id)
            || after.columns.iter().any(|new| new.id == old.id && new.is_visible())
    };
    before.columns.iter().filter(|old| old.is_visible() && !is_kept(old)).cloned().collect()
}

/// TiDB's JSON definition of a table.
pub fn json_of(table: &Table) -> Json {
    serde_json::from_slice(&table.json).unwrap_or_default()
}

/// A partition of a table.
#[derive(Debug, PartialEq)]
pub struct Partition {
    /// The physical ID in the keys of its rows.
    pub id: i64,
    /// As written in the DDL.
    pub name: String,
}

/// Empty for a table without partitions.
pub fn partitions_of(table: &Table) -> Vec<Partition> {
    let json = json_of(table);
    let definitions = json["partition"]["definitions"].as_array().into_iter().flatten();
    let partition = |json: &Json| {
        Some(Partition { id: json["id"].as_i64()?, name: json["name"]["O"].as_str()?.to_owned() })
    };
    definitions.filter_map(partition).collect()
}

/// The names of the partitions that no longer exist, or have new IDs.
pub fn lost_partitions(before: &Table, after: &Table) -> Vec<String> {
    let kept = partitions_of(after);
    let lost = partitions_of(before).into_iter().filter(|old| !kept.contains(old));
    lost.map(|partition| partition.name).collect()
}
