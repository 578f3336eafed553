//! Matches the columns of a table across a DDL.
//!
//! A column usually keeps its ID, but TiDB assigns a new one when a type change rewrites the
//! values. The two columns are then matched by name or, if the name also changes, by the text of
//! the DDL.

use std::collections::HashMap;

use crate::cursor::Cursor;
use crate::meta::job_type;
use crate::names::SqlName as _;
use crate::sql::{Token, tokens};
use crate::{Column, Ddl, Table};

/// Maps the old ID of each rewritten column to its new ID. Without the `ddl`, it misses a column
/// that was also renamed.
pub fn new_column_ids(before: &Table, after: &Table, ddl: Option<&Ddl>) -> HashMap<i64, i64> {
    let mut gone = only_in(before, after);
    let added = only_in(after, before);
    if let ([old], [new]) = (&gone[..], &added[..])
        && ddl.is_some_and(|ddl| ddl.job_type == job_type::MODIFY_COLUMN)
    {
        return HashMap::from([(old.id, new.id)]);
    }
    let renames = ddl.map(|ddl| renames_in(&ddl.query)).unwrap_or_default();
    let mut new_ids = HashMap::new();
    for new in added {
        let rename = renames.iter().find(|rename| rename.to.is_same_name(&new.name));
        let old_name = rename.map_or(&new.name, |rename| &rename.from);
        if let Some(index) = gone.iter().position(|old| old.name.is_same_name(old_name)) {
            new_ids.insert(gone.remove(index).id, new.id);
        }
    }
    new_ids
}

/// Returns a column that has disappeared although `ddl` does not drop it. One of the new columns
/// must be its successor, but it cannot be identified.
pub fn unpaired_column<'a>(before: &'a Table, after: &Table, ddl: &Ddl) -> Option<&'a Column> {
    // No other clause gives a column both a new ID and a new name.
    if !tokens(&ddl.query).any(|word| word.is_word("change")) {
        return None;
    }
    let new_ids = new_column_ids(before, after, Some(ddl));
    if only_in(after, before).len() == new_ids.len() {
        return None;
    }
    let dropped = drops_in(&ddl.query);
    only_in(before, after).into_iter().find(|old| {
        !new_ids.contains_key(&old.id) && !dropped.iter().any(|name| name.is_same_name(&old.name))
    })
}

/// The visible columns of `table` whose IDs are not visible in `other`.
fn only_in<'a>(table: &'a Table, other: &Table) -> Vec<&'a Column> {
    let is_in_other =
        |id| other.columns.iter().any(|column| column.id == id && column.is_visible());
    table.columns.iter().filter(|column| column.is_visible() && !is_in_other(column.id)).collect()
}

/// A CHANGE COLUMN clause.
struct Rename {
    from: String,
    to: String,
}

fn renames_in(query: &str) -> Vec<Rename> {
    clauses_in(query, "change", |cursor| {
        Some(Rename { from: cursor.take_column()?, to: cursor.take_column()? })
    })
}

fn drops_in(query: &str) -> Vec<String> {
    clauses_in(query, "drop", |cursor| cursor.take_column())
}

/// Parses what follows each `VERB [COLUMN] [IF EXISTS]`.
fn clauses_in<T>(query: &str, verb: &str, read: fn(&mut Cursor<'_>) -> Option<T>) -> Vec<T> {
    let words: Vec<Token<'_>> = tokens(query).collect();
    let mut cursor = Cursor::new(&words);
    let mut clauses = Vec::new();
    while cursor.skip_past(verb) {
        // The verb may actually be a table name, as in `shop.change`, so parse with a copy.
        let mut clause = cursor;
        clause.take("column");
        clause.skip_if_exists();
        clauses.extend(read(&mut clause));
    }
    clauses
}

#[cfg(test)]
mod tests {
    use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

    use super::*;

    fn table(columns: &[(i64, &str)]) -> Table {
        let column = |&(id, name): &(i64, &str)| Column {
            id,
            name: name.to_owned(),
            public: true,
            ..Column::default()
        };
        Table { columns: columns.iter().map(column).collect(), ..Table::default() }
    }

    fn alter(clauses: &str) -> Ddl {
        Ddl {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            job_id: JobId(1),
            job_type: job_type::MULTI_SCHEMA_CHANGE,
            schema: "d".to_owned(),
            schema_version: SchemaVersion(1),
            query: format!("ALTER TABLE `change` {clauses}, ADD x INT"),
            user_query: String::new(),
            zone: None,
            changes: Vec::new(),
            early_index_drop: false,
        }
    }

    #[test]
    fn a_renamed_column_is_found_in_every_spelling() {
        let before = table(&[(1, "id"), (2, "цена")]);
        let after = table(&[(1, "id"), (4, "a`b"), (3, "x")]);
        for clause in [
            "CHANGE Цена `a``b` INT",
            "CHANGE COLUMN IF EXISTS `ЦЕНА` `A``B` INT COMMENT 'change цена x'",
            "/* change цена x */ CHANGE d.`change`.цена `change`.`a``b` INT",
            r#"CHANGE "цена" "a`b" INT"#,
        ] {
            let ddl = alter(clause);
            assert_eq!(new_column_ids(&before, &after, Some(&ddl)), [(2, 4)].into(), "{clause}");
            assert_eq!(unpaired_column(&before, &after, &ddl), None);
        }
    }

    #[test]
    fn a_column_is_dropped_only_if_the_ddl_says_so() {
        let before = table(&[(1, "id"), (2, "цена")]);
        let after = table(&[(1, "id"), (3, "x")]);
        assert_eq!(unpaired_column(&before, &after, &alter("DROP d.t.Цена")), None);
        assert_eq!(unpaired_column(&before, &after, &alter("CHANGE")), before.column("цена"));
    }
}
