//! Reconstructs an index or a constraint from TiDB's metadata for its table, which outlives GC. See
//! `TableInfo` in <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/meta/model/table.go>.

use binlog_anomaly::incidents::{LostPart, PartKind};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{IndexColumn, Table, TableRef};
use binlog_sql_client::definitions::{ForeignKey, ForeignKeyActions, Reference};
use binlog_sql_client::literal;
use binlog_sql_client::names::backtick;
use serde_json::Value;

/// The referential actions in the order of `ReferOptionType`, starting at 1. 0 means no clause.
const ACTIONS: [&str; 5] = ["RESTRICT", "CASCADE", "SET NULL", "NO ACTION", "SET DEFAULT"];

/// Returns the text that follows ADD in an ALTER TABLE. Returns `None` for a foreign key that TiDB
/// did not enforce, and for a kind of index that needs more than a column list.
pub fn definition(part: &LostPart) -> Option<String> {
    let table = &part.table.table;
    let json: Value = serde_json::from_slice(&table.json).ok()?;
    let find = |list: &str, field: &str| {
        json[list].as_array()?.iter().find(|one| one[field]["O"] == part.name)
    };
    let name = backtick(&part.name);
    match part.kind {
        PartKind::Index => index(table, &part.name, find("index_info", "idx_name")?),
        PartKind::ForeignKey => {
            Some(format!("CONSTRAINT {name} {}", foreign_key(find("fk_info", "fk_name")?)?))
        }
        PartKind::Check => {
            let check = find("constraint_info", "constraint_name")?;
            let state = if check["enforced"] == true { "" } else { " NOT ENFORCED" };
            Some(format!("CONSTRAINT {name} CHECK ({}){state}", check["expr_string"].as_str()?))
        }
    }
}

fn index(table: &Table, name: &str, json: &Value) -> Option<String> {
    let is_columnar = ["vector_index", "inverted_index", "full_text_index"]
        .iter()
        .any(|kind| json[kind].is_object());
    let index = table.indexes.iter().find(|index| index.name == name && !is_columnar)?;
    let column = |part: &IndexColumn| match (&table.columns[part.offset], part.prefix) {
        (column, _) if column.hidden => format!("({})", column.generated_expr),
        (column, Some(length)) => format!("{}({length})", backtick(&column.name)),
        (column, None) => backtick(&column.name),
    };
    let columns = Vec::from_iter(index.columns.iter().map(column)).join(",");
    let unique = if json["is_unique"] == true { "UNIQUE " } else { "" };
    let mut text = if index.primary {
        format!("PRIMARY KEY ({columns})")
    } else {
        format!("{unique}KEY {} ({columns})", backtick(name))
    };
    let condition =
        json["condition_expr_string"].as_str().or(json["partial_condition_expr_string"].as_str());
    if let Some(condition) = condition.filter(|text| !text.is_empty()) {
        text += &format!(" WHERE {condition}");
    }
    if json["is_global"] == true {
        text += " /*T![global_index] GLOBAL */";
    }
    if !index.comment.is_empty() {
        text += &format!(" COMMENT {}", literal::text(&index.comment));
    }
    if index.invisible {
        text += " INVISIBLE";
    }
    Some(text)
}

fn foreign_key(json: &Value) -> Option<String> {
    json["version"].as_u64().filter(|version| *version > 0)?;
    let name = |json: &Value| json["O"].as_str().map(backtick);
    let names = |list: &Value| {
        Some(list.as_array()?.iter().map(name).collect::<Option<Vec<_>>>()?.join(","))
    };
    let mut text = format!(
        "FOREIGN KEY ({}) REFERENCES {}.{} ({})",
        names(&json["cols"])?,
        name(&json["ref_schema"])?,
        name(&json["ref_table"])?,
        names(&json["ref_cols"])?
    );
    for (field, event) in [("on_delete", "DELETE"), ("on_update", "UPDATE")] {
        if let Some(position) = json[field].as_u64()?.checked_sub(1) {
            text += &format!(" ON {event} {}", ACTIONS.get(position as usize)?);
        }
    }
    Some(text)
}

/// The tables to which the foreign keys of `child` refer, as `DB.TABLE`.
pub fn parents(child: &Table) -> Vec<String> {
    let json: Value = serde_json::from_slice(&child.json).unwrap_or_default();
    let name = |key: &Value| {
        Some(format!("{}.{}", key["ref_schema"]["O"].as_str()?, key["ref_table"]["O"].as_str()?))
    };
    json["fk_info"].as_array().into_iter().flatten().filter_map(name).collect()
}

/// The foreign keys of `child` that TiDB enforces.
pub fn enforced_keys(child: &TableRef) -> Vec<ForeignKeyActions> {
    let json: Value = serde_json::from_slice(&child.table.json).unwrap_or_default();
    let name = |json: &Value| json["O"].as_str().unwrap_or_default().to_owned();
    let parse = |json: &Value| {
        json["version"].as_u64().filter(|version| *version > 0)?;
        let action = |field: &str| {
            ACTIONS.get(json[field].as_u64()?.saturating_sub(1) as usize).map(ToString::to_string)
        };
        let pairs = json["cols"].as_array()?.iter().zip(json["ref_cols"].as_array()?);
        let key = ForeignKey {
            name: name(&json["fk_name"]),
            child: QualifiedName::of(child),
            parent: QualifiedName::new(&name(&json["ref_schema"]), &name(&json["ref_table"])),
            columns: pairs
                .map(|(own, other)| Reference { child: name(own), parent: name(other) })
                .collect(),
        };
        Some(ForeignKeyActions {
            key,
            on_delete: action("on_delete")?,
            on_update: action("on_update")?,
        })
    };
    json["fk_info"].as_array().into_iter().flatten().filter_map(parse).collect()
}
