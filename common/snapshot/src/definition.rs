//! Rewrites a CREATE TABLE statement to create the table's copy.

use binlog_catalog::sql::{Token, TokenKind, backtick, tokens};
use binlog_catalog::{Ddl, SchemaChange};
use binlog_sql_client::shown_literals::with_executable_literals;
use binlog_sql_client::shown_table::{Kind, Part, ShownTable};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, stable_hash};

/// Rewrites `create_table`, the output of SHOW CREATE TABLE, to create the table `copy`. `copy`
/// must be quoted. Returns `None` if the statement has an unexpected form.
///
/// Removes foreign keys, because the downstream may lack the referenced tables. Disables TTL,
/// because TiDB would otherwise delete the old rows at once.
pub fn copy_statement(create_table: &str, copy: &str) -> Option<String> {
    let name = tokens(create_table).find(|token| token.kind == TokenKind::QuotedName)?;
    let shown = ShownTable::parse(&with_executable_literals(create_table))?;
    let head = shown.head_without(|part| part.kind == Kind::ForeignKey);
    let (_, options) = shown.split_at_options();
    let options = binlog_sink::with_ttl_off(options);
    let statement = format!("CREATE TABLE {copy}{}{options}", head.get(name.end()..)?);
    let keeps_name = tokens(copy).last().is_some_and(|last| last.text == name.text);
    Some(if keeps_name { statement } else { with_own_check_names(&statement, copy) })
}

/// Appends a hash of the table name `copy` to the name of each CHECK constraint. MySQL and TiDB
/// require constraint names to be unique in a database: see `checkConstraintNamesNotExists` in
/// <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/ddl/table.go>.
pub fn with_own_check_names(create_table: &str, copy: &str) -> String {
    let words: Vec<Token<'_>> = tokens(create_table).collect();
    let mut text = create_table.to_owned();
    for window in words.windows(3).rev() {
        if let [constraint, name, check] = window
            && constraint.is_word("constraint")
            && check.is_word("check")
            && let Some(old) = name.name()
        {
            text.replace_range(name.start..name.end(), &backtick(&own_check_name(&old, copy)));
        }
    }
    text
}

/// Returns the name that the constraint `name` gets in the table `copy`.
pub(crate) fn own_check_name(name: &str, copy: &str) -> String {
    /// A name has at most 64 characters, and the suffix takes nine.
    const MAX_KEPT_CHARS: usize = 55;
    let hash = stable_hash(&[copy.as_bytes(), &[0xff], name.as_bytes(), &[0xff]]);
    let kept: String = name.chars().take(MAX_KEPT_CHARS).collect();
    format!("{kept}_{:08x}", hash as u32)
}

/// Turns the output of SHOW CREATE TABLE into a statement that creates the same table. Returns the
/// names of the foreign keys that it has removed because TiDB does not enforce them. Those are
/// marked only by a comment, so the statement would otherwise enable them:
/// <https://docs.pingcap.com/tidb/stable/foreign-key>.
pub fn make_executable(create_table: &mut String) -> Vec<String> {
    let Some(shown) = ShownTable::parse(&with_executable_literals(create_table)) else {
        return Vec::new();
    };
    let (_, options) = shown.split_at_options();
    *create_table = shown.head_without(Part::is_unenforced_key) + options;
    let dead_keys = shown.parts.iter().filter(|part| part.is_unenforced_key());
    dead_keys.map(|key| key.name.clone()).collect()
}

/// The note that tells the user about a foreign key removed by [`make_executable`].
pub fn dead_foreign_key_note(table: &str, key: &str) -> String {
    format!("{table}: the foreign key {key} is left out, because the upstream did not enforce it")
}

/// Returns the table option `AUTO_INCREMENT` from the output of SHOW CREATE TABLE.
pub fn next_auto_increment(create_table: &str) -> Option<u64> {
    ShownTable::parse(create_table)?.option("auto_increment")?.parse().ok()
}

/// Builds a DDL event without SQL text. A sink derives its statements from `changes`.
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
    ShownTable::parse(create_table).is_some_and(|shown| shown.option("ttl_enable") == Some("'ON'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_neither_foreign_keys_nor_a_ttl() {
        let created = "CREATE TABLE `or``ders` (\n  `id` bigint(20) NOT NULL COMMENT 'a,\\n) \
                       b',\n  PRIMARY KEY (`id`) /*T![clustered_index] CLUSTERED */,\n  CONSTRAINT \
                       `fk` FOREIGN KEY (`id`) REFERENCES `shop`.`users` (`id`)\n) ENGINE=InnoDB \
                       /*T![ttl] TTL=`at` + INTERVAL 1 DAY */ /*T![ttl] TTL_ENABLE='ON' */";
        assert!(has_ttl(created) && !has_ttl("CREATE TABLE `a` (\n  `TTL_ENABLE='ON'` int\n)"));
        assert_eq!(
            copy_statement(created, "`d`.`c`").unwrap(),
            "CREATE TABLE `d`.`c` (\n  `id` bigint(20) NOT NULL COMMENT 'a,\\n) b',\n  PRIMARY KEY \
             (`id`) /*T![clustered_index] CLUSTERED */\n) ENGINE=InnoDB /*T![ttl] TTL=`at` + \
             INTERVAL 1 DAY */ /*T![ttl] TTL_ENABLE='OFF' */"
        );
        assert_eq!(copy_statement("CREATE VIEW `a` AS SELECT 1", "`b`"), None);
    }

    #[test]
    fn a_copy_beside_its_table_has_other_names_for_its_checks() {
        let created =
            "CREATE TABLE `t` (\n  `a` int,\n  CONSTRAINT `positive` CHECK ((`a` > 0))\n)";
        let name = |copy: &str| {
            let text = copy_statement(created, copy).unwrap();
            tokens(&text)
                .skip_while(|word| !word.is_word("constraint"))
                .nth(1)
                .unwrap()
                .name()
                .unwrap()
        };
        assert_eq!(name("`other`.`t`"), "positive");
        assert_eq!(name("`d`.`t_copy`"), "positive_2e882db1");
        assert_ne!(name("`d`.`t_copy`"), name("`d`.`t_second`"));
    }

    #[test]
    fn what_tidb_shows_becomes_executable() {
        const TTL: &str = " /*T![ttl] TTL=`at` + INTERVAL 1 DAY */";
        const PARTITIONS: &str = "\nPARTITION BY KEY () PARTITIONS 2";
        let table = |member: &str, options: [&str; 2]| {
            format!(r"CREATE TABLE `t` (`e` enum('{member}','a\nb','c\\d')){}", options.concat())
        };
        let shown = table(r"C:\temp\new", [PARTITIONS, TTL]);
        let executable = table(r"C:\\temp\\new", [TTL, PARTITIONS]);
        for mut text in [shown.clone(), executable.clone()] {
            make_executable(&mut text);
            assert_eq!(text, executable);
        }
        let copy = copy_statement(&shown, "`t`").unwrap();
        assert_eq!(copy.replace("TTL_ENABLE = 'OFF' ", ""), executable);
    }

    #[test]
    fn only_dead_foreign_keys_are_removed() {
        let key =
            |name: &str| format!("  CONSTRAINT `{name}` FOREIGN KEY (`p`) REFERENCES `o` (`id`)");
        let dead = |name: &str| key(name) + " /* FOREIGN KEY INVALID */";
        let table =
            |keys: &[String]| format!("CREATE TABLE `t` (\n  `p` int,\n{}\n)", keys.join(",\n"));
        let mut text = table(&[dead("a"), key("b"), dead("c"), dead("d")]);
        assert_eq!(make_executable(&mut text), ["a", "c", "d"]);
        assert_eq!(text, table(&[key("b")]));
    }
}
