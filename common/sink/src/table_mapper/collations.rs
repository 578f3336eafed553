//! Chooses the collations in the text of a DDL.
//!
//! If a statement names no collation, TiDB compares strings byte by byte. Other servers default to
//! a case-insensitive collation, so keys that are distinct upstream could collide there.

use binlog_catalog::ddl::{Statement, Subject, Verb};
use binlog_catalog::sql::tokens;

use crate::ddl::dialect::Dialect;
use crate::warn_once::WarnOnce;

/// The binary collation of `charset`. `None`: that is not TiDB's default for it.
fn binary_collation(dialect: &Dialect, charset: &str) -> Option<String> {
    let charset = charset.to_ascii_lowercase();
    if !["utf8mb4", "utf8", "utf8mb3", "latin1", "ascii"].contains(&charset.as_str()) {
        return None;
    }
    let silent = &mut WarnOnce::silent();
    let (_, found) = dialect.collation_in_charset(&charset, &format!("{charset}_bin"), "", silent);
    Some(if found.is_empty() { format!("{charset}_bin") } else { found })
}

/// Returns the text of the statement with the collations for the destination.
pub(super) fn with_collations(dialect: &Dialect, statement: &Statement<'_>) -> String {
    if dialect.is_tidb() {
        return statement.text.to_owned();
    }
    let is_database = matches!(statement.subject, Subject::Database { drop: false, .. });
    let text = statement.with_collations(|charset, named| {
        // A table whose collation is missing is refused, and then translated.
        let is_missing = |name: &str| {
            is_database && charset == "utf8mb4" && !dialect.has_collation(&name.to_lowercase())
        };
        binary_collation(dialect, charset)
            .filter(|_| dialect.compares_bytes || named.is_none_or(is_missing))
    });
    let names_collation = tokens(&text)
        .any(|token| ["charset", "character", "collate"].iter().any(|word| token.is_word(word)));
    match binary_collation(dialect, "utf8mb4") {
        Some(collation)
            if is_database && Verb::of(&text) == Some(Verb::Create) && !names_collation =>
        {
            format!("{text} DEFAULT CHARACTER SET utf8mb4 COLLATE {collation}")
        }
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use binlog_sql_client::DbKind;

    use super::*;

    #[test]
    fn utf8_texts_are_compared_with_their_trailing_spaces() {
        let known = ["utf8mb3_nopad_bin", "latin1_bin"].map(String::from);
        let mut dialect = Dialect::new(DbKind::MariaDb, known.into());
        dialect.compares_bytes = true;
        assert_eq!(binary_collation(&dialect, "utf8").as_deref(), Some("utf8mb3_nopad_bin"));
        assert_eq!(binary_collation(&dialect, "latin1").as_deref(), Some("latin1_bin"));
    }

    #[test]
    fn a_new_database_gets_a_collation_unless_its_statement_names_one() {
        let dialect = Dialect::new(DbKind::MariaDb, Default::default());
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
            (
                "CREATE DATABASE d COLLATE utf8mb4_0900_ai_ci",
                "CREATE DATABASE d COLLATE utf8mb4_bin",
            ),
            ("DROP DATABASE d", "DROP DATABASE d"),
        ] {
            assert_eq!(with_collations(&dialect, &Statement::parse(text)), expected);
        }
    }
}
