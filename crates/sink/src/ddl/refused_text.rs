//! Changes the text of a valid DDL that MySQL has refused. Backups and binlog files have only the
//! text. The table becomes what the planner would have made of its definition.

use std::collections::HashSet;
use std::ops::Range;

use binlog_catalog::internals::{Cursor, split_at_commas, table_of_definition};
use binlog_catalog::sql::{Token, tokens};
use binlog_database::error_class::server_code;
use binlog_database::{DbKind, Error, Session, StatementOutcome};

use super::column::text_type;
use super::dialect::Dialect;
use super::hidden_key;
use super::innodb_limits::{Adjustments, RowLayout};

const ROW_TOO_LARGE: u32 = 1118;
/// `sql_require_primary_key`, and a generated key beside another AUTO_INCREMENT column.
const NEEDS_PRIMARY_KEY: [u32; 2] = [3750, 4109];

/// What a server has asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Demands {
    primary_key: bool,
    shorter_rows: bool,
}

/// Like [`Session::execute_ddl`]. If the server demands a primary key or shorter rows, tries again
/// with a hidden key, or with TEXT columns.
///
/// # Errors
/// If the server refuses that, too.
pub async fn execute_fitted_ddl(
    session: &mut Session,
    database: Option<&str>,
    text: &str,
    unsure: bool,
) -> Result<StatementOutcome, Error> {
    let mut demands = Demands::default();
    let mut attempt = text.to_owned();
    loop {
        let result = session.execute_ddl(database, &attempt, unsure).await;
        let code = result.as_ref().err().and_then(|error| server_code(error.cause()));
        let earlier = demands;
        demands.shorter_rows |= code == Some(ROW_TOO_LARGE);
        demands.primary_key |= code.is_some_and(|code| NEEDS_PRIMARY_KEY.contains(&code));
        if let Ok(StatementOutcome::Unsupported(why)) = &result {
            demands.primary_key |= why.replace('_', " ").contains("invisible primary key");
        }
        if demands == earlier || session.is_tidb() {
            return result;
        }
        let Some(fitted) = fit(text, session.kind(), demands) else { return result };
        let change = if demands.primary_key == earlier.primary_key {
            "some of its strings become TEXT"
        } else {
            "it gets a hidden primary key, and so has no other AUTO_INCREMENT, and no partitions"
        };
        let statement = binlog_database::shorten_sql(text);
        tracing::warn!(statement, "the destination refuses a table as it is: {change}");
        attempt = fitted;
    }
}

/// Replaces some bytes of a statement.
struct Edit {
    bytes: Range<usize>,
    text: String,
}

fn fit(text: &str, kind: DbKind, demands: Demands) -> Option<String> {
    let text = text.trim_end_matches([';', ' ', '\n']);
    let words: Vec<Token<'_>> = tokens(text).collect();
    let mut cursor = Cursor::new(&words);
    if demands.primary_key && cursor.has_ahead("drop primary key") {
        let [column, key] = hidden_key::create_clauses();
        return Some(format!("{text}\n, ADD {column}, ADD {key}"));
    }
    if !cursor.take("create table") {
        return None;
    }
    cursor.take_until(|word| word.is_symbol('('));
    let mut edits = Vec::new();
    if demands.shorter_rows {
        let mut dialect = Dialect::new(kind, HashSet::new());
        dialect.needs_hidden_keys = demands.primary_key;
        edits.extend(shorten_rows(text, cursor, &dialect)?);
    }
    if demands.primary_key {
        edits.extend(add_hidden_key(text, cursor)?);
    }
    edits.sort_by_key(|edit| edit.bytes.start);
    let mut fitted = text.to_owned();
    for edit in edits.into_iter().rev() {
        fitted.replace_range(edit.bytes, &edit.text);
    }
    Some(fitted)
}

/// The hidden key takes the table's only AUTO_INCREMENT. It also rules partitions out, because a
/// key must have their columns.
fn add_hidden_key(text: &str, mut cursor: Cursor<'_>) -> Option<Vec<Edit>> {
    let counters = cursor.take_brackets()?.iter().filter(|word| word.is_word("auto_increment"));
    let mut edits: Vec<Edit> =
        counters.map(|word| Edit { bytes: word.start..word.end(), text: String::new() }).collect();
    let end = cursor.previous()?.start;
    edits.push(Edit {
        bytes: end..end,
        text: format!(", {}", hidden_key::create_clauses().join(", ")),
    });
    cursor.take_until(|word| word.is_word("partition"));
    if let Some(partition) = cursor.peek() {
        let head = text.get(..partition.start)?;
        let is_in_comment = head.rfind("/*!") > head.rfind("*/");
        let rest = if is_in_comment { "*/" } else { "" };
        edits.push(Edit { bytes: partition.start..text.len(), text: rest.to_owned() });
    }
    Some(edits)
}

fn shorten_rows(text: &str, mut cursor: Cursor<'_>, dialect: &Dialect) -> Option<Vec<Edit>> {
    let table = table_of_definition(text, cursor)?;
    let layout = RowLayout::of(dialect, &table);
    let mut edits = Vec::new();
    for part in split_at_commas(cursor.take_brackets()?) {
        let mut part = Cursor::new(part);
        let Some(column) = part.take_column().and_then(|name| table.column(&name)) else {
            continue;
        };
        let type_start = part.position();
        if !part.take_any(&["varchar", "varbinary", "char", "binary"]) {
            continue;
        }
        let length_start = part.position();
        part.take_brackets();
        let adjustments = Adjustments::in_layout(dialect, &table, &layout, column);
        if let Some(length) = adjustments.widened_length {
            edits.push(Edit { bytes: part.bytes_since(length_start), text: format!("({length})") });
        } else if adjustments.becomes_text {
            let text = format!("{} ", text_type(column));
            edits.push(Edit { bytes: part.bytes_since(type_start), text });
            edits.extend(default_as_expression(part));
        }
    }
    Some(edits)
}

/// MySQL accepts the default of a TEXT only in brackets.
fn default_as_expression(mut options: Cursor<'_>) -> Option<Edit> {
    if !options.skip_past("default") || options.is_at_any(&["null", "("]) {
        return None;
    }
    let start = options.position();
    let mut value = options.take_token()?.text.to_owned();
    // The first token may be a sign, or the prefix of a string, such as `_utf8mb4`.
    if value == "-" || options.peek().is_some_and(|next| next.text.starts_with('\'')) {
        value.push_str(options.take_token()?.text);
    }
    Some(Edit { bytes: options.bytes_since(start), text: format!("({value})") })
}
