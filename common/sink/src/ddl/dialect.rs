//! Describes the downstream's capabilities, and chooses character sets and collations that it
//! supports.

use std::collections::HashSet;

use binlog_sql_client::DbKind;
use binlog_types::Zone;

use super::numbering::Numbering;
use crate::warn_once::WarnOnce;

/// What the destination supports.
#[derive(Clone, Debug)]
pub(crate) struct Dialect {
    pub(crate) kind: DbKind,
    /// The server's collations, in lower case. If empty, they are unknown, and the sink assumes
    /// those of MySQL 8.0 or MariaDB 10.2.
    collations: HashSet<String>,
    /// The time zone for time literals in DDL text, used if the binlog does not specify one.
    /// `None`: UTC.
    pub(crate) source_zone: Option<Zone>,
    /// See [`super::hidden_key`].
    pub(crate) needs_hidden_keys: bool,
    /// See [`crate::SinkOptions::source_compares_bytes`].
    pub(crate) compares_bytes: bool,
    /// Whether to create [zoned columns](super::zoned_columns) as plain ones. Set this only if the
    /// writer supplies their values.
    pub(crate) has_plain_zoned_columns: bool,
    /// Whether a unique index that is too long for InnoDB may become an ordinary one. In MySQL's
    /// binlog, the statements for that would change the GTIDs.
    pub(crate) relaxes_long_keys: bool,
    /// Whether rows may be selected by the sort keys of their texts, as KEY partitions require. In
    /// MySQL's binlog, the statements for that would change the GTIDs.
    pub(crate) computes_sort_keys: bool,
    /// Whether the caller has checked that each sequence which a default names exists.
    pub(crate) has_all_sequences: bool,
    /// See [`crate::SinkOptions::expects_repairs`].
    pub(crate) expects_repairs: bool,
    /// The GTID numbering to plan for. Only MySQL's binlog may use an older one.
    pub(crate) numbering: Numbering,
}

impl Dialect {
    pub(crate) fn new(kind: DbKind, collations: HashSet<String>) -> Self {
        Dialect {
            kind,
            collations,
            source_zone: None,
            needs_hidden_keys: false,
            compares_bytes: false,
            has_plain_zoned_columns: false,
            relaxes_long_keys: false,
            computes_sort_keys: false,
            has_all_sequences: kind == DbKind::TiDb,
            expects_repairs: false,
            numbering: Numbering::NEWEST,
        }
    }

    pub(crate) fn sqlite() -> Self {
        Dialect::new(DbKind::Sqlite, HashSet::new())
    }

    pub(crate) fn name(&self) -> &'static str {
        match self.kind {
            DbKind::MySql => "MySQL",
            DbKind::MariaDb => "MariaDB",
            DbKind::TiDb => "TiDB",
            DbKind::Sqlite => "SQLite",
        }
    }

    pub(crate) fn is_tidb(&self) -> bool {
        self.kind == DbKind::TiDb
    }

    /// Whether a generated column may be NOT NULL.
    pub(crate) fn allows_generated_not_null(&self) -> bool {
        self.kind != DbKind::MariaDb
    }

    /// Whether a default may be an expression. MySQL supports this since 8.0, which we detect by
    /// its `0900` collations.
    pub(crate) fn has_expression_defaults(&self) -> bool {
        self.kind != DbKind::MySql
            || self.collations.is_empty()
            || self.collations.iter().any(|c| c.contains("_0900_"))
    }

    /// Whether columns with this character set become utf8mb4. TiDB stores any character in them,
    /// but MySQL and MariaDB would replace characters that the character set does not have.
    pub(crate) fn converts_to_utf8mb4(&self, charset: &str) -> bool {
        matches!(self.kind, DbKind::MySql | DbKind::MariaDb)
            && ["latin1", "ascii", "utf8", "utf8mb3"]
                .iter()
                .any(|c| c.eq_ignore_ascii_case(charset))
    }

    pub(crate) fn has_collation(&self, collation: &str) -> bool {
        if self.is_tidb() {
            return true;
        }
        if self.collations.is_empty() && self.kind == DbKind::MySql {
            return !collation.contains("_nopad_") && !collation.contains("uca1400");
        }
        if self.collations.is_empty() {
            return !collation.contains("_0900_") && !collation.contains("uca1400");
        }
        self.collations.contains(collation)
    }

    /// Returns the character set, with a collation that compares texts by their bytes.
    fn byte_collation(
        &self,
        charset: &str,
        label: &str,
        warnings: &mut WarnOnce,
    ) -> (String, String) {
        // utf8 has two names, and some servers know only one of them.
        let charsets: &[&str] = if charset == "utf8" { &["utf8mb3", "utf8"] } else { &[charset] };
        let collations = |suffix: &'static str| {
            charsets
                .iter()
                .map(move |charset| ((*charset).to_owned(), format!("{charset}_{suffix}")))
        };
        let mut exact = collations("nopad_bin").chain(collations("0900_bin"));
        if let Some(found) = exact.find(|(_, collation)| self.collations.contains(collation)) {
            return found;
        }
        warnings.report(format!(
            "{label}: the upstream compares texts by their bytes, but {} ignores trailing spaces in \
             character set {charset}",
            self.name()
        ));
        let found = collations("bin").find(|(_, collation)| self.has_collation(collation));
        found.unwrap_or((charset.to_owned(), String::new()))
    }

    /// Returns the character set and collation for a column, table or database. Empty if the source
    /// names none.
    pub(crate) fn charset_and_collation(
        &self,
        charset: &str,
        collate: &str,
        label: &str,
        warnings: &mut WarnOnce,
    ) -> (String, String) {
        if !self.converts_to_utf8mb4(charset) {
            return self.collation_in_charset(charset, collate, label, warnings);
        }
        if has_one_byte_characters(charset) {
            warnings.report(format!(
                "{label}: character set {charset} becomes utf8mb4, because TiDB may hold \
                 characters in it that {} would lose",
                self.name()
            ));
            return self.collation_in_charset("utf8mb4", "utf8mb4_bin", label, warnings);
        }
        // Keep the collation's suffix: for example, utf8_general_ci becomes the equivalent
        // utf8mb4_general_ci.
        let rules = collate.split_once('_').map_or("bin", |(_, rules)| rules);
        self.collation_in_charset("utf8mb4", &format!("utf8mb4_{rules}"), label, warnings)
    }

    /// Like [`Dialect::charset_and_collation`], but does not change the character set. If the
    /// server does not have the collation, chooses one that treats fewer texts as equal, so that
    /// unique keys get no new conflicts.
    pub(crate) fn collation_in_charset(
        &self,
        charset: &str,
        collate: &str,
        label: &str,
        warnings: &mut WarnOnce,
    ) -> (String, String) {
        let charset = charset.to_ascii_lowercase();
        let collate = if has_one_byte_characters(&charset) && !self.is_tidb() {
            format!("{charset}_bin")
        } else {
            collate.to_ascii_lowercase()
        };
        if charset.is_empty() || charset == "binary" {
            return (charset, collate);
        }
        if self.compares_bytes && !self.is_tidb() {
            return self.byte_collation(&charset, label, warnings);
        }
        if collate.is_empty() || self.has_collation(&collate) {
            return (charset, collate);
        }
        let candidates: &[&str] = match collate.as_str() {
            "utf8mb4_0900_ai_ci" => &[
                "utf8mb4_uca1400_nopad_ai_ci",
                "utf8mb4_unicode_520_nopad_ci",
                "utf8mb4_unicode_520_ci",
                "utf8mb4_unicode_ci",
            ],
            "utf8mb4_0900_bin" => &["utf8mb4_nopad_bin", "utf8mb4_bin"],
            "utf8_bin" | "utf8mb3_bin" => &["utf8mb3_bin", "utf8_bin"],
            "utf8_general_ci" | "utf8mb3_general_ci" => &["utf8mb3_general_ci", "utf8_general_ci"],
            "utf8_unicode_ci" | "utf8mb3_unicode_ci" => &["utf8mb3_unicode_ci", "utf8_unicode_ci"],
            _ => &[],
        };
        let byte_collation = format!("{charset}_bin");
        let chosen = candidates
            .iter()
            .copied()
            .chain([byte_collation.as_str()])
            .find(|c| self.has_collation(c));
        let (charset, chosen) = match chosen {
            // utf8 has two names, and some servers know only one of them.
            Some(found) => {
                (found.split('_').next().unwrap_or(&charset).to_owned(), found.to_owned())
            }
            None => ("utf8mb4".to_owned(), "utf8mb4_bin".to_owned()),
        };
        if !collate.starts_with("utf8_") {
            warnings.report(format!(
                "{label}: {} does not have collation {collate}; using {chosen}",
                self.name()
            ));
        }
        (charset, chosen)
    }
}

/// Whether `charset` is latin1 or ascii. TiDB compares such strings bytewise, regardless of the
/// collation.
fn has_one_byte_characters(charset: &str) -> bool {
    ["latin1", "ascii"].iter().any(|name| name.eq_ignore_ascii_case(charset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_collations_are_substituted() {
        let mut warnings = WarnOnce::default();
        let known =
            ["utf8mb4_bin", "utf8mb4_unicode_520_nopad_ci", "utf8mb3_bin"].map(String::from).into();
        let dialect = Dialect::new(DbKind::MariaDb, known);
        let mut map = |charset: &str, collate: &str| {
            dialect.charset_and_collation(charset, collate, "t", &mut warnings).1
        };
        assert_eq!(map("utf8mb4", "utf8mb4_bin"), "utf8mb4_bin");
        assert_eq!(map("utf8mb4", "utf8mb4_0900_ai_ci"), "utf8mb4_unicode_520_nopad_ci");
        assert_eq!(map("utf8mb4", "utf8mb4_0900_bin"), "utf8mb4_bin");
        assert_eq!(map("utf8", "utf8_bin"), "utf8mb4_bin");
        assert_eq!(map("utf8mb3", "utf8mb3_general_ci"), "utf8mb4_bin");
        assert_eq!(map("latin1", "latin1_bin"), "utf8mb4_bin");
        assert_eq!(map("gb18030", "gb18030_chinese_ci"), "utf8mb4_bin");
        let bytes = |kind, known: &[&str]| {
            let known = known.iter().map(|name| (*name).to_owned()).collect();
            let dialect = Dialect { compares_bytes: true, ..Dialect::new(kind, known) };
            dialect
                .charset_and_collation(
                    "utf8mb4",
                    "utf8mb4_general_ci",
                    "t",
                    &mut WarnOnce::default(),
                )
                .1
        };
        assert_eq!(
            bytes(DbKind::MariaDb, &["utf8mb4_bin", "utf8mb4_nopad_bin"]),
            "utf8mb4_nopad_bin"
        );
        assert_eq!(bytes(DbKind::MySql, &["utf8mb4_bin", "utf8mb4_0900_bin"]), "utf8mb4_0900_bin");
        assert_eq!(bytes(DbKind::MySql, &["utf8mb4_bin"]), "utf8mb4_bin");
        let both = dialect.collation_in_charset("utf8", "utf8_bin", "t", &mut warnings);
        assert_eq!(both, ("utf8mb3".to_owned(), "utf8mb3_bin".to_owned()));
    }

    #[test]
    fn latin1_texts_are_compared_by_their_bytes() {
        let mut warnings = WarnOnce::default();
        let known = ["utf8mb4_bin", "utf8mb4_swedish_ci", "latin1_bin", "latin1_swedish_ci"];
        let dialect = Dialect::new(DbKind::MySql, known.map(String::from).into());
        let widened =
            dialect.charset_and_collation("latin1", "latin1_swedish_ci", "t", &mut warnings);
        assert_eq!(widened, ("utf8mb4".to_owned(), "utf8mb4_bin".to_owned()));
        let same = dialect.collation_in_charset("latin1", "latin1_swedish_ci", "t", &mut warnings);
        assert_eq!(same, ("latin1".to_owned(), "latin1_bin".to_owned()));
    }
}
