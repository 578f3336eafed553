//! Checks that the databases and tables that the user named occur in the binlogs, so that a
//! mistyped name is an error instead of an empty result.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use binlog_catalog::ddl::{Statement, Subject};
use binlog_catalog::names::SqlName as _;
use binlog_catalog::undo_marks::REPARO_SCHEMA;
use binlog_catalog::{SchemaHistory, TableFilter, wildcard_pattern};
use binlog_cli::text::counted;
use binlog_formats::files::{Archive, Part};
use binlog_index::Selection;
use binlog_proto::store::{SchemaObject, TableSelection};
use binlog_types::{CommitTs, Range, SchemaVersion};

use crate::error::Error;

/// A database and a table. An empty table stands for the database itself.
pub(crate) type TableName = (String, String);

/// How long to wait until the pumps' schema history has all required names. A new table is missing
/// there for about a second.
pub(crate) const SCHEMA_TIMEOUT: Duration = Duration::from_secs(3);
/// The minimum similarity for a name to be suggested, in thousandths.
const MIN_SIMILARITY: u32 = 800;
/// The maximum number of names to list in an error.
const MAX_SHOWN_NAMES: usize = 5;

/// The names in the flags `-db` and `-table`, which must occur in the binlogs. A name with
/// wildcards must match at least one name there. Regular expressions, which start with `~`, are not
/// checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequiredNames {
    /// Databases.
    pub databases: Vec<String>,
    /// Tables, as `DB.TABLE`.
    pub tables: Vec<String>,
}

impl RequiredNames {
    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        self.databases.is_empty() && self.tables.is_empty()
    }

    /// Converts the names to the table selection of a request to a pump.
    pub(crate) fn to_wire(&self) -> Option<TableSelection> {
        let databases: Vec<_> = self.databases.iter().map(|name| wildcard_pattern(name)).collect();
        let tables = self.tables.iter().filter_map(|name| name.split_once('.'));
        let tables: Vec<_> = tables
            .map(|(database, table)| (wildcard_pattern(database), wildcard_pattern(table)))
            .collect();
        to_wire(&TableFilter::new(&databases, &tables, &[], &[]).ok()?)
    }
}

/// Converts a filter to the table selection of a request to a pump. Returns `None` if the filter
/// includes no database or table by name.
pub(crate) fn to_wire(filter: &TableFilter) -> Option<TableSelection> {
    let tables = Selection { tables: filter.clone(), ..Selection::default() }.to_wire().tables;
    tables.filter(|_| has_names(filter))
}

/// Whether the filter includes any database or table by name.
pub(crate) fn has_names(filter: &TableFilter) -> bool {
    let lists = filter.lists();
    !lists.do_dbs.is_empty() || !lists.do_tables.is_empty()
}

/// The tables whose definitions a reader with this filter needs. `None`: all.
pub(crate) fn schema_of(filter: &TableFilter) -> Option<TableSelection> {
    let mut tables = to_wire(filter)?;
    if filter.has_undo_marks() {
        tables.do_databases.push(REPARO_SCHEMA.to_owned());
        // The ignore lists would take precedence over the database added above.
        tables.ignored_databases.clear();
        tables.ignored_tables.clear();
    }
    Some(tables)
}

/// Checks that all required names are among the known ones.
pub(crate) fn check_names(
    required: &RequiredNames,
    known: &BTreeSet<TableName>,
) -> Result<(), Error> {
    let tables =
        required.tables.iter().filter_map(|name| name.split_once('.')).map(|name| ("-table", name));
    let databases = required.databases.iter().map(|name| ("-db", (name.as_str(), "")));
    let is_literal =
        |(database, table): (&str, &str)| !database.starts_with('~') && !table.starts_with('~');
    for (flag, (database, table)) in tables.chain(databases).filter(|(_, name)| is_literal(*name)) {
        let database_pattern = wildcard_pattern(database);
        let table_pattern = wildcard_pattern(table);
        let filter = match table {
            "" => TableFilter::new(&[database_pattern], &[], &[], &[]),
            _ => TableFilter::new(&[], &[(database_pattern, table_pattern)], &[], &[]),
        };
        let filter = filter.map_err(|error| Error::InvalidSettings(format!("{flag}: {error}")))?;
        // The database of an old table may be unknown. Then every database matches.
        let is_unknown = |d: &str| d.is_empty() && !table.is_empty();
        let matches_name =
            |(d, t): &TableName| filter.allows(if is_unknown(d) { database } else { d }, t);
        if !known.iter().any(matches_name) {
            let requested = display_name(database, table);
            return Err(Error::UnknownName {
                flag,
                suggestion: suggestion(&requested, known),
                requested,
            });
        }
    }
    Ok(())
}

fn display_name(database: &str, table: &str) -> String {
    if table.is_empty() { database.to_owned() } else { format!("{database}.{table}") }
}

/// A sentence that suggests similar names, or lists some that exist.
fn suggestion(requested: &str, known: &BTreeSet<TableName>) -> String {
    let is_table = requested.contains('.');
    let candidates = known
        .iter()
        .filter(|(database, table)| !database.is_empty() && table.is_empty() != is_table);
    let table_of = |name: &str| name.split_once('.').map(|(_, table)| table.folded());
    // The similarity is in thousandths, because floating-point numbers cannot be sorted.
    let similarity_to_requested = |name: &str| {
        if is_table && table_of(name) == table_of(requested) {
            return 1000;
        }
        (strsim::jaro_winkler(&name.folded(), &requested.folded()) * 1000.0) as u32
    };
    let mut names: Vec<(Reverse<u32>, String)> = candidates
        .map(|(database, table)| display_name(database, table))
        .map(|name| (Reverse(similarity_to_requested(&name)), name))
        .collect();
    names.sort();
    let similar_count =
        names.iter().filter(|(Reverse(similarity), _)| *similarity >= MIN_SIMILARITY).count();
    let list = |count: usize| {
        let shown = names.iter().take(count.min(MAX_SHOWN_NAMES));
        shown.map(|(_, name)| name.as_str()).collect::<Vec<_>>().join(", ")
    };
    match (similar_count, names.len()) {
        (_, 0) => "They have none at all.".to_owned(),
        (0, all) => format!("They have {}, such as {}", counted(all, "name"), list(all)),
        _ => format!("Did you mean {}?", list(similar_count)),
    }
}

/// The names in a schema history.
pub(crate) fn names_in_schema(
    objects: Vec<SchemaObject>,
    complete_version: SchemaVersion,
) -> Result<BTreeSet<TableName>, Error> {
    Ok(history_of(objects, complete_version)?.names())
}

/// Builds a schema history from its objects.
pub(crate) fn history_of(
    objects: Vec<SchemaObject>,
    complete_version: SchemaVersion,
) -> Result<SchemaHistory, Error> {
    let mut history = SchemaHistory::default();
    for object in objects {
        history.insert(object).map_err(|error| schema_error(&error))?;
    }
    history.complete_to(complete_version);
    Ok(history)
}

pub(crate) fn schema_error(error: &binlog_catalog::Error) -> Error {
    let why = format!("the schema history is unreadable: {error}");
    Error::InvalidRecord { commit_ts: CommitTs::ZERO, why }
}

/// The names in binlog files. Reads the whole range, because the files have no schema history.
pub(crate) fn names_in_files(
    archive: &Archive,
    range: Range,
) -> Result<BTreeSet<TableName>, Error> {
    let mut records = archive.records(range);
    let mut names = BTreeSet::new();
    // Corrupt parts are reported when the range is read.
    while let Some(Part { binlog, .. }) = records.next_intact()? {
        let mut add = |database: &str, table: &str| {
            let name = (database.to_owned(), table.to_owned());
            if !names.contains(&name) {
                names.insert((database.to_owned(), String::new()));
                names.insert(name);
            }
        };
        for event in binlog.dml_data.iter().flat_map(|data| &data.events) {
            add(event.schema_name(), event.table_name());
        }
        let query = binlog.ddl_query.as_deref().map(String::from_utf8_lossy).unwrap_or_default();
        let statement = Statement::parse(&query);
        match statement.subject {
            Subject::Database { name, .. } => add(&name, ""),
            Subject::Tables(tables) => {
                for (database, table) in &tables {
                    add(database.as_deref().unwrap_or_default(), table);
                }
            }
            Subject::Other => {}
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_name_gets_similar_ones() {
        let known: BTreeSet<TableName> =
            [("bank", ""), ("bank", "accounts"), ("bank", "audit"), ("shop", ""), ("", "old")]
                .map(|(database, table)| (database.to_owned(), table.to_owned()))
                .into();
        let checked = |table: &[&str], db: &[&str]| {
            let own = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect();
            check_names(&RequiredNames { tables: own(table), databases: own(db) }, &known)
                .map_err(|error| error.to_string())
        };
        checked(&["Bank.Accounts", "~x.y", "any.old", "b?nk.a*"], &["SHOP", "~b", "s*"]).unwrap();
        let refused = checked(&["bank.z*"], &[]).unwrap_err();
        assert!(refused.contains("-table=bank.z*"), "{refused}");
        let refused = checked(&["bank.audit", "bank.acounts"], &[]).unwrap_err();
        assert!(
            refused.contains("-table=bank.acounts")
                && refused.contains("Did you mean bank.accounts"),
            "{refused}"
        );
        let refused = checked(&["bnak.audit"], &[]).unwrap_err();
        assert!(refused.contains("Did you mean bank.audit"), "{refused}");
        let refused = checked(&[], &["shopp"]).unwrap_err();
        assert!(refused.contains("Did you mean shop?"), "{refused}");
        let refused = checked(&["zzz.qqq"], &[]).unwrap_err();
        assert!(refused.contains("They have 2 names, such as bank."), "{refused}");
    }
}
