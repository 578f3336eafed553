//! Puts the clauses that only TiDB knows into `/*T! … */` comments, as TiDB did for its binlogs. MySQL then ignores them.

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
    let is_one_of = |at: usize, names: &[&str]| {
        words.get(at).is_some_and(|word| names.iter().any(|name| word.is_word(name)))
    };
    if !is_one_of(0, &["create", "alter"]) || !is_one_of(1, &["table", "database", "schema"]) {
        return sql.to_owned();
    }
    let (mut out, mut copied, mut depth) = (String::with_capacity(sql.len()), 0, 0);
    for (at, word) in words.iter().enumerate() {
        depth += i32::from(word.is_symbol('(')) - i32::from(word.is_symbol(')'));
        let (before, rest) = words.split_at(at);
        let clause = key_or_column_clause(before, rest).or_else(|| table_option(rest).filter(|_| depth == 0));
        let Some((opener, length)) = clause.filter(|_| at > 2 && word.start >= copied) else { continue };
        let text = rest.get(length - 1).and_then(|last| sql.get(word.start..last.end()));
        if let Some(text) = text.filter(|text| !text.contains("*/")) {
            out.extend([sql.get(copied..word.start).unwrap_or_default(), opener, " ", text, " */"]);
            copied = word.start + text.len();
        }
    }
    out + sql.get(copied..).unwrap_or_default()
}

/// Returns the start of the comment, and the number of tokens, if `rest` begins with such a clause.
fn key_or_column_clause(before: &[Token<'_>], rest: &[Token<'_>]) -> Option<(&'static str, usize)> {
    let (previous, word) = (before.last()?, rest.first()?);
    let has_arguments = rest.get(1).is_some_and(|next| next.is_symbol('('));
    // None of these words is reserved, so each can be a name, too.
    let mut definition = before.iter().rev().take_while(|token| !token.is_symbol(','));
    if word.is_word("clustered") || word.is_word("nonclustered") {
        let follows_key = previous.is_symbol(')')
            || previous.is_word("key") && definition.any(|token| token.is_word("primary"));
        return (follows_key && !has_arguments).then_some(("/*T![clustered_index]", 1));
    }
    if word.is_word("auto_random") && definition.any(|token| token.is_word("bigint")) {
        let length = if has_arguments { rest.iter().position(|token| token.is_symbol(')'))? + 1 } else { 1 };
        return Some(("/*T![auto_rand]", length));
    }
    None
}

/// Like [`key_or_column_clause`], for an option of a table or database.
fn table_option(rest: &[Token<'_>]) -> Option<(&'static str, usize)> {
    let is = |at: usize, word: &str| rest.get(at).is_some_and(|token| token.is_word(word));
    let value_at = |at: usize| at + usize::from(rest.get(at).is_some_and(|token| token.is_symbol('=')));
    if is(0, "remove") && is(1, "ttl") {
        return Some(("/*T![ttl]", 2));
    }
    if is(0, "placement") && is(1, "policy") {
        return Some(("/*T![placement]", value_at(2) + usize::from(is(2, "set")) + 1));
    }
    // TTL = column + INTERVAL number unit
    if is(0, "ttl") && is(value_at(1) + 2, "interval") {
        return Some(("/*T![ttl]", value_at(1) + 5));
    }
    let (_, opener) = OPTIONS.iter().find(|(name, _)| is(0, name))?;
    let value = rest.get(value_at(1))?;
    let is_literal = value.kind == TokenKind::Text || value.text.bytes().all(|byte| byte.is_ascii_digit());
    is_literal.then(|| (*opener, value_at(1) + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clauses_of_tidb_are_put_into_comments() {
        for expected in [
            "create table t(a int, primary key(a) /*T![clustered_index] clustered */, unique key u(a))",
            "CREATE TABLE t(a BIGINT PRIMARY KEY /*T![clustered_index] NONCLUSTERED */ /*T![auto_rand] AUTO_RANDOM(4, 54) */)",
            "create table t(a bigint(20) /*T![auto_rand] auto_random */ key) /*T![auto_rand_base] auto_random_base=9 */;",
            "create table t(a int) /*T! shard_row_id_bits 3 */ /*T! pre_split_regions = 1 */",
            "create table ttl(t date) /*T![ttl] ttl=`t`+interval 1 year */ /*T![ttl] ttl_enable='OFF' */",
            "alter table ttl /*T![ttl] remove ttl */",
            "create database d /*T![placement] placement policy = `p` */",
            "create table clustered(clustered int, auto_random bigint, ttl int, key clustered(ttl)) comment 'ttl_enable 1'",
            "alter table t add column auto_id_cache int, drop key clustered",
            "create view v as select (1) clustered",
            "create placement policy p followers=2",
        ] {
            let is_in_comment = |word: &&str| word.starts_with("/*T!");
            let words: Vec<&str> = expected.split(' ').filter(|word| !is_in_comment(word)).collect();
            assert_eq!(comment_tidb_clauses(&words.join(" ").replace(" */", "")), expected);
            assert_eq!(comment_tidb_clauses(expected), expected);
        }
    }
}
