//! The names of the files of Dumpling and mydumper.

/// What a file of a backup contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// The CREATE DATABASE.
    Database,
    /// The CREATE TABLE. For a view, this is a placeholder table.
    Table,
    /// The CREATE VIEW.
    View,
    /// The CREATE SEQUENCE.
    Sequence,
    /// Rows as INSERT statements.
    SqlRows,
    /// Rows as CSV.
    CsvRows,
    /// Triggers, events, functions, procedures or placement policies.
    Unsupported,
}

/// The file name suffixes that precede `.sql`.
const ENDINGS: [(&str, Content); 8] = [
    ("-placement-policy-create", Content::Unsupported),
    ("-schema-create", Content::Database),
    ("-schema-view", Content::View),
    ("-schema-sequence", Content::Sequence),
    ("-schema-triggers", Content::Unsupported),
    ("-schema-post", Content::Unsupported),
    ("-schema-create-tablespace", Content::Unsupported),
    ("-schema", Content::Table),
];

/// Splits a file name into its stem, which names the database or table, and the kind of content.
/// None: the file contains neither rows nor definitions.
///
/// # Errors
/// If the file uses an unsupported compression format.
pub(crate) fn parse(name: &str) -> Result<Option<(&str, Content)>, &'static str> {
    for ending in [".snappy", ".lz4", ".xz", ".bz2"] {
        if name.ends_with(ending) {
            return Err(
                "reparo reads only plain files, .zst and .gz. Decompress it, or write the backup \
                 again",
            );
        }
    }
    let name = name.strip_suffix(".zst").or(name.strip_suffix(".gz")).unwrap_or(name);
    if let Some(stem) = name.strip_suffix(".csv") {
        return Ok(Some((stem, Content::CsvRows)));
    }
    let Some(stem) = name.strip_suffix(".sql") else { return Ok(None) };
    let known =
        ENDINGS.iter().find_map(|(ending, content)| Some((stem.strip_suffix(ending)?, *content)));
    Ok(Some(known.unwrap_or((stem, Content::SqlRows))))
}

/// Strips a trailing part number: `shop.orders.000000001` becomes `shop.orders`.
pub(crate) fn without_number(stem: &str) -> Option<&str> {
    let (name, number) = stem.rsplit_once('.')?;
    (!number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())).then_some(name)
}

/// Decodes Dumpling's percent-encoding, such as `%2E` for a dot.
pub(crate) fn decode(name: &str) -> String {
    let mut bytes = Vec::with_capacity(name.len());
    let mut rest = name.as_bytes();
    while let [first, after @ ..] = rest {
        let digits = after
            .get(..2)
            .filter(|digits| *first == b'%' && digits.iter().all(u8::is_ascii_hexdigit));
        let digits = digits.and_then(|digits| std::str::from_utf8(digits).ok());
        let escaped = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(escaped.unwrap_or(*first));
        rest = if escaped.is_some() { after.get(2..).unwrap_or_default() } else { after };
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_tell_the_content() {
        for (name, expected) in [
            ("shop-schema-create.sql", Some(("shop", Content::Database))),
            ("shop.orders-schema.sql.gz", Some(("shop.orders", Content::Table))),
            ("shop.v-schema-view.sql", Some(("shop.v", Content::View))),
            ("shop.orders.000000000.sql.zst", Some(("shop.orders.000000000", Content::SqlRows))),
            ("shop.orders.sql", Some(("shop.orders", Content::SqlRows))),
            ("shop.orders.0.csv", Some(("shop.orders.0", Content::CsvRows))),
            ("shop.orders-schema-triggers.sql", Some(("shop.orders", Content::Unsupported))),
            ("metadata", None),
            ("shop.orders-metadata", None),
            ("checksums.json", None),
        ] {
            assert_eq!(parse(name), Ok(expected), "{name}");
        }
        assert!(parse("shop.orders.0.sql.snappy").unwrap_err().contains("Decompress it"));
    }

    #[test]
    fn names_are_decoded() {
        assert_eq!(decode("a%2Eb%2Dschema%"), "a.b-schema%");
        assert_eq!(decode("ü%25"), "ü%");
        assert_eq!(without_number("a.b.00000.0001"), Some("a.b.00000"));
        assert_eq!((without_number("a.b"), without_number("a.")), (None, None));
    }
}
