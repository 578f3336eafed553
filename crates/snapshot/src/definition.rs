//! Rewrites a CREATE TABLE statement to create the table's copy.

use binlog_catalog::sql::{TokenKind, tokens};
use binlog_catalog::{Ddl, SchemaChange};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

/// Rewrites `create_table`, the output of SHOW CREATE TABLE, to create the table `copy`. `copy` must be quoted. Returns
/// `None` if the statement has an unexpected form.
///
/// Removes foreign keys, because the destination may lack the referenced tables. Disables TTL, because TiDB would
/// otherwise delete the old rows at once.
pub fn copy_statement(create_table: &str, copy: &str) -> Option<String> {
    let name = tokens(create_table).find(|token| token.kind == TokenKind::QuotedName)?;
    let mut lines: Vec<&str> = create_table.get(name.end()..)?.split('\n').collect();
    lines.retain(|line| !is_foreign_key(line));
    let end = lines.iter().position(|line| line.starts_with(')'))?;
    let last_part = lines.get_mut(end.checked_sub(1)?)?;
    *last_part = last_part.strip_suffix(',').unwrap_or(last_part);
    let (parts, options) = lines.split_at_checked(end)?;
    let options = options.join("\n").replace("TTL_ENABLE='ON'", "TTL_ENABLE='OFF'");
    Some(format!("CREATE TABLE {copy}{}\n{options}", parts.join("\n")))
}

/// Whether a line of SHOW CREATE TABLE defines a foreign key.
pub(crate) fn is_foreign_key(line: &str) -> bool {
    line.starts_with("  CONSTRAINT ") && line.contains(" FOREIGN KEY (")
}

/// The option `AUTO_INCREMENT` in the output of SHOW CREATE TABLE.
pub fn next_auto_increment(create_table: &str) -> Option<u64> {
    let options = tokens(create_table.split_once("\n)")?.1);
    options.skip_while(|word| !word.is_word("auto_increment")).nth(2)?.text.parse().ok()
}

/// A DDL without a text, which makes a sink change its destination.
pub fn ddl_of(commit_ts: CommitTs, changes: Vec<SchemaChange>) -> Ddl {
    Ddl {
        start_ts: StartTs::new(commit_ts.raw()),
        commit_ts,
        job_id: JobId(1),
        job_type: 0,
        schema: String::new(),
        schema_version: SchemaVersion(1),
        query: String::new(),
        user_query: String::new(),
        zone: None,
        changes,
        early_index_drop: false,
    }
}

/// Whether the table has TTL enabled.
pub(super) fn has_ttl(create_table: &str) -> bool {
    create_table.split_once("\n)").is_some_and(|(_, options)| options.contains("TTL_ENABLE='ON'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_neither_foreign_keys_nor_a_ttl() {
        let created = "CREATE TABLE `or``ders` (\n  `id` bigint(20) NOT NULL COMMENT 'a,\\n) b',\n  PRIMARY KEY (`id`) /*T![clustered_index] CLUSTERED */,\n  \
                       CONSTRAINT `fk` FOREIGN KEY (`id`) REFERENCES `shop`.`users` (`id`)\n) ENGINE=InnoDB /*T![ttl] TTL=`at` + INTERVAL 1 DAY */ \
                       /*T![ttl] TTL_ENABLE='ON' */";
        assert!(has_ttl(created) && !has_ttl("CREATE TABLE `a` (\n  `TTL_ENABLE='ON'` int\n)"));
        assert_eq!(
            copy_statement(created, "`d`.`c`").unwrap(),
            "CREATE TABLE `d`.`c` (\n  `id` bigint(20) NOT NULL COMMENT 'a,\\n) b',\n  PRIMARY KEY (`id`) /*T![clustered_index] CLUSTERED */\n) \
             ENGINE=InnoDB /*T![ttl] TTL=`at` + INTERVAL 1 DAY */ /*T![ttl] TTL_ENABLE='OFF' */"
        );
        assert_eq!(copy_statement("CREATE VIEW `a` AS SELECT 1", "`b`"), None);
    }
}
