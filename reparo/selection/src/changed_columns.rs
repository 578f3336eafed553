//! The set of columns that an update changes. `activity` groups updates by it, and `-changed`
//! selects one such group.

use std::fmt;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::backtick;
use binlog_catalog::{ChangeKind, Column, RowChange, Table};
use binlog_error::Error;

/// A set of column names that is never empty. Order and letter case do not matter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChangedColumns {
    /// Sorted, and in lower case.
    names: Vec<String>,
}

impl ChangedColumns {
    /// Parses the value of `-changed`, such as ``price,`net, in cents` ``. An empty string means no
    /// selection.
    ///
    /// # Errors
    /// [`Error::Config`] if a name is empty.
    pub fn parse(text: &str) -> Result<Option<Self>, Error> {
        if text.is_empty() {
            return Ok(None);
        }
        let names = binlog_cli::split_name(text, ',');
        if names.iter().any(|name| name.trim().is_empty()) {
            return Err(Error::Config(format!(
                "-changed: {text:?} is not a list of columns, such as price,currency"
            )));
        }
        Ok(Self::of_names(names.iter().map(String::as_str)))
    }

    /// The names, sorted and in lower case.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns the columns of `table` at `offsets`, or `None` if there are none.
    pub fn at(table: &Table, offsets: &[usize]) -> Option<Self> {
        Self::of_names(offsets.iter().map(|offset| table.columns[*offset].name.as_str()))
    }

    fn of_names<'a>(names: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut names: Vec<String> = names.map(comparable).collect();
        names.sort_unstable();
        names.dedup();
        (!names.is_empty()).then_some(ChangedColumns { names })
    }

    /// Returns what [`changed_offsets`] gives for an update of these columns in `table`.
    ///
    /// # Errors
    /// The first name that is no column of `table`.
    pub(crate) fn offsets_in(&self, table: &Table) -> Result<Vec<usize>, &str> {
        let mut offsets = Vec::new();
        for name in &self.names {
            let has_name = |column: &Column| comparable(&column.name) == *name;
            offsets.push(table.columns.iter().position(has_name).ok_or(name.as_str())?);
        }
        offsets.sort_unstable();
        Ok(without_automatic(table, offsets))
    }
}

impl fmt::Display for ChangedColumns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quote = |name: &String| {
            let is_plain = name.chars().all(|c| c.is_alphanumeric() || c == '_');
            if is_plain { name.clone() } else { backtick(name) }
        };
        f.write_str(&self.names.iter().map(quote).collect::<Vec<_>>().join(","))
    }
}

fn comparable(name: &str) -> String {
    name.trim().folded()
}

/// Returns the offsets of the columns that an update changes, in ascending order. An insert or a
/// delete has none.
pub fn changed_offsets(change: &RowChange) -> Vec<usize> {
    let ChangeKind::Update { before, after } = &change.kind else { return Vec::new() };
    let table = &change.table.table;
    let visible = (0..table.columns.len()).filter(|offset| table.columns[*offset].is_visible());
    let changed = visible.filter(|offset| before.get(*offset) != after.get(*offset));
    without_automatic(table, changed.collect())
}

/// Removes the columns that the server sets, unless there are no others. They would split the
/// updates of one statement: `ON UPDATE NOW()` changes nothing in a row of the same second.
fn without_automatic(table: &Table, mut offsets: Vec<usize>) -> Vec<usize> {
    let is_set_by_user = |offset: &usize| {
        let column = &table.columns[*offset];
        !column.updates_itself() && !column.is_generated()
    };
    if offsets.iter().any(is_set_by_user) {
        offsets.retain(is_set_by_user);
    }
    offsets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_set_is_read_back() {
        let parsed = ChangedColumns::parse("Price, `a,``b` ,currency,price").unwrap().unwrap();
        assert_eq!(parsed.names(), ["a,`b", "currency", "price"]);
        assert_eq!(ChangedColumns::parse(&parsed.to_string()).unwrap(), Some(parsed));
    }

    #[test]
    fn a_missing_name_does_not_select_everything() {
        assert_eq!(ChangedColumns::parse("").unwrap(), None);
        for text in [" ", ",", "price,", "``"] {
            assert!(ChangedColumns::parse(text).is_err(), "{text:?}");
        }
    }
}
