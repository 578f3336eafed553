//! Wraps TiDB-specific clauses in `/*T! … */` comments, as TiDB did for its binlogs, so that MySQL
//! ignores them.
//!
//! The text of a DDL job has no such comments. They are added wherever that text becomes the DDL of
//! the stream: in the recorder of a capturing pump, and in the interpreter.

use crate::cursor::Cursor;
use crate::ddl::kind::{Object, Verb};
use crate::sql::{Token, TokenKind, tokens_outside_comments};

/// Table options with one value, each with the start of its comment.
const OPTIONS: [(&str, &str); 6] = [
    ("auto_id_cache", "/*T![auto_id_cache]"),
    ("auto_random_base", "/*T![auto_rand_base]"),
    ("pre_split_regions", "/*T!"),
    ("shard_row_id_bits", "/*T!"),
    ("ttl_enable", "/*T![ttl]"),
    ("ttl_job_interval", "/*T![ttl]"),
];

/// Rewrites a CREATE or ALTER of a table or database. Returns other statements unchanged.
pub fn comment_tidb_clauses(sql: &str) -> String {
    let words: Vec<Token<'_>> = tokens_outside_comments(sql).collect();
    let mut cursor = Cursor::new(&words);
    if !matches!(Verb::take(&mut cursor), Some(Verb::Create | Verb::Alter))
        || !matches!(Object::take(&mut cursor), Some(Object::Table | Object::Database))
    {
        return sql.to_owned();
    }
    let name_position = cursor.position();
    let mut out = String::with_capacity(sql.len());
    let mut copied = 0;
    let mut depth = 0;
    while let Some(word) = cursor.peek() {
        depth += i32::from(word.is_symbol('(')) - i32::from(word.is_symbol(')'));
        let mut clause = key_or_column_clause(cursor);
        if clause.is_none() && depth == 0 {
            clause = table_option(cursor);
        }
        if let Some(Clause { opener, end }) = clause
            && cursor.position() > name_position
            && word.start >= copied
            && let Some(text) = sql.get(word.start..end)
            && !text.contains("*/")
        {
            out.extend([sql.get(copied..word.start).unwrap_or_default(), opener, " ", text, " */"]);
            copied = end;
        }
        cursor.skip(1);
    }
    out + sql.get(copied..).unwrap_or_default()
}

/// A TiDB-specific clause.
struct Clause {
    /// The start of the comment that hides the clause.
    opener: &'static str,
    /// The offset just past the clause's last byte.
    end: usize,
}

/// Reads `CLUSTERED`, `NONCLUSTERED` or `AUTO_RANDOM`, if such a clause comes next.
fn key_or_column_clause(mut cursor: Cursor<'_>) -> Option<Clause> {
    let previous = cursor.previous()?;
    // None of these words is reserved, so each can be a name, too.
    let mut definition = cursor.before().iter().rev().take_while(|token| !token.is_symbol(','));
    let opener = if cursor.take_any(&["clustered", "nonclustered"]) {
        let follows_key = previous.is_symbol(')')
            || previous.is_word("key") && definition.any(|token| token.is_word("primary"));
        if !follows_key || cursor.is_at("(") {
            return None;
        }
        "/*T![clustered_index]"
    } else if cursor.take("auto_random") && definition.any(|token| token.is_word("bigint")) {
        if cursor.take("(") && !cursor.skip_past(")") {
            return None;
        }
        "/*T![auto_rand]"
    } else {
        return None;
    };
    Some(Clause { opener, end: cursor.previous()?.end() })
}

/// Reads one of TiDB's options of a table or database, if one comes next.
fn table_option(mut cursor: Cursor<'_>) -> Option<Clause> {
    let opener = if cursor.take("remove ttl") {
        "/*T![ttl]"
    } else if cursor.take("placement policy") {
        cursor.take_any(&["=", "set"]);
        cursor.skip(1);
        "/*T![placement]"
    } else if cursor.take("ttl") {
        // TTL = column + INTERVAL number unit
        cursor.take("=");
        cursor.skip(2);
        if !cursor.take("interval") {
            return None;
        }
        cursor.skip(2);
        "/*T![ttl]"
    } else {
        let (_, opener) = OPTIONS.into_iter().find(|(name, _)| cursor.take(name))?;
        cursor.take("=");
        let value = cursor.take_token()?;
        let is_literal =
            value.kind == TokenKind::Text || value.text.bytes().all(|byte| byte.is_ascii_digit());
        if !is_literal {
            return None;
        }
        opener
    };
    Some(Clause { opener, end: cursor.previous()?.end() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clauses_of_tidb_are_put_into_comments() {
        for expected in [
            "create table t(a int, primary key(a) /*T![clustered_index] clustered */, unique key \
             u(a))",
            "CREATE TABLE t(a BIGINT PRIMARY KEY /*T![clustered_index] NONCLUSTERED */ \
             /*T![auto_rand] AUTO_RANDOM(4, 54) */)",
            "create table t(a bigint(20) /*T![auto_rand] auto_random */ key) /*T![auto_rand_base] \
             auto_random_base=9 */;",
            "create table t(a int) /*T! shard_row_id_bits 3 */ /*T! pre_split_regions = 1 */",
            "create table ttl(t date) /*T![ttl] ttl=`t`+interval 1 year */ /*T![ttl] \
             ttl_enable='OFF' */",
            "alter table ttl /*T![ttl] remove ttl */",
            "create database d /*T![placement] placement policy = `p` */",
            "create table clustered(clustered int, auto_random bigint, ttl int, key \
             clustered(ttl)) comment 'ttl_enable 1'",
            "alter table t add column auto_id_cache int, drop key clustered",
            "create view v as select (1) clustered",
            "create placement policy p followers=2",
        ] {
            let is_in_comment = |word: &&str| word.starts_with("/*T!");
            let words: Vec<&str> =
                expected.split(' ').filter(|word| !is_in_comment(word)).collect();
            assert_eq!(comment_tidb_clauses(&words.join(" ").replace(" */", "")), expected);
            assert_eq!(comment_tidb_clauses(expected), expected);
        }
    }
}
