//! Compares the names of databases, tables, columns, indexes and partitions as TiDB does.
//!
//! TiDB compares them after Go's `strings.ToLower`: see `NewCIStr` in
//! <https://github.com/pingcap/tidb/blob/ad01574a71b3/parser/model/model.go>. That maps each letter
//! to one letter. Rust's `str::to_lowercase` differs for `İ`, and for `Σ` at the end of a word.

/// The name of an object in TiDB.
pub trait SqlName {
    /// The case-folded form that all spellings of this name share. Use it as a map key.
    fn folded(&self) -> String;

    /// Whether TiDB considers the two names equal.
    fn is_same_name(&self, other: &str) -> bool;
}

impl SqlName for str {
    fn folded(&self) -> String {
        if self.is_ascii() { self.to_ascii_lowercase() } else { self.chars().map(fold).collect() }
    }

    fn is_same_name(&self, other: &str) -> bool {
        if self.is_ascii() && other.is_ascii() {
            return self.eq_ignore_ascii_case(other);
        }
        self.chars().map(fold).eq(other.chars().map(fold))
    }
}

fn fold(letter: char) -> char {
    letter.to_lowercase().next().unwrap_or(letter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_letter_is_folded_by_itself() {
        for (name, folded) in [("Id", "id"), ("Цена", "цена"), ("ΟΔΟΣ", "οδοσ"), ("İl", "il")]
        {
            assert_eq!(name.folded(), folded);
            assert!(name.is_same_name(folded) && folded.is_same_name(name));
        }
        for (one, other) in [("größe", "GRÖSSE"), ("ΟΔΟΣ", "οδος"), ("é", "e"), ("a", "a ")]
        {
            assert!(!one.is_same_name(other), "{one}");
        }
    }
}
