//! Recognises the DDLs that delete data, by their text. A pump and binlog files have no more than that.

use super::accident::AccidentKind;
use crate::ddl::{Statement, StatementEffect, Subject};
use crate::sql::{Token, tokens};

/// After these words, a DROP in an ALTER TABLE deletes no data.
const HARMLESS_DROPS: [&str; 8] =
    ["index", "key", "primary", "foreign", "check", "constraint", "default", "stats_extended"];

/// Returns what a statement does, with the database and the table. `database` is the default one.
pub(super) fn losses(database: &str, query: &str) -> Vec<(AccidentKind, String, String)> {
    let statement = Statement::parse(query);
    let words: Vec<Token<'_>> = tokens(statement.text).collect();
    let is = |index: usize, wanted: &[&str]| {
        words.get(index).is_some_and(|word| wanted.iter().any(|wanted| word.is_word(wanted)))
    };
    let mut losses = Vec::new();
    for effect in statement.effects() {
        match effect {
            StatementEffect::DropDatabase(name) => {
                losses.push((AccidentKind::Drop, (Some(name), "*".to_owned())))
            }
            StatementEffect::Drop(name) if is(1, &["table", "tables"]) => {
                losses.push((AccidentKind::Drop, name))
            }
            StatementEffect::Truncate(name) => losses.push((AccidentKind::Truncate, name)),
            _ => {}
        }
    }
    if let Subject::Tables(names) = &statement.subject
        && is(0, &["alter"])
    {
        let kind = (0..words.len()).find_map(|index| {
            let has_partition =
                is(index + 1, &["partition"]) || is(index + 1, &["first"]) && is(index + 2, &["partition"]);
            match is(index, &["drop"]) {
                true if has_partition => Some(AccidentKind::DropPartition),
                true => (!is(index + 1, &HARMLESS_DROPS)).then_some(AccidentKind::DropColumn),
                false => (has_partition && is(index, &["truncate"])).then_some(AccidentKind::Truncate),
            }
        });
        losses.extend(kind.zip(names.first().cloned()));
    }
    losses
        .into_iter()
        .map(|(kind, (named, table))| (kind, named.unwrap_or_else(|| database.to_owned()), table))
        .collect()
}
