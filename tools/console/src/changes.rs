//! Renders row changes as a table, with one line per change and the old and new values side by
//! side.

use binlog_catalog::sql::backtick;
use binlog_catalog::{Column, Row, RowChange, Transaction, Value};
use binlog_render::{hex, images, shown};
use binlog_types::{ByteSize, CommitTs, HIDDEN_VALUE, StartTs};
use maud::{Html, html};

use crate::scope::Scope;

/// Longer values are cut.
const MAX_VALUE_CHARS: usize = 400;

/// A change, reduced to what the page shows. It does not keep the binlog in memory.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) commit_ts: CommitTs,
    pub(crate) start_ts: StartTs,
    /// `insert`, `update` or `delete`.
    pub(crate) kind: &'static str,
    /// The key of the row. `None` if the table has no key, or if the key is masked.
    pub(crate) key: Option<Key>,
    table: String,
    columns: Vec<String>,
    cells: Html,
}

/// Selects one row.
#[derive(Debug)]
pub(crate) struct Key {
    /// A scope that selects the row with `-table` and `-where`.
    pub(crate) condition: Scope,
    /// The key as a value of `-key`. `None` if the flag's syntax cannot express the key.
    text: Option<String>,
}

/// The table of a change, as `db.table`.
pub(crate) fn table_name(change: &RowChange) -> String {
    format!("{}.{}", change.table.schema, change.table.table.name)
}

impl Change {
    pub(crate) fn new(transaction: &Transaction, change: &RowChange) -> Self {
        let columns = &change.table.table.columns;
        let (kind, old, new) = images(change);
        let cells = html! {
            @for (index, column) in columns.iter().enumerate() {
                @let old = old.and_then(|row| row.get(index)?.as_ref());
                @let new = new.and_then(|row| row.get(index)?.as_ref());
                @if kind == "update" && old != new {
                    td.changed {
                        del { (render_value(old, column)) }
                        " → "
                        ins { (render_value(new, column)) }
                    }
                } @else {
                    td { (render_value(new.or(old), column)) }
                }
            }
        };
        Change {
            commit_ts: transaction.commit_ts,
            start_ts: transaction.start_ts,
            kind,
            key: old.or(new).and_then(|row| Key::new(change, row)),
            table: table_name(change),
            columns: columns.iter().map(|column| column.name.clone()).collect(),
            cells,
        }
    }
}

fn render_value(value: Option<&Value>, column: &Column) -> Html {
    let (text, bytes) = match value {
        None => return html! { i.dim { "absent" } },
        Some(Value::Null) => return html! { i.dim { "NULL" } },
        Some(Value::Bytes(bytes)) => {
            (format!("0x{}", hex(&bytes[..bytes.len().min(MAX_VALUE_CHARS)])), bytes.len())
        }
        Some(value) => {
            let text = shown(value, column);
            let bytes = text.len();
            (text, bytes)
        }
    };
    let escape_control =
        |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    html! {
        // Text from right to left must not reorder its neighbours.
        bdi { (text.chars().take(MAX_VALUE_CHARS).map(escape_control).collect::<String>()) }
        @if text.chars().nth(MAX_VALUE_CHARS).is_some() {
            i.dim { "… " (ByteSize(bytes as u64)) " in all" }
        }
    }
}

impl Key {
    fn new(change: &RowChange, row: &Row) -> Option<Self> {
        let table = &change.table.table;
        let mut conditions = Vec::new();
        let mut pairs = Vec::new();
        for index in table.key_columns()? {
            let column = table.columns.get(index)?;
            let value = row.get(index)?.as_ref()?;
            let name = &column.name;
            let text = shown(value, column);
            if text == HIDDEN_VALUE {
                return None;
            }
            let literal = match value {
                Value::Int(_) | Value::UInt(_) | Value::Decimal(_) | Value::Bit(_) => text.clone(),
                Value::Bytes(bytes) => format!("x'{}'", hex(bytes)),
                _ => format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''")),
            };
            conditions.push(format!("{} = {literal}", backtick(name)));
            let is_plain = name.chars().all(|c| c.is_alphanumeric() || c == '_')
                && value.to_text(column).is_some_and(|bytes| bytes == text.as_bytes())
                && !text.contains(|c: char| c == ',' || c.is_control())
                && text.trim() == text;
            pairs.push(is_plain.then(|| format!("{name}={text}")));
        }
        let condition = Scope {
            condition: conditions.join(" AND "),
            ..Scope::default().with_table(&table_name(change))
        };
        Some(Key {
            condition,
            text: pairs.into_iter().collect::<Option<Vec<_>>>().map(|pairs| pairs.join(",")),
        })
    }

    /// Selects all versions of the row. Prefers `-key` to `-where`, because `-key` uses the index
    /// and follows the row if its key changes.
    pub(crate) fn history(&self) -> Scope {
        match &self.text {
            Some(key) => {
                Scope { key: key.clone(), condition: String::new(), ..self.condition.clone() }
            }
            None => self.condition.clone(),
        }
    }
}

/// Renders the changes, with a new HTML table wherever the table name or the columns differ from
/// the previous change. `lead` renders the first cell of each line.
pub(crate) fn tables(changes: &[Change], lead: impl Fn(&Change) -> Html) -> Html {
    html! {
        @for group in changes.chunk_by(|a, b| a.table == b.table && a.columns == b.columns) {
            h2 { code { (group[0].table) } }
            div.wide tabindex="0" {
                table.rows {
                    tr { th {} th {} @for column in &group[0].columns { th { (column) } } }
                    @for change in group {
                        tr {
                            td.lead { (lead(change)) }
                            td.lead { span class={ "kind " (change.kind) } { (change.kind) } }
                            (change.cells)
                        }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ChangeKind, Chunk, ColumnType, TableBuilder, TableRef};
    use binlog_condition::Condition;
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    const HOSTILE: &str = r#"</td><script>alert("a,b\'`")</script>"#;

    fn update(key: &str, old: &str, new: &str) -> (RowChange, Change) {
        let table = TableBuilder::new(TableId(1), HOSTILE, SchemaVersion(1))
            .column("id", ColumnType::varchar(100))
            .column(HOSTILE, ColumnType::varchar(100))
            .primary_key(&["id"]);
        let row =
            |text: &str| [key, text].map(|text| Some(Value::Text(text.to_owned().into()))).to_vec();
        let change = RowChange {
            table: TableRef { schema: "shop".into(), table: Arc::new(table.build()) },
            kind: ChangeKind::Update { before: row(old), after: row(new) },
        };
        let transaction = Transaction {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: Vec::new(),
        };
        let shown = Change::new(&transaction, &change);
        (change, shown)
    }

    #[test]
    fn names_and_values_are_escaped_and_cut() {
        let (_, change) = update(HOSTILE, HOSTILE, &"long ".repeat(10_000));
        let link = |change: &Change| {
            html! {
                a href=(change.key.as_ref().unwrap().history().href("/row")) {}
            }
        };
        let page = tables(&[change], link).into_string();
        assert!(!page.contains("<script") && page.matches("&lt;script&gt;").count() == 4, "{page}");
        assert!(page.len() < 3000 && page.contains("in all"), "{page}");
    }

    #[test]
    fn every_key_leads_to_its_row() {
        assert_eq!(update("7", "a", "b").1.key.unwrap().history().key, "id=7");
        let (other, _) = update("other", "a", "b");
        for key in [HOSTILE, " 7", "a\nb"] {
            let (change, shown) = update(key, "a", "b");
            let history = shown.key.unwrap().history();
            let table = &change.table.table;
            let condition =
                Condition::parse(&history.condition).unwrap().bind("shop", table).unwrap();
            assert!(
                condition.matches(table, &change.kind) && !condition.matches(table, &other.kind),
                "{history:?}"
            );
        }
    }
}
