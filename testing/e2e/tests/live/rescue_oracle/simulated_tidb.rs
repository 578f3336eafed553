//! Three tables in memory, and the events that a reader of their binlogs would get.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, Column, ColumnType, Event, Index, IndexColumn, RowChange, SchemaChange,
    TableRef, Transaction, Value, flag, tp,
};
use binlog_types::{CommitTs, JobId, RecordId, StartTs, TableId};

use super::scenario::{
    COLUMNS, Data, Ddl, EXTRA, ID, LINK, MAX_TINYINT, Row, Statement, TABLES, Table, first_data,
};

/// A row before and after a change.
pub(super) type Change = (Table, Option<Row>, Option<Row>);

#[derive(Clone)]
pub(super) struct SimulatedTidb {
    pub(super) data: Data,
    /// The last definitions.
    pub(super) tables: [TableRef; 3],
    pub(super) is_dropped: [bool; 3],
    pub(super) events: Vec<Event>,
    last_id: i64,
}

pub(super) fn column(offset: usize, name: &str, tp: u8) -> Column {
    let ty = ColumnType { tp, flag: 0, ..ColumnType::bigint() };
    Column {
        id: offset as i64 + 1,
        name: name.to_owned(),
        offset,
        ty,
        public: true,
        ..Column::default()
    }
}

pub(super) fn table_of(schema: &str, name: &str, id: i64, columns: Vec<Column>) -> TableRef {
    let table = binlog_catalog::Table {
        id: TableId(id),
        name: name.to_owned(),
        columns,
        ..Default::default()
    };
    TableRef { schema: schema.into(), table: Arc::new(table) }
}

fn first_definition(table: Table) -> TableRef {
    let columns = COLUMNS.iter().enumerate().map(|(at, name)| column(at, name, tp::LONG));
    let mut named = table_of("d", table.name(), table as i64 + 1, columns.collect());
    let definition = Arc::make_mut(&mut named.table);
    definition.columns[ID].ty.flag = flag::NOT_NULL;
    for &offset in [&[ID, LINK][..], &[ID], &[]][table as usize] {
        let name = COLUMNS[offset].to_owned();
        definition.indexes.push(Index {
            id: offset as i64,
            columns: vec![IndexColumn { name: name.clone(), offset, prefix: None }],
            name,
            unique: true,
            primary: offset == ID,
            public: true,
            invisible: false,
            comment: String::new(),
        });
    }
    named
}

pub(super) fn values(row: &[Option<i64>]) -> binlog_catalog::Row {
    row.iter().map(|value| Some(value.map_or(Value::Null, Value::Int))).collect()
}

impl SimulatedTidb {
    pub(super) fn new() -> Self {
        let tables = TABLES.map(first_definition);
        SimulatedTidb {
            data: first_data(),
            tables,
            is_dropped: [false; 3],
            events: Vec::new(),
            last_id: 100,
        }
    }

    pub(super) fn new_id(&mut self) -> i64 {
        self.last_id += 1;
        self.last_id
    }

    /// The timestamps of the next event.
    pub(super) fn next_record(&self) -> RecordId {
        let ts = 10 * (self.events.len() as u64 + 1);
        RecordId { commit_ts: CommitTs::new(ts), start_ts: StartTs::new(ts - 1) }
    }

    /// The type of the extra column, if it exists.
    pub(super) fn extra(&self, table: Table) -> Option<u8> {
        self.tables[table as usize].table.columns.get(EXTRA).map(|column| column.ty.tp)
    }

    /// Changes the data, unless the old row is missing or a unique key refuses the new one.
    pub(super) fn apply(&mut self, (table, before, after): Change) -> bool {
        let mut rows = self.data[table as usize].clone();
        if let Some(before) = before {
            let Some(at) = rows.iter().position(|row| *row == before) else { return false };
            rows.remove(at);
        }
        let max = self.extra(table).map(|tp| if tp == tp::TINY { MAX_TINYINT } else { i64::MAX });
        let mut unique =
            self.tables[table as usize].table.indexes.iter().map(|one| one.columns[0].offset);
        let is_refused = |new: Row| {
            new[EXTRA] > max || unique.any(|at| rows.iter().any(|row| row[at] == new[at]))
        };
        if self.is_dropped[table as usize] || after.is_some_and(is_refused) {
            return false;
        }
        rows.extend(after);
        rows.sort_unstable();
        self.data[table as usize] = rows;
        true
    }

    /// Runs a statement, with its cascade. `None`: the transaction must roll back.
    pub(super) fn execute(&mut self, statement: &Statement) -> Option<Vec<Change>> {
        let (Statement::Insert(table, _)
        | Statement::Set(table, ..)
        | Statement::Add(table, ..)
        | Statement::Delete(table, _)) = *statement;
        let rows = &self.data[table as usize];
        let among = |ids: &std::ops::RangeInclusive<i64>| {
            Vec::from_iter(
                rows.iter().copied().filter(|row| row[ID].is_some_and(|id| ids.contains(&id))),
            )
        };
        let update = |mut row: Row, at: usize, value| {
            let old = row;
            row[at] = value;
            (table, Some(old), Some(row))
        };
        let mut changes: Vec<Change> = match statement {
            Statement::Insert(_, row) => {
                vec![(table, None, update(*row, EXTRA, self.extra(table).and(row[EXTRA])).2)]
            }
            Statement::Set(_, ids, at, value) => {
                among(ids).into_iter().map(|row| update(row, *at, Some(*value))).collect()
            }
            Statement::Add(_, ids, at, step) => among(ids)
                .into_iter()
                .map(|row| update(row, *at, row[*at].map(|old| old + step)))
                .collect(),
            Statement::Delete(_, ids) => {
                among(ids).into_iter().map(|row| (table, Some(row), None)).collect()
            }
        };
        changes.retain(|(_, before, after)| before != after);
        for (_, parent, _) in
            changes.clone().into_iter().filter(|one| table == Table::Parent && one.2.is_none())
        {
            let children = self.data[Table::Child as usize]
                .iter()
                .filter(|row| Some(row[LINK]) == parent.map(|one| one[ID]));
            changes.extend(children.map(|row| (Table::Child, Some(*row), None)));
        }
        let orphans = self.orphans();
        (changes.iter().all(|change| self.apply(*change)) && self.orphans() <= orphans)
            .then_some(changes)
    }

    pub(super) fn orphans(&self) -> usize {
        let [parents, children, _] = &self.data;
        children.iter().filter(|child| parents.iter().all(|one| one[ID] != child[LINK])).count()
    }

    pub(super) fn row_changes(&self, changes: &[Change]) -> Vec<RowChange> {
        let mut all = Vec::new();
        for (table, before, after) in changes {
            let named = &self.tables[*table as usize];
            let [old, new] =
                [before, after].map(|row| row.map(|row| values(&row[..named.table.columns.len()])));
            let kinds = match (old, new) {
                (Some(before), Some(after)) if *table == Table::Bag || before[ID] == after[ID] => {
                    [Some(ChangeKind::Update { before, after }), None]
                }
                (old, new) => [old.map(ChangeKind::Delete), new.map(ChangeKind::Insert)],
            };
            all.extend(
                kinds.into_iter().flatten().map(|kind| RowChange { table: named.clone(), kind }),
            );
        }
        all
    }

    /// `mark` has the id and the state of an undo.
    pub(super) fn commit(&mut self, mark: Option<[&str; 2]>, mut changes: Vec<RowChange>) {
        if let Some(mark) = mark {
            let row = mark.map(|text| Some(Value::Text(text.to_owned().into())));
            let table = table_of("tidb_binlog_reparo", "undo", 99, Vec::new());
            changes.push(RowChange { table, kind: ChangeKind::Insert(row.into()) });
        }
        let RecordId { commit_ts, start_ts } = self.next_record();
        let schema_version = Default::default();
        self.events.push(Event::Transaction(Transaction {
            start_ts,
            commit_ts,
            schema_version,
            chunk: Chunk::WHOLE,
            changes,
        }));
    }

    pub(super) fn alter(&mut self, table: Table, ddl: Ddl) -> bool {
        let at = table as usize;
        match (ddl, self.extra(table)) {
            _ if self.is_dropped[at] => return false,
            (Ddl::AddColumn, None) => self.set_extra(table, Some(tp::LONG)),
            (Ddl::DropColumn, Some(_)) => self.set_extra(table, None),
            (Ddl::Narrow, Some(tp::LONG)) => self.set_extra(table, Some(tp::TINY)),
            (Ddl::Truncate, _) => {
                let before = self.tables[at].clone();
                let after = self.renew(table);
                self.add_ddl(SchemaChange::TruncateTable { before, after });
            }
            (Ddl::DropTable, _) => {
                self.data[at].clear();
                self.is_dropped[at] = true;
                self.add_ddl(SchemaChange::DropTable(self.tables[at].clone()));
            }
            _ => return false,
        }
        true
    }

    pub(super) fn create(&mut self, table: Table) {
        let created = self.renew(table);
        self.add_ddl(SchemaChange::CreateTable(created));
    }

    fn renew(&mut self, table: Table) -> TableRef {
        let at = table as usize;
        self.data[at].clear();
        self.is_dropped[at] = false;
        Arc::make_mut(&mut self.tables[at].table).id = TableId(self.new_id());
        self.tables[at].clone()
    }

    pub(super) fn set_extra(&mut self, table: Table, tp: Option<u8>) {
        let at = table as usize;
        let before = self.tables[at].clone();
        let id = before.table.columns.get(EXTRA).map_or(self.new_id(), |old| old.id);
        let columns = &mut Arc::make_mut(&mut self.tables[at].table).columns;
        columns.truncate(EXTRA);
        columns.extend(tp.map(|tp| Column { id, ..column(EXTRA, COLUMNS[EXTRA], tp) }));
        let max = tp.map(|tp| if tp == tp::TINY { MAX_TINYINT } else { i64::MAX });
        self.data[at].iter_mut().for_each(|row| row[EXTRA] = row[EXTRA].min(max));
        self.add_ddl(SchemaChange::AlterTable { before, after: self.tables[at].clone() });
    }

    /// The job's id is the commit_ts.
    fn add_ddl(&mut self, change: SchemaChange) {
        let RecordId { commit_ts, start_ts } = self.next_record();
        self.events.push(Event::Ddl(binlog_catalog::Ddl {
            start_ts,
            commit_ts,
            job_id: JobId(commit_ts.raw() as i64),
            job_type: 0,
            schema: "d".to_owned(),
            schema_version: Default::default(),
            query: String::new(),
            user_query: String::new(),
            zone: None,
            changes: vec![change],
            early_index_drop: false,
        }));
    }
}
