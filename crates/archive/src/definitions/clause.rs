//! Applies the parts of a CREATE TABLE or ALTER TABLE to a definition.

use binlog_catalog::sql::Token;
use binlog_catalog::{Column, Index, IndexColumn, Table, flag};

use super::column::{ColumnText, Place};
use super::in_brackets;
use crate::effect::split_at_commas;
use crate::statement::Parser;

const PRIMARY: &str = "PRIMARY";

/// Adds a list of columns, indexes and constraints.
pub(super) fn add_all(table: &mut Table, words: &[Token<'_>]) -> Result<(), String> {
    split_at_commas(words).into_iter().try_for_each(|part| add(table, part))
}

fn add(table: &mut Table, words: &[Token<'_>]) -> Result<(), String> {
    let mut parser = Parser { words, at: 0 };
    let is_kind =
        |word: &Token<'_>| ["primary", "unique", "foreign", "check"].iter().any(|kind| word.is_word(kind));
    let has_name = parser.take_word("constraint") && !parser.rest().first().is_some_and(is_kind);
    let constraint = if has_name { parser.take_name() } else { None };
    if parser.take_any(&["foreign", "check", "fulltext", "spatial", "partition"]) {
        return Ok(());
    }
    let primary = parser.take_word("primary");
    if primary || parser.take_any(&["unique", "index", "key"]) {
        parser.take_any(&["index", "key"]);
        parser.skip_if_exists();
        let name = if parser.take_word("using") { None } else { parser.take_name() };
        add_index(table, name.or(constraint), primary, parser.rest());
        return Ok(());
    }
    parser.take_word("column");
    parser.skip_if_exists();
    if parser.rest().first().is_some_and(|word| word.is_symbol('(')) {
        return add_all(table, in_brackets(parser.rest()));
    }
    let text = ColumnText::parse(parser.rest())?;
    // For ADD COLUMN IF NOT EXISTS.
    if table.column(&text.column.name).is_some() {
        return Ok(());
    }
    let id = table.columns.iter().map(|column| column.id).max().unwrap_or(0) + 1;
    // The version counts the IDs, so that a new column never gets that of a dropped one.
    table.version.0 = id.max(table.version.0 + 1);
    insert(table, text, table.version.0, table.columns.len())
}

fn insert(table: &mut Table, text: ColumnText, id: i64, default_place: usize) -> Result<(), String> {
    let ColumnText { column, place, is_primary, is_unique } = text;
    let at = match place {
        Place::Default => default_place,
        Place::First => 0,
        Place::After(name) => position(table, &name)? + 1,
    };
    if is_primary || is_unique {
        push_index(table, None, is_primary, vec![column.name.clone()]);
    }
    table.columns.insert(at, Column { id, ..column });
    Ok(())
}

fn position(table: &Table, name: &str) -> Result<usize, String> {
    let found = table.columns.iter().position(|column| column.name.eq_ignore_ascii_case(name));
    found.ok_or_else(|| format!("table {} has no column {name}", table.name))
}

/// Adds the index whose columns are in the first bracket of `words`. Leaves out an index over an expression.
pub(super) fn add_index(table: &mut Table, name: Option<String>, primary: bool, words: &[Token<'_>]) {
    let start = words.iter().position(|word| word.is_symbol('(')).unwrap_or(words.len());
    let parts = split_at_commas(in_brackets(words.get(start..).unwrap_or_default()));
    if let Some(columns) = parts.iter().map(|part| part.first()?.name()).collect() {
        push_index(table, name, primary, columns);
    }
}

fn push_index(table: &mut Table, name: Option<String>, primary: bool, columns: Vec<String>) {
    let is_free = |name: &String| !table.indexes.iter().any(|index| index.name.eq_ignore_ascii_case(name));
    let first = columns.first().cloned().unwrap_or_default();
    let mut names = [first.clone()].into_iter().chain((2..).map(|number| format!("{first}_{number}")));
    let name = if primary { Some(PRIMARY.to_owned()) } else { name.or_else(|| names.find(is_free)) };
    let Some(name) = name.filter(is_free) else { return };
    table.indexes.push(Index {
        id: 0,
        name,
        columns: columns.into_iter().map(|name| IndexColumn { name, offset: 0, prefix: None }).collect(),
        unique: primary,
        primary,
        public: true,
        invisible: false,
        comment: String::new(),
    });
}

pub(super) fn drop_index(table: &mut Table, name: Option<String>) {
    table.indexes.retain(|index| !name.as_ref().is_some_and(|name| index.name.eq_ignore_ascii_case(name)));
}

/// Applies one change of an ALTER TABLE. Ignores those that concern neither columns nor indexes.
pub(super) fn alter(table: &mut Table, words: &[Token<'_>]) -> Result<(), String> {
    let mut parser = Parser { words, at: 0 };
    let verb = ["add", "drop", "modify", "change", "rename"].into_iter().find(|verb| parser.take_word(verb));
    match verb {
        Some("add") => add(table, parser.rest())?,
        Some("drop") if parser.take_word("primary") => drop_index(table, Some(PRIMARY.to_owned())),
        Some("drop") if parser.take_any(&["index", "key"]) => {
            parser.skip_if_exists();
            drop_index(table, parser.take_name());
        }
        Some("drop") if parser.take_any(&["foreign", "check", "constraint"]) => {}
        Some("drop") => {
            parser.take_word("column");
            parser.skip_if_exists();
            let name = parser.take_name().unwrap_or_default();
            table.columns.retain(|column| !column.name.eq_ignore_ascii_case(&name));
        }
        Some("modify" | "change") => {
            parser.take_word("column");
            parser.skip_if_exists();
            let old_name = if verb == Some("change") { parser.take_name() } else { None };
            let text = ColumnText::parse(parser.rest())?;
            let at = position(table, old_name.as_ref().unwrap_or(&text.column.name))?;
            let old = table.columns.remove(at);
            rename_in_indexes(table, &old.name, &text.column.name);
            insert(table, text, old.id, at)?;
        }
        Some("rename") => {
            let object = ["column", "index", "key"].into_iter().find(|object| parser.take_word(object));
            let (Some(object), Some(from), true, Some(to)) =
                (object, parser.take_name(), parser.take_word("to"), parser.take_name())
            else {
                return Ok(());
            };
            let names: Vec<&mut String> = if object == "column" {
                rename_in_indexes(table, &from, &to);
                table.columns.iter_mut().map(|column| &mut column.name).collect()
            } else {
                table.indexes.iter_mut().map(|index| &mut index.name).collect()
            };
            names
                .into_iter()
                .filter(|name| name.eq_ignore_ascii_case(&from))
                .for_each(|name| name.clone_from(&to));
        }
        _ => {}
    }
    Ok(())
}

fn rename_in_indexes(table: &mut Table, from: &str, to: &str) {
    let parts = table.indexes.iter_mut().flat_map(|index| &mut index.columns);
    parts.filter(|part| part.name.eq_ignore_ascii_case(from)).for_each(|part| to.clone_into(&mut part.name));
}

/// Sets the offsets and the flags of the primary key, and removes dropped columns from the indexes.
pub(super) fn finish(table: &mut Table) {
    let Table { columns, indexes, .. } = table;
    for (offset, column) in columns.iter_mut().enumerate() {
        column.offset = offset;
        column.ty.flag &= !flag::PRI_KEY;
    }
    indexes.retain_mut(|index| {
        index.columns.retain_mut(|part| {
            let found = columns.iter_mut().find(|column| column.name.eq_ignore_ascii_case(&part.name));
            let Some(column) = found else { return false };
            part.offset = column.offset;
            if index.primary {
                column.ty.flag |= flag::PRI_KEY | flag::NOT_NULL;
            }
            true
        });
        !index.columns.is_empty()
    });
}
