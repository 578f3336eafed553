//! Makes the text of a DDL independent of the session that ran it. This qualifies table names,
//! corrects backslashes, and corrects the letter case of table names in views.
//!
//! A job names only the database of the object that it changes, and readers run the text in that
//! database. If the session used another database, an unqualified name would refer to the wrong
//! table.

use std::collections::HashSet;

use super::state::State;
use crate::cursor::Cursor;
use crate::ddl::{
    join_batch, rename_tables, split_batch, stored_query, strings_in, takes_database_from_session,
    with_exact_strings,
};
use crate::names::SqlName as _;
use crate::sql::{Token, TokenKind, backtick, tokens};
use crate::{Ddl, SchemaChange, Table, TableKind, TableRef, comment_tidb_clauses};

/// Makes the text of a DDL independent of its session.
pub(super) fn make_session_independent(ddl: &mut Ddl, state: &State) {
    restore_backslashes(ddl);
    match split_batch(ddl) {
        Some(mut parts) => {
            for part in parts.iter_mut().filter(|part| !part.query.is_empty()) {
                resolve_names(part, state);
            }
            join_batch(ddl, parts);
        }
        None => resolve_names(ddl, state),
    }
}

fn resolve_names(ddl: &mut Ddl, state: &State) {
    if let Some(text) = qualified_text(ddl, state) {
        ddl.query = text;
    }
    if let [SchemaChange::CreateTable(view) | SchemaChange::AlterTable { after: view, .. }] =
        ddl.changes.as_slice()
        && view.table.kind == TableKind::View
    {
        // TiDB resolves table names case-insensitively, but MySQL does not.
        let spelling = |database: &str, table: &str| {
            let mut named = state.tables_named(table);
            match named.find(|found| found.schema.is_same_name(database)) {
                Some(found) => (found.schema.to_string(), found.table.name.clone()),
                None => (database.to_owned(), table.to_owned()),
            }
        };
        ddl.query = rename_tables(&ddl.query, &view.schema, spelling);
    }
}

/// Replaces the binlog's text with the user's text if their string values differ. TiDB generates
/// the binlog's text with the default SQL mode, and does not escape all strings: see
/// `FormatAndAddTiDBSpecificComment` in
/// <https://github.com/pingcap/tidb/blob/v6.5.0/sessionctx/binloginfo/binloginfo.go>.
fn restore_backslashes(ddl: &mut Ddl) {
    if !ddl.user_query.contains('\\') {
        return;
    }
    let exact = with_exact_strings(&ddl.user_query, &ddl.changes);
    let written: HashSet<String> = strings_in(&ddl.query).collect();
    if strings_in(&exact).any(|value| !written.contains(&value)) {
        ddl.query = comment_tidb_clauses(&exact);
    }
}

/// Qualifies the table names that refer to a database other than the DDL's own. Returns `None` if
/// the text needs no change.
fn qualified_text(ddl: &Ddl, state: &State) -> Option<String> {
    let words: Vec<Token<'_>> = tokens(&ddl.query).collect();
    let mut cursor = Cursor::new(&words);
    // The position of each table name in the text, with the table that it refers to.
    let names: Vec<(Cursor<'_>, TableRef)> = match ddl.changes.as_slice() {
        [SchemaChange::ExchangePartition { partitioned, plain }] => {
            let places = std::iter::from_fn(|| cursor.skip_past("table").then_some(cursor));
            places.zip([partitioned.clone(), plain.clone()]).collect()
        }
        [SchemaChange::CreateTable(view) | SchemaChange::AlterTable { after: view, .. }]
            if view.table.kind == TableKind::View =>
        {
            return view_text(ddl, &words, view);
        }
        // CREATE TABLE … LIKE. The session can have been in another database only if the new
        // table's name is qualified.
        [SchemaChange::CreateTable(table)]
            if words.iter().take(7).any(|word| word.is_symbol('.')) =>
        {
            // A later LIKE is an operator in an expression.
            if !cursor.skip_past("like") || cursor.position() > 10 {
                return None;
            }
            let mut templates: Vec<TableRef> =
                state.tables_named(&name_of(cursor.peek()?)?).collect();
            templates.retain(|template| has_same_shape(&template.table, &table.table));
            templates.sort_by_key(|template| (template.schema != table.schema, template.table.id));
            vec![(cursor, templates.into_iter().next()?)]
        }
        _ => return None,
    };
    let mut text = ddl.query.clone();
    for (place, table) in names.into_iter().rev() {
        if !place.is_at_qualifier() && !table.schema.is_same_name(&ddl.schema) {
            text.insert_str(place.peek()?.start, &format!("{}.", backtick(&table.schema)));
        }
    }
    (text != ddl.query).then_some(text)
}

/// Parses an identifier, which may be double-quoted under `ANSI_QUOTES`.
fn name_of(token: &Token<'_>) -> Option<String> {
    let quoted = || Some(token.text.strip_prefix('"')?.strip_suffix('"')?.replace("\"\"", "\""));
    token.name().or_else(quoted)
}

fn has_same_shape(a: &Table, b: &Table) -> bool {
    let columns = |table: &Table| -> Vec<_> {
        let visible = table.columns.iter().filter(|column| column.is_visible());
        visible
            .map(|c| (c.name.clone(), c.ty.clone(), c.default.clone(), c.generated_expr.clone()))
            .collect()
    };
    let indexes = |table: &Table| -> Vec<_> {
        table
            .indexes
            .iter()
            .filter(|index| index.public)
            .map(|i| (i.name.clone(), i.unique))
            .collect()
    };
    columns(a) == columns(b) && indexes(a) == indexes(b) && a.partitioned == b.partitioned
}

/// Replaces the query of a view with the one that TiDB has stored, if the text depends on the
/// session's database, or on how its `sql_mode` interprets `"` and `||`. The stored query depends
/// on neither.
fn view_text(ddl: &Ddl, words: &[Token<'_>], view: &TableRef) -> Option<String> {
    let query = stored_query(&view.table)?;
    let uses_session = takes_database_from_session(words, view);
    let uses_mode =
        words.iter().any(|word| word.kind == TokenKind::Text && word.text.starts_with('"'))
            || Cursor::new(words).has_ahead("| |");
    if !uses_session && !uses_mode {
        return None;
    }
    let head = ddl.query.get(..words.iter().find(|word| word.is_word("view"))?.end())?;
    let columns: Vec<String> =
        view.table.columns.iter().map(|column| backtick(&column.name)).collect();
    Some(format!(
        "{head} {}.{} ({}) AS {query}",
        backtick(&view.schema),
        backtick(&view.table.name),
        columns.join(", ")
    ))
}
