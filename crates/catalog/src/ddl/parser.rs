//! The names under which `query_names.rs` and `text_table.rs` use the cursor.

use crate::cursor::Name;
pub(super) use crate::cursor::{Cursor as Parser, split_at_commas};
use crate::sql::Token;

impl Parser<'_> {
    pub(super) fn take_word(&mut self, word: &str) -> bool {
        self.take(word)
    }

    pub(super) fn take_mark(&mut self, mark: char) -> bool {
        self.take(&mark.to_string())
    }

    pub(super) fn table(&mut self) -> Option<Name> {
        self.take_table()
    }
}

/// The position of the first unmatched closing bracket, or `words.len()` if there is none.
pub(super) fn closing_bracket(words: &[Token<'_>]) -> usize {
    Parser::new(words).rest_in_brackets().len()
}
