//! The report of `reparo check`.

use std::collections::BTreeMap;
use std::fmt;

use binlog_catalog::Event;
use binlog_cli::text::{counted, counted_as};
use binlog_runner::summary::Summary;

use super::digest::TableDigest;

/// The result of `reparo check`.
#[derive(Clone, Debug, Default)]
pub struct ProveReport {
    /// The range, the sources, the gaps and the counts.
    pub summary: Summary,
    /// Counts and digests by table, under the name that the table had when its rows changed.
    pub digests: BTreeMap<String, TableDigest>,
    /// The comparison by table, under the name that the table has at the end of the range. `None`
    /// if no downstream was given.
    pub comparisons: Option<BTreeMap<String, TableComparison>>,
    /// The number of dropped and renamed tables, which must not exist downstream.
    pub dropped_tables: u64,
    /// The number of rows that could not be compared. `notes` say why.
    pub uncompared_rows: u64,
    /// The first rows that differ.
    pub differences: Vec<String>,
    /// The reasons why rows could not be compared.
    pub notes: Vec<String>,
}

impl ProveReport {
    pub(super) fn new(summary: Summary) -> Self {
        ProveReport { summary, ..ProveReport::default() }
    }

    /// Whether the downstream matches the binlogs. False if no row could be compared, or if a table
    /// is suspect. True if no downstream was given.
    pub fn matches(&self) -> bool {
        self.comparisons.as_ref().is_none_or(|tables| tables.values().all(TableComparison::matches))
            && !self.compared_nothing()
            && (self.comparisons.is_none() || self.summary.tables_in_doubt().next().is_none())
    }

    /// Whether the range has rows, but none of them could be compared.
    fn compared_nothing(&self) -> bool {
        let is_empty = |table: &TableComparison| {
            table.expected_rows + table.deleted_rows == 0
                && table.expected_total.max(table.found_total).unwrap_or(0) == 0
        };
        self.uncompared_rows > 0 && self.comparisons.iter().flat_map(BTreeMap::values).all(is_empty)
    }

    /// A one-sentence summary of the result.
    pub fn verdict(&self) -> String {
        let Some(tables) = &self.comparisons else {
            return "no destination was compared".to_owned();
        };
        let differs = !tables.values().all(TableComparison::matches);
        let verdict = match (differs, self.compared_nothing()) {
            (true, _) => "THE DESTINATION DIFFERS from the binlogs",
            (false, true) => "NOTHING WAS COMPARED",
            (false, false) if !self.matches() => {
                "THE DESTINATION MAY DIFFER from the source: the binlogs do not have all rows of \
                 the tables IN DOUBT"
            }
            (false, false) => "the destination is as it should be",
        };
        match self.uncompared_rows {
            0 => verdict.to_owned(),
            rows => format!("{verdict}; {} NOT compared", counted_as(rows, "row was", "rows were")),
        }
    }

    pub(super) fn add_event(&mut self, event: &Event) {
        self.summary.counts.add(event);
        if let Event::Transaction(txn) = event {
            for change in &txn.changes {
                let name = format!("{}.{}", change.table.schema, change.table.table.name);
                self.digests.entry(name).or_default().add(txn.commit_ts, change);
            }
        }
    }
}

/// How a downstream table differs from its expected state at the end of the range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableComparison {
    /// Rows that should exist, with the values that they have at the end of the range.
    pub expected_rows: u64,
    /// Rows that should not exist, because the range deleted them.
    pub deleted_rows: u64,
    /// The number of expected or deleted rows whose downstream state is wrong.
    pub different_rows: u64,
    /// The expected row count of the whole table, or `None` if the binlogs do not determine it.
    pub expected_total: Option<u64>,
    /// The actual row count of the whole table, or `None` if the rows were not counted.
    pub found_total: Option<u64>,
    /// Whether the table is missing, or exists although the range dropped it.
    pub wrong_existence: bool,
}

impl TableComparison {
    pub(crate) fn matches(&self) -> bool {
        self.different_rows == 0 && !self.wrong_existence && self.expected_total == self.found_total
    }
}

impl fmt::Display for ProveReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let summary = &self.summary;
        writeln!(f, "checked all changes {}", summary.range_text())?;
        writeln!(f, "{}", summary.counts)?;
        summary.write_remarks(f)?;
        for (name, TableDigest { rows, digest }) in &self.digests {
            let digest = hex::encode(&digest[..16]);
            writeln!(f, "{name}: {rows}, digest {digest}")?;
        }
        for note in &self.notes {
            writeln!(f, "note: {note}")?;
        }
        for (name, table) in self.comparisons.iter().flatten() {
            if *table == TableComparison::default() {
                writeln!(f, "{name}: does not exist, as it should be")?;
                continue;
            }
            let TableComparison { expected_rows, deleted_rows, different_rows, .. } = table;
            write!(
                f,
                "{name}: {} should exist, {deleted_rows} should not; {}",
                counted(*expected_rows, "row"),
                counted_as(*different_rows, "of them differs", "of them differ")
            )?;
            match (table.expected_total, table.found_total) {
                (Some(expected), Some(found)) => {
                    writeln!(f, "; the table has {}, expected {expected}", counted(found, "row"))?
                }
                _ => writeln!(f)?,
            }
        }
        if self.dropped_tables > 0 {
            writeln!(
                f,
                "checked for {}",
                counted(self.dropped_tables, "dropped or renamed table")
            )?;
        }
        for line in &self.differences {
            writeln!(f, "DIFFERENT: {line}")?;
        }
        f.write_str(&self.verdict())
    }
}
