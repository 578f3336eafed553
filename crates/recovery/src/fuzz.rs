//! What the fuzz targets for the tables in a destination share.

#[path = "../../../fuzz/drive.rs"]
pub(crate) mod drive;

/// A row of a table, for the targets of other modules. Tabs separate the values, and an empty one
/// is NULL.
pub(crate) fn row_of(data: &[u8]) -> Vec<Option<String>> {
    let text = String::from_utf8_lossy(data);
    text.split('\t').map(|value| (!value.is_empty()).then(|| value.to_owned())).collect()
}
