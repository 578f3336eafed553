//! Finds the dependencies of views, and sorts views topologically for creation.

use std::collections::HashMap;

use serde_json::Value as Json;

use super::query_names::QueryNames;
use crate::names::SqlName as _;
use crate::sql::{Token, tokens};
use crate::{Table, TableKind, TableRef};

/// The query that TiDB has stored for a view. It depends neither on a session's database nor on its
/// SQL mode.
pub(crate) fn stored_query(view: &Table) -> Option<String> {
    let json: Json = serde_json::from_slice(&view.json).ok()?;
    Some(json.get("view")?.get("view_select")?.as_str()?.to_owned())
}

fn key(database: &str, table: &str) -> (String, String) {
    (database.folded(), table.folded())
}

/// Lists each reference of a query to a table or view, in lower case. Duplicates are kept.
fn sources_in(words: &[Token<'_>], default_database: &str) -> Vec<(String, String)> {
    let sources = QueryNames::of(words).sources;
    sources
        .iter()
        .map(|source| key(source.database.as_deref().unwrap_or(default_database), &source.table))
        .collect()
}

fn sources_of(view: &TableRef) -> Vec<(String, String)> {
    let query = stored_query(&view.table).unwrap_or_default();
    sources_in(&tokens(&query).collect::<Vec<_>>(), &view.schema)
}

/// Whether an unqualified table in the CREATE VIEW `words` lies outside the view's database. TiDB
/// then resolved the name in the session's database.
pub(crate) fn takes_database_from_session(words: &[Token<'_>], view: &TableRef) -> bool {
    let written = sources_in(words, &view.schema);
    let stored = sources_of(view);
    let count = |sources: &[(String, String)], name: &(String, String)| {
        sources.iter().filter(|other| *other == name).count()
    };
    let is_elsewhere = |(_, table): &(String, String)| {
        stored.iter().any(|(database, other)| other == table && *database != view.schema.folded())
    };
    written.iter().any(|name| count(&stored, name) < count(&written, name) && is_elsewhere(name))
}

/// Sorts objects for creation: sequences, then tables, then views. Each view comes after the views
/// that it reads.
pub fn creation_order<'a>(objects: &[&'a TableRef]) -> Vec<&'a TableRef> {
    let of_kind =
        |kind: TableKind| objects.iter().copied().filter(move |object| object.table.kind == kind);
    let mut ordered: Vec<&TableRef> =
        of_kind(TableKind::Sequence).chain(of_kind(TableKind::Table)).collect();
    let key_of = |view: &TableRef| key(&view.schema, &view.table.name);
    let mut unvisited: HashMap<_, &TableRef> =
        of_kind(TableKind::View).map(|view| (key_of(view), view)).collect();
    for first in of_kind(TableKind::View) {
        let Some(root) = unvisited.remove(&key_of(first)) else { continue };
        // The stack of a depth-first search. Each entry is a view, with its sources that are not
        // visited yet.
        let mut stack = vec![(root, sources_of(root))];
        while let Some((view, sources)) = stack.last_mut() {
            match sources.pop() {
                Some(source) => {
                    if let Some(next) = unvisited.remove(&source) {
                        stack.push((next, sources_of(next)));
                    }
                }
                None => {
                    ordered.push(*view);
                    stack.pop();
                }
            }
        }
    }
    ordered
}
