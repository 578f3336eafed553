//! Makes the vectors in the backups of 0.2.0 and earlier loadable. They store a vector's text as a
//! hexadecimal literal, which TiDB rejects: see `convertToVectorFloat32` in
//! <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/types/datum.go>.

use binlog_formats::backup::Batch;

use super::typed_columns::TypedColumns;

/// The columns of a table that has a VECTOR.
pub(super) struct VectorColumns(TypedColumns);

impl VectorColumns {
    /// Reads the output of SHOW CREATE TABLE. `None`: the table has no VECTOR.
    pub(super) fn of(create_table: &str) -> Option<Self> {
        TypedColumns::of(create_table, "vector").map(VectorColumns)
    }

    /// Turns the hexadecimal literals in the VECTOR columns into strings.
    pub(super) fn convert(&self, batch: &mut Batch) {
        self.0.rewrite(batch, |value, _| match value {
            [prefix, digits] if prefix.is_word("x") => {
                Some(format!("CONVERT(x{} USING utf8mb4)", digits.text))
            }
            _ => None,
        });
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
