//! Builds a history from short texts, and describes its targets.

use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::REPARO_SCHEMA;
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Ddl, Event, Row, RowChange, SchemaChange, TableBuilder,
    TableRef, Transaction, Value,
};
use binlog_sql_client::definitions::{ForeignKey, ForeignKeyActions, Reference};
use binlog_types::{CommitTs, JobId, RecordId, SchemaVersion, StartTs, TableId};

use crate::{Fate, History, Inputs, Plan, Run, Target, Targets};

/// A table of the database `d` with integers. A first column `id` is its primary key.
pub(super) fn table(id: i64, name: &str, columns: &str) -> TableRef {
    let mut builder = TableBuilder::new(TableId(id), name, SchemaVersion(1));
    for column in columns.split(' ') {
        builder = builder.column(column, ColumnType::int());
    }
    if columns.starts_with("id") {
        builder = builder.primary_key(&["id"]);
    }
    let mut table = builder.build();
    for column in &mut table.columns {
        column.id = column.name.bytes().map(i64::from).sum();
    }
    TableRef { schema: "d".into(), table: Arc::new(table) }
}

pub(super) struct Story {
    pub(super) inputs: Inputs,
    tables: BTreeMap<String, TableRef>,
    events: Vec<Event>,
}

impl Story {
    pub(super) fn new(tables: impl IntoIterator<Item = TableRef>) -> Self {
        let tables =
            BTreeMap::from_iter(tables.into_iter().map(|one| (one.table.name.clone(), one)));
        let inputs = Inputs {
            plans: vec![Plan::new("mistake", CommitTs::new(10), None)],
            own: [0].into(),
            tables: tables.values().map(QualifiedName::of).collect(),
            ..Inputs::default()
        };
        Story { inputs, tables, events: Vec::new() }
    }

    /// Adds the foreign key from `c.p` to a column of `p`.
    pub(super) fn with_key(self, column: &str, on_delete: &str, on_update: &str) -> Self {
        self.with_key_between(["c", "p"], column, [on_delete, on_update])
    }

    /// The referencing column has the name of the parent.
    pub(super) fn with_key_between(
        mut self,
        names: [&str; 2],
        column: &str,
        [on_delete, on_update]: [&str; 2],
    ) -> Self {
        let [child, parent] = names.map(|name| QualifiedName::new("d", name));
        let columns = vec![Reference { child: parent.table.clone(), parent: column.to_owned() }];
        self.inputs.foreign_keys.push(ForeignKeyActions {
            key: ForeignKey { name: "fk".to_owned(), child, parent, columns },
            on_delete: on_delete.to_owned(),
            on_update: on_update.to_owned(),
        });
        self
    }

    fn next_record(&self) -> RecordId {
        let ts = 10 * (self.events.len() as u64 + 1);
        RecordId { commit_ts: CommitTs::new(ts), start_ts: StartTs::new(ts - 1) }
    }

    /// A transaction such as `t 1,2>1,3; t >2,-; t 3,4>`: an update, an insert with a NULL, and a
    /// delete.
    pub(super) fn kept(mut self, changes: &str) -> Self {
        let row = |text: &str| -> Option<Row> {
            let value = |one: &str| Some(one.parse().map_or(Value::Null, Value::Int));
            (!text.is_empty()).then(|| text.split(',').map(value).collect())
        };
        let change = |text: &str| {
            let (name, images) = text.split_once(' ').unwrap();
            let (before, after) = images.split_once('>').unwrap();
            let kind = match (row(before), row(after)) {
                (Some(before), Some(after)) => ChangeKind::Update { before, after },
                (Some(before), None) => ChangeKind::Delete(before),
                (None, after) => ChangeKind::Insert(after.unwrap()),
            };
            RowChange { table: self.tables[name].clone(), kind }
        };
        let changes = changes.split("; ").map(change).collect();
        let RecordId { commit_ts, start_ts } = self.next_record();
        let (schema_version, chunk) = (Default::default(), Chunk::WHOLE);
        self.events.push(Event::Transaction(Transaction {
            start_ts,
            commit_ts,
            schema_version,
            chunk,
            changes,
        }));
        self
    }

    pub(super) fn mistake(mut self, changes: &str) -> Self {
        let record = self.next_record();
        self.inputs.plans[0].transactions.insert(record);
        self.kept(changes)
    }

    /// A transaction of a rescue or a revert of the plan.
    pub(super) fn rescue(mut self, changes: &str) -> Self {
        let id = format!("run-{}", self.events.len());
        let marks = TableBuilder::new(TableId(99), "undo", SchemaVersion(1))
            .column("id", ColumnType::text())
            .column("state", ColumnType::text());
        let table = TableRef { schema: REPARO_SCHEMA.into(), table: Arc::new(marks.build()) };
        let mark = [&*id, "running"].map(|text| Some(Value::Text(text.to_owned().into())));
        let plan = &mut self.inputs.plans[0];
        plan.runs.push(Run { id, shared: [plan.id.clone()].into(), ..Run::default() });
        self = self.kept(changes);
        if let Some(Event::Transaction(txn)) = self.events.last_mut() {
            txn.changes.push(RowChange { table, kind: ChangeKind::Insert(mark.into()) });
        }
        self
    }

    pub(super) fn ddl(mut self, change: SchemaChange) -> Self {
        if let Some(table) = change.tables().into_iter().last() {
            self.tables.insert(table.table.name.clone(), table.clone());
        }
        let RecordId { commit_ts, start_ts } = self.next_record();
        self.events.push(Event::Ddl(Ddl {
            start_ts,
            commit_ts,
            job_id: JobId(commit_ts.raw().cast_signed()),
            job_type: 0,
            schema: "d".to_owned(),
            schema_version: Default::default(),
            query: String::new(),
            user_query: String::new(),
            zone: None,
            changes: vec![change],
            early_index_drop: false,
        }));
        self
    }

    /// Gives `t` these columns.
    pub(super) fn alter(self, columns: &str) -> Self {
        let before = self.tables["t"].clone();
        let after = table(before.table.id.0, "t", columns);
        self.ddl(SchemaChange::AlterTable { before, after })
    }

    pub(super) fn history(self) -> History {
        let mut history = History::new(self.inputs);
        self.events.iter().for_each(|event| history.add_event(event).unwrap());
        history
    }

    pub(super) fn targets(self) -> Targets {
        Targets::of(self.history(), &Default::default()).unwrap()
    }

    pub(super) fn each<T>(self, mut describe: impl FnMut(Target) -> Option<T>) -> Vec<T> {
        let mut found = Vec::new();
        let add = |target| {
            found.extend(describe(target));
            Ok(())
        };
        self.targets().for_each(add).unwrap();
        found
    }

    /// The writes of a rescue, in the notation of [`Story::kept`]. A row that is left reads `t left`.
    pub(super) fn writes(self) -> String {
        let image = |row: &Option<Row>| {
            let value = |one: &Option<Value>| match one {
                Some(Value::Int(number)) => number.to_string(),
                _ => "-".to_owned(),
            };
            Vec::from_iter(row.iter().flatten().map(value)).join(",")
        };
        let writes = self.each(|target| {
            let name = &target.table.table.name;
            match target.why_not_restored() {
                Some(_) => Some(format!("{name} left")),
                None if target.fate == Fate::Stays => None,
                None => Some(format!("{name} {}>{}", image(&target.now), image(&target.wanted))),
            }
        });
        writes.join("; ")
    }
}
