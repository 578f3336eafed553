//! The indexes of a table.

use super::query::{Query, Row, table_condition};

/// One column or expression of an index.
#[derive(Clone, Debug)]
pub struct IndexPartInfo {
    /// The name of the index.
    pub index: String,
    /// Whether the index is unique.
    pub is_unique: bool,
    /// `None` for an expression. TiDB returns the string `NULL` instead, which is also a valid
    /// column name.
    pub column: Option<String>,
    /// The prefix length. `None`: the whole value is indexed.
    pub prefix: Option<u32>,
}

impl IndexPartInfo {
    pub(super) fn parse(row: &Row) -> Self {
        IndexPartInfo {
            index: row.text(0),
            is_unique: row.text(1) == "0",
            column: row.nullable(2),
            prefix: row.number(3),
        }
    }

    /// Whether the index is the primary key.
    pub fn is_primary(&self) -> bool {
        self.index == "PRIMARY"
    }
}

/// The parts of all indexes, grouped by index and in index order.
pub fn index_parts(schema: &str, table: &str) -> Query<Vec<IndexPartInfo>> {
    let sql = format!(
        "SELECT index_name, non_unique, column_name, sub_part FROM information_schema.statistics \
         WHERE {} ORDER BY index_name, seq_in_index",
        table_condition(schema, table)
    );
    Query::new(sql, |rows| rows.iter().map(IndexPartInfo::parse).collect())
}
