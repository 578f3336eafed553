//! `-find`: selects the changes whose old or new values contain a string, ignoring case.

use binlog_catalog::{ChangeKind, Column, RowChange, Value};
use binlog_error::Error;
use binlog_range::RangeReader;
use binlog_render::masks::Masks;
use regex::bytes::{Regex, RegexBuilder};

const MAX_CHARS: usize = 1000;

/// The search string of `-find`.
#[derive(Clone, Debug)]
pub struct TextSearch {
    whole: Regex,
    /// A part that a binlog must have as it is, unless a table's definition has it.
    stored_part: Option<Regex>,
}

impl TextSearch {
    /// Parses a search string, trimming surrounding spaces. Returns `None` if `text` is empty.
    ///
    /// # Errors
    /// [`Error::Config`] if it is too long, or has only spaces.
    pub fn parse(text: &str) -> Result<Option<Self>, Error> {
        if text.is_empty() {
            return Ok(None);
        }
        let text = text.trim();
        if !(1..=MAX_CHARS).contains(&text.chars().count()) {
            return Err(Error::Config(format!(
                "-find takes a text of 1 to {MAX_CHARS} characters"
            )));
        }
        let pattern = |text| {
            let built = RegexBuilder::new(&regex::escape(text)).case_insensitive(true).build();
            built.map_err(|error| Error::Config(format!("-find: {error}")))
        };
        Ok(Some(TextSearch {
            whole: pattern(text)?,
            stored_part: stored_part(text).map(pattern).transpose()?,
        }))
    }

    /// Lets a new `reader` skip most other transactions without decoding them.
    pub fn speed_up(&self, reader: &mut RangeReader) {
        if let Some(part) = self.stored_part.clone() {
            reader.skip_transactions_without(move |bytes| part.is_match(bytes));
        }
    }

    /// Returns the first column that contains the string. Masked columns are skipped, because a
    /// match would reveal their value.
    pub fn column_in<'a>(&self, change: &'a RowChange, masks: &Masks) -> Option<&'a Column> {
        let rows = match &change.kind {
            ChangeKind::Insert(row) | ChangeKind::Delete(row) => [Some(row), None],
            ChangeKind::Update { before, after } => [Some(before), Some(after)],
        };
        let table = &change.table.table;
        let mut values = rows.into_iter().flatten().flat_map(|row| table.columns.iter().zip(row));
        values.find_map(|(column, value)| {
            let has_text = match value.as_ref()? {
                Value::Text(bytes) | Value::Bytes(bytes) => self.whole.is_match(bytes),
                Value::Bit(number) => self.whole.is_match(number.to_string().as_bytes()),
                other => self.whole.is_match(&other.to_text(column)?),
            };
            (has_text && !masks.hides(Some(&change.table.schema), &table.name, &column.name))
                .then_some(column)
        })
    }
}

/// Binlogs have numbers, times, and the syntax of JSON and SET in other forms than their texts.
fn stored_part(text: &str) -> Option<&str> {
    let is_stored = |part: &&str| {
        !part.chars().all(|letter| "0123456789+-.eE".contains(letter))
            && !["true", "false", "null"].iter().any(|word| word.contains(&part.to_lowercase()))
    };
    let parts = text.split(|letter: char| !letter.is_alphanumeric() && !"@._-+/".contains(letter));
    parts.filter(is_stored).max_by_key(|part| part.len()).filter(|_| !text.contains('\\'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_part_that_binlogs_have_as_it_is_can_exclude_one() {
        assert_eq!(stored_part("alice@example.com"), Some("alice@example.com"));
        assert_eq!(stored_part(r#""ok": false"#), Some("ok"));
        for text in ["4711", "2026-01-02 03:04", "-1.5e10", r"a\nb"] {
            assert_eq!(stored_part(text), None, "{text}");
        }
    }

    #[test]
    fn the_longest_text_is_accepted_and_a_longer_one_is_refused() {
        assert!(TextSearch::parse(&"Ö".repeat(MAX_CHARS)).is_ok());
        assert!(TextSearch::parse(&"Ö".repeat(MAX_CHARS + 1)).is_err());
        assert!(TextSearch::parse(" ").is_err());
    }
}
