//! Makes the vectors in the backups of 0.2.0 and earlier loadable. These have a vector's text as a
//! hexadecimal literal, which TiDB refuses: see `convertToVectorFloat32` in
//! <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/types/datum.go>.

use binlog_catalog::internals::{Cursor, split_at_commas};
use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_formats::backup::Batch;

/// The columns of a table that has a VECTOR.
pub(super) struct VectorColumns {
    all: Vec<String>,
    vectors: Vec<String>,
}

impl VectorColumns {
    /// Reads the output of SHOW CREATE TABLE. `None`: the table has no VECTOR.
    pub(super) fn of(create_table: &str) -> Option<Self> {
        let words: Vec<Token<'_>> = tokens(create_table).collect();
        let mut cursor = Cursor::new(&words);
        cursor.take_until(|word| word.is_symbol('('));
        let mut columns = VectorColumns { all: Vec::new(), vectors: Vec::new() };
        for part in split_at_commas(cursor.take_brackets()?) {
            if let [name, ty, ..] = part
                && name.kind == TokenKind::QuotedName
            {
                columns.all.extend(name.name());
                columns.vectors.extend(name.name().filter(|_| ty.is_word("vector")));
            }
        }
        (!columns.vectors.is_empty()).then_some(columns)
    }

    /// Turns the hexadecimal literals in the VECTOR columns into strings.
    pub(super) fn convert(&self, batch: &mut Batch) {
        let listed: Vec<String> = tokens(&batch.columns).filter_map(|word| word.name()).collect();
        let names = if listed.is_empty() { &self.all } else { &listed };
        let words: Vec<Token<'_>> = tokens(&batch.values).collect();
        let mut cursor = Cursor::new(&words);
        let mut values = String::with_capacity(batch.values.len());
        let mut copied = 0;
        while let Some(row) = cursor.take_brackets() {
            for (name, value) in names.iter().zip(split_at_commas(row)) {
                if let [prefix, digits] = value
                    && prefix.is_word("x")
                    && self.vectors.contains(name)
                {
                    values.push_str(batch.values.get(copied..prefix.start).unwrap_or_default());
                    values.push_str(&format!("CONVERT(x{} USING utf8mb4)", digits.text));
                    copied = digits.end();
                }
            }
            cursor.take(",");
        }
        values.push_str(batch.values.get(copied..).unwrap_or_default());
        batch.values = values;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_literals_of_vectors_become_strings() {
        assert!(VectorColumns::of("CREATE TABLE `t` (`vector` blob)").is_none());
        let table =
            VectorColumns::of("CREATE TABLE `t` (`b` blob, `v` vector(1), KEY `k` (`b`(1)))");
        let convert = |columns: &str| {
            let values = "(x'5B315D',x'5B325D'),('),(',NULL)".to_owned();
            let mut batch = Batch { columns: columns.to_owned(), values, rows: 2 };
            table.as_ref().unwrap().convert(&mut batch);
            batch.values
        };
        assert_eq!(convert(""), "(x'5B315D',CONVERT(x'5B325D' USING utf8mb4)),('),(',NULL)");
        assert_eq!(
            convert("(`v`,`b`)"),
            "(CONVERT(x'5B315D' USING utf8mb4),x'5B325D'),('),(',NULL)"
        );
    }
}
