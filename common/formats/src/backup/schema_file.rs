//! Reads the CREATE statements in the schema files of a backup.

use std::io::Read as _;
use std::sync::Arc;

use binlog_catalog::ddl::Verb;
use binlog_catalog::sql::tokens;
use binlog_object_store::Location;

use crate::backup::byte_source;
use crate::backup::error::Error;

/// The size limit for a schema file. Even a table with thousands of columns and partitions stays
/// below it.
const MAX_BYTES: u64 = 64 << 20;

/// Returns the first CREATE statement of a schema file. The other statements only set up the
/// session.
pub(crate) fn read_create(location: &Location) -> Result<String, Error> {
    let text = read_text(location)?;
    first_create(&text)
        .map(str::to_owned)
        .ok_or_else(|| Error::invalid(location, "it has no CREATE statement"))
}

/// Returns the value in the `SELECT SETVAL(name, value)` that Dumpling writes after a CREATE
/// SEQUENCE.
pub(crate) fn read_last_value(location: &Location) -> Result<Option<i64>, Error> {
    let text = read_text(location)?;
    let comma = tokens(&text)
        .skip_while(|token| !token.is_word("setval"))
        .find(|token| token.is_symbol(','));
    Ok(comma.and_then(|comma| text.get(comma.end()..)?.split(')').next()?.trim().parse().ok()))
}

fn read_text(location: &Location) -> Result<String, Error> {
    let mut text = Vec::new();
    let file = byte_source::open(location, None, Arc::default())?;
    file.take(MAX_BYTES + 1).read_to_end(&mut text).map_err(Error::reading(location))?;
    let invalid = |why: &str| Error::invalid(location, why);
    if text.len() as u64 > MAX_BYTES {
        return Err(invalid(&format!(
            "it has more than {MAX_BYTES} bytes, the limit for the definition of a table"
        )));
    }
    String::from_utf8(text).map_err(|_| invalid("it is not UTF-8"))
}

fn first_create(text: &str) -> Option<&str> {
    let ends = tokens(text).filter(|token| token.is_symbol(';')).map(|token| token.start);
    let mut start = 0;
    for end in ends.chain([text.len()]) {
        let statement = text.get(start..end)?.trim();
        if Verb::of(statement) == Some(Verb::Create) {
            return Some(statement);
        }
        start = end + 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_before_the_statement_are_skipped() {
        let text = "/*!40014 SET FOREIGN_KEY_CHECKS=0*/;\n/*!40101 SET NAMES binary*/;\nCREATE \
                    TABLE `t` (\n  `a` text COMMENT 'x;y'\n);\n";
        assert_eq!(first_create(text), Some("CREATE TABLE `t` (\n  `a` text COMMENT 'x;y'\n)"));
        let view = "DROP VIEW IF EXISTS `v`;\nSET @a=1;\nCREATE VIEW `v` AS SELECT 1";
        assert_eq!(first_create(view), Some("CREATE VIEW `v` AS SELECT 1"));
        assert_eq!((first_create("SET NAMES binary;"), first_create("")), (None, None));
    }
}
