//! Describes an *incident*: the transactions and DDLs (its *members*) of one likely user mistake.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Ddl, RowChange, TableFilter, TableRef};
use binlog_types::{CommitTs, Range, RecordId, TableId};

use super::outline::Effect;
use crate::accident::Undone;
use crate::damage::{damaged_tables, json_of};

/// Similar transactions that follow each other closely.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// In commit order.
    pub records: Vec<RecordId>,
    /// The number of later transactions that did not fit in `records`.
    pub unlisted: u64,
    /// The changed rows.
    pub rows: BTreeMap<Effect, u64>,
    /// The definitions of the tables with inserts or deletes, which may be missing from `samples`.
    pub whole_tables: Vec<TableRef>,
    /// Some changes of the first transaction.
    pub samples: Vec<RowChange>,
    /// Small transactions of the same kind just after it. They look like the application's, but one
    /// may be the last batch of a loop, or the last row of a load.
    pub possible_ends: Vec<RecordId>,
    /// It is anomalous only because it repeatedly writes the same few rows.
    pub has_few_rows: bool,
    /// If the user selected the transactions, an ID suffix that distinguishes this selection from
    /// others.
    pub choice: Option<String>,
    /// How many of the changed rows match the user's condition, if there is one.
    pub matching_rows: usize,
}

/// What a [`LostPart`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the names say it")]
pub enum PartKind {
    Index,
    ForeignKey,
    Check,
}

/// An index or a constraint that a table had.
#[derive(Clone, Debug)]
pub struct LostPart {
    /// The table definition that still contained the part.
    pub table: TableRef,
    /// Its kind.
    pub kind: PartKind,
    /// Its name.
    pub name: String,
}

impl LostPart {
    /// Whether this is a foreign key of version 0, which TiDB never enforces:
    /// <https://docs.pingcap.com/tidb/stable/foreign-key>.
    pub fn is_unenforced_key(&self) -> bool {
        if self.kind != PartKind::ForeignKey {
            return false;
        }
        let json = json_of(&self.table.table);
        let mut keys = json["fk_info"].as_array().into_iter().flatten();
        keys.any(|key| {
            key["fk_name"]["O"] == self.name && key["version"].as_u64().unwrap_or(0) == 0
        })
    }
}

/// A DDL of an incident.
#[derive(Clone, Debug)]
pub struct HarmfulDdl {
    /// The statement.
    pub ddl: Ddl,
    /// The tables that it damaged, as they were before the DDL.
    pub tables: Vec<TableRef>,
    /// Whether it has removed rows, columns or parts of values.
    pub loses_data: bool,
    /// Whether it enabled a TTL, or made one stricter.
    pub sets_ttl: bool,
    /// The indexes and constraints that were still missing at the end of the incident.
    pub lost_parts: Vec<LostPart>,
    /// The dropped indexes whose columns are still covered by an index with another name. Their
    /// DDLs may not be members, so the first member holds the replaced indexes of the whole
    /// migration.
    pub replaced_indexes: Vec<LostPart>,
    /// The rows that were loaded in place of the lost ones.
    pub load: Run,
    /// The partition exchanges through which its tables had received rows.
    pub exchanges: Vec<Exchange>,
}

impl HarmfulDdl {
    /// The tables from which it has removed whole rows.
    pub fn emptied_tables(&self) -> Vec<QualifiedName> {
        let mut damaged = damaged_tables(&self.ddl, &TableFilter::default());
        damaged.retain(|one| one.damage.columns().is_empty());
        damaged.iter().map(|one| QualifiedName::of(&one.before)).collect()
    }
}

/// An EXCHANGE PARTITION that moved the rows of a partition into a non-partitioned table.
#[derive(Clone, Debug)]
pub struct Exchange {
    /// When it committed.
    pub commit_ts: CommitTs,
    /// The table with the partition.
    pub partitioned: QualifiedName,
    /// The name of the partition.
    pub partition: String,
    /// The ID of the non-partitioned table after the exchange.
    pub plain: TableId,
}

/// The transactions and DDLs of one user action: a run, or a group of DDLs.
#[derive(Clone, Debug)]
pub struct Incident {
    /// The deletes and updates.
    pub run: Run,
    /// In commit order.
    pub ddls: Vec<HarmfulDdl>,
    /// How much of it is undone.
    pub undone: Undone,
}

impl Incident {
    /// Creates an incident that has no DDLs and has not been undone.
    pub fn of_run(run: Run) -> Self {
        Incident { run, ddls: Vec::new(), undone: Undone::No }
    }

    /// Its DDLs and transactions. The first one is the oldest.
    pub fn members(&self) -> impl Iterator<Item = RecordId> {
        let of_ddls = self.ddls.iter().flat_map(|harmful| {
            let Ddl { commit_ts, start_ts, .. } = harmful.ddl;
            [RecordId { commit_ts, start_ts }]
                .into_iter()
                .chain(harmful.load.records.iter().copied())
        });
        of_ddls.chain(self.run.records.iter().copied())
    }

    /// Its members without the DDLs.
    pub fn transactions(&self) -> impl Iterator<Item = RecordId> {
        let runs = self.ddls.iter().map(|harmful| &harmful.load).chain([&self.run]);
        runs.flat_map(|run| &run.records).copied()
    }

    /// See [`Run::possible_ends`]. Those of loads count only if some table has a load, because
    /// otherwise there is no evidence of a dump.
    pub fn possible_ends(&self) -> impl Iterator<Item = &RecordId> {
        let loads = self.ddls.iter().map(|harmful| &harmful.load);
        let is_dump = loads.clone().any(|load| !load.records.is_empty());
        loads.filter(move |_| is_dump).chain([&self.run]).flat_map(|run| &run.possible_ends)
    }

    /// When its first member committed.
    pub fn first(&self) -> CommitTs {
        self.members().next().unwrap_or_default().commit_ts
    }

    /// The smallest range with all members.
    pub fn range(&self) -> Range {
        Range {
            after: self.members().min().unwrap_or_default().commit_ts.ts().prev().into(),
            through: self.members().max().unwrap_or_default().commit_ts,
        }
    }

    /// The commit_ts of its first member and the number of members, so that an ID identifies
    /// exactly what was listed.
    pub fn id(&self) -> String {
        let choice = self.run.choice.as_deref().unwrap_or_default();
        format!("{}x{}{choice}", self.first(), self.members().count())
    }

    /// Reads [`Incident::first`] from an id.
    pub fn first_in_id(id: &str) -> Option<CommitTs> {
        id.split_once('x')?.0.parse().ok().map(CommitTs::new)
    }

    /// Whether a DDL or a transaction with this commit_ts belongs to it.
    pub fn has_member(&self, commit_ts: CommitTs) -> bool {
        self.members().any(|member| member.commit_ts == commit_ts)
    }

    /// The tables that it damaged.
    pub fn tables(&self) -> BTreeSet<QualifiedName> {
        let of_ddls = self.ddls.iter().flat_map(|harmful| &harmful.tables).map(QualifiedName::of);
        of_ddls.chain(self.run.rows.keys().map(|effect| effect.table.clone())).collect()
    }
}
