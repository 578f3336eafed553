//! Rewrites a CREATE TABLE statement to create the table's copy.

use binlog_catalog::sql::{TokenKind, tokens};

/// Rewrites `create_table`, the output of SHOW CREATE TABLE, to create the table `copy`. `copy` must be quoted. Returns
/// `None` if the statement has an unexpected form.
///
/// Removes foreign keys, because the destination may lack the referenced tables. Disables TTL, because TiDB would
/// otherwise delete the old rows at once.
pub(super) fn copy_statement(create_table: &str, copy: &str) -> Option<String> {
    let name = tokens(create_table).find(|token| token.kind == TokenKind::QuotedName)?;
    let mut lines: Vec<&str> = create_table.get(name.end()..)?.split('\n').collect();
    lines.retain(|line| !(line.starts_with("  CONSTRAINT ") && line.contains(" FOREIGN KEY (")));
    let end = lines.iter().position(|line| line.starts_with(')'))?;
    let last_part = lines.get_mut(end.checked_sub(1)?)?;
    *last_part = last_part.strip_suffix(',').unwrap_or(last_part);
    let (parts, options) = lines.split_at_checked(end)?;
    let options = options.join("\n").replace("TTL_ENABLE='ON'", "TTL_ENABLE='OFF'");
    Some(format!("CREATE TABLE {copy}{}\n{options}", parts.join("\n")))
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
