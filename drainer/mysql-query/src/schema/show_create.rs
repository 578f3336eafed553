//! SHOW CREATE TABLE and SHOW CREATE DATABASE.

use binlog_catalog::Table;
use binlog_catalog::ddl::string_value;
use binlog_catalog::sql::{TokenKind, backtick, tokens};

use super::column_default::zoned_default;
use super::column_type::quoted;
use super::lookup::Lookup;
use super::server_rows::keywords;
use super::tables::{Database, Entry};
use crate::charset::Collation;
use crate::error::{SqlError, SqlResult};
use crate::result::{Column, NOT_FIXED_DECIMALS, Relation, Type, collation, flag};
use crate::variables::Variables;

pub(super) fn create_table(lookup: &Lookup<'_>, entry: &Entry) -> SqlResult<Relation> {
    let definer = lookup.schema.definer.as_ref();
    let definer = definer.ok_or_else(|| SqlError::unsupported("this SHOW without -source"))?;
    let zone = lookup.variables.zone();
    let mut table = Table::clone(&entry.table);
    for column in &mut table.columns {
        if let Some(text) = zoned_default(column, &zone) {
            column.default = Some(text.into());
        }
    }
    let stored = &entry.stored().indexes;
    table.indexes.sort_by_key(|index| stored.iter().position(|own| own.name == index.name));
    Ok(answer("Table", &table.name, requote(&definer.create_table(&table), lookup.variables)))
}

pub(super) fn create_database(
    lookup: &Lookup<'_>,
    Database { name, collation, .. }: &Database,
    if_not_exists: bool,
) -> Relation {
    let condition = if if_not_exists { "/*!32312 IF NOT EXISTS*/ " } else { "" };
    let charset = collation.charset;
    // The default for utf8mb4 depends on the server that reads the statement.
    let is_implied = *collation == charset.default_collation() && *collation != Collation::DEFAULT;
    let collate = if is_implied { String::new() } else { format!(" COLLATE {}", collation.name) };
    let sql = format!(
        "CREATE DATABASE {condition}{} /*!40100 DEFAULT CHARACTER SET {}{collate} */ \
         /*!80016 DEFAULT ENCRYPTION='N' */",
        quoted_name(name, lookup.variables),
        charset.name()
    );
    answer("Database", name, sql)
}

fn answer(kind: &str, name: &str, sql: String) -> Relation {
    let text = |length| {
        let ty = Type::varchar(length, collation::UTF8MB3_GENERAL_CI);
        ty.with(flag::NOT_NULL).with_decimals(NOT_FIXED_DECIMALS)
    };
    let length = u32::try_from(sql.len()).unwrap_or(u32::MAX).max(1024);
    Relation {
        columns: vec![
            Column::new(kind, text(64)),
            Column::new(format!("Create {kind}"), text(length)),
        ],
        rows: vec![vec![name.into(), sql.into()]],
    }
}

/// Quotes the names and texts in a statement as MySQL would for this session.
fn requote(sql: &str, variables: &Variables) -> String {
    let mut out = String::with_capacity(sql.len());
    let mut copied = 0;
    for token in tokens(sql) {
        let text = match token.kind {
            TokenKind::QuotedName => quoted_name(&token.name().unwrap_or_default(), variables),
            TokenKind::Text => quoted(&string_value(&token)),
            _ => continue,
        };
        out.push_str(&sql[copied..token.start]);
        out.push_str(&text);
        copied = token.end();
    }
    out + &sql[copied..]
}

fn quoted_name(name: &str, variables: &Variables) -> String {
    let can_be_bare = || {
        name.starts_with(|first: char| first.is_ascii_alphabetic())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            && !keywords().any(|keyword| keyword.word.eq_ignore_ascii_case(name))
    };
    if !variables.quotes_all_names() && can_be_bare() {
        name.to_owned()
    } else if variables.has_mode("ANSI_QUOTES") {
        format!("\"{}\"", name.replace('"', "\"\""))
    } else {
        backtick(name)
    }
}
