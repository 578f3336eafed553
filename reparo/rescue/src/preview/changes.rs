//! The table at the top of a plan: the rows that its command will change.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::QualifiedName;
use binlog_cli::text::counted;
use binlog_txn_correlation::{Basis, Group, Label};
use binlog_undo_ddl::OldRowCount;
use serde_json::{Value, json};

use crate::proposal::Proposal;
use crate::verdict::tally::TableTally;

/// Without `-v`, only this many of the largest tables get their own line.
const SHOWN_TABLES: usize = 10;
const MAX_NAME_WIDTH: usize = 38;

/// The rows to change in one table.
#[derive(Clone, Debug, Default)]
struct TableChanges {
    restore: u64,
    revert: u64,
    delete: u64,
    /// It also receives old rows that cannot be counted until the rescue runs.
    has_uncounted: bool,
    basis: BTreeSet<Basis>,
    /// The numbers of the questions whose proposals change it.
    questions: BTreeSet<usize>,
}

impl TableChanges {
    fn total(&self) -> u64 {
        self.restore + self.revert + self.delete
    }

    fn add(&mut self, other: &Self) {
        self.restore += other.restore;
        self.revert += other.revert;
        self.delete += other.delete;
        self.has_uncounted |= other.has_uncounted;
        self.basis.extend(&other.basis);
        self.questions.extend(&other.questions);
    }

    fn line(&self, name: &str, width: usize) -> String {
        let [mut restore, revert, delete] = [self.restore, self.revert, self.delete]
            .map(|rows| if rows == 0 { "-".to_owned() } else { rows.to_string() });
        if self.has_uncounted {
            restore = format!("{}+", self.restore);
        }
        let mut basis = Vec::from_iter(self.basis.iter().map(Basis::to_string)).join(", ");
        basis.extend(self.questions.iter().map(|number| format!(" Q{number}")));
        format!(
            "  {:width$} {restore:>8} {revert:>8} {delete:>8}  {basis}",
            abbreviated(name, width)
        )
    }
}

/// Elides the middle of a long name, because sharded tables differ only in their suffixes.
fn abbreviated(name: &str, width: usize) -> String {
    let chars = Vec::from_iter(name.chars());
    if chars.len() <= width {
        return name.to_owned();
    }
    let tail = width / 2;
    let head = width - tail - 1;
    chars[..head].iter().chain(&['…']).chain(&chars[chars.len() - tail..]).collect()
}

/// The changes of all tables.
#[derive(Debug, Default)]
pub(super) struct Changes(BTreeMap<QualifiedName, TableChanges>);

impl Changes {
    pub(super) fn add_targets(&mut self, rows: &TableTally) {
        let mut own = TableChanges {
            restore: rows.inserts + rows.moved_rows,
            revert: rows.updates + rows.moved_values,
            delete: rows.deletes,
            ..TableChanges::default()
        };
        own.basis.extend((own.total() > rows.inferred + rows.declared).then_some(Basis::Selected));
        own.basis.extend((rows.declared > 0).then_some(Basis::Declared));
        own.basis.extend((rows.inferred > 0).then_some(Basis::Inferred));
        self.add(QualifiedName::of(&rows.table), &own);
    }

    /// Adds the old rows of a DDL for which there are no targets.
    pub(super) fn add_old_rows(&mut self, count: &OldRowCount) {
        let mut own = TableChanges {
            has_uncounted: count.rows.is_none(),
            basis: [Basis::Selected].into(),
            ..TableChanges::default()
        };
        *(if count.are_columns { &mut own.revert } else { &mut own.restore }) =
            count.rows.unwrap_or(0);
        self.add(count.table.clone(), &own);
    }

    fn add(&mut self, table: QualifiedName, changes: &TableChanges) {
        if changes.total() > 0 || changes.has_uncounted {
            self.0.entry(table).or_default().add(changes);
        }
    }

    /// Distinguishes declared foreign keys from inferred links, and associates each table with its
    /// questions.
    pub(super) fn attribute(&mut self, proposal: &Proposal) {
        let questions = proposal.questions();
        for (name, table) in &mut self.0 {
            let reverts = |group: &&Group| {
                let is_proposed = group.label == Label::Question && group.proposal == Some(true);
                (group.label == Label::Mistake || is_proposed)
                    && group.run.rows.keys().any(|effect| effect.table == *name)
            };
            let basis = BTreeSet::from_iter(proposal.groups().filter(reverts).map(|one| one.basis));
            if basis.contains(&Basis::Declared) {
                table.basis.remove(&Basis::Inferred);
                table.basis.insert(Basis::Declared);
            }
            table.basis.extend(basis.get(&Basis::Inferred));
            let numbered = questions.iter().zip(1..);
            let own = numbered.filter(|(question, _)| question.groups.iter().any(reverts));
            table.questions.extend(own.map(|(_, number)| number));
        }
    }

    fn sum(&self) -> TableChanges {
        let mut sum = TableChanges::default();
        self.0.values().for_each(|table| sum.add(table));
        sum
    }

    /// The lines of the table, which are empty if no row changes.
    pub(super) fn table(&self, is_verbose: bool) -> Vec<String> {
        let mut rows =
            Vec::from_iter(self.0.iter().map(|(name, one)| (name.to_string(), one.clone())));
        if !is_verbose && rows.len() > SHOWN_TABLES + 1 {
            rows.sort_by_key(|(_, table)| std::cmp::Reverse(table.total()));
            let mut rest = TableChanges::default();
            let others = rows.drain(SHOWN_TABLES..).map(|(_, table)| rest.add(&table)).count();
            rows.sort_by(|one, other| one.0.cmp(&other.0));
            rows.push((format!("{} (-v)", counted(others, "more table")), rest));
        }
        let Some(longest) = rows.iter().map(|(name, _)| name.chars().count()).max() else {
            return Vec::new();
        };
        let width =
            longest.clamp("table".len(), if is_verbose { usize::MAX } else { MAX_NAME_WIDTH });
        let head = format!("  {:width$}  restore   revert   delete  basis", "table");
        [head].into_iter().chain(rows.iter().map(|(name, table)| table.line(name, width))).collect()
    }

    pub(super) fn total(&self) -> String {
        let sum = self.sum();
        let at_least = if sum.has_uncounted { "at least " } else { "" };
        let [rows, tables] = [counted(sum.total(), "row"), counted(self.0.len(), "table")];
        format!("Total: {at_least}{rows} in {tables}.")
    }

    pub(super) fn to_json(&self) -> Value {
        let table_json = |(name, table): (&QualifiedName, &TableChanges)| {
            json!({
                "table": name.to_string(),
                "restore": table.restore,
                "revert": table.revert,
                "delete": table.delete,
                "exact": !table.has_uncounted,
                "basis": Vec::from_iter(table.basis.iter().map(Basis::to_string)),
            })
        };
        self.0.iter().map(table_json).collect()
    }
}

#[cfg(test)]
mod tests {
    use binlog_cli::text::TEXT_WIDTH;

    use super::*;

    #[test]
    fn many_tables_fit_one_screen_and_add_up_to_the_total() {
        let table_of = |count: u64| {
            let mut changes = Changes::default();
            for rows in 1..=count {
                let table = QualifiedName::new("d", &format!("{rows:064}"));
                changes.add_old_rows(&OldRowCount { table, rows: Some(rows), are_columns: false });
            }
            changes
        };
        assert_eq!([11, 12].map(|count| table_of(count).table(false).len()), [12, 12]);
        let changes = table_of(30);
        let lines = changes.table(false);
        let restored = |line: &String| line.split_whitespace().nth_back(3).unwrap().parse::<u64>();
        assert_eq!(lines[1..].iter().map(|line| restored(line).unwrap()).sum::<u64>(), 465);
        assert_eq!(changes.total(), "Total: 465 rows in 30 tables.");
        assert!(lines.iter().all(|line| line.chars().count() <= TEXT_WIDTH));
        assert_eq!(changes.table(true).len(), 31);
        let names = lines.iter().filter_map(|line| line.split_whitespace().next());
        assert_eq!(BTreeSet::from_iter(names).len(), lines.len(), "{lines:#?}");
    }
}
