//! Recognizes the DDLs that delete data. Only the statement text is used, because a pump or a
//! binlog file may have nothing else.

use binlog_catalog::cursor::Cursor;
use binlog_catalog::ddl::{Statement, StatementEffect, Subject, Verb};
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::sql::{Token, tokens};
use binlog_catalog::undo_marks::SCRATCH_PREFIX;

use super::accident::AccidentKind;

/// After these words, a DROP in an ALTER TABLE deletes no data.
const HARMLESS_DROPS: [&str; 8] =
    ["index", "key", "primary", "foreign", "check", "constraint", "default", "stats_extended"];

/// Data that a DDL deletes.
pub(super) struct Loss {
    pub(super) kind: AccidentKind,
    pub(super) database: String,
    /// The table's name, or `*` for the whole database.
    pub(super) table: String,
}

/// Lists the data that a statement deletes. Unqualified names belong to `database`.
pub(super) fn losses(database: &str, query: &str) -> Vec<Loss> {
    let statement = Statement::parse(query);
    let words: Vec<Token<'_>> = tokens(statement.text).collect();
    let cursor = Cursor::new(&words);
    let mut losses = Vec::new();
    for effect in statement.effects() {
        match effect {
            StatementEffect::DropDatabase(name) => {
                losses.push((AccidentKind::Drop, (Some(name), "*".to_owned())))
            }
            StatementEffect::Drop(name) if cursor.is_at_any(&["drop table", "drop tables"]) => {
                losses.push((AccidentKind::Drop, name))
            }
            StatementEffect::Truncate(name) => losses.push((AccidentKind::Truncate, name)),
            _ => {}
        }
    }
    if let Subject::Tables(names) = &statement.subject
        && Verb::of(statement.text) == Some(Verb::Alter)
        && let Some(kind) = first_loss_in_alter(cursor)
        && let Some(name) = names.first()
    {
        losses.push((kind, name.clone()));
    }
    losses
        .into_iter()
        .map(|(kind, (named, table))| Loss {
            kind,
            database: named.unwrap_or_else(|| database.to_owned()),
            table,
        })
        .collect()
}

/// `DROP TABLE a, b` creates one job per table, and each job has the full text. This keeps only the
/// job's own `tables`, if the text names them.
pub(super) fn losses_of_job(database: &str, query: &str, tables: &[QualifiedName]) -> Vec<Loss> {
    let mut losses = losses(database, query);
    let is_own = |loss: &Loss| {
        tables.iter().any(|own| {
            own.database.is_same_name(&loss.database) && own.table.is_same_name(&loss.table)
        })
    };
    if losses.iter().any(is_own) {
        losses.retain(is_own);
    }
    losses
}

/// Finds the first clause of an ALTER TABLE that deletes data.
fn first_loss_in_alter(mut cursor: Cursor<'_>) -> Option<AccidentKind> {
    while let Some(word) = cursor.take_token() {
        let partition_follows = cursor.is_at_any(&["partition", "first partition"]);
        if word.is_word("truncate") && partition_follows {
            return Some(AccidentKind::Truncate);
        }
        if word.is_word("drop") && partition_follows {
            return Some(AccidentKind::DropPartition);
        }
        let mut clause = cursor;
        let is_own = clause.take("column")
            && clause.take_column().is_some_and(|name| name.starts_with(SCRATCH_PREFIX));
        if word.is_word("drop") && !cursor.is_at_any(&HARMLESS_DROPS) && !is_own {
            return Some(AccidentKind::DropColumn);
        }
    }
    None
}
