//! Records which tables a pump has captured, and when.
//!
//! An operator can limit a pump to a [`TableList`], and change the list later. [`CapturedTables`]
//! keeps each list with the period in which it applied. Readers check their filter against these
//! periods, because a table that was not captured would look as if it had no changes.

use std::collections::BTreeSet;
use std::fmt;

use binlog_proto::store::{CapturedPeriod, CapturedResponse};
use binlog_types::{CommitTs, Range, local_time};
use serde::{Deserialize, Serialize};

use crate::filter::{FilterLists, TableFilter, pattern, wildcard_pattern};

/// The version of the stored form.
const VERSION: u32 = 1;

/// The tables that a pump captures, as `DATABASE.TABLE` with wildcards, sorted and in lower case.
/// An empty list selects all tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableList(Vec<String>);

impl TableList {
    /// Parses the values of `-db` and `-table`.
    ///
    /// # Errors
    /// When a value is not a name with wildcards.
    pub fn parse(databases: &[String], tables: &[String]) -> Result<Self, String> {
        let is_name = |name: &str| {
            !name.is_empty() && name == name.trim() && !name.starts_with('~') && !name.contains('`')
        };
        if let Some(name) = databases.iter().find(|name| !is_name(name) || name.contains('.')) {
            return Err(format!(
                "db: {name:?} is not the name of a database. Use * and ? in place of regular \
                 expressions and backticks"
            ));
        }
        let is_qualified = |name: &str| {
            name.split_once('.')
                .is_some_and(|(database, table)| is_name(database) && is_name(table))
        };
        if let Some(name) = tables.iter().find(|name| !is_qualified(name)) {
            return Err(format!(
                "table: {name:?} is not DB.TABLE, such as shop.orders or 'shop.*'"
            ));
        }
        let names = databases.iter().map(|name| format!("{name}.*")).chain(tables.iter().cloned());
        let mut names: Vec<String> = names.map(|name| name.to_lowercase()).collect();
        names.sort();
        names.dedup();
        let list = TableList(names);
        // Compile the patterns once, so that `filter` cannot fail later.
        TableFilter::new(&[], &list.patterns(), &[], &[])
            .map_err(|error| format!("table: {error}"))?;
        Ok(list)
    }

    /// The entries as (database, table), in the pattern syntax of [`TableFilter`].
    fn patterns(&self) -> Vec<(String, String)> {
        let names = self.0.iter().filter_map(|name| name.split_once('.'));
        names
            .map(|(database, table)| (wildcard_pattern(database), wildcard_pattern(table)))
            .collect()
    }

    /// Converts the list to a filter. Returns `None` if the list selects all tables.
    pub fn filter(&self) -> Option<TableFilter> {
        if self.0.is_empty() {
            return None;
        }
        TableFilter::new(&[], &self.patterns(), &[], &[]).ok()
    }

    /// Describes the first table or pattern that `wanted` selects and this list does not cover.
    ///
    /// The check is conservative: a wanted pattern is covered only by the same pattern, or by `*`.
    fn first_missing_table(&self, wanted: &FilterLists) -> Option<String> {
        let any = wildcard_pattern("*");
        let is_regex = |text: &str| text.starts_with('~');
        let covers = |captured: &str, wanted: &str| {
            if captured == any || captured == wanted.to_lowercase() {
                return true;
            }
            is_regex(captured)
                && !is_regex(wanted)
                && pattern(captured).is_ok_and(|regex| regex.is_match(wanted))
        };
        let databases = wanted.do_dbs.iter().map(|database| (database, &any));
        let mut names: Vec<_> =
            databases.chain(wanted.do_tables.iter().map(|(d, t)| (d, t))).collect();
        if names.is_empty() {
            // A filter without `do` lists selects all tables.
            names.push((&any, &any));
        }
        let captured = self.patterns();
        let is_missing = |(database, table): &(&String, &String)| {
            !captured.iter().any(|(d, t)| covers(d, database) && covers(t, table))
        };
        Some(match names.into_iter().find(is_missing)? {
            (database, table) if *table != any => format!("{database}.{table}"),
            (database, _) if *database != any => format!("all tables of {database}"),
            _ => "all tables".to_owned(),
        })
    }
}

impl fmt::Display for TableList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() { f.write_str("all tables") } else { f.write_str(&self.0.join(",")) }
    }
}

/// The periods in which a pump has captured only some tables. Where periods overlap, a table counts
/// as captured only if all of them list it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapturedTables(Vec<Period>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Period {
    /// Ends at `CommitTs::MAX` while the list is still in use.
    range: Range,
    tables: TableList,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u32,
    periods: CapturedTables,
}

impl CapturedTables {
    /// The feature that a pump announces in `HelloResponse` if it has not captured all tables.
    pub const FEATURE: &str = "some-tables";
    /// The gRPC metadata key by which a reader confirms that its tables are captured. See
    /// `tables.proto`.
    pub const CHECKED: &str = "checked-tables";

    /// Whether the pump has always captured all tables.
    pub fn is_everything(&self) -> bool {
        self.0.is_empty()
    }

    /// Starts a period for `tables` at `after`. The previous period lasts until `now`, because
    /// archived records may still use its list.
    pub fn switch_to(&mut self, tables: &TableList, after: CommitTs, now: CommitTs) {
        match self.0.last_mut().filter(|last| last.range.through == CommitTs::MAX) {
            Some(current) if current.tables == *tables => return,
            Some(current) => current.range.through = now,
            None => {}
        }
        if !tables.0.is_empty() {
            self.0.push(Period {
                range: Range { after, through: CommitTs::MAX },
                tables: tables.clone(),
            });
        }
    }

    fn periods_in(&self, range: Range) -> impl Iterator<Item = &Period> {
        self.0.iter().filter(move |period| period.range.overlaps(range))
    }

    /// Returns a message for each period that overlaps `range`. The caller prefixes the pump's
    /// name.
    pub fn describe(&self, range: Range) -> impl Iterator<Item = String> {
        self.periods_in(range).map(Period::to_string)
    }

    /// Checks that every table that `wanted` can select was captured throughout `range`.
    ///
    /// # Errors
    /// If a wanted table was not captured. The caller prefixes the message with the pump's name.
    pub fn check(&self, wanted: &FilterLists, range: Range) -> Result<(), String> {
        for period in self.periods_in(range) {
            if let Some(missing) = period.tables.first_missing_table(wanted) {
                return Err(format!(
                    "{period}, but the reader asks for {missing}. Select only captured tables: \
                     with -db or -table, or in a drainer with replicate-do-db or replicate-do-table"
                ));
            }
        }
        Ok(())
    }

    /// The entries of the lists in `range` that all `pumps` have captured throughout it. Empty if
    /// they have captured all tables, or no entry in common.
    #[doc(hidden)]
    pub fn common_entries(pumps: &[&Self], range: Range) -> Vec<String> {
        let is_common = |entry: &String| {
            let do_tables = TableList(vec![entry.clone()]).patterns();
            let wanted = FilterLists { do_tables, ..FilterLists::default() };
            pumps.iter().all(|pump| pump.check(&wanted, range).is_ok())
        };
        let periods = pumps.iter().flat_map(|pump| pump.periods_in(range));
        let entries: BTreeSet<String> =
            periods.flat_map(|period| period.tables.0.clone()).collect();
        entries.into_iter().filter(is_common).collect()
    }

    /// Serialises the periods for the store, as JSON with a version.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(&Stored { version: VERSION, periods: self.clone() })
            .expect("it has no maps")
    }

    /// Parses the output of [`CapturedTables::to_bytes`].
    ///
    /// # Errors
    /// When the bytes are damaged, or a later version has written them.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        match serde_json::from_slice(bytes).map_err(|error| error.to_string())? {
            Stored { version: VERSION, periods } => Ok(periods),
            Stored { version, .. } => Err(format!("it has version {version}: use a newer program")),
        }
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { after, through } = self.range;
        write!(f, "has captured only {} after {}", self.tables, local_time(after.ts()))?;
        if through == CommitTs::MAX {
            Ok(())
        } else {
            write!(f, " and until {} (TSO {through})", local_time(through.ts()))
        }
    }
}

impl From<CapturedResponse> for CapturedTables {
    fn from(response: CapturedResponse) -> Self {
        let period = |CapturedPeriod { range, tables }| Period {
            range: range.unwrap_or_default().into(),
            tables: TableList(tables),
        };
        CapturedTables(response.periods.into_iter().map(period).collect())
    }
}

impl From<CapturedTables> for CapturedResponse {
    fn from(captured: CapturedTables) -> Self {
        let period = |Period { range, tables }| CapturedPeriod {
            range: Some(range.into()),
            tables: tables.0,
        };
        CapturedResponse { periods: captured.0.into_iter().map(period).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(database: &str, table: &str) -> Result<TableList, String> {
        TableList::parse(&[database.to_owned()], &[table.to_owned()])
    }

    fn changed_twice() -> CapturedTables {
        let mut captured = CapturedTables::default();
        let ts = CommitTs::new;
        captured.switch_to(&list("Shop", "crm.c*").unwrap(), ts(10), ts(10));
        captured.switch_to(&list("shop", "crm.c*").unwrap(), ts(15), ts(16));
        captured.switch_to(&list("crm", "shop.orders").unwrap(), ts(20), ts(25));
        captured.switch_to(&TableList::default(), ts(40), ts(40));
        captured
    }

    #[test]
    fn a_reader_may_ask_only_for_what_was_captured_in_its_whole_range() {
        for (name, after, through, is_there) in [
            ("SHOP.orders", 0, 99, true),
            ("shop.items", 0, 20, true),
            ("shop.items", 0, 21, false),
            ("crm.c*", 0, 99, true),
            ("crm.calls", 0, 99, true),
            ("crm.*", 24, 99, false),
            ("crm.*", 25, 99, true),
            ("*.orders", 0, 99, false),
            ("*.*", 40, 99, true),
            ("*.*", 39, 99, false),
        ] {
            let wanted = FilterLists {
                do_tables: TableList(vec![name.to_owned()]).patterns(),
                ..FilterLists::default()
            };
            let range = Range { after: CommitTs::new(after), through: CommitTs::new(through) };
            assert_eq!(
                changed_twice().check(&wanted, range).is_ok(),
                is_there,
                "{name} in {range}"
            );
        }
    }

    #[test]
    fn the_common_entries_were_captured_all_the_time() {
        let range = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
        let entries = CapturedTables::common_entries(&[&changed_twice()], range);
        assert_eq!(entries, ["crm.c*", "shop.orders"]);
    }

    #[test]
    fn format_1_is_read_and_a_later_one_refused() {
        let frozen = include_str!("../../../testdata/formats/captured-tables-1.json");
        assert_eq!(CapturedTables::from_bytes(frozen.as_bytes()), Ok(changed_twice()));
        assert_eq!(changed_twice().to_bytes(), frozen.trim().as_bytes());
        let later = frozen.replace(":1,", ":2,");
        let error = CapturedTables::from_bytes(later.as_bytes()).unwrap_err();
        assert!(error.contains("it has version 2"), "{error}");
    }

    #[test]
    fn what_is_not_a_name_is_refused() {
        let bad_database = "is not the name of a database";
        let bad_table = "is not DB.TABLE";
        for (database, table, reason) in [
            ("a.b", "a.b", bad_database),
            ("a", "b", bad_table),
            ("~^a", "a.b", bad_database),
            ("a", "`a`.`b`", bad_table),
            ("", "a.b", bad_database),
            ("a", "a.", bad_table),
        ] {
            let error = list(database, table).unwrap_err();
            assert!(error.contains(reason), "{database} {table}: {error}");
        }
    }
}
