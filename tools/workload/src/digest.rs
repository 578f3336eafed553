//! Computes digests of tables. The order of the rows does not matter.
//!
//! A row is hashed as text: its columns, separated by tabs. NULL is `\N`. Backslash, tab, newline,
//! carriage return and NUL are escaped.
//!
//! A table's digest is the sum of the SHA-256 hashes of its rows, modulo 2^256. Rows can be added
//! and removed in any order, and duplicates count. With XOR, two equal rows would cancel each
//! other.

use std::fmt;

use sha2::{Digest, Sha256};

/// The number of rows of a table, and the sum of their hashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableDigest {
    /// The number of rows.
    pub rows: u64,
    hash_sum: [u8; 32],
}

impl TableDigest {
    /// Adds a row.
    pub fn add(&mut self, row: RowHasher) {
        self.rows += 1;
        let mut carry = 0u16;
        for (sum_byte, hash_byte) in self.hash_sum.iter_mut().zip(row.finish()) {
            carry += u16::from(*sum_byte) + u16::from(hash_byte);
            *sum_byte = carry as u8;
            carry >>= 8;
        }
    }

    /// Removes a row that was added before.
    pub fn remove(&mut self, row: RowHasher) {
        self.rows -= 1;
        let mut borrow = 0i16;
        for (sum_byte, hash_byte) in self.hash_sum.iter_mut().zip(row.finish()) {
            let difference = i16::from(*sum_byte) - i16::from(hash_byte) - borrow;
            *sum_byte = difference.rem_euclid(256) as u8;
            borrow = i16::from(difference < 0);
        }
    }
}

impl fmt::Display for TableDigest {
    /// Prints the sum in hex, without the number of rows.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.hash_sum.iter().rev().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Hashes a row, column by column.
#[derive(Clone, Debug, Default)]
pub struct RowHasher {
    hash: Sha256,
    columns: usize,
}

impl RowHasher {
    /// Starts a row.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the next column as text; `None` is NULL.
    pub fn column(&mut self, text: Option<&[u8]>) {
        if self.columns > 0 {
            self.hash.update(b"\t");
        }
        self.columns += 1;
        let Some(text) = text else {
            self.hash.update(b"\\N");
            return;
        };
        let mut unescaped_from = 0;
        for (index, byte) in text.iter().enumerate() {
            let escaped: &[u8] = match byte {
                b'\\' => b"\\\\",
                b'\t' => b"\\t",
                b'\n' => b"\\n",
                b'\r' => b"\\r",
                0 => b"\\0",
                _ => continue,
            };
            self.hash.update(&text[unescaped_from..index]);
            self.hash.update(escaped);
            unescaped_from = index + 1;
        }
        self.hash.update(&text[unescaped_from..]);
    }

    fn finish(self) -> [u8; 32] {
        self.hash.finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(columns: &[Option<&str>]) -> RowHasher {
        let mut hasher = RowHasher::new();
        columns.iter().for_each(|c| hasher.column(c.map(str::as_bytes)));
        hasher
    }

    #[test]
    fn row_order_does_not_matter_but_duplicates_count() {
        let a = row(&[Some("1"), None]);
        let b = row(&[Some("2"), Some("x\ty")]);
        let mut one = TableDigest::default();
        let mut two = TableDigest::default();
        one.add(a.clone());
        one.add(b.clone());
        two.add(b);
        two.add(a.clone());
        assert_eq!(one, two);
        two.add(a.clone());
        two.add(a.clone());
        assert_ne!(one.to_string(), two.to_string());
        two.remove(a.clone());
        two.remove(a);
        assert_eq!(one, two);
    }

    #[test]
    fn removing_all_rows_gives_the_empty_digest() {
        let mut digest = TableDigest::default();
        let rows: Vec<RowHasher> = (0..500).map(|i| row(&[Some(&i.to_string())])).collect();
        rows.iter().for_each(|r| digest.add(r.clone()));
        rows.iter().rev().for_each(|r| digest.remove(r.clone()));
        assert_eq!(digest, TableDigest::default());
    }

    #[test]
    fn different_columns_never_hash_alike() {
        let forms = [
            row(&[Some("a"), Some("b")]),
            row(&[Some("a\tb")]),
            row(&[Some("a\\tb")]),
            row(&[Some("ab"), Some("")]),
            row(&[None]),
            row(&[Some("\\N")]),
        ];
        let sums: std::collections::HashSet<_> = forms.iter().map(|r| r.clone().finish()).collect();
        assert_eq!(sums.len(), forms.len());
    }

    #[test]
    fn a_row_hashes_like_its_text() {
        let mut digest = TableDigest::default();
        digest.add(row(&[Some("1"), None, Some("a\nb")]));
        let expected: [u8; 32] = Sha256::digest(b"1\t\\N\ta\\nb").into();
        assert_eq!(digest.hash_sum, expected);
    }
}
