//! The columns of a table.

use super::query::{Query, Row, table_condition};

/// The invisible primary key that MySQL or the sink adds to a table without one.
pub const HIDDEN_KEY: &str = "my_row_id";

/// A column, as the server describes it.
#[derive(Clone, Debug, Default)]
pub struct ColumnInfo {
    /// Its name.
    pub name: String,
    /// The type without arguments, such as `decimal`.
    pub data_type: String,
    /// The whole type, such as `decimal(10,2) unsigned`.
    pub column_type: String,
    /// Whether it is NOT NULL.
    pub is_not_null: bool,
    /// Further attributes in upper case, such as `STORED GENERATED`.
    pub extra: String,
    /// Empty unless this is a character column.
    pub charset: String,
    /// Empty unless this is a character column.
    pub collation: String,
    /// The maximum length, in characters for a character string and in bytes for a binary string.
    pub max_length: Option<u64>,
}

impl ColumnInfo {
    pub(super) fn parse(row: &Row) -> Self {
        ColumnInfo {
            name: row.text(0),
            data_type: row.text(1),
            column_type: row.text(2),
            is_not_null: row.text(3).eq_ignore_ascii_case("no"),
            extra: row.text(4).to_ascii_uppercase(),
            charset: row.text(5),
            collation: row.text(6),
            max_length: row.number(7),
        }
    }

    /// Whether the server computes its values.
    pub fn is_generated(&self) -> bool {
        // MySQL writes DEFAULT_GENERATED for a plain column whose default is an expression.
        self.extra.contains("GENERATED") && !self.extra.contains("DEFAULT_GENERATED")
    }

    /// Whether it is the [`HIDDEN_KEY`].
    pub fn is_hidden_key(&self) -> bool {
        self.name.eq_ignore_ascii_case(HIDDEN_KEY) && self.extra.contains("INVISIBLE")
    }
}

/// The columns in their order. A missing table has none.
pub fn columns(schema: &str, table: &str) -> Query<Vec<ColumnInfo>> {
    let sql = format!(
        "SELECT column_name, data_type, column_type, is_nullable, extra, character_set_name, \
         collation_name, character_maximum_length FROM information_schema.columns WHERE {} \
         ORDER BY ordinal_position",
        table_condition(schema, table)
    );
    Query::new(sql, |rows| rows.iter().map(ColumnInfo::parse).collect())
}

/// The attributes of a column that depend on how the server parsed its DDL.
#[derive(Debug, Default)]
pub struct ColumnAttributes {
    /// Its name.
    pub name: String,
    /// See [`ColumnInfo::data_type`].
    pub data_type: String,
    /// See [`ColumnInfo::column_type`].
    pub column_type: String,
    /// Empty unless this is a character column.
    pub collation: String,
    /// Whether it is NOT NULL.
    pub is_not_null: bool,
    /// Its default. Empty if that is NULL.
    pub default: String,
    /// Empty unless the column is generated.
    pub expression: String,
    /// Its comment.
    pub comment: String,
}

/// The attributes of all columns. They are separate from [`columns`], because a default value need
/// not be valid text.
pub fn column_attributes(schema: &str, table: &str) -> Query<Vec<ColumnAttributes>> {
    let sql = format!(
        "SELECT column_name, data_type, column_type, collation_name, is_nullable, \
         CAST(column_default AS CHAR), generation_expression, column_comment \
         FROM information_schema.columns WHERE {}",
        table_condition(schema, table)
    );
    Query::new(sql, |rows| rows.iter().map(parse_attributes).collect())
}

fn parse_attributes(row: &Row) -> ColumnAttributes {
    ColumnAttributes {
        name: row.text(0),
        data_type: row.text(1),
        column_type: row.text(2),
        collation: row.text(3),
        is_not_null: row.text(4) == "NO",
        default: row.text(5),
        expression: row.text(6),
        comment: row.text(7),
    }
}
