//! The binlogs of a small site: accounts own documents, and these have details and notes.

use std::collections::BTreeSet;
use std::sync::Arc;

use binlog_anomaly::incidents::{Incident, Run};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_types::{Range, RecordId, SchemaVersion, TableId, Ts};

use crate::{DeclaredKey, Limits, Timeline};

pub(super) const ACCOUNTS: usize = 0;
pub(super) const DOCUMENTS: usize = 1;
pub(super) const DETAILS: usize = 2;
pub(super) const NOTES: usize = 3;
pub(super) const PROFILES: usize = 4;
pub(super) const TAGS: usize = 5;
pub(super) const TOTALS: usize = 6;
pub(super) const SESSIONS: usize = 7;
/// The tables from here on have the rare shapes.
pub(super) const RARE: usize = 8;
pub(super) const RARE_TABLES: usize = 50;
const NAMES: [&str; RARE] =
    ["account", "document", "detail", "note", "profile", "tag", "total", "session"];
const PARENTS: [(usize, usize); 4] =
    [(DOCUMENTS, ACCOUNTS), (DETAILS, DOCUMENTS), (NOTES, DOCUMENTS), (PROFILES, ACCOUNTS)];

/// Each table has a key, a reference, and these columns.
pub(super) const STATE: usize = 2;
pub(super) const SLUG: usize = 3;
pub(super) const COUNT: usize = 4;

pub(super) const END_MILLIS: u64 = 600_000;
pub(super) const LIMITS: Limits = Limits { transactions: 50_000, values: 200_000 };

/// What tells that a column is a reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum References {
    Named,
    Declared,
    Hidden,
}

/// The table, the key and the reference of a row.
pub(super) type Place = (usize, i64, i64);

#[derive(Clone, Copy, Debug)]
pub(super) enum Write {
    Insert(Place),
    Delete(Place),
    /// Gives a column this value in the place of 0.
    Set(Place, usize, i64),
}

pub(super) struct World {
    pub(super) tables: Vec<TableRef>,
    declared: Vec<DeclaredKey>,
    transactions: Vec<Transaction>,
    /// What the product must find out.
    pub(super) accident: BTreeSet<RecordId>,
}

fn ts(millis: u64, logical: u64) -> Ts {
    // A TSO moves in steps of 50 ms.
    Ts::new(
        Ts::compose(1_800_000_000_000 + millis / 50 * 50, 0).raw()
            + millis % 50 * 5000
            + logical % 5000,
    )
}

pub(super) fn range() -> Range {
    Range { after: ts(0, 0).prev().into(), through: ts(END_MILLIS, 0).into() }
}

pub(super) fn incident_of(records: impl IntoIterator<Item = RecordId>) -> Incident {
    Incident::of_run(Run { records: records.into_iter().collect(), ..Run::default() })
}

impl World {
    pub(super) fn new(references: References) -> Self {
        let table = |at: usize| {
            let name = NAMES.get(at).map_or(format!("rare{at}"), |name| format!("x_{name}s"));
            let parent =
                PARENTS.iter().find(|(child, _)| *child == at && references == References::Named);
            let reference =
                parent.map_or("link".to_owned(), |(_, parent)| format!("{}_id", NAMES[*parent]));
            let empty = TableBuilder::new(TableId(at as i64 + 1), name, SchemaVersion(1));
            let columns = ["id", &reference, "state", "slug", "count"].into_iter();
            let builder =
                columns.fold(empty, |builder, name| builder.column(name, ColumnType::bigint()));
            TableRef {
                schema: "site".into(),
                table: Arc::new(builder.primary_key(&["id"]).build()),
            }
        };
        let tables = Vec::from_iter((0..RARE + RARE_TABLES).map(table));
        let declared =
            PARENTS.iter().filter(|_| references == References::Declared).map(|(child, parent)| {
                DeclaredKey {
                    child: QualifiedName::of(&tables[*child]),
                    child_columns: vec!["link".to_owned()],
                    parent: QualifiedName::of(&tables[*parent]),
                    parent_columns: vec!["id".to_owned()],
                }
            });
        World {
            declared: declared.collect(),
            tables,
            transactions: Vec::new(),
            accident: BTreeSet::new(),
        }
    }

    pub(super) fn commit(
        &mut self,
        millis: u64,
        writes: impl IntoIterator<Item = Write>,
    ) -> RecordId {
        let change = |write: Write| {
            let (Write::Insert((table, id, link))
            | Write::Delete((table, id, link))
            | Write::Set((table, id, link), ..)) = write;
            let row = Vec::from([id, link, 0, 0, 0].map(|number| Some(Value::Int(number))));
            let kind = match write {
                Write::Insert(_) => ChangeKind::Insert(row),
                Write::Delete(_) => ChangeKind::Delete(row),
                Write::Set(_, column, value) => {
                    let mut after = row.clone();
                    after[column] = Some(Value::Int(value));
                    ChangeKind::Update { before: row, after }
                }
            };
            RowChange { table: self.tables[table].clone(), kind }
        };
        let changes = writes.into_iter().map(change).collect();
        let commit = ts(millis, self.transactions.len() as u64 + 1);
        let record = RecordId { commit_ts: commit.into(), start_ts: commit.prev().into() };
        let RecordId { commit_ts, start_ts } = record;
        self.transactions.push(Transaction {
            start_ts,
            commit_ts,
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes,
        });
        record
    }

    pub(super) fn timeline(&self, limits: Limits, range: Range) -> Timeline {
        let mut timeline = Timeline::new(limits, self.declared.clone());
        let mut sorted =
            Vec::from_iter(self.transactions.iter().filter(|one| range.contains(one.commit_ts)));
        sorted.sort_by_key(|one| one.commit_ts);
        sorted.into_iter().for_each(|one| timeline.add_transaction(one, true));
        timeline
    }
}
