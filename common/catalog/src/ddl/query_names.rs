//! Finds the tables, aliases and column qualifiers in the query of a view, and rewrites them.
//!
//! TiDB resolves tables and aliases case-insensitively, and accepts a database qualifier on an
//! alias, whereas MySQL does neither. In addition, a route must rename a table, but not an alias
//! with the same name.
//!
//! Column qualifiers therefore keep the old name, and a renamed table gets that name as an alias:
//! `SELECT t.a FROM t` becomes `SELECT t.a FROM u AS t`. This preserves the meaning of each name in
//! every subquery.

use std::collections::HashMap;
use std::ops::Range;

use crate::cursor::Cursor;
use crate::names::SqlName as _;
use crate::sql::{Token, backtick};

/// The words that end the FROM clause of a query.
const AFTER_FROM: [&str; 11] = [
    "where",
    "group",
    "having",
    "window",
    "order",
    "limit",
    "union",
    "except",
    "intersect",
    "select",
    "with",
];
/// Other keywords that can follow a table, and must not be mistaken for its alias.
const AFTER_TABLE: [&str; 17] = [
    "on",
    "using",
    "join",
    "straight_join",
    "left",
    "right",
    "inner",
    "cross",
    "natural",
    "full",
    "use",
    "force",
    "ignore",
    "for",
    "lock",
    "into",
    "tablesample",
];

/// A replacement in the text.
#[derive(Debug)]
pub(super) struct Edit {
    pub(super) bytes: Range<usize>,
    pub(super) text: String,
    /// Whether the edit is required. If not, all servers read the text the same way without it.
    pub(super) is_needed: bool,
}

/// A table or view after FROM or JOIN.
#[derive(Debug)]
pub(super) struct Source {
    bytes: Range<usize>,
    pub(super) database: Option<String>,
    pub(super) table: String,
    /// The byte offset at which an alias can be inserted. `None` if the table already has an alias.
    alias_offset: Option<usize>,
}

/// An alias, or the name of a common table expression.
#[derive(Debug)]
struct LocalName {
    bytes: Range<usize>,
    name: String,
}

/// The qualifier of a column: `name.` or `database.name.`.
#[derive(Debug)]
struct Qualifier {
    bytes: Range<usize>,
    database: Option<String>,
    name: String,
}

/// A common table expression.
struct CommonTable {
    name: LocalName,
    /// The range of tokens in which the expression shadows a table of the same name.
    scope: Range<usize>,
}

/// The clause that the parser is in, at one nesting level.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clause {
    /// An expression, not a query. Here FROM names no table, as in `EXTRACT(DAY FROM d)`.
    Expression,
    From,
    Other,
}

/// An open parenthesis.
struct Bracket {
    outer: Clause,
    /// Whether the parenthesis takes the place of a table, so that an alias may follow it.
    is_table: bool,
}

#[derive(Debug, Default)]
pub(super) struct QueryNames {
    pub(super) sources: Vec<Source>,
    local_names: Vec<LocalName>,
    qualifiers: Vec<Qualifier>,
}

fn is_any(word: &Token<'_>, keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| word.is_word(keyword))
}

impl QueryNames {
    pub(super) fn of(words: &[Token<'_>]) -> Self {
        let common_tables = common_tables(words);
        let mut names = QueryNames::default();
        let mut cursor = Cursor::new(words);
        let mut brackets = Vec::new();
        let mut clause = Clause::Expression;
        let mut table_follows = false;
        while let Some(word) = cursor.peek() {
            let is_name =
                word.name().is_some() && !is_any(word, &["select", "with", "dual", "lateral"]);
            if is_name && table_follows {
                names.take_source(&mut cursor, &common_tables);
                table_follows = false;
                continue;
            }
            if is_name && names.take_qualifier(&mut cursor) {
                continue;
            }
            cursor.skip(1);
            if word.is_symbol('(') {
                brackets.push(Bracket { outer: clause, is_table: table_follows });
                clause = if table_follows { Clause::From } else { Clause::Expression };
                continue;
            }
            if word.is_symbol(')') {
                let bracket =
                    brackets.pop().unwrap_or(Bracket { outer: Clause::Other, is_table: false });
                clause = bracket.outer;
                if bracket.is_table {
                    names.take_alias(&mut cursor);
                }
            } else if is_any(word, &AFTER_FROM) {
                clause = Clause::Other;
            } else if clause == Clause::Other && word.is_word("from") {
                clause = Clause::From;
            }
            table_follows = clause == Clause::From
                && (word.is_symbol(',')
                    || is_any(word, &["from", "join", "straight_join", "lateral"]));
        }
        names.local_names.extend(common_tables.into_iter().map(|common| common.name));
        names
    }

    /// Reads `[database.]table [PARTITION (…)] [[AS] alias]`.
    fn take_source(&mut self, cursor: &mut Cursor<'_>, common_tables: &[CommonTable]) {
        let first = cursor.position();
        let name = cursor.take_table();
        let bytes = cursor.bytes_since(first);
        let Some((database, table)) = name else { return };
        if cursor.take("partition") {
            cursor.take_brackets();
        }
        let end = cursor.bytes_since(first).end;
        let has_alias = self.take_alias(cursor);
        let shadows_table = |common: &CommonTable| {
            common.scope.contains(&first) && common.name.name.is_same_name(&table)
        };
        if database.is_none() && common_tables.iter().any(shadows_table) {
            self.local_names.push(LocalName { bytes, name: table });
        } else {
            self.sources.push(Source {
                bytes,
                database,
                table,
                alias_offset: (!has_alias).then_some(end),
            });
        }
    }

    /// Reads `[AS] alias`, and returns whether there was an alias.
    fn take_alias(&mut self, cursor: &mut Cursor<'_>) -> bool {
        cursor.take("as");
        let next =
            cursor.peek().filter(|word| !is_any(word, &AFTER_FROM) && !is_any(word, &AFTER_TABLE));
        let Some((word, name)) = next.and_then(|word| Some((word, word.name()?))) else {
            return false;
        };
        self.local_names.push(LocalName { bytes: word.start..word.end(), name });
        cursor.skip(1);
        true
    }

    /// Reads `[database.]name.column`. Returns false, and reads nothing, if something else comes
    /// next.
    fn take_qualifier(&mut self, cursor: &mut Cursor<'_>) -> bool {
        let (database, name, length) = match cursor.rest() {
            [database, dot, name, second, ..] if dot.is_symbol('.') && second.is_symbol('.') => {
                (database.name(), name, 3)
            }
            [name, dot, ..] if dot.is_symbol('.') => (None, name, 1),
            _ => return false,
        };
        let first = cursor.position();
        cursor.skip(length);
        let bytes = cursor.bytes_since(first);
        self.qualifiers.extend(name.name().map(|name| Qualifier { bytes, database, name }));
        // The column may have the name of a keyword.
        cursor.skip(2);
        true
    }

    /// Returns the edits that give the tables their new names. Unqualified tables belong to
    /// `database`.
    pub(super) fn edits(
        &self,
        database: &str,
        new_name: impl Fn(&str, &str) -> (String, String),
    ) -> Vec<Edit> {
        // MySQL compares aliases case-sensitively, so choose one spelling for each name that can
        // qualify a column.
        let mut spellings: HashMap<String, &str> = HashMap::new();
        let unaliased = || self.sources.iter().filter(|source| source.alias_offset.is_some());
        for name in self
            .local_names
            .iter()
            .map(|local| &local.name)
            .chain(unaliased().map(|source| &source.table))
        {
            spellings.entry(name.folded()).or_insert(name);
        }
        let spelling = |name: &str| spellings.get(&name.folded()).copied();
        let database_of =
            |source: &Source| source.database.clone().unwrap_or_else(|| database.to_owned());
        let tables_named = |name: &str| {
            unaliased().filter(|source| source.table.is_same_name(name)).collect::<Vec<_>>()
        };
        // Tables with the same name in different databases cannot share an alias. Their columns
        // must stay qualified with the database.
        let needs_database = |name: &str| {
            let tables = tables_named(name);
            tables.windows(2).any(|pair| !database_of(pair[0]).is_same_name(&database_of(pair[1])))
                && self.qualifiers.iter().any(|qualifier| {
                    qualifier.database.is_some() && qualifier.name.is_same_name(name)
                })
        };

        let mut edits = Vec::new();
        for source in &self.sources {
            let old_database = database_of(source);
            let (new_database, new_table) = new_name(&old_database, &source.table);
            let is_needed = new_database != old_database || new_table != source.table;
            edits.push(Edit {
                bytes: source.bytes.clone(),
                text: full_name(&new_database, &new_table),
                is_needed,
            });
            let is_used =
                self.qualifiers.iter().any(|qualifier| qualifier.name.is_same_name(&source.table));
            if let Some((place, alias)) = source.alias_offset.zip(spelling(&source.table))
                && is_used
                && alias != new_table
                && !needs_database(&source.table)
            {
                edits.push(Edit {
                    bytes: place..place,
                    text: format!(" AS {}", backtick(alias)),
                    is_needed: true,
                });
            }
        }
        for LocalName { bytes, name } in &self.local_names {
            if let Some(spelling) = spelling(name).filter(|spelling| spelling != name) {
                edits.push(Edit {
                    bytes: bytes.clone(),
                    text: backtick(spelling),
                    is_needed: true,
                });
            }
        }
        for Qualifier { bytes, database, name } in &self.qualifiers {
            // A number such as 1.5 looks like a column, too.
            let Some(spelling) = spelling(name) else { continue };
            let bytes = bytes.clone();
            edits.push(match database {
                Some(database) if needs_database(name) => {
                    let (new_database, new_table) = new_name(database, name);
                    let is_needed = new_database != *database || new_table != *name;
                    Edit { bytes, text: full_name(&new_database, &new_table), is_needed }
                }
                Some(database) => {
                    let is_alias =
                        self.local_names.iter().any(|local| local.name.is_same_name(name));
                    let is_exact =
                        tables_named(name).iter().all(|source| database_of(source) == *database);
                    Edit {
                        bytes,
                        text: backtick(spelling),
                        is_needed: is_alias || !is_exact || spelling != name,
                    }
                }
                None => Edit { bytes, text: backtick(spelling), is_needed: spelling != name },
            });
        }
        edits
    }
}

pub(super) fn full_name(database: &str, table: &str) -> String {
    format!("{}.{}", backtick(database), backtick(table))
}

/// Finds each `WITH [RECURSIVE] name [(columns)] AS (…), …`.
fn common_tables(words: &[Token<'_>]) -> Vec<CommonTable> {
    let mut found = Vec::new();
    let mut search = Cursor::new(words);
    while search.skip_past("with") {
        let mut cursor = search;
        let end = cursor.position() + cursor.rest_in_brackets().len();
        let is_recursive = cursor.take("recursive");
        loop {
            let first = cursor.position();
            let Some(name) = cursor.take_name() else { break };
            let name = LocalName { bytes: cursor.bytes_since(first), name };
            cursor.take_brackets();
            if !cursor.take("as") || cursor.take_brackets().is_none() {
                break;
            }
            let start = if is_recursive { first } else { cursor.position() };
            found.push(CommonTable { name, scope: start..end });
            if !cursor.take(",") {
                break;
            }
        }
    }
    found
}
