//! Versions of the rule that assigns GTIDs to the events of the MySQL binlog.
//!
//! A DDL consumes one GTID per planned statement. Changing the number of statements in a plan
//! therefore requires a new numbering version, and the earlier versions must keep their plans.
//! `testing/e2e/tests/it/released/mysql_binlog.rs` verifies this.

use std::fmt;

use binlog_catalog::meta::job_type;
use binlog_catalog::sql::{Token, tokens};
use binlog_catalog::{Ddl, SchemaChange};
use serde::{Deserialize, Serialize};

use super::table_diff::TableDiff;

/// A version of the GTID numbering.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Numbering(u32);

impl Numbering {
    /// The numbering of directories whose state file does not specify one.
    pub const FIRST: Self = Numbering(1);
    /// Adds conversion steps to some changes of a column's type, so that the values match TiDB's.
    pub(crate) const MORE_CONVERSIONS: Self = Numbering(2);
    /// Lets the GTIDs of a client show whom it has followed: an empty transaction takes the first
    /// GTID, and the UUIDs before and after a skip or a gap begin alike.
    pub(crate) const MARKED_HISTORY: Self = Numbering(3);
    /// Pairs renamed columns in every spelling, and fits the widest tables into MySQL's rows.
    pub(crate) const EXACT_COLUMNS: Self = Numbering(4);
    /// The numbering of new directories.
    pub const NEWEST: Self = Self::EXACT_COLUMNS;

    /// Returns the numbering with this number, or `None` if this release does not know it.
    pub fn new(number: u32) -> Option<Self> {
        Some(Numbering(number)).filter(|numbering| numbering.is_known())
    }

    /// Whether releases with this numbering mistook the column rename in `ddl` for a DROP and an
    /// ADD, and assigned GTIDs accordingly. That plan loses data, so it is not preserved, and the
    /// caller must switch to a new server UUID instead.
    pub fn has_misread(self, ddl: &Ddl) -> bool {
        let [SchemaChange::AlterTable { before, after }] = &ddl.changes[..] else { return false };
        if self >= Self::EXACT_COLUMNS || ddl.job_type != job_type::MULTI_SCHEMA_CHANGE {
            return false;
        }
        let kept = TableDiff::new(&before.table, &after.table, ddl).kept;
        kept.iter()
            .any(|(old, new)| old.id != new.id && !was_paired(&old.name, &new.name, &ddl.query))
    }

    pub(crate) fn is_known(self) -> bool {
        (Self::FIRST..=Self::NEWEST).contains(&self)
    }
}

impl fmt::Display for Numbering {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The rule of the numberings 1 to 3: only ASCII has a letter case, and no name is qualified.
fn was_paired(old: &str, new: &str, query: &str) -> bool {
    let spells = |token: &Token<'_>, name: &str| {
        token.name().is_some_and(|text| text.eq_ignore_ascii_case(name))
    };
    let words: Vec<Token<'_>> = tokens(query).collect();
    old.eq_ignore_ascii_case(new)
        || words.windows(3).any(|clause| {
            !clause[0].is_symbol('.') && spells(&clause[1], old) && spells(&clause[2], new)
        })
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_earlier_rule_missed_other_letters_and_qualified_names() {
        assert!(was_paired("cost", "price", "ALTER TABLE t CHANGE COST price INT"));
        assert!(was_paired("цена", "цена", "ALTER TABLE t MODIFY t.цена INT"));
        assert!(!was_paired("цена", "price", "ALTER TABLE t CHANGE Цена price INT"));
        assert!(!was_paired("cost", "price", "ALTER TABLE t CHANGE t.cost price INT"));
    }
}
