//! Finds the cascading foreign keys through which a change to one table propagates to others.
//! reparo uses them to find the child rows that an undo should restore along with their parents.

use std::collections::{BTreeSet, HashMap};

use binlog_types::{CommitTs, Range, SchemaVersion, TableId};

use crate::history::Versions;
use crate::meta::{ForeignKey, cascading_keys};
use crate::names::QualifiedName;
use crate::packed::PackedTable;
use crate::{Error, SchemaHistory, Table};

/// A foreign key with CASCADE or SET NULL, in one version of its table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cascade {
    /// The table whose rows TiDB changes.
    pub child: QualifiedName,
    /// The child's columns that refer to the parent.
    pub columns: Vec<String>,
    /// The table that the foreign key refers to.
    pub parent: QualifiedName,
    /// The parent's columns, in the order of `columns`.
    pub parent_columns: Vec<String>,
    /// Whether it has an action ON DELETE.
    pub acts_on_delete: bool,
    /// Whether it has an action ON UPDATE.
    pub acts_on_update: bool,
    /// The interval in which this version of the child table was current.
    pub period: Range,
}

impl Cascade {
    /// Returns the cascades of which `table` is the child.
    ///
    /// # Errors
    /// If the table's foreign keys cannot be parsed.
    pub fn of_child(database: &str, table: &Table, period: Range) -> Result<Vec<Self>, Error> {
        let cascade = |key: ForeignKey| Cascade {
            child: QualifiedName::new(database, &table.name),
            columns: key.columns,
            parent: QualifiedName { database: key.parent_database, table: key.parent_table },
            parent_columns: key.parent_columns,
            acts_on_delete: key.acts_on_delete,
            acts_on_update: key.acts_on_update,
            period,
        };
        Ok(cascading_keys(table)?.into_iter().map(cascade).collect())
    }
}

/// Returns the cascades that existed at some time in `range`. Their periods lie within it.
///
/// # Errors
/// If the foreign keys of a table cannot be parsed.
pub fn cascades_in(history: &SchemaHistory, range: Range) -> Result<Vec<Cascade>, Error> {
    let mut cascades = Vec::new();
    let mut names = BTreeSet::new();
    for TableVersion { database, table, period, .. } in versions_in(history, range) {
        names.insert(QualifiedName::new(database, &table.name).folded());
        if table.has_foreign_keys {
            cascades.extend(Cascade::of_child(database, &table.unpack(), period)?);
        }
    }
    // With `foreign_key_checks` off, a parent can be dropped. No command may then refer to it.
    cascades.retain(|cascade| names.contains(&cascade.parent.folded()));
    cascades.sort_by(|one, other| one.child.cmp(&other.child));
    Ok(cascades)
}

/// A version of a table, and the interval in which it was current.
pub(crate) struct TableVersion<'a> {
    pub(crate) id: TableId,
    pub(crate) database: &'a str,
    pub(crate) table: &'a PackedTable,
    pub(crate) period: Range,
}

/// Returns the versions that the tables have in `range`.
pub(crate) fn versions_in(history: &SchemaHistory, range: Range) -> Vec<TableVersion<'_>> {
    // TiDB cannot rename a database, so any version has its name.
    let database_names: HashMap<i64, &str> = history
        .databases()
        .filter_map(|(id, versions)| {
            let database = versions.values().find_map(|version| version.value.as_ref())?;
            Some((id, database.name.as_str()))
        })
        .collect();
    let mut found = Vec::new();
    for (id, versions) in history.tables() {
        let mut database = "";
        for (version, period) in versions.values().zip(periods(versions, range)) {
            database = database_names.get(&version.parent_id).unwrap_or(&database);
            if let Some(table) = version.value.as_ref().filter(|_| !period.is_empty()) {
                found.push(TableVersion { id, database, table, period });
            }
        }
    }
    found
}

/// Returns, for each version, the part of `range` in which it was current. Where a timestamp is
/// unknown, the periods on both sides of it are overestimated.
fn periods(versions: &Versions<PackedTable>, range: Range) -> Vec<Range> {
    let mut periods = Vec::with_capacity(versions.len());
    let mut through = range.through;
    for (number, version) in versions.iter().rev() {
        let is_snapshot = *number == SchemaVersion(0);
        let since = if is_snapshot { CommitTs::ZERO } else { CommitTs::new(version.finished_ts) };
        periods.push(Range { after: since.max(range.after), through });
        if since > CommitTs::ZERO {
            through = through.min(since);
        }
    }
    periods.reverse();
    periods
}

/// Returns the cascades that a change to the tables matching `is_changed` can trigger, directly or
/// transitively.
pub fn reachable_cascades<'a>(
    cascades: impl IntoIterator<Item = &'a Cascade>,
    is_changed: impl Fn(&QualifiedName) -> bool,
) -> Vec<&'a Cascade> {
    walk(cascades, is_changed, |cascade| &cascade.parent, |cascade| &cascade.child)
}

/// Returns the tables that one statement can change together with the tables that pass
/// `is_changed`: their ancestors, where a cascade may have begun, and the descendants of both.
pub fn related_tables<'a>(
    cascades: impl Iterator<Item = &'a Cascade> + Clone,
    is_changed: impl Fn(&QualifiedName) -> bool,
) -> BTreeSet<&'a QualifiedName> {
    let upward = walk(cascades.clone(), &is_changed, |key| &key.child, |key| &key.parent);
    let ancestors: BTreeSet<_> = upward.iter().map(|cascade| cascade.parent.folded()).collect();
    let downward =
        reachable_cascades(cascades, |name| is_changed(name) || ancestors.contains(&name.folded()));
    let parents = upward.into_iter().map(|cascade| &cascade.parent);
    parents.chain(downward.into_iter().map(|cascade| &cascade.child)).collect()
}

/// Traverses the foreign key graph, following each cascade from its `from` end to its `to` end.
fn walk<'a>(
    cascades: impl IntoIterator<Item = &'a Cascade>,
    is_start: impl Fn(&QualifiedName) -> bool,
    from: fn(&Cascade) -> &QualifiedName,
    to: fn(&Cascade) -> &QualifiedName,
) -> Vec<&'a Cascade> {
    let mut pending = Vec::new();
    let mut unreached: HashMap<QualifiedName, Vec<&Cascade>> = HashMap::new();
    for cascade in cascades {
        if is_start(from(cascade)) {
            pending.push(cascade);
        } else {
            unreached.entry(from(cascade).folded()).or_default().push(cascade);
        }
    }
    let mut reached = Vec::new();
    while let Some(cascade) = pending.pop() {
        pending.extend(unreached.remove(&to(cascade).folded()).unwrap_or_default());
        reached.push(cascade);
    }
    reached
}

#[cfg(test)]
mod tests {
    use binlog_proto::store::{ObjectKind, SchemaObject};
    use serde_json::{Value, json};

    use super::*;
    use crate::Database;
    use crate::meta::{database_json, database_object};

    fn key(parent: &str, on_delete: u8, on_update: u8, version: u8) -> Value {
        json!({
            "ref_schema": "D", "ref_table": {"O": parent}, "ref_cols": ["id"], "cols": ["up"],
            "on_delete": on_delete, "on_update": on_update, "state": 5, "version": version,
        })
    }

    /// The tables that a change of `top` reaches. Version n begins at the commit_ts 10 n.
    fn reached_in(after: u64, through: u64) -> Vec<String> {
        let mut history = SchemaHistory::default();
        let database = database_json(&Database { id: 1, name: "d".into(), ..Database::default() });
        history.insert(database_object(&database, SchemaVersion(0)).unwrap()).unwrap();
        for (version, id, name, keys) in [
            (0, 9, "top", vec![]),
            (0, 2, "child", vec![key("top", 2, 0, 1), key("child", 3, 0, 1)]),
            (0, 3, "restricted", vec![key("top", 1, 4, 1)]),
            (0, 4, "unenforced", vec![key("top", 2, 2, 0)]),
            (1, 5, "grandchild", vec![key("CHILD", 0, 3, 1)]),
            (2, 2, "child", vec![]),
        ] {
            let object = SchemaObject {
                kind: ObjectKind::Table as i32,
                id,
                parent_id: 1,
                schema_version: version,
                finished_ts: 10 * version as u64,
                json: json!({"id": id, "name": name, "fk_info": keys}).to_string().into(),
                dropped: false,
            };
            history.insert(object).unwrap();
        }
        let range = Range { after: CommitTs::new(after), through: CommitTs::new(through) };
        let cascades = cascades_in(&history, range).unwrap();
        let reached = reachable_cascades(&cascades, |name| name.table == "top");
        let mut names: Vec<String> = reached.iter().map(|key| key.child.table.clone()).collect();
        names.sort();
        names.dedup();
        names
    }

    #[test]
    fn only_enforced_actions_cascade_and_only_while_they_exist() {
        assert_eq!(reached_in(0, 9), ["child"]);
        assert_eq!(reached_in(11, 30), ["child", "grandchild"]);
        assert!(reached_in(21, 30).is_empty());
    }
}
