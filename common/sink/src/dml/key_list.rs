//! Generates the condition that selects many rows by key, in the MySQL dialect.

use binlog_catalog::{Row, Value};
use binlog_sql_client::{DbKind, literal};

use super::statement::{push_value, quoted_column};
use crate::sql::layout::Layout;

/// Maximum number of `(… IN (…))` groups in a condition. Servers compare each row with every group.
/// With many groups, MySQL also skips its index dives during planning, and may choose a table scan.
const MAX_GROUPS: usize = 100;

/// Writes `` (`k` IN (1,2)) ``. For a key of several columns: `` (`k` = 1 AND `l` IN ('x','y')) OR
/// (…) ``.
///
/// A condition such as `` (`k`,`l`) IN ((1,'x'),…) `` would be shorter, but servers have bugs with
/// tuples:
///
/// - MariaDB does not convert the character set of texts in tuples, and scans the table if there is
///   only one tuple.
/// - MySQL compares ENUM and SET values in tuples as text.
#[derive(Debug, Default)]
pub struct KeyList {
    /// How the last group starts: `` (`k` = 1 AND `l` IN ( ``. The next key may continue this
    /// group.
    last_group: String,
    group_count: usize,
}

impl KeyList {
    /// The end of the condition. Append it after the last key.
    pub(crate) const CLOSING: &str = "))";

    /// Appends the key of `row` to `sql`. Push keys in sorted order, so that keys with equal
    /// leading columns share a group. Returns false, without appending, if the key would need a
    /// group beyond [`MAX_GROUPS`].
    pub(crate) fn push(&mut self, sql: &mut String, layout: &Layout, row: &Row) -> bool {
        self.push_columns(sql, layout, layout.key_offsets.as_deref().unwrap_or_default(), row)
    }

    /// Writes the whole condition for the values of `rows` in `columns`. Returns `None` if a value
    /// is missing, NULL, or a text that the server may have stored differently.
    ///
    /// TiDB scans the table for a long OR of whole rows. With this condition before it, it uses the
    /// index.
    pub fn of<'a>(
        layout: &Layout,
        columns: &[usize],
        rows: impl IntoIterator<Item = &'a Row>,
    ) -> Option<String> {
        let mut list = KeyList::default();
        let mut sql = String::from("(");
        for row in rows {
            for &offset in columns {
                match row.get(offset)?.as_ref()? {
                    Value::Null => return None,
                    Value::Text(bytes)
                        if layout.kind != DbKind::TiDb && !is_storable(layout, offset, bytes) =>
                    {
                        return None;
                    }
                    _ => {}
                }
            }
            // Bypass `MAX_GROUPS`, because the caller limits the number of rows.
            list.group_count = list.group_count.min(1);
            list.push_columns(&mut sql, layout, columns, row);
        }
        (list.group_count > 0).then(|| sql + Self::CLOSING + ")")
    }

    fn push_columns(
        &mut self,
        sql: &mut String,
        layout: &Layout,
        key: &[usize],
        row: &Row,
    ) -> bool {
        let Some((last_offset, leading_offsets)) = key.split_last() else { return false };
        let mut group = String::from("(");
        for offset in leading_offsets {
            group.push_str(&quoted_column(layout, *offset));
            group.push_str(" = ");
            push_value(&mut group, layout, *offset, row);
            group.push_str(" AND ");
        }
        group.push_str(&quoted_column(layout, *last_offset));
        group.push_str(" IN (");
        if group == self.last_group {
            sql.push(',');
        } else if self.group_count == MAX_GROUPS {
            return false;
        } else {
            if self.group_count > 0 {
                sql.push_str(Self::CLOSING);
                sql.push_str(" OR ");
            }
            sql.push_str(&group);
            self.last_group = group;
            self.group_count += 1;
        }
        push_value(sql, layout, *last_offset, row);
        true
    }
}

/// Whether every server stores this text unchanged in the column.
pub fn is_storable(layout: &Layout, offset: usize, bytes: &[u8]) -> bool {
    let text_and_column = std::str::from_utf8(bytes).ok().zip(layout.column(offset));
    bytes.is_ascii()
        || text_and_column.is_some_and(|(text, column)| literal::lossy_text(text, column).is_none())
}
