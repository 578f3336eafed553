//! Derives directory and Parquet column names from SQL identifiers.
//!
//! All names are lowercase, because TiDB, Spark, Trino and some file systems are case-insensitive.

use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

use crate::parquet::kind::Kind;

/// Stays below the 255-byte limit that file systems impose on a name.
const MAX_FOLDER_BYTES: usize = 200;

/// Returns the folder of a table, as `database/table`.
pub(crate) fn table_folder(database: &str, table: &str) -> String {
    format!("{}/{}", folder(database), folder(table))
}

/// Escapes a name for use as a directory. Letters, digits, `-` and `_` are kept, and other
/// characters become `@` followed by hexadecimal digits, as in MySQL. A leading `_` is also
/// escaped, because query engines skip such directories.
fn folder(name: &str) -> String {
    let mut folder = String::with_capacity(name.len());
    for c in name.chars().flat_map(char::to_lowercase) {
        if c.is_alphanumeric() || c == '-' || c == '_' && !folder.is_empty() {
            folder.push(c);
        } else {
            for unit in c.encode_utf16(&mut [0; 2]) {
                let _ = write!(folder, "@{unit:04x}");
            }
        }
    }
    if folder.is_empty() || folder.len() > MAX_FOLDER_BYTES {
        let checksum = crc32fast::hash(folder.as_bytes());
        folder.truncate(folder.floor_char_boundary(MAX_FOLDER_BYTES));
        let _ = write!(folder, "@@{checksum:08x}");
    }
    folder
}

/// The Parquet columns that a table has had so far.
///
/// A column name must have the same type in all files of a table, or Spark and Trino cannot read
/// them together. A column whose Parquet type changes therefore gets a new name.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ColumnNames(Vec<ColumnName>);

#[derive(Debug, Serialize, Deserialize)]
struct ColumnName {
    /// The name in the table, in lower case.
    column: String,
    #[serde(rename = "type")]
    kind: Kind,
    /// The name in the files, after `old_` and `new_`.
    name: String,
}

impl ColumnNames {
    /// Returns the Parquet name for a column with this type, and assigns one on first use. `table`
    /// is used only in log messages.
    pub(crate) fn get_or_assign(&mut self, table: &str, column: &str, kind: Kind) -> String {
        let column = column.to_ascii_lowercase();
        if let Some(known) =
            self.0.iter().find(|known| known.kind == kind && known.column == column)
        {
            return known.name.clone();
        }
        let plain = column.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "_");
        let mut name = plain.clone();
        for attempt in 1.. {
            if self.0.iter().all(|known| known.name != name) {
                break;
            }
            name = if attempt == 1 {
                format!("{plain}__{kind}")
            } else {
                format!("{plain}__{kind}_{attempt}")
            };
        }
        if name != plain {
            tracing::warn!(
                "{table}: the column {column} is in old_{name} and new_{name}, because new_{plain} \
                 already has another type or column"
            );
        }
        self.0.push(ColumnName { column, kind, name: name.clone() });
        name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_one_visible_folder() {
        assert_eq!(table_folder("Shop", "order_items-2"), "shop/order_items-2");
        assert_eq!(table_folder("..", "a/b"), "@002e@002e/a@002fb");
        assert_eq!(table_folder("_reparo", "day=1 *表"), "@005freparo/day@003d1@0020@002a表");
        assert_ne!(folder("a.b"), folder("a@002eb"));
        let long = |last: char| folder(&format!("{}{last}", "$".repeat(63)));
        assert!(long('a') != long('b') && long('a').len() < 255 && !folder("").is_empty());
    }

    #[test]
    fn a_name_keeps_its_type_and_its_column() {
        let mut names = ColumnNames::default();
        for (column, kind, expected) in [
            ("Total", Kind::Integer, "total"),
            ("total__text", Kind::Text, "total__text"),
            ("total", Kind::Decimal(2), "total__decimal_2"),
            ("total", Kind::Text, "total__text_2"),
            ("TOTAL", Kind::Integer, "total"),
            ("a b", Kind::Date, "a_b"),
            ("a,b", Kind::Date, "a_b__date"),
        ] {
            assert_eq!(names.get_or_assign("d/t", column, kind), expected);
        }
    }
}
