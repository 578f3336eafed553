//! Finds *accidents* (likely user mistakes) in a stream of events, for the pump's alert,
//! `reparo activity`, the console and the incident search. It ranks the deletes and updates of each
//! table by size, and remembers the DDLs that delete data.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::{REPARO_SCHEMA, SCRATCH_PREFIX, UndoMark, undone_job};
use binlog_catalog::{
    ChangeKind, Ddl, Event, Row, SYSTEM_SCHEMAS, SchemaChange, TableRef, Transaction,
};
use binlog_types::{CommitTs, RecordId, TableId};

use crate::accident::{Accident, AccidentKind, Undone};
use crate::ranking::{MIN_FACTOR, MIN_ROWS, Ranking};
use crate::sample::Sample;
use crate::statements::{self, Loss};

/// The maximum number of DDLs that the detector remembers.
const MAX_STATEMENTS: usize = 2000;

/// The transaction whose chunks are arriving.
#[derive(Debug, Default)]
struct OpenTransaction {
    record: RecordId,
    /// The row count and a sample of the rows, by table and kind.
    candidates: HashMap<(TableId, AccidentKind), (u64, Sample)>,
    is_from_reparo: bool,
    /// The sum of [`Detector::follow`] over the chunks. If it is positive, the transaction counts
    /// as an undo, unless it has also updated other rows.
    restored_rows: i64,
}

/// Finds the accidents in a stream. Pass it all DDLs, and the transactions for which
/// [`Detector::needs`] is true, without removing the marker rows of undos.
#[derive(Debug, Default)]
pub struct Detector {
    rankings: HashMap<(TableId, AccidentKind), Ranking>,
    /// The DDLs that deleted data, each with the tables that RECOVER or FLASHBACK could still
    /// restore.
    statements: VecDeque<(Accident, Vec<TableId>)>,
    forgotten_statements: u64,
    /// The last transaction that restored rows.
    pub last_undo: Option<RecordId>,
    open: OpenTransaction,
    /// An upper bound for the memory of all samples, and its limit.
    sample_bytes: usize,
    sample_budget: Option<usize>,
}

impl Detector {
    /// Creates a detector that evicts samples once they exceed `bytes`. It still reports their
    /// accidents, but no longer detects when these are undone.
    pub fn with_sample_budget(bytes: usize) -> Self {
        Detector { sample_budget: Some(bytes), ..Detector::default() }
    }

    /// Evicts samples, preferring to keep those of accidents, and then newer ones.
    fn shrink_samples_to(&mut self, max_bytes: usize) {
        let mut sampled = Vec::new();
        for ranking in self.rankings.values_mut() {
            let accidents = ranking.accidents().len();
            let ranked = ranking.largest.iter_mut().enumerate();
            sampled.extend(ranked.filter_map(|(rank, one)| {
                Some((rank < accidents, one.sample.as_ref()?.bytes(), one))
            }));
        }
        sampled.sort_unstable_by_key(|(is_accident, _, one)| Reverse((*is_accident, one.record)));
        self.sample_bytes = 0;
        for (_, bytes, candidate) in sampled {
            if self.sample_bytes + bytes <= max_bytes {
                self.sample_bytes += bytes;
            } else {
                candidate.forget_sample();
            }
        }
    }

    /// Whether a transaction that deletes or updates `rows` rows is large enough to enter the
    /// table's ranking.
    pub fn needs(&self, table: TableId, kind: AccidentKind, rows: u64) -> bool {
        rows >= MIN_ROWS / MIN_FACTOR
            && self
                .rankings
                .get(&(table, kind))
                .is_none_or(|ranking| rows > ranking.usual_in_period())
    }

    /// Sets the table's usual row count from the time before the stream began.
    pub fn set_usual(&mut self, table: TableId, kind: AccidentKind, rows: u64) {
        self.rankings.entry((table, kind)).or_default().usual_before = rows;
    }

    /// Starts a new period, and forgets the transactions before `start`. Each table's current usual
    /// row count remains as a lower bound until the next call.
    pub fn begin_period(&mut self, start: CommitTs) {
        self.rankings.retain(|_, ranking| {
            ranking.usual_before = ranking.usual_in_period();
            ranking.largest.retain(|candidate| candidate.record.commit_ts >= start);
            ranking.usual_before > 0 || !ranking.largest.is_empty()
        });
    }

    /// Adds the next event.
    pub fn add_event(&mut self, event: &Event) {
        match event {
            Event::Transaction(txn) => self.add_transaction(txn),
            Event::Ddl(ddl) => self.add_ddl(ddl),
        }
    }

    fn add_ddl(&mut self, ddl: &Ddl) {
        let mut lost = Vec::new();
        let mut names = Vec::new();
        for change in &ddl.changes {
            match change {
                SchemaChange::RecoverTable(recovered) => {
                    for (accident, tables) in self
                        .statements
                        .iter_mut()
                        .filter(|(_, tables)| tables.contains(&recovered.table.id))
                    {
                        tables.retain(|id| *id != recovered.table.id);
                        accident.undone =
                            if tables.is_empty() { Undone::Yes } else { Undone::Partly };
                    }
                }
                SchemaChange::DropTable(table)
                | SchemaChange::TruncateTable { before: table, .. } => {
                    lost.push(table.table.id);
                    names.push(QualifiedName::of(table));
                }
                SchemaChange::DropDatabase { tables, .. } => {
                    lost.extend(tables.iter().map(|table| table.table.id))
                }
                _ => {}
            }
        }
        let record = RecordId { commit_ts: ddl.commit_ts, start_ts: ddl.start_ts };
        if undone_job(ddl).is_none() {
            self.add_losses(
                record,
                &ddl.query,
                statements::losses_of_job(&ddl.schema, &ddl.query, &names),
                &lost,
            );
        }
    }

    /// Adds a DDL by its text and its default database. `tables` has the names of its job's table,
    /// if they are known.
    pub fn add_statement(
        &mut self,
        record: RecordId,
        database: &str,
        query: &str,
        tables: &[QualifiedName],
    ) {
        self.add_losses(record, query, statements::losses_of_job(database, query, tables), &[]);
    }

    /// How many of the oldest DDLs were evicted, and are missing from [`Detector::accidents`].
    pub fn forgotten_statements(&self) -> u64 {
        self.forgotten_statements
    }

    fn add_losses(&mut self, record: RecordId, query: &str, losses: Vec<Loss>, lost: &[TableId]) {
        for Loss { kind, database, table } in losses {
            if is_internal(&database, &table) {
                continue;
            }
            let statement = query
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
                .trim_end_matches(';')
                .to_owned();
            let table = format!("{database}.{table}");
            if self.statements.len() == MAX_STATEMENTS {
                self.statements.pop_front();
                self.forgotten_statements += 1;
            }
            self.statements.push_back((
                Accident {
                    record,
                    kind,
                    table,
                    rows: 0,
                    usual_rows: 0,
                    statement,
                    undone: Undone::No,
                },
                lost.to_vec(),
            ));
        }
    }

    /// Adds a transaction, or its next chunk.
    pub fn add_transaction(&mut self, txn: &Transaction) {
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        if record != self.open.record {
            self.end_transaction();
            self.open.record = record;
        }
        for commit_ts in UndoMark::of(txn).filter_map(UndoMark::undone_ddl) {
            self.set_statement_undone(commit_ts);
        }
        self.open.restored_rows += self.follow(txn);
        for changes in txn.changes.chunk_by(|one, next| one.table.table.id == next.table.table.id) {
            let table = &changes[0].table;
            self.open.is_from_reparo |= *table.schema == *REPARO_SCHEMA;
            let is_small = txn.chunk == binlog_catalog::Chunk::WHOLE
                && (txn.changes.len() as u64) < MIN_ROWS / MIN_FACTOR;
            if is_small || is_internal(&table.schema, &table.table.name) {
                continue;
            }
            for change in changes {
                let kind = match change.kind {
                    ChangeKind::Insert(_) => continue,
                    ChangeKind::Delete(_) => AccidentKind::Delete,
                    ChangeKind::Update { .. } => AccidentKind::Update,
                };
                let candidate = self.open.candidates.entry((table.table.id, kind));
                let (rows, sample) = candidate.or_insert_with(|| (0, Sample::new(table)));
                sample.add(*rows, &change.kind);
                *rows += 1;
            }
        }
        if txn.chunk.through.is_none() {
            self.end_transaction();
        }
    }

    fn set_statement_undone(&mut self, commit_ts: CommitTs) {
        for (accident, _) in &mut self.statements {
            if accident.record.commit_ts == commit_ts {
                accident.undone = Undone::Yes;
            }
        }
    }

    /// Ranks the last transaction. Call this at the end of the stream, because a filter may have
    /// removed its last chunk.
    pub fn end_transaction(&mut self) {
        let OpenTransaction { record, candidates, is_from_reparo, restored_rows } =
            std::mem::take(&mut self.open);
        let mut is_coincidence = false;
        for (key, (_, sample)) in candidates.iter().filter(|_| !is_from_reparo) {
            is_coincidence |= self
                .rankings
                .get_mut(key)
                .is_some_and(|ranking| ranking.reject_as_undo(record, sample));
        }
        // An undo is as large as its accident, and must not be reported as another accident.
        if is_from_reparo || restored_rows > 0 && !is_coincidence {
            self.last_undo = Some(record);
            return;
        }
        for ((table, kind), (rows, sample)) in candidates {
            if self.needs(table, kind, rows) {
                self.sample_bytes += sample.bytes();
                self.rankings.entry((table, kind)).or_default().add(record, rows, sample);
            }
        }
        if let Some(budget) = self.sample_budget.filter(|budget| self.sample_bytes > *budget) {
            self.shrink_samples_to(budget / 2);
        }
    }

    /// Checks whether a transaction restores sampled rows of earlier accidents, without ranking it.
    /// Returns the number of restored rows, minus the number of sampled rows that got other values.
    pub fn follow(&mut self, txn: &Transaction) -> i64 {
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        let mut restored = 0;
        for changes in txn.changes.chunk_by(|one, next| one.table.table.id == next.table.table.id) {
            for kind in [AccidentKind::Delete, AccidentKind::Update] {
                let Some(ranking) = self.rankings.get_mut(&(changes[0].table.table.id, kind))
                else {
                    continue;
                };
                let count = ranking.accidents().len();
                // An undo may revert smaller transactions together with an accident.
                for (rank, earlier) in ranking.largest.iter_mut().enumerate() {
                    if count > 0
                        && earlier.record.commit_ts < txn.commit_ts
                        && let Some(sample) = &mut earlier.sample
                    {
                        let rows = sample.follow(record, changes);
                        restored += if rank < count { rows } else { 0 };
                    }
                }
            }
        }
        restored
    }

    /// Lists each accident's sampled rows that are not restored yet, with their values from before
    /// the accident. Omits accidents without such rows.
    pub fn lost_rows(&self) -> impl Iterator<Item = (CommitTs, &TableRef, Vec<&Row>)> {
        let lost = self.rankings.values().flat_map(Ranking::accidents).filter_map(|accident| {
            let sample = accident.sample.as_ref()?;
            Some((accident.record.commit_ts, &sample.table, sample.lost_rows()))
        });
        lost.filter(|(.., rows)| !rows.is_empty())
    }

    /// The accidents so far, in commit order.
    pub fn accidents(&self) -> Vec<Accident> {
        self.accidents_at(|_| true)
    }

    /// The accidents above `after`, in commit order.
    pub fn accidents_after(&self, after: CommitTs) -> Vec<Accident> {
        self.accidents_at(|commit_ts| commit_ts > after)
    }

    fn accidents_at(&self, is_wanted: impl Fn(CommitTs) -> bool) -> Vec<Accident> {
        let statements = self.statements.iter().map(|(accident, _)| accident);
        let mut accidents =
            Vec::from_iter(statements.filter(|one| is_wanted(one.record.commit_ts)).cloned());
        for ((_, kind), ranking) in &self.rankings {
            let recent = ranking.accidents().iter().filter(|one| is_wanted(one.record.commit_ts));
            accidents.extend(recent.map(|one| Accident {
                record: one.record,
                kind: *kind,
                table: one.table.to_string(),
                rows: one.rows,
                usual_rows: ranking.usual_rows(),
                statement: String::new(),
                undone: one.undone(),
            }));
        }
        accidents.shrink_to_fit();
        accidents.sort_by(|a, b| (a.record, a.kind, &a.table).cmp(&(b.record, b.kind, &b.table)));
        accidents
    }
}

/// Whether a DDL with this text would be an accident.
pub fn deletes_data(query: &str) -> bool {
    !statements::losses("", query).is_empty()
}

/// Whether the table belongs to TiDB, BR or TiDB Binlog.
pub(crate) fn is_internal(database: &str, table: &str) -> bool {
    database.starts_with(SCRATCH_PREFIX)
        || database.starts_with(binlog_catalog::history::imports::BR_DATABASES)
        || table.starts_with(SCRATCH_PREFIX)
        || SYSTEM_SCHEMAS.iter().any(|schema| schema.eq_ignore_ascii_case(database))
}
