//! Reconstructs the CREATE statement of an object that no longer exists on any server, from TiDB's
//! JSON metadata. It covers what `ConstructResultOfShowCreateTable` prints, though not always in
//! the same syntax: <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/executor/show.go>.

pub mod parts;

use binlog_anomaly::damage::json_of;
use binlog_anomaly::incidents::{PartKind, parts_of};
use binlog_catalog::history::ttl::TtlRule;
use binlog_catalog::{Column, Table, TableKind, TableRef};
use binlog_sink::{
    Definer, create_view_or_sequence, partition_clause_with, tidb_column_definition,
};
use binlog_sql_client::literal;
use binlog_sql_client::names::backtick;
use serde_json::Value as Json;

#[derive(Default)]
pub(crate) struct Described {
    /// Empty if the JSON does not describe this view or sequence.
    pub(crate) statement: String,
    /// The parts that the statement omits.
    pub(crate) omissions: Vec<Omission>,
}

/// A part of a table whose kind this version does not know.
#[derive(Debug)]
pub(crate) enum Omission {
    Index(String),
    Partitions,
}

impl Omission {
    /// Returns a description of the part, unless it appears in the output of SHOW CREATE TABLE.
    pub(crate) fn missing_in(&self, shown: &str) -> Option<String> {
        match self {
            Omission::Index(name) => {
                let has = |word: &str| shown.contains(&format!("{word} {}", backtick(name)));
                (!has("KEY") && !has("INDEX")).then(|| format!("the index {name}"))
            }
            Omission::Partitions => {
                (!shown.contains("PARTITION BY")).then(|| "its partitions".to_owned())
            }
        }
    }
}

/// Reconstructs the CREATE statement. `next_id` is the table's auto-ID counter, or 0.
pub(crate) fn describe(table: &TableRef, next_id: u64) -> Described {
    let json = json_of(&table.table);
    let statement = match table.table.kind {
        TableKind::Table => return create_table(table, &json, next_id),
        TableKind::View | TableKind::Sequence => {
            create_view_or_sequence(&table.table, Definer::Upstream)
        }
    };
    Described { statement: statement.unwrap_or_default(), ..Described::default() }
}

fn positive(json: &Json) -> Option<u64> {
    json.as_u64().filter(|number| *number > 0)
}

fn text(json: &Json) -> Option<&str> {
    json.as_str().filter(|text| !text.is_empty())
}

fn create_table(named: &TableRef, json: &Json, next_id: u64) -> Described {
    let table = &*named.table;
    let mut omissions = Vec::new();
    let columns = table.columns.iter().filter(|column| column.is_visible());
    let mut lines = Vec::from_iter(columns.map(|column| column_line(table, json, column)));
    for part in parts_of(named) {
        let key =
            table.primary_key().filter(|key| part.kind == PartKind::Index && key.name == part.name);
        match (key, parts::definition(&part)) {
            (Some(key), line) => {
                // The JSON has no index entry for an integer primary key that is the row handle.
                let line = line
                    .unwrap_or_else(|| format!("PRIMARY KEY ({})", backtick(&key.columns[0].name)));
                let is_clustered = table.pk_is_handle || table.is_common_handle;
                let kind = if is_clustered { "CLUSTERED" } else { "NONCLUSTERED" };
                lines.push(format!("{line} /*T![clustered_index] {kind} */"));
            }
            (None, Some(line)) => lines.push(line),
            // TiDB has never enforced it.
            (None, None) if part.kind == PartKind::ForeignKey => {}
            (None, None) => omissions.push(Omission::Index(part.name.clone())),
        }
    }
    let kind = if table.temporary { "GLOBAL TEMPORARY TABLE" } else { "TABLE" };
    let name = backtick(&table.name);
    let options = table_options(table, json, next_id);
    let mut statement = format!("CREATE {kind} {name} (\n  {}\n){options}", lines.join(",\n  "));
    match partition_clause_with(table, |at| {
        comment_and_placement(&json["partition"]["definitions"][at])
    }) {
        Some(clause) => statement += &format!("\n{}", clause.trim_start()),
        None if table.partitioned => omissions.push(Omission::Partitions),
        None => {}
    }
    Described { statement, omissions }
}

fn column_line(table: &Table, json: &Json, column: &Column) -> String {
    let line = tidb_column_definition(column);
    let first_of_key = table.primary_key().and_then(|key| key.columns.first());
    let is_first = first_of_key.is_some_and(|first| first.offset == column.offset);
    let Some(bits) = positive(&json["auto_random_bits"]).filter(|_| is_first) else { return line };
    match positive(&json["auto_random_range_bits"]).filter(|range| *range < 64) {
        Some(range) => format!("{line} /*T![auto_rand] AUTO_RANDOM({bits}, {range}) */"),
        None => format!("{line} /*T![auto_rand] AUTO_RANDOM({bits}) */"),
    }
}

fn table_options(table: &Table, json: &Json, next_id: u64) -> String {
    let mut sql = String::new();
    for (option, field) in
        [("DEFAULT CHARSET", "charset"), ("COLLATE", "collate"), ("COMPRESSION", "compression")]
    {
        sql.extend(text(&json[field]).map(|value| format!(" {option}={}", literal::text(value))));
    }
    match next_id {
        0 => {}
        _ if table.auto_increment => sql += &format!(" AUTO_INCREMENT={next_id}"),
        _ => sql += &format!(" /*T![auto_rand_base] AUTO_RANDOM_BASE={next_id} */"),
    }
    for (option, field) in [
        ("AUTO_ID_CACHE", "auto_id_cache"),
        ("SHARD_ROW_ID_BITS", "ShardRowIDBits"),
        ("PRE_SPLIT_REGIONS", "pre_split_regions"),
    ] {
        sql.extend(positive(&json[field]).map(|value| format!(" /*T! {option}={value} */")));
    }
    sql += &comment_and_placement(json);
    if let Some(rule) = TtlRule::of(&table.json) {
        let state = if json["ttl_info"]["enable"] == true { "ON" } else { "OFF" };
        sql += &format!(" /*T![ttl] {} TTL_ENABLE='{state}' */", rule.shown());
        let interval = text(&json["ttl_info"]["job_interval"]).map(literal::text);
        sql.extend(interval.map(|interval| format!(" /*T![ttl] TTL_JOB_INTERVAL={interval} */")));
    }
    if table.temporary {
        sql += " ON COMMIT DELETE ROWS";
    }
    sql
}

/// Returns the COMMENT and PLACEMENT POLICY options of a table or a partition.
fn comment_and_placement(json: &Json) -> String {
    let comment = text(&json["comment"]).map(|text| format!(" COMMENT={}", literal::text(text)));
    let policy = text(&json["policy_ref_info"]["name"]["O"]).map(backtick);
    let policy = policy.map(|name| format!(" /*T![placement] PLACEMENT POLICY={name} */"));
    comment.into_iter().chain(policy).collect()
}

/// Whether [`describe`] produces exactly this text for a column, index or constraint of `table`.
pub(crate) fn has_part(table: &TableRef, text: &str) -> bool {
    let described =
        binlog_sql_client::shown_table::ShownTable::parse(&describe(table, 0).statement);
    described.is_some_and(|described| described.parts.iter().any(|part| part.text == text))
}
