//! Which tables and which changes a command selects.

use std::collections::BTreeSet;

use binlog_catalog::sql::backtick;
use binlog_catalog::{TableFilter, wildcard_pattern};
use binlog_recovery::{Condition, Error, TransactionId};

use super::values::invalid;
use crate::flags::{Flags, TableName};

impl Flags {
    /// Takes the backticks out of `-db` and `-table`.
    pub(super) fn unquote_names(&mut self) {
        for name in self.db.iter_mut().chain(&mut self.table) {
            if name.contains('`') && !name.starts_with('~') {
                *name = without_backticks(name);
            }
        }
    }

    /// Builds the table filter. `-db` and `-table` extend `replicate-do-db` and `replicate-do-table`, and may contain
    /// wildcards. If `system_tables` is false, TiDB's system databases are selected only when a list names them.
    pub(super) fn table_filter(&self, system_tables: bool) -> Result<TableFilter, Error> {
        let pairs = |list: &[TableName]| -> Vec<(String, String)> {
            list.iter().map(|t| (t.db_name.clone(), t.tbl_name.clone())).collect()
        };
        let mut do_dbs = self.replicate_do_db.clone();
        do_dbs.extend(self.db.iter().map(|name| wildcard_pattern(name)));
        let mut do_tables = pairs(&self.replicate_do_table);
        for name in &self.table {
            match name.split_once('.') {
                Some((db, table)) if !db.is_empty() && !table.is_empty() => {
                    do_tables.push((wildcard_pattern(db), wildcard_pattern(table)));
                }
                _ => {
                    return invalid(format!(
                        "-table: {name:?} is not DB.TABLE, such as shop.orders or 'shop.*'"
                    ));
                }
            }
        }
        let new_filter = if system_tables { TableFilter::new } else { TableFilter::user_tables };
        new_filter(&do_dbs, &do_tables, &self.replicate_ignore_db, &pairs(&self.replicate_ignore_table))
            .map_err(|e| Error::Config(format!("a filter is not a valid regular expression: {e}")))
    }

    /// Whether `-table` or `replicate-do-table` is set.
    pub(super) fn names_tables(&self) -> bool {
        !self.table.is_empty() || !self.replicate_do_table.is_empty()
    }

    /// Describes the filters and renames. The destination stores this text to recognise an interrupted restore, so the
    /// format must never change.
    pub(super) fn describe_tables(&self) -> String {
        let tables = |list: &[TableName]| -> Vec<String> {
            list.iter().map(|t| format!("{}.{}", t.db_name, t.tbl_name)).collect()
        };
        let mut out = String::new();
        for (label, list) in [
            ("databases", [self.replicate_do_db.clone(), self.db.clone()].concat()),
            ("tables", [tables(&self.replicate_do_table), self.table.clone()].concat()),
            ("without databases", self.replicate_ignore_db.clone()),
            ("without tables", tables(&self.replicate_ignore_table)),
            ("renamed", self.rename.clone()),
        ] {
            if !list.is_empty() {
                out.push_str(&format!(", {label} {}", list.join(" ")));
            }
        }
        out
    }

    /// Returns the transactions of `-txn`, sorted. Empty: the user has selected all. The value 0 means the same.
    pub(super) fn transactions(&self) -> Result<Vec<TransactionId>, Error> {
        let mut all = BTreeSet::new();
        for word in self.txn.split(',').map(str::trim).filter(|_| !matches!(self.txn.trim(), "" | "0")) {
            all.insert(word.parse().map_err(|why| Error::Config(format!("-txn: {why}")))?);
        }
        Ok(all.into_iter().collect())
    }

    /// Describes the selection as a suffix such as `, transaction 5, where id = 1`. Empty if all changes are selected.
    pub(super) fn describe_changes(&self) -> String {
        let transactions = self.transactions().unwrap_or_default();
        let transaction: String = transactions.iter().map(|ts| format!(", transaction {ts}")).collect();
        let condition =
            if self.condition.is_empty() { String::new() } else { format!(", where {}", self.condition) };
        transaction + &condition
    }

    pub(super) fn condition(&self) -> Result<Option<Condition>, Error> {
        match self.condition.as_str() {
            "" => Ok(None),
            text => Ok(Some(Condition::parse(text)?)),
        }
    }
}

/// Rewrites `` `DB`.`TABLE` ``. A name in backticks has no wildcards, so one with special characters becomes a regular
/// expression.
fn without_backticks(text: &str) -> String {
    let literal = |(at, name): (usize, String)| {
        let is_quoted = text.contains(&backtick(&name));
        if is_quoted && (name.contains(['*', '?']) || name.starts_with('~') || at == 0 && name.contains('.'))
        {
            format!("~^{}$", name.chars().map(|c| format!("\\x{{{:x}}}", u32::from(c))).collect::<String>())
        } else {
            name
        }
    };
    binlog_cli::split_name(text, '.').into_iter().enumerate().map(literal).collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_in_backticks_means_itself() {
        let mut flags = Flags { table: vec!["`shop`.`order items`".into()], ..Flags::default() };
        flags.unquote_names();
        assert_eq!(flags.table, ["shop.order items"]);
        let pattern = binlog_catalog::NamePattern::new(&without_backticks("`a*`")).unwrap();
        assert!(pattern.matches("a*") && !pattern.matches("ab"));
    }
}
