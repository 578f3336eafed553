//! Rewrites the values of all columns of one type in a batch of rows from a backup, before it is
//! loaded. `json_doubles` and `vectors` supply the new values.

use binlog_catalog::cursor::{Cursor, split_at_commas};
use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_formats::backup::Batch;

/// The columns of a table, some of which have the type.
pub(super) struct TypedColumns {
    all: Vec<String>,
    chosen: Vec<String>,
}

impl TypedColumns {
    /// Reads the output of SHOW CREATE TABLE. `None`: no column has the type.
    pub(super) fn of(create_table: &str, type_name: &str) -> Option<Self> {
        let words: Vec<Token<'_>> = tokens(create_table).collect();
        let mut cursor = Cursor::new(&words);
        cursor.take_until(|word| word.is_symbol('('));
        let mut columns = TypedColumns { all: Vec::new(), chosen: Vec::new() };
        for part in split_at_commas(cursor.take_brackets()?) {
            if let [name, ty, ..] = part
                && name.kind == TokenKind::QuotedName
            {
                columns.all.extend(name.name());
                columns.chosen.extend(name.name().filter(|_| ty.is_word(type_name)));
            }
        }
        (!columns.chosen.is_empty()).then_some(columns)
    }

    /// `new_value` gets the tokens and the text of each value. With `None`, the value stays.
    pub(super) fn rewrite(
        &self,
        batch: &mut Batch,
        new_value: impl Fn(&[Token<'_>], &str) -> Option<String>,
    ) {
        let listed: Vec<String> = tokens(&batch.columns).filter_map(|word| word.name()).collect();
        let names = if listed.is_empty() { &self.all } else { &listed };
        let words: Vec<Token<'_>> = tokens(&batch.values).collect();
        let mut cursor = Cursor::new(&words);
        let mut values = String::with_capacity(batch.values.len());
        let mut copied = 0;
        while let Some(row) = cursor.take_brackets() {
            for (name, value) in names.iter().zip(split_at_commas(row)) {
                if self.chosen.contains(name)
                    && let (Some(first), Some(last)) = (value.first(), value.last())
                    && let Some(old) = batch.values.get(first.start..last.end())
                    && let Some(new) = new_value(value, old)
                {
                    values.push_str(batch.values.get(copied..first.start).unwrap_or_default());
                    values.push_str(&new);
                    copied = last.end();
                }
            }
            cursor.take(",");
        }
        values.push_str(batch.values.get(copied..).unwrap_or_default());
        batch.values = values;
    }
}
