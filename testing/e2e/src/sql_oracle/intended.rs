//! Reads the list of intended differences. Its head describes the format.

use anyhow::{Result, bail};
use regex::Regex;

pub(super) struct Intended(Vec<Rule>);

struct Rule {
    statement: Regex,
    difference: Regex,
}

impl Intended {
    pub(super) fn parse(text: &str) -> Result<Self> {
        let pattern = |text: &str| Regex::new(&format!("(?is){}", text.trim()));
        let mut rules = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let Some((statement, difference)) = line.split_once("=>") else {
                bail!("an intended difference has no =>: {line}");
            };
            rules.push(Rule { statement: pattern(statement)?, difference: pattern(difference)? });
        }
        Ok(Intended(rules))
    }

    /// Returns the test whether a difference in the answer to `sql` is intended.
    pub(super) fn of(&self, sql: &str) -> impl Fn(&str) -> bool {
        let rules = Vec::from_iter(self.0.iter().filter(|rule| rule.statement.is_match(sql)));
        move |difference| rules.iter().any(|rule| rule.difference.is_match(difference))
    }
}
