//! Generates SQL that writes and matches JSON values, preserving the types inside them.
//!
//! JSON text cannot express types such as dates, so the sink inserts such values with
//! `JSON_REPLACE`, and likewise the [doubles that MySQL may misread](super::json_doubles). MariaDB
//! has no JSON type, and gets only the text. A portable script hides the JSON functions from
//! MariaDB in `/*!50700 … */`.

use std::fmt::Write as _;

use binlog_catalog::codec::{JsonScalar, ScalarType};
use binlog_catalog::{JsonBinary, Row, Value, tp};
use binlog_sql_client::names::backtick;
use binlog_sql_client::{DbKind, literal};

use super::json_doubles::{ExactPart, exact_parts};
use super::layout::Layout;

/// `same_types` looks at this many values of a row.
const MAX_COMPARED_TYPES: usize = 16;

fn has_types(layout: &Layout) -> bool {
    layout.is_portable || layout.kind.has_json_type()
}

/// Returns `sql` in a form that only servers with a JSON type run. It must not contain a user's
/// text.
fn if_has_types(layout: &Layout, sql: &str) -> String {
    if layout.is_portable {
        format!("/*!50700 {sql} */")
    } else if has_types(layout) {
        sql.to_owned()
    } else {
        String::new()
    }
}

/// Casts the string expression `text` to JSON, if the server has that type.
pub fn parsed(layout: &Layout, text: &str) -> String {
    format!("{}{text}{}", if_has_types(layout, "CAST("), if_has_types(layout, " AS JSON)"))
}

fn text_of(layout: &Layout, json: &JsonBinary) -> String {
    let text = if has_types(layout) { json.typed_text() } else { json.text() };
    text.unwrap_or_else(|error| error.to_string())
}

/// Quotes `text`, which is [`text_of`] `json`. Where a portable script needs `2.0` for a server with
/// a JSON type and `2` for the others, it has both texts. A `JSON_REPLACE` for each such number
/// would take quadratic time, because TiDB rebuilds the document for each path.
fn text_literal(layout: &Layout, json: &JsonBinary, text: &str) -> String {
    let untyped = layout.is_portable.then(|| json.text().ok()).flatten();
    let Some(untyped) = untyped.filter(|untyped| untyped != text) else {
        return literal::text(text);
    };
    let choice = if_has_types(layout, &format!("IF(1, {},", hex_text(text)));
    format!("{choice}{}{}", literal::text(&untyped), if_has_types(layout, ")"))
}

fn may_be_tidb(layout: &Layout) -> bool {
    layout.is_portable || layout.kind == DbKind::TiDb
}

fn may_misread_doubles(layout: &Layout) -> bool {
    layout.is_portable || layout.kind == DbKind::MySql
}

/// Writes the arguments of `JSON_REPLACE` that make the doubles of `text` exact.
fn double_replacements(layout: &Layout, text: &str) -> String {
    if !may_misread_doubles(layout) {
        return String::new();
    }
    let parts = exact_parts(text).into_iter().filter(|part| can_replace(layout, &part.path));
    arguments(parts, if layout.is_portable { hex_text } else { literal::text })
}

/// Whether `JSON_REPLACE` changes the value at `path`, and no other. TiDB takes the key `"*"` for a
/// wildcard, and would overwrite the object's first member: see `extractTo` in
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/types/json_binary_functions.go#L302>.
fn can_replace(layout: &Layout, path: &str) -> bool {
    !may_be_tidb(layout) || !path.contains(r#"."*""#)
}

fn arguments(parts: impl IntoIterator<Item = ExactPart>, quote: fn(&str) -> String) -> String {
    let mut arguments = String::new();
    for ExactPart { path, sql } in parts {
        let _ = write!(arguments, ",{},{sql}", quote(&path));
    }
    arguments
}

/// Wraps the expression `sql`, whose value is the JSON `text`, so that every MySQL version stores
/// its doubles exactly. `None`: no wrapping is needed.
pub fn with_exact_doubles(sql: &str, text: &str) -> Option<String> {
    let arguments = arguments(exact_parts(text), literal::text);
    (!arguments.is_empty()).then(|| format!("JSON_REPLACE({sql}{arguments})"))
}

fn has_inexact_text(layout: &Layout, json: &JsonBinary) -> bool {
    may_misread_doubles(layout) && !exact_parts(&text_of(layout, json)).is_empty()
}

/// The values to which the server would give another type if it got only the text.
fn hidden_types(layout: &Layout, json: &JsonBinary) -> Vec<JsonScalar> {
    if !has_types(layout) {
        return Vec::new();
    }
    json.scalars(|ty| !matches!(ty, ScalarType::Integer | ScalarType::WholeDouble))
}

/// Whether the JSON text alone conveys all types and values to the server exactly.
pub fn is_plain(layout: &Layout, json: &JsonBinary) -> bool {
    hidden_types(layout, json).is_empty()
        && !has_inexact_text(layout, json)
        && (!layout.is_portable || json.scalars(|ty| ty == ScalarType::WholeDouble).is_empty())
}

/// Writes a string in hexadecimal, because a user's text could contain `*/` and end a comment.
fn hex_text(text: &str) -> String {
    format!("CONVERT({} USING utf8mb4)", literal::hex(text.as_bytes()))
}

/// Writes the 1-based position in `types` of the `JSON_TYPE` at `path` in the column `name`. It is
/// 0 for another type, and NULL if the path does not exist. Each line of `path` applies to the
/// result of the one before.
///
/// TiDB does not push `FIND_IN_SET` down to TiKV, which rejects a path whose key is empty, or has a
/// quote or a control character: see `key_selection_key` in
/// <https://github.com/tikv/tikv/blob/v8.5.0/components/tidb_query_datatype/src/codec/mysql/json/path_expr.rs#L131>.
pub fn type_position(name: &str, path: &str, types: &[&str]) -> String {
    let extract = |json, step| format!("JSON_EXTRACT({json}, {})", hex_text(step));
    let value = path.lines().fold(name.to_owned(), extract);
    format!("FIND_IN_SET(JSON_TYPE({value}), '{}')", types.join(","))
}

/// Writes an expression with the scalar's value and type. Returns `None` if this server has no such
/// expression. The value then stays a string.
fn scalar_literal(layout: &Layout, scalar: &JsonScalar) -> Option<String> {
    let text = &scalar.text;
    let bytes = || {
        let mut digits = String::new();
        literal::push_hex_digits(&mut digits, &scalar.bytes);
        format!("X'{digits}'")
    };
    Some(match (scalar.ty, layout.kind) {
        (ScalarType::Unsigned, _) => format!("CAST({text} AS UNSIGNED)"),
        (ScalarType::Date, _) => format!("CAST('{text}' AS DATE)"),
        (ScalarType::DateTime, _) => format!("CAST('{text}' AS DATETIME(6))"),
        (ScalarType::Time, _) => format!("CAST('{text}' AS TIME(6))"),
        // An opaque value includes its type code, and TiDB and MySQL give a binary literal
        // different codes. So a literal works only where the codes match.
        (ScalarType::Opaque(tp::VAR_STRING), DbKind::TiDb)
        | (ScalarType::Opaque(tp::VARCHAR), DbKind::MySql) => bytes(),
        (ScalarType::Opaque(_), _) if layout.is_portable => {
            let opaque = format!("JSON_EXTRACT(JSON_ARRAY({}), '$[0]')", bytes());
            format!("IF(JSON_UNQUOTE({opaque}) = '{text}', {opaque}, CAST('\"{text}\"' AS JSON))")
        }
        _ => return None,
    })
}

/// Writes the arguments of `JSON_REPLACE` that restore the [`hidden_types`].
fn type_replacements(layout: &Layout, json: &JsonBinary) -> String {
    let mut replacements = String::new();
    for scalar in hidden_types(layout, json) {
        if can_replace(layout, &scalar.path)
            && let Some(value) = scalar_literal(layout, &scalar)
        {
            let _ = write!(replacements, ",{},{value}", hex_text(&scalar.path));
        }
    }
    replacements
}

fn replaced(layout: &Layout, quoted: String, replacements: &str) -> String {
    if replacements.is_empty() {
        return quoted;
    }
    format!(
        "{}{quoted}{}",
        if_has_types(layout, "JSON_REPLACE("),
        if_has_types(layout, &format!("{replacements})"))
    )
}

/// Like [`replaced`], as the operand of a comparison. TiDB does not fold a `JSON_REPLACE` of
/// constants, and would push it down to TiKV, which rejects some paths: see [`type_position`].
/// TiDB 7.5 also lets TiKV parse the text, which then misreads the same doubles as MySQL.
/// `ANY_VALUE` returns its argument, and is not pushed down.
fn operand(layout: &Layout, json: &JsonBinary, text: &str, replacements: &str) -> String {
    let json = parsed(layout, &replaced(layout, text_literal(layout, json, text), replacements));
    if !may_be_tidb(layout) || replacements.is_empty() && exact_parts(text).is_empty() {
        return json;
    }
    format!("{}{json}{}", if_has_types(layout, "ANY_VALUE("), if_has_types(layout, ")"))
}

/// Writes the value for an INSERT or an UPDATE.
pub fn value(layout: &Layout, json: &JsonBinary) -> String {
    let text = text_of(layout, json);
    replaced(layout, text_literal(layout, json, &text), &all_replacements(layout, json, &text))
}

fn all_replacements(layout: &Layout, json: &JsonBinary, text: &str) -> String {
    type_replacements(layout, json) + &double_replacements(layout, text)
}

/// Like [`value`], for JSON that a server has printed.
pub(crate) fn printed_value(layout: &Layout, text: &str) -> String {
    replaced(layout, literal::text(text), &double_replacements(layout, text))
}

/// Generates the condition that the column `name` has this value. It also matches a row that was
/// loaded from a dump and has lost the types inside its JSON, and a row whose doubles MySQL has
/// parsed inexactly.
pub fn condition(layout: &Layout, name: &str, json: &JsonBinary) -> String {
    let text = text_of(layout, json);
    let written = |replacements: &str| operand(layout, json, &text, replacements);
    let equals = |replacements: &str| format!("{name} <=> {}", written(replacements));
    let types = type_replacements(layout, json);
    let doubles = double_replacements(layout, &text);
    let mut forms = vec![equals(&format!("{types}{doubles}"))];
    if !doubles.is_empty() {
        forms.push(equals(&types));
        if !types.is_empty() {
            forms.extend([equals(&doubles), equals("")]);
        }
    }
    if !hidden_types(layout, json).is_empty() {
        let printed =
            format!("{}{name}{}", if_has_types(layout, "CAST("), if_has_types(layout, " AS CHAR)"));
        forms.push(format!("{} <=> {}", parsed(layout, &printed), written("")));
    }
    if forms.len() == 1 { forms.concat() } else { format!("({})", forms.join(" OR ")) }
}

/// Writes the condition that the JSON in a row has the same types and doubles as in `row`. Servers
/// take `1` and `1.0` as equal, so [`condition`] alone can find another row of a keyless table.
/// `None`: there is nothing to tell apart.
pub(crate) fn same_types(layout: &Layout, row: &Row) -> Option<String> {
    if !has_types(layout) {
        return None;
    }
    let mut conditions = Vec::new();
    let mut exact_values = Vec::new();
    for &offset in &layout.written_columns {
        let (Some(Some(Value::Json(json))), Some(column)) =
            (row.get(offset), layout.column(offset))
        else {
            continue;
        };
        let name = backtick(&column.name);
        if has_inexact_text(layout, json) {
            let text = text_of(layout, json);
            let exact = operand(layout, json, &text, &all_replacements(layout, json, &text));
            exact_values.push(format!("{name} <=> {exact}"));
        }
        let mut scalars = json.scalars(|_| true);
        scalars.sort_by_key(|scalar| scalar.ty == ScalarType::Integer);
        for scalar in scalars.iter().take(MAX_COMPARED_TYPES - conditions.len()) {
            let (negation, json_type) = match scalar.ty {
                ScalarType::Integer | ScalarType::Unsigned => ("NOT ", "DOUBLE"),
                ScalarType::WholeDouble => ("", "DOUBLE"),
                _ => ("NOT ", "STRING"),
            };
            let position = type_position(&name, &scalar.path, &[json_type]);
            conditions.push(format!("({negation}{position})"));
        }
    }
    conditions.extend(exact_values);
    (!conditions.is_empty()).then(|| conditions.join(" AND "))
}

/// Writes an ORDER BY that puts the rows with the `same_types` first, or nothing.
pub fn order_by_types(layout: &Layout, row: &Row) -> String {
    same_types(layout, row)
        .map(|condition| format!(" ORDER BY ({condition}) DESC"))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, TableBuilder, TableRef};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    #[test]
    fn a_portable_script_rebuilds_no_document_for_its_whole_doubles() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1));
        let table = Arc::new(table.column("j", ColumnType::json()).build());
        let layout = Layout::for_server(&TableRef { schema: "d".into(), table }, None);
        let document = serde_json::json!({ "*": vec![0.0; 1000] });
        let sql = value(&layout, &JsonBinary::try_from(&document).unwrap());
        let typed = format!("{{\"*\": [{}]}}", vec!["0.0"; 1000].join(", "));
        assert!(sql.contains(&hex_text(&typed)) && !sql.contains("JSON_REPLACE"), "{sql}");
    }
}
