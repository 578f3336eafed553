//! Reads Parquet files with the library's own reader. Uses none of the writer's conversions.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use jiff::SignedDuration;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::Field;
use parquet::schema::printer::print_schema;

/// A row's values as text, by column. NULLs are absent.
pub(crate) type Row = BTreeMap<String, String>;

/// Returns the Parquet files below `folder`, sorted.
pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(files(&path));
        } else if path.extension().is_some_and(|extension| extension == "parquet") {
            found.push(path);
        }
    }
    found.sort();
    found
}

pub(crate) fn open(file: &Path) -> SerializedFileReader<File> {
    SerializedFileReader::new(File::open(file).unwrap()).unwrap()
}

/// Returns the rows of all files below `folder`, in the order of the files.
pub(crate) fn rows(folder: &Path) -> Vec<Row> {
    let row = |row: parquet::record::Row| {
        row.into_columns()
            .into_iter()
            .filter_map(|(name, field)| Some((name, text(field)?)))
            .collect()
    };
    files(folder).iter().flat_map(|file| open(file)).map(Result::unwrap).map(row).collect()
}

/// Returns the rows in commit order, with the values of `other_values` in their columns.
pub(crate) fn history(folder: &Path) -> Vec<Row> {
    let mut rows = rows(folder);
    for row in &mut rows {
        let other_values = row.remove("other_values").unwrap_or_else(|| "{}".to_owned());
        for (name, value) in serde_json::from_str::<Row>(&other_values).unwrap() {
            assert_eq!(row.insert(name, without_zero_fraction(value)), None, "{other_values}");
        }
    }
    let number = |row: &Row, name| row.get(name).map(|text| text.parse::<u64>().unwrap());
    rows.sort_by_cached_key(|row| {
        ["commit_ts", "start_ts", "sequence"].map(|name| number(row, name))
    });
    rows
}

/// Returns the type of each column below `folder`. Fails if a name has two types.
pub(crate) fn types(folder: &Path) -> BTreeMap<String, String> {
    let mut types = BTreeMap::new();
    for file in files(folder) {
        for column in open(&file).metadata().file_metadata().schema().get_fields() {
            let mut text = Vec::new();
            print_schema(&mut text, column);
            let text =
                String::from_utf8(text).unwrap().replacen(&format!(" {}", column.name()), "", 1);
            let text = text.trim().trim_start_matches("OPTIONAL ").trim_end_matches(';').to_owned();
            let earlier = types.insert(column.name().to_owned(), text.clone());
            assert!(
                earlier.is_none_or(|earlier| earlier == text),
                "{} in {}",
                column.name(),
                file.display()
            );
        }
    }
    types
}

/// Removes the zeros at the end of a datetime's fraction. The files do not tell how many digits the
/// column shows.
pub(crate) fn without_zero_fraction(text: String) -> String {
    let has = |at: usize, byte: u8| text.as_bytes().get(at) == Some(&byte);
    if has(4, b'-') && has(13, b':') && has(19, b'.') {
        return text.trim_end_matches('0').trim_end_matches('.').to_owned();
    }
    text
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    format!("0x{}", binlog_render::hex(bytes).to_uppercase())
}

fn text(field: Field) -> Option<String> {
    let time = |since: SignedDuration| jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0) + since;
    Some(match field {
        Field::Null => return None,
        Field::Long(number) => number.to_string(),
        Field::Float(number) => number.to_string(),
        Field::Double(number) => number.to_string(),
        Field::Decimal(_) => field.to_string().trim_end_matches('.').to_owned(),
        Field::Str(text) => text,
        Field::Bytes(bytes) => hex(bytes.data()),
        Field::Date(days) => {
            time(SignedDuration::from_hours(i64::from(days) * 24)).date().to_string()
        }
        Field::TimestampMicros(micros) => {
            time(SignedDuration::from_micros(micros)).to_string().replace('T', " ")
        }
        other => panic!("no column should have such a value: {other:?}"),
    })
}
