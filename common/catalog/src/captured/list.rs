//! The tables that an operator has selected for a pump.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::filter::{FilterLists, TableFilter, wildcard_pattern};

const ALL_TABLES: &str = "all tables";
/// Precedes the exclusions in a list's text. No entry begins with a space.
const EXCEPT: &str = ", except ";

/// The tables that a pump captures: each matches an entry and no exclusion. Both are
/// `DATABASE.TABLE` with wildcards, sorted and in lower case. Without entries, all tables match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredList", into = "StoredList")]
pub struct TableList {
    pub(super) entries: Vec<String>,
    pub(super) exclusions: Vec<String>,
}

/// The serialized form. An older release without exclusions expects an array, so it fails on a list
/// that has them instead of silently ignoring them.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum StoredList {
    Plain(Vec<String>),
    WithExclusions { only: Vec<String>, except: Vec<String> },
}

impl TableList {
    /// Parses the values of `-db` and `-table`.
    ///
    /// # Errors
    /// When a value is not a name with wildcards.
    pub fn parse(databases: &[String], tables: &[String]) -> Result<Self, String> {
        if let Some(name) = databases.iter().find(|name| !is_name(name) || name.contains('.')) {
            return Err(format!(
                "db: {name:?} is not the name of a database. Use * and ? in place of regular \
                 expressions and backticks"
            ));
        }
        let names = databases.iter().map(|name| format!("{name}.*")).chain(tables.iter().cloned());
        let entries = normalised(names.collect()).map_err(|why| format!("table: {why}"))?;
        Ok(TableList { entries, exclusions: Vec::new() })
    }

    /// Adds the values of `-except`.
    ///
    /// # Errors
    /// When a value is not a name with wildcards.
    #[doc(hidden)]
    pub fn except(self, tables: &[String]) -> Result<Self, String> {
        let names = [self.exclusions.as_slice(), tables].concat();
        let exclusions = normalised(names).map_err(|why| format!("except: {why}"))?;
        Ok(TableList { exclusions, ..self })
    }

    /// Parses a pump's label in the registry, which is the list's text. A pump without a label
    /// captures all tables. Returns `None` if the text does not describe a list.
    #[doc(hidden)]
    pub fn from_label(label: Option<&str>) -> Option<Self> {
        let label = label.unwrap_or(ALL_TABLES);
        let names = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<_>>();
        let (entries, exclusions) = match label.split_once(EXCEPT) {
            Some((entries, exclusions)) => (entries, names(exclusions)),
            None => (label, Vec::new()),
        };
        let entries = if entries == ALL_TABLES { Vec::new() } else { names(entries) };
        Self::parse(&[], &entries).ok()?.except(&exclusions).ok()
    }

    /// The values of `-db` and `-table`, as `DATABASE.TABLE`.
    #[doc(hidden)]
    pub fn entries(&self) -> &[String] {
        &self.entries
    }

    /// The values of `-except`.
    #[doc(hidden)]
    pub fn exclusions(&self) -> &[String] {
        &self.exclusions
    }

    /// Whether the list has neither entries nor exclusions.
    #[doc(hidden)]
    pub fn is_all(&self) -> bool {
        self.entries.is_empty() && self.exclusions.is_empty()
    }

    /// Whether the list comes from `-except`.
    #[doc(hidden)]
    pub fn has_exclusions(&self) -> bool {
        !self.exclusions.is_empty()
    }

    /// The filter lists that select exactly these tables.
    #[doc(hidden)]
    pub fn lists(&self) -> FilterLists {
        FilterLists {
            do_tables: patterns(&self.entries),
            ignore_tables: patterns(&self.exclusions),
            ..FilterLists::default()
        }
    }

    /// Converts the list to a filter. Returns `None` if the list selects all tables.
    pub fn filter(&self) -> Option<TableFilter> {
        if self.is_all() {
            return None;
        }
        TableFilter::new(&[], &patterns(&self.entries), &[], &patterns(&self.exclusions)).ok()
    }
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name == name.trim() && !name.starts_with('~') && !name.contains('`')
}

/// Checks the names, and returns them sorted and in lower case.
fn normalised(names: Vec<String>) -> Result<Vec<String>, String> {
    let is_qualified = |name: &str| {
        name.split_once('.').is_some_and(|(database, table)| is_name(database) && is_name(table))
    };
    if let Some(name) = names.iter().find(|name| !is_qualified(name)) {
        return Err(format!("{name:?} is not DB.TABLE, such as shop.orders or 'shop.*'"));
    }
    let mut names: Vec<String> = names.iter().map(|name| name.to_lowercase()).collect();
    names.sort();
    names.dedup();
    // Compile the patterns once, so that `filter` cannot fail later.
    TableFilter::new(&[], &patterns(&names), &[], &[]).map_err(|error| error.to_string())?;
    Ok(names)
}

/// The names as (database, table), in the pattern syntax of [`TableFilter`].
fn patterns(names: &[String]) -> Vec<(String, String)> {
    let names = names.iter().filter_map(|name| name.split_once('.'));
    names.map(|(database, table)| (wildcard_pattern(database), wildcard_pattern(table))).collect()
}

impl fmt::Display for TableList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.entries.is_empty() {
            f.write_str(ALL_TABLES)?;
        } else {
            f.write_str(&self.entries.join(","))?;
        }
        if self.has_exclusions() {
            write!(f, "{EXCEPT}{}", self.exclusions.join(","))?;
        }
        Ok(())
    }
}

impl From<StoredList> for TableList {
    fn from(stored: StoredList) -> Self {
        match stored {
            StoredList::Plain(entries) => TableList { entries, exclusions: Vec::new() },
            StoredList::WithExclusions { only, except } => {
                TableList { entries: only, exclusions: except }
            }
        }
    }
}

impl From<TableList> for StoredList {
    fn from(list: TableList) -> Self {
        if list.has_exclusions() {
            StoredList::WithExclusions { only: list.entries, except: list.exclusions }
        } else {
            StoredList::Plain(list.entries)
        }
    }
}
