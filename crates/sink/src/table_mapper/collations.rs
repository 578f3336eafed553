//! The collations of databases and tables in the destination.

use std::collections::HashSet;

use binlog_catalog::ddl::{Statement, Subject};
use binlog_catalog::internals::Verb;
use binlog_catalog::sql::tokens;
use binlog_database::{Session, definitions};

use crate::Error as SinkError;

/// Chooses the collations of databases and tables in the destination.
///
/// If a statement names no collation, TiDB compares strings byte by byte. Other servers default to
/// a case-insensitive collation, so keys that are distinct in the source could collide there.
#[derive(Debug)]
pub(super) struct Collations {
    /// The destination is TiDB, so it compares texts as the source does.
    is_tidb: bool,
    /// The source compares all strings byte by byte, including trailing spaces.
    compares_bytes: bool,
    /// The destination's binary NO PAD collations, which match the source's byte comparison.
    byte_collations: HashSet<String>,
}

impl Collations {
    pub(super) async fn read(
        session: &mut Session,
        compares_bytes: bool,
    ) -> Result<Self, SinkError> {
        let is_tidb = session.is_tidb();
        let mut byte_collations = HashSet::new();
        if compares_bytes && !is_tidb && !session.is_sqlite() {
            byte_collations.extend(session.read(definitions::collations()).await?);
            byte_collations
                .retain(|name: &String| name.ends_with("_nopad_bin") || name == "utf8mb4_0900_bin");
        }
        Ok(Collations { is_tidb, compares_bytes, byte_collations })
    }

    /// Chooses the collation for `charset`. `in_statement` is the collation that the statement
    /// names, if any. Returns `None` to leave the statement unchanged.
    fn choose(&self, charset: &str, in_statement: Option<&str>) -> Option<String> {
        let charset = charset.to_ascii_lowercase();
        let has_bin_collation =
            ["utf8mb4", "utf8", "utf8mb3", "latin1", "ascii"].contains(&charset.as_str());
        if !has_bin_collation || in_statement.is_some() && !self.compares_bytes {
            return None;
        }
        // MariaDB accepts both `utf8` and `utf8mb3`, but lists the collations under only one of
        // these names.
        let is_known = |name: &String| {
            self.byte_collations.contains(name)
                || self.byte_collations.contains(&name.replace("utf8_", "utf8mb3_"))
        };
        let names = [format!("{charset}_nopad_bin"), format!("{charset}_0900_bin")];
        let known = names.into_iter().find(is_known);
        Some(known.unwrap_or_else(|| format!("{charset}_bin")))
    }

    /// Returns the statement with the chosen collations.
    pub(super) fn add_to(&self, statement: &Statement<'_>) -> String {
        if self.is_tidb {
            return statement.text.to_owned();
        }
        let text =
            statement.with_collations(|charset, in_statement| self.choose(charset, in_statement));
        let creates_database = matches!(statement.subject, Subject::Database { drop: false, .. })
            && Verb::of(&text) == Some(Verb::Create);
        let names_collation = || {
            let mut tokens = tokens(&text);
            tokens.any(|token| {
                ["charset", "character", "collate"].iter().any(|word| token.is_word(word))
            })
        };
        match self.choose("utf8mb4", None) {
            Some(collation) if creates_database && !names_collation() => {
                format!("{text} DEFAULT CHARACTER SET utf8mb4 COLLATE {collation}")
            }
            _ => text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_texts_are_compared_with_their_trailing_spaces() {
        let byte_collations = HashSet::from(["utf8mb3_nopad_bin".to_owned()]);
        let collations = Collations { is_tidb: false, compares_bytes: true, byte_collations };
        assert_eq!(collations.choose("utf8", None).as_deref(), Some("utf8_nopad_bin"));
        assert_eq!(collations.choose("latin1", None).as_deref(), Some("latin1_bin"));
    }

    #[test]
    fn a_new_database_gets_a_collation_unless_its_statement_names_one() {
        let collations =
            Collations { is_tidb: false, compares_bytes: false, byte_collations: HashSet::new() };
        for (text, expected) in [
            (
                "CREATE DATABASE `charset`",
                "CREATE DATABASE `charset` DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
            ),
            (
                "CREATE DATABASE /*!32312 IF NOT EXISTS*/ d /*!40100 DEFAULT CHARACTER SET latin1 \
                 */",
                "CREATE DATABASE /*!32312 IF NOT EXISTS*/ d /*!40100 DEFAULT CHARACTER SET latin1 \
                 COLLATE latin1_bin */",
            ),
            (
                "CREATE DATABASE d COLLATE latin1_swedish_ci",
                "CREATE DATABASE d COLLATE latin1_swedish_ci",
            ),
            ("DROP DATABASE d", "DROP DATABASE d"),
        ] {
            assert_eq!(collations.add_to(&Statement::parse(text)), expected);
        }
    }
}
