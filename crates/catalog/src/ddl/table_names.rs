//! Renames tables, views and sequences in the text of a DDL.

use super::parser::Parser;
use crate::sql::{Token, backtick, tokens};

/// The words that end the FROM clause of a query.
const AFTER_FROM: [&str; 10] =
    ["where", "group", "having", "window", "order", "limit", "union", "except", "intersect", "select"];

/// A table's name in the text.
struct Mention {
    bytes: std::ops::Range<usize>,
    database: Option<String>,
    table: String,
    role: Role,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Table,
    /// The grammar allows no database here.
    BareTable,
    /// It stands in front of a column, and may be an alias.
    Qualifier,
}

/// Replaces the names of tables. Those without a database belong to `database`. `new_name` gets each database and
/// table. If it changes any, all names get their database.
pub fn rename_tables(
    text: &str,
    database: &str,
    new_name: impl Fn(&str, &str) -> (String, String),
) -> String {
    let words: Vec<Token<'_>> = tokens(text).collect();
    let mentions: Vec<Mention> = words.split(|word| word.is_symbol(';')).flat_map(mentions).collect();
    let (mut out, mut copied, mut has_changed) = (String::new(), 0, false);
    for mention in &mentions {
        let is_its_table =
            |other: &&Mention| other.role == Role::Table && other.table.eq_ignore_ascii_case(&mention.table);
        let named = match mention.role {
            Role::Qualifier => mentions.iter().find(is_its_table),
            Role::Table | Role::BareTable => Some(mention),
        };
        let Some(named) = named else { continue };
        let old_database = named.database.as_deref().unwrap_or(database);
        let (new_database, new_table) = new_name(old_database, &named.table);
        has_changed |= new_database != old_database || new_table != named.table;
        out.push_str(text.get(copied..mention.bytes.start).unwrap_or_default());
        if mention.role == Role::Table {
            out.push_str(&(backtick(&new_database) + "."));
        }
        out.push_str(&backtick(&new_table));
        copied = mention.bytes.end;
    }
    if has_changed { out + text.get(copied..).unwrap_or_default() } else { text.to_owned() }
}

/// Finds the tables in one statement, in order.
fn mentions(words: &[Token<'_>]) -> Vec<Mention> {
    let mut parser = Parser { words, at: 1 };
    let is_verb = |verb: &str| words.first().is_some_and(|word| word.is_word(verb));
    let kind = if is_verb("truncate") || is_verb("rename") {
        parser.take_any(&["table", "tables"]);
        Some("table")
    } else {
        parser.take_object_kind()
    };
    match kind {
        None | Some("database") => return Vec::new(),
        Some("index") => parser.at += parser.rest().iter().take_while(|word| !word.is_word("on")).count() + 1,
        // RECOVER TABLE BY JOB.
        Some(_) if parser.take_word("by") => return Vec::new(),
        Some(_) => parser.skip_if_exists(),
    }
    let mut found = Vec::from_iter(take_mention(&mut parser, Role::Table));
    if is_verb("drop") || is_verb("rename") || is_verb("flashback") {
        let role = if is_verb("flashback") { Role::BareTable } else { Role::Table };
        while parser.take_mark(',') || parser.take_word("to") {
            found.extend(take_mention(&mut parser, role));
        }
    } else if kind == Some("view") {
        found.extend(in_query(parser));
    } else {
        found.extend(in_definition(parser));
    }
    found
}

fn take_mention(parser: &mut Parser<'_>, role: Role) -> Option<Mention> {
    let start = parser.rest().first()?.start;
    let (database, table) = parser.table()?;
    Some(Mention { bytes: start..parser.words.get(parser.at - 1)?.end(), database, table, role })
}

/// Finds the other tables in a CREATE TABLE or ALTER TABLE.
fn in_definition(mut parser: Parser<'_>) -> Vec<Mention> {
    let mut found = Vec::new();
    parser.take_mark('(');
    let mut table_follows = parser.take_word("like");
    while let Some(word) = parser.rest().first() {
        if std::mem::take(&mut table_follows) {
            found.extend(take_mention(&mut parser, Role::Table));
            continue;
        }
        parser.at += 1;
        table_follows = match word.text.to_ascii_lowercase().as_str() {
            "references" => true,
            "with" => parser.take_word("table"),
            "nextval" => parser.take_mark('('),
            "value" => parser.take_word("for"),
            "rename" => parser.take_any(&["to", "as"]) || !parser.take_any(&["column", "index", "key"]),
            _ => false,
        };
    }
    found
}

/// Where a pair of brackets is in its query.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clause {
    /// The brackets have no query. FROM names no table in `EXTRACT(DAY FROM d)`.
    Expression,
    From,
    Other,
}

/// Finds the tables in the query of a view.
fn in_query(mut parser: Parser<'_>) -> Vec<Mention> {
    let (mut found, mut outer, mut clause, mut table_follows) =
        (Vec::new(), Vec::new(), Clause::Expression, false);
    let own_names = common_table_names(parser.rest());
    while let Some(word) = parser.rest().first() {
        let is_dot = |at: usize| parser.rest().get(at).is_some_and(|word| word.is_symbol('.'));
        let is_any = |keywords: &[&str]| keywords.iter().any(|keyword| word.is_word(keyword));
        if let Some(table) = word.name().filter(|_| !is_any(&["select", "with", "dual", "lateral"])) {
            let is_table = table_follows && (is_dot(1) || !own_names.contains(&table.to_lowercase()));
            if is_table || is_dot(1) && is_dot(3) {
                found.extend(take_mention(&mut parser, Role::Table));
                table_follows = false;
                continue;
            } else if is_dot(1) {
                found.push(Mention {
                    bytes: word.start..word.end(),
                    database: None,
                    table,
                    role: Role::Qualifier,
                });
            }
        }
        parser.at += 1;
        if word.is_symbol('(') {
            outer.push(clause);
            clause = if table_follows { Clause::From } else { Clause::Expression };
            continue;
        }
        clause = match clause {
            _ if word.is_symbol(')') => outer.pop().unwrap_or(Clause::Other),
            _ if is_any(&AFTER_FROM) || word.is_word("with") => Clause::Other,
            Clause::Other if word.is_word("from") => Clause::From,
            clause => clause,
        };
        table_follows =
            clause == Clause::From && (word.is_symbol(',') || is_any(&["from", "join", "straight_join"]));
    }
    found
}

/// The names that `WITH name [(columns)] AS (…)` defines, in lower case.
fn common_table_names(words: &[Token<'_>]) -> Vec<String> {
    let name_at = |at| {
        let mut parser = Parser { words, at };
        let name = parser.take_name()?;
        parser.take_brackets();
        (parser.take_word("as") && parser.take_mark('(')).then(|| name.to_lowercase())
    };
    (0..words.len()).filter_map(name_at).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_tables_change() {
        let new_name = |database: &str, table: &str| match (database, table) {
            ("s", "t") => ("D".to_owned(), "T".to_owned()),
            _ => (database.to_owned(), table.to_owned()),
        };
        for (text, expected) in [
            (
                "CREATE TABLE IF NOT EXISTS t (t INT COMMENT 's.t')",
                "CREATE TABLE IF NOT EXISTS D.T (t INT COMMENT 's.t')",
            ),
            ("CREATE TABLE u (LIKE `s`.`t`)", "CREATE TABLE s.u (LIKE D.T)"),
            ("CREATE TABLE u (t TEXT, CHECK (t LIKE t))", "CREATE TABLE u (t TEXT, CHECK (t LIKE t))"),
            (
                "CREATE TABLE o.t (a INT); CREATE TABLE t (a INT)",
                "CREATE TABLE o.t (a INT); CREATE TABLE D.T (a INT)",
            ),
            (
                "ALTER TABLE u ADD FOREIGN KEY (t) REFERENCES t (t)",
                "ALTER TABLE s.u ADD FOREIGN KEY (t) REFERENCES D.T (t)",
            ),
            ("ALTER TABLE t RENAME COLUMN u TO t", "ALTER TABLE D.T RENAME COLUMN u TO t"),
            ("ALTER TABLE u RENAME t", "ALTER TABLE s.u RENAME D.T"),
            (
                "ALTER TABLE u EXCHANGE PARTITION t WITH TABLE t",
                "ALTER TABLE s.u EXCHANGE PARTITION t WITH TABLE D.T",
            ),
            (
                "ALTER TABLE u ADD a INT DEFAULT NEXT VALUE FOR t",
                "ALTER TABLE s.u ADD a INT DEFAULT NEXT VALUE FOR D.T",
            ),
            ("CREATE UNIQUE INDEX t ON t (t)", "CREATE UNIQUE INDEX t ON D.T (t)"),
            ("RENAME TABLE t TO u, v TO t", "RENAME TABLE D.T TO s.u, s.v TO D.T"),
            ("DROP TABLE IF EXISTS u, t", "DROP TABLE IF EXISTS s.u, D.T"),
            ("TRUNCATE t", "TRUNCATE D.T"),
            ("FLASHBACK TABLE t TO u", "FLASHBACK TABLE D.T TO u"),
            (
                "CREATE VIEW v AS SELECT t.a, s.t.b, s.t, EXTRACT(DAY FROM t) FROM (u s JOIN w), t ORDER BY a, t",
                "CREATE VIEW s.v AS SELECT T.a, D.T.b, s.t, EXTRACT(DAY FROM t) FROM (s.u s JOIN s.w), D.T ORDER BY a, t",
            ),
            (
                "CREATE VIEW v AS WITH c (a) AS (SELECT 1.5 FROM t) SELECT c.a FROM c, (SELECT 1, t FROM t) x",
                "CREATE VIEW s.v AS WITH c (a) AS (SELECT 1.5 FROM D.T) SELECT c.a FROM c, (SELECT 1, t FROM D.T) x",
            ),
        ] {
            assert_eq!(rename_tables(text, "s", new_name).replace('`', ""), expected);
        }
    }
}
