//! Infers the SQL modes under which the upstream parsed a DDL. Binlogs do not record them, but the
//! resulting table definition reveals them.
//!
//! This is a heuristic, so the sink compares the downstream result with the upstream definition.
//! Backslashes need no mode: see [`binlog_catalog::ddl::with_exact_strings`].

use binlog_catalog::cursor::Cursor;
use binlog_catalog::ddl::strings_in;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, tokens};
use binlog_catalog::{Column, Ddl, SchemaChange, tp};

/// Returns the modes that change how a text is parsed:
/// <https://docs.pingcap.com/tidb/stable/sql-mode/>.
pub(super) fn of(ddl: &Ddl) -> Vec<&'static str> {
    let words: Vec<Token<'_>> = tokens(&ddl.query).collect();
    let count = |word: &str| words.iter().filter(|token| token.is_word(word)).count();
    let columns: Vec<&Column> = ddl.changes.iter().flat_map(defined_columns).collect();
    let texts = texts_of(ddl, &columns);

    let concats = columns
        .iter()
        .flat_map(|c| tokens(&c.generated_expr))
        .filter(|t| t.is_word("concat"))
        .count();
    let has_pipes = Cursor::new(&words).has_ahead("| |");
    let floats = columns.iter().filter(|column| column.ty.tp == tp::FLOAT).count();
    [
        ("ANSI_QUOTES", quotes_names(ddl, &words, &texts)),
        ("PIPES_AS_CONCAT", has_pipes && concats > count("concat")),
        ("REAL_AS_FLOAT", count("real") > 0 && floats > count("float")),
    ]
    .into_iter()
    .filter_map(|(mode, is_on)| is_on.then_some(mode))
    .collect()
}

/// The columns that a change creates or redefines.
pub(crate) fn defined_columns(change: &SchemaChange) -> Vec<&Column> {
    let (before, after) = match change {
        SchemaChange::CreateTable(table) => (None, table),
        SchemaChange::AlterTable { before, after } => (Some(before), after),
        _ => return Vec::new(),
    };
    let is_old = |new: &Column| {
        let mut old = before.iter().flat_map(|table| &table.table.columns);
        old.any(|old| *old == Column { offset: old.offset, ..new.clone() })
    };
    after.table.columns.iter().filter(|column| column.public && !is_old(column)).collect()
}

/// The strings in the definitions that the DDL has made.
fn texts_of(ddl: &Ddl, columns: &[&Column]) -> Vec<String> {
    let mut texts = Vec::new();
    for table in ddl.changes.iter().flat_map(SchemaChange::tables) {
        texts.push(table.table.comment.clone());
        texts.extend(table.table.indexes.iter().map(|index| index.comment.clone()));
    }
    for column in columns {
        texts.extend(
            column.default.as_deref().map(|default| String::from_utf8_lossy(default).into_owned()),
        );
        texts.extend(column.ty.elems.iter().chain([&column.comment]).cloned());
        texts.extend(strings_in(&column.generated_expr));
    }
    texts
}

/// Whether the DDL quotes an identifier with double quotes. `texts` are the strings in the
/// resulting definitions.
fn quotes_names(ddl: &Ddl, words: &[Token<'_>], texts: &[String]) -> bool {
    let mut names = vec![ddl.schema.folded()];
    for table in ddl.changes.iter().flat_map(SchemaChange::tables) {
        let columns = &table.table.columns;
        let indexes = &table.table.indexes;
        let parts = columns.iter().map(|c| &c.name).chain(indexes.iter().map(|i| &i.name));
        names.extend(parts.chain([&table.table.name]).map(|name| name.folded()));
        names.push(table.schema.folded());
    }
    // Only an identifier can follow these keywords.
    let needs_name = |word: &Token<'_>| {
        ["table", "column", "partition", "constraint", "index", "key"]
            .iter()
            .any(|w| word.is_word(w))
    };
    words.windows(2).any(|pair| {
        let Some(quoted) = pair[1].text.strip_prefix('"').and_then(|text| text.strip_suffix('"'))
        else {
            return false;
        };
        let quoted = quoted.replace("\"\"", "\"");
        needs_name(&pair[0]) || names.contains(&quoted.folded()) && !texts.contains(&quoted)
    })
}
