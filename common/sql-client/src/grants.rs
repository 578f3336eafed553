//! Finds the privileges that an account lacks, from the output of SHOW GRANTS.
//!
//! That output includes the active roles:
//! <https://dev.mysql.com/doc/refman/8.4/en/show-grants.html>.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::NamePattern;

use crate::error::Error;
use crate::literal;
use crate::names::{backtick, mysql_table};
use crate::session::Session;

/// The privileges of an account, and the privileges that it was found to lack.
#[derive(Debug)]
pub struct Grants {
    account: String,
    /// The parsed lines of SHOW GRANTS. `None`: the database checks no privileges.
    granted: Option<Vec<Grant>>,
    /// The missing privileges, by the object after ON in their GRANT statement.
    missing: BTreeMap<String, BTreeSet<&'static str>>,
}

#[derive(Debug)]
struct Grant {
    privileges: Vec<String>,
    /// Matches `database.table`.
    tables: NamePattern,
}

impl Grant {
    fn parse(line: &str) -> Option<Self> {
        let (privileges, rest) = line.strip_prefix("GRANT ")?.split_once(" ON ")?;
        let object = rest.rsplit_once(" TO ")?.0.replace(['`', '"'], "");
        // Only a grant for a whole database has wildcards.
        let pattern = if object.ends_with(".*") { like_to_glob(&object) } else { object };
        let privileges = privileges.split(',').map(|name| name.trim().to_uppercase()).collect();
        Some(Grant { privileges, tables: NamePattern::new(&pattern).ok()? })
    }
}

/// Converts the wildcards and escapes of LIKE to the syntax of a [`NamePattern`].
fn like_to_glob(like: &str) -> String {
    let mut glob = String::new();
    let mut characters = like.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => glob.extend(characters.next()),
            '%' => glob.push('*'),
            '_' => glob.push('?'),
            other => glob.push(other),
        }
    }
    glob
}

impl Grants {
    /// Reads the privileges of the session's account.
    pub async fn of(session: &mut Session) -> Result<Self, Error> {
        let mut grants = Grants { account: String::new(), granted: None, missing: BTreeMap::new() };
        if session.is_sqlite() {
            return Ok(grants);
        }
        let lines = match session.fetch_texts("SHOW GRANTS").await {
            Ok(rows) => rows.into_iter().flatten().flatten(),
            Err(error) if error.is_retryable() => return Err(error),
            // The server runs with `skip-grant-tables`.
            Err(_) => return Ok(grants),
        };
        grants.granted = Some(lines.filter_map(|line| Grant::parse(&line)).collect());
        let account: String = session
            .fetch_texts("SELECT CURRENT_USER()")
            .await?
            .into_iter()
            .flatten()
            .flatten()
            .collect();
        let (user, host) = account.rsplit_once('@').unwrap_or((&account, "%"));
        grants.account = format!("{}@{}", literal::text(user), literal::text(host));
        Ok(grants)
    }

    /// Records which of `privileges` the account lacks for `table`, or for the whole database if
    /// `table` is `None`.
    pub fn require(&mut self, privileges: &[&'static str], database: &str, table: Option<&str>) {
        let Some(granted) = &self.granted else { return };
        let name = format!("{database}.{}", table.unwrap_or_default()).replace(['`', '"'], "");
        let held = || {
            granted
                .iter()
                .filter(|grant| grant.tables.matches(&name))
                .flat_map(|grant| &grant.privileges)
        };
        for privilege in privileges {
            if !held().any(|held| held == privilege || held == "ALL PRIVILEGES") {
                // Suggest a grant for the whole database, which also covers future tables. The
                // exception is `mysql`, because it contains the passwords.
                let object = match table {
                    Some(table) if database == "mysql" => mysql_table(database, table),
                    _ => backtick(database) + ".*",
                };
                self.missing.entry(object).or_default().insert(privilege);
            }
        }
    }

    /// The GRANT statements for the missing privileges.
    pub fn missing(self) -> Vec<String> {
        let statement = |(object, privileges)| {
            format!(
                "GRANT {} ON {object} TO {};",
                Vec::from_iter(privileges).join(", "),
                self.account
            )
        };
        self.missing.into_iter().map(statement).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_count_on_every_level_and_with_wildcards() {
        let lines = [
            "GRANT INSERT ON *.* TO `u`@`%`",
            "GRANT ALL PRIVILEGES ON `shop\\_%`.* TO `u`@`%`",
            "GRANT Select,Show View ON my-db.* TO 'u'@'%'",
            "GRANT SELECT ON `one`.`t_1` TO `u`@`%`",
            "GRANT `role`@`%` TO `u`@`%`",
        ];
        let granted = Some(lines.into_iter().filter_map(Grant::parse).collect());
        let mut grants = Grants { account: "u".to_owned(), granted, missing: BTreeMap::new() };
        for (database, table) in [("shop_eu", None), ("my-db", Some("t")), ("one", Some("t_1"))] {
            grants.require(&["SELECT", "INSERT"], database, table);
        }
        assert!(grants.missing.is_empty(), "{:?}", grants.missing);
        for (database, table) in [("shops", None), ("one", Some("t21")), ("mysql", Some("tidb"))] {
            grants.require(&["SELECT", "INSERT"], database, table);
        }
        let expected = ["`mysql`.`tidb`", "`one`.*", "`shops`.*"]
            .map(|on| format!("GRANT SELECT ON {on} TO u;"));
        assert_eq!(grants.missing(), expected);
    }
}
