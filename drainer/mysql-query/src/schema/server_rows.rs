//! The rows of the system tables that describe the server and its databases, as the drainer's MySQL
//! port emulates them.

use super::tables::{Database, Schema};
use crate::charset::{Charset, Collation};
use crate::result::Value;
use crate::tree::Scope;
use crate::variables::Variables;

macro_rules! row {
    ($($value:expr),*) => { vec![$(Value::from($value)),*] };
}

/// A word of MySQL 8.0's grammar.
pub(super) struct Keyword {
    pub(super) word: &'static str,
    pub(super) is_reserved: bool,
}

/// In the file, `!` marks the reserved words.
pub(super) fn keywords() -> impl Iterator<Item = Keyword> {
    include_str!("keywords.txt")
        .split_whitespace()
        .map(|word| Keyword { word: word.trim_end_matches('!'), is_reserved: word.ends_with('!') })
}

/// Returns the rows of a system table, with all columns.
pub(super) fn server_rows(table: &str, schema: &Schema, variables: &Variables) -> Vec<Vec<Value>> {
    let variable_rows =
        |scope| variables.shown(scope).into_iter().map(|(name, value)| row![name, value]).collect();
    match table {
        "SCHEMATA" => schema.databases.values().map(database_row).collect(),
        "CHARACTER_SETS" => Charset::all().map(charset_row).collect(),
        "COLLATIONS" => Collation::all().map(collation_row).collect(),
        "COLLATION_CHARACTER_SET_APPLICABILITY" => Collation::all()
            .map(|Collation { name, charset, .. }| row![name, charset.name()])
            .collect(),
        "ENGINES" => {
            let comment = "Supports transactions, row-level locking, and foreign keys";
            vec![
                row!["PERFORMANCE_SCHEMA", "YES", "Performance Schema", "NO", "NO", "NO"],
                row!["InnoDB", "DEFAULT", comment, "YES", "YES", "YES"],
            ]
        }
        "KEYWORDS" => keywords().map(|keyword| row![keyword.word, keyword.is_reserved]).collect(),
        "global_variables" => variable_rows(Scope::Global),
        "session_variables" => variable_rows(Scope::Session),
        // The MySQL port has no views, triggers, routines, plugins and the like.
        _ => Vec::new(),
    }
}

fn database_row(Database { name, collation, .. }: &Database) -> Vec<Value> {
    row!["def", name, collation.charset.name(), collation.name, None::<&str>, "NO"]
}

fn charset_row(charset: Charset) -> Vec<Value> {
    let default = charset.default_collation();
    row![charset.name(), default.name, charset.description(), charset.max_bytes()]
}

fn collation_row(Collation { id, name, charset }: Collation) -> Vec<Value> {
    let is_default = if charset.default_collation().id == id { "Yes" } else { "" };
    let is_unicode_9 = name.contains("_0900_");
    let is_unicode = charset.name().starts_with("utf") || charset.name() == "ucs2";
    let is_simple = ["_bin", "_general_", "_tolower_"].iter().any(|rule| name.contains(rule));
    let sort_length = match name {
        "latin1_german2_ci" | "cp1250_czech_cs" | "gb18030_chinese_ci" => 2,
        "latin2_czech_cs" | "tis620_thai_ci" => 4,
        "utf8mb4_ja_0900_as_cs_ks" => 24,
        _ if is_simple => 1,
        _ if is_unicode_9 => 0,
        _ if is_unicode || name.contains("_unicode_") => 8,
        _ => 1,
    };
    let padding = if is_unicode_9 || charset == Charset::BINARY { "NO PAD" } else { "PAD SPACE" };
    row![name, charset.name(), id, is_default, "Yes", sort_length, padding]
}
