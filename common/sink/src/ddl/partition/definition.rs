//! Reads the partitions of a table from TiDB's JSON, and writes them as SQL.

use binlog_catalog::Table;
use binlog_sql_client::names::backtick;
use serde::Deserialize;

/// A name in the JSON of a table definition, which TiDB writes.
#[derive(Clone, Deserialize)]
pub(super) struct TiDbName {
    #[serde(rename = "O")]
    pub(super) original: String,
}

#[derive(Clone, Deserialize)]
pub(super) struct PartitionDefinition {
    pub(super) id: i64,
    pub(super) name: TiDbName,
    #[serde(default)]
    pub(super) less_than: Option<Vec<String>>,
    #[serde(default)]
    pub(super) in_values: Option<Vec<Vec<String>>>,
}

#[derive(Clone, Deserialize)]
pub(super) struct PartitionInfo {
    #[serde(rename = "type")]
    pub(super) kind: u8,
    #[serde(default)]
    pub(super) expr: String,
    #[serde(default)]
    pub(super) columns: Option<Vec<TiDbName>>,
    #[serde(default)]
    pub(super) definitions: Option<Vec<PartitionDefinition>>,
    /// Number of partitions, for HASH and KEY.
    #[serde(default)]
    pub(super) num: u64,
}

impl PartitionInfo {
    pub(super) fn of(table: &Table) -> Option<Self> {
        serde_json::from_slice::<TableJson>(&table.json).ok()?.partition
    }

    pub(super) fn definitions(&self) -> &[PartitionDefinition] {
        self.definitions.as_deref().unwrap_or_default()
    }
}

#[derive(Deserialize)]
struct TableJson {
    partition: Option<PartitionInfo>,
}

// Values of `PartitionInfo::kind`.
pub(super) const RANGE: u8 = 1;
pub(super) const HASH: u8 = 2;
pub(super) const LIST: u8 = 3;
pub(super) const KEY: u8 = 4;
/// The bound of a RANGE partition without an upper limit.
pub(super) const MAXVALUE: &str = "MAXVALUE";

/// The definition of one partition, as SQL.
#[derive(Debug)]
pub(crate) struct PartitionText {
    pub(crate) id: i64,
    pub(crate) name: String,
    /// What the table is partitioned by. Empty if that is a list of columns.
    pub(crate) expression: String,
    /// Its bounds or its listed values, with commas between them.
    pub(crate) values: String,
}

impl PartitionText {
    pub(crate) fn of(table: &Table) -> Vec<Self> {
        if !table.partitioned {
            return Vec::new();
        }
        let Some(info) = PartitionInfo::of(table) else { return Vec::new() };
        let text = |definition: &PartitionDefinition| {
            let listed = definition.in_values.iter().flatten().flatten();
            let values: Vec<&str> =
                definition.less_than.iter().flatten().chain(listed).map(String::as_str).collect();
            PartitionText {
                id: definition.id,
                name: definition.name.original.clone(),
                expression: info.expr.clone(),
                values: values.join(","),
            }
        };
        info.definitions().iter().map(text).collect()
    }
}

/// Writes ` PARTITION BY …` for a TiDB. `None`: the table has no partitions, or they are of an
/// unknown kind.
///
/// The JSON has each value as SQL: see `AppendPartitionDefs` in
/// <https://github.com/pingcap/tidb/blob/ad01574a71b3/ddl/partition.go>.
pub(crate) fn partition_clause(table: &Table) -> Option<String> {
    partition_clause_with(table, |_| String::new())
}

/// Generates ` PARTITION BY …`. `options` receives the position of a partition, and returns the
/// text that follows its values.
pub fn partition_clause_with(table: &Table, options: impl Fn(usize) -> String) -> Option<String> {
    if !table.partitioned {
        return None;
    }
    let info = PartitionInfo::of(table)?;
    let columns: Vec<String> =
        info.columns.iter().flatten().map(|name| backtick(&name.original)).collect();
    let method = match info.kind {
        RANGE if columns.is_empty() => "RANGE",
        RANGE => "RANGE COLUMNS",
        LIST if columns.is_empty() => "LIST",
        LIST => "LIST COLUMNS",
        HASH => "HASH",
        KEY => "KEY",
        _ => return None,
    };
    let over = if columns.is_empty() { info.expr.clone() } else { columns.join(",") };
    let partitions: Vec<String> = info
        .definitions()
        .iter()
        .enumerate()
        .map(|(at, one)| one.sql(info.kind) + &options(at))
        .collect();
    Some(format!(" PARTITION BY {method} ({over}) ({})", partitions.join(", ")))
}

impl PartitionDefinition {
    fn sql(&self, kind: u8) -> String {
        let tuple = |values: &Vec<String>| match values.as_slice() {
            [value] => value.clone(),
            _ => format!("({})", values.join(",")),
        };
        let listed: Vec<String> = self.in_values.iter().flatten().map(tuple).collect();
        let values = match kind {
            RANGE => {
                format!(
                    " VALUES LESS THAN ({})",
                    self.less_than.as_deref().unwrap_or_default().join(",")
                )
            }
            LIST if listed.is_empty() => " DEFAULT".to_owned(),
            LIST => format!(" VALUES IN ({})", listed.join(",")),
            _ => String::new(),
        };
        format!("PARTITION {}{values}", backtick(&self.name.original))
    }
}
