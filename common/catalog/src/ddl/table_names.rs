//! Renames tables, views and sequences in the text of a DDL.

use super::kind::{Object, Verb};
use super::query_names::{Edit, QueryNames, full_name};
use crate::cursor::Cursor;
use crate::names::SqlName as _;
use crate::sql::{Token, backtick, tokens};

/// An occurrence of a table name in the statement.
struct Mention {
    bytes: std::ops::Range<usize>,
    database: Option<String>,
    table: String,
    role: Role,
}

#[derive(Clone)]
enum Role {
    Table,
    /// The grammar allows no database here.
    BareTable,
    /// The name qualifies this column of the statement's own table. `bytes` includes the column.
    Column(String),
}

/// Replaces each table name with `new_name(database, table)`. Unqualified names belong to
/// `database`. If any name changes, all names are written with their database.
///
/// Also corrects the column qualifiers in a view's query that only TiDB would resolve. Removes the
/// qualifiers in the definition of a table, which MySQL 8 refuses.
pub fn rename_tables(
    text: &str,
    database: &str,
    new_name: impl Fn(&str, &str) -> (String, String),
) -> String {
    let words: Vec<Token<'_>> = tokens(text).collect();
    let mut edits = Vec::new();
    for statement in words.split(|word| word.is_symbol(';')) {
        let (mentions, query) = mentions(statement);
        for Mention { bytes, database: own_database, table, role } in mentions {
            let old_database = own_database.as_deref().unwrap_or(database);
            let (new_database, new_table) = new_name(old_database, &table);
            let is_needed = new_database != old_database
                || new_table != table
                || matches!(role, Role::Column(_));
            let text = match role {
                Role::Table => full_name(&new_database, &new_table),
                Role::BareTable => backtick(&new_table),
                Role::Column(name) => backtick(&name),
            };
            edits.push(Edit { bytes, text, is_needed });
        }
        edits.extend(QueryNames::of(query).edits(database, &new_name));
    }
    if !edits.iter().any(|edit| edit.is_needed) {
        return text.to_owned();
    }
    edits.sort_by_key(|edit| (edit.bytes.start, edit.bytes.end));
    let mut renamed = String::with_capacity(text.len());
    let mut copied = 0;
    for edit in edits {
        renamed.push_str(text.get(copied..edit.bytes.start).unwrap_or_default());
        renamed.push_str(&edit.text);
        copied = edit.bytes.end;
    }
    renamed + text.get(copied..).unwrap_or_default()
}

/// Finds the tables in one statement, in order. The query of a view is not searched: its tokens are
/// returned as the second value.
fn mentions<'a>(words: &'a [Token<'a>]) -> (Vec<Mention>, &'a [Token<'a>]) {
    let mut cursor = Cursor::new(words);
    let verb = Verb::take(&mut cursor);
    if verb.is_none() {
        // Other statements name tables, too, such as ADMIN REPAIR TABLE.
        cursor.skip(1);
    }
    let object = if verb == Some(Verb::Truncate) {
        cursor.take("table");
        Some(Object::Table)
    } else {
        Object::take_after_modifiers(&mut cursor)
    };
    match object {
        None | Some(Object::Database) => return (Vec::new(), &[]),
        Some(Object::Index) => {
            cursor.skip_past("on");
        }
        // RECOVER TABLE BY JOB.
        Some(_) if cursor.take("by") => return (Vec::new(), &[]),
        Some(_) => cursor.skip_if_exists(),
    }
    let mut found = Vec::from_iter(take_mention(&mut cursor, Role::Table));
    if matches!(verb, Some(Verb::Drop | Verb::Rename | Verb::Flashback)) {
        let role = if verb == Some(Verb::Flashback) { Role::BareTable } else { Role::Table };
        while cursor.take_any(&[",", "to"]) {
            found.extend(take_mention(&mut cursor, role.clone()));
        }
    } else if object == Some(Object::View) {
        return (found, cursor.rest());
    } else if let Some(own) = found.first() {
        found.extend(in_definition(cursor, &own.table));
    }
    (found, &[])
}

fn take_mention(cursor: &mut Cursor<'_>, role: Role) -> Option<Mention> {
    let first = cursor.position();
    let (database, table) = cursor.take_table()?;
    Some(Mention { bytes: cursor.bytes_since(first), database, table, role })
}

/// Takes `[DATABASE.]TABLE.COLUMN`, if the table is `own_table`.
fn take_qualified_column(cursor: &mut Cursor<'_>, own_table: &str) -> Option<Mention> {
    let mut ahead = *cursor;
    let mut names = Vec::new();
    while ahead.is_at_qualifier() {
        names.push(ahead.take_name()?);
        ahead.skip(1);
    }
    // In a table named `1`, the number 1.5 is not a column reference.
    let is_number = cursor.peek()?.text.bytes().all(|byte| byte.is_ascii_digit());
    let table = names.pop().filter(|table| table.is_same_name(own_table) && !is_number)?;
    let role = Role::Column(ahead.take_name()?);
    let bytes = ahead.bytes_since(cursor.position());
    *cursor = ahead;
    Some(Mention { bytes, database: names.pop(), table, role })
}

/// Finds the other table references in a CREATE TABLE or ALTER TABLE of `own_table`.
fn in_definition(mut cursor: Cursor<'_>, own_table: &str) -> Vec<Mention> {
    let mut found = Vec::new();
    cursor.take("(");
    let mut table_follows = cursor.take("like");
    while let Some(word) = cursor.peek() {
        if std::mem::take(&mut table_follows) {
            found.extend(take_mention(&mut cursor, Role::Table));
            continue;
        }
        if let Some(qualifier) = take_qualified_column(&mut cursor, own_table) {
            found.push(qualifier);
            continue;
        }
        cursor.skip(1);
        table_follows = match word.text.to_ascii_lowercase().as_str() {
            "references" => true,
            "with" => cursor.take("table"),
            "nextval" => cursor.take("("),
            "value" => cursor.take("for"),
            "rename" => {
                cursor.take_any(&["to", "as"]) || !cursor.take_any(&["column", "index", "key"])
            }
            _ => false,
        };
    }
    found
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
            (
                "CREATE TABLE u (t TEXT, CHECK (t LIKE t))",
                "CREATE TABLE u (t TEXT, CHECK (t LIKE t))",
            ),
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
                "CREATE VIEW v AS SELECT t.a, s.t.b, s.t, EXTRACT(DAY FROM t) FROM (u s JOIN w), t \
                 ORDER BY a, t",
                "CREATE VIEW s.v AS SELECT t.a, t.b, s.t, EXTRACT(DAY FROM t) FROM (s.u s JOIN \
                 s.w), D.T AS t ORDER BY a, t",
            ),
            (
                "CREATE VIEW v AS WITH c (a) AS (SELECT 1.5 FROM t) SELECT c.a FROM c, (SELECT 1, \
                 t FROM t) x",
                "CREATE VIEW s.v AS WITH c (a) AS (SELECT 1.5 FROM D.T) SELECT c.a FROM c, (SELECT \
                 1, t FROM D.T) x",
            ),
        ] {
            assert_eq!(rename_tables(text, "s", new_name).replace('`', ""), expected);
        }
    }

    #[test]
    fn each_name_in_a_view_keeps_its_meaning() {
        let new_name = |database: &str, table: &str| match table.to_lowercase().as_str() {
            "t" if database == "s" => ("D".to_owned(), "T2".to_owned()),
            "orders" => (database.to_owned(), "orders".to_owned()),
            _ => (database.to_owned(), table.to_owned()),
        };
        for (query, expected) in [
            ("SELECT t.a FROM t AS t", "SELECT t.a FROM D.T2 AS t"),
            ("SELECT t.a FROM (SELECT a FROM t) t", "SELECT t.a FROM (SELECT a FROM D.T2 AS t) t"),
            (
                "SELECT t.a FROM t PARTITION (p) WHERE 1",
                "SELECT t.a FROM D.T2 PARTITION (p) AS t WHERE 1",
            ),
            // SHOW CREATE VIEW puts a database in front of aliases.
            (
                "SELECT s.d.a FROM (SELECT a FROM u) AS d",
                "SELECT d.a FROM (SELECT a FROM s.u) AS d",
            ),
            (
                "SELECT O.a, ORDERS.from FROM u o, ORDERS",
                "SELECT o.a, ORDERS.from FROM s.u o, s.orders AS ORDERS",
            ),
            (
                "WITH t AS (SELECT * FROM t) SELECT T.* FROM T",
                "WITH T AS (SELECT * FROM D.T2 AS T) SELECT T.* FROM T",
            ),
            (
                "WITH RECURSIVE t AS (SELECT 1 UNION SELECT 1 FROM t) SELECT 1 FROM t, s.t x",
                "WITH RECURSIVE t AS (SELECT 1 UNION SELECT 1 FROM t) SELECT 1 FROM t, D.T2 x",
            ),
            (
                "SELECT s.t.a FROM s.t JOIN o.t ON o.t.a = 1",
                "SELECT D.T2.a FROM D.T2 JOIN o.t ON o.t.a = 1",
            ),
        ] {
            let renamed =
                rename_tables(&format!("CREATE VIEW v AS {query}"), "s", new_name).replace('`', "");
            assert_eq!(renamed, format!("CREATE VIEW s.v AS {expected}"));
        }
        let plain = "CREATE VIEW v AS SELECT s.u.a, x.b FROM u JOIN w x USING (a)";
        assert_eq!(rename_tables(plain, "s", new_name), plain);
    }

    #[test]
    fn columns_lose_their_qualifiers() {
        let text = "ALTER TABLE t MODIFY d.T.v DOUBLE DEFAULT 1.5, ADD t.key INT AFTER `t`.`v`";
        let renamed = rename_tables(text, "d", |_, _| ("e".to_owned(), "u".to_owned()));
        assert_eq!(
            renamed,
            "ALTER TABLE `e`.`u` MODIFY `v` DOUBLE DEFAULT 1.5, ADD `key` INT AFTER `v`"
        );
    }
}
