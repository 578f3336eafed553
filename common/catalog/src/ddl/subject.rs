//! Finds the database or the tables that a DDL changes.

use super::kind::{DdlKind, Object, Verb};
use crate::cursor::{Cursor, Name};

/// The objects that a statement changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A database.
    Database {
        /// Its name.
        name: String,
        /// Whether the statement drops it.
        drop: bool,
    },
    /// Tables, views or sequences. Names include the database, if the text or a preceding USE has
    /// it.
    Tables(Vec<Name>),
    /// Other objects, or a statement that is not recognized.
    Other,
}

/// Parses the subject at the start of a statement. Returns `None` if the statement names no
/// database and no table.
pub(super) fn take_subject(cursor: &mut Cursor<'_>) -> Option<Subject> {
    let DdlKind { verb, object, .. } = DdlKind::take(cursor)?;
    let tables = match (verb, object) {
        (Verb::Create | Verb::Alter | Verb::Drop | Verb::Flashback, Object::Database) => {
            let name = take_database(cursor)?;
            return Some(Subject::Database { name, drop: verb == Verb::Drop });
        }
        (Verb::Recover | Verb::Flashback, Object::Table) => take_table_list(cursor),
        (Verb::Recover | Verb::Flashback, _) => return None,
        (_, Object::Index) => vec![take_indexed_table(cursor)?],
        (Verb::Create | Verb::Alter, _) => vec![take_one_table(cursor)?],
        (Verb::Drop | Verb::Truncate, _) => take_table_list(cursor),
        (Verb::Rename, _) => take_tables(cursor, &["to", ","]),
    };
    (!tables.is_empty()).then_some(Subject::Tables(tables))
}

/// Takes `[IF [NOT] EXISTS] database`.
pub(super) fn take_database(cursor: &mut Cursor<'_>) -> Option<String> {
    cursor.skip_if_exists();
    cursor.take_name()
}

/// Takes `[IF [NOT] EXISTS] table`.
pub(super) fn take_one_table(cursor: &mut Cursor<'_>) -> Option<Name> {
    cursor.skip_if_exists();
    cursor.take_table()
}

/// Takes `[IF EXISTS] a, b, c`.
pub(super) fn take_table_list(cursor: &mut Cursor<'_>) -> Vec<Name> {
    cursor.skip_if_exists();
    take_tables(cursor, &[","])
}

/// Takes `index … ON table`, and returns the table.
pub(super) fn take_indexed_table(cursor: &mut Cursor<'_>) -> Option<Name> {
    cursor.skip_past("on");
    take_one_table(cursor)
}

fn take_tables(cursor: &mut Cursor<'_>, separators: &[&str]) -> Vec<Name> {
    let mut tables = Vec::new();
    while let Some(table) = cursor.take_table() {
        tables.push(table);
        if !cursor.take_any(separators) {
            break;
        }
    }
    tables
}
