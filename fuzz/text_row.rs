//! For the fuzz targets that parse rows of reparo's own tables.

/// Turns fuzz input into a row. Tabs separate the values, and an empty value is NULL.
pub(crate) fn row_of(data: &[u8]) -> Vec<Option<String>> {
    let text = String::from_utf8_lossy(data);
    text.split('\t').map(|value| (!value.is_empty()).then(|| value.to_owned())).collect()
}
