//! Groups DDLs that closely follow each other into *migrations*, and retains the harmful ones.
//!
//! A *load* is the series of INSERTs that refills a dropped table, as when a dump is replayed.

use std::collections::{HashMap, HashSet};

use binlog_catalog::history::ttl::{TtlRule, has_ttl};
use binlog_catalog::meta::job_type;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::sql::tokens;
use binlog_catalog::undo_marks::undone_job;
use binlog_catalog::{Ddl, Index, SchemaChange, Table, TableFilter, TableRef};
use binlog_types::{CommitTs, TableId};

use super::incident::{Exchange, HarmfulDdl, Incident, LostPart, PartKind, Run};
use super::outline::{Outline, Verb, is_scratch};
use super::runs::{BULK_ROWS, MAX_PAUSE_MILLIS};
use crate::accident::Undone;
use crate::damage::{Damage, DamagedTable, damaged_tables};
use crate::detector::is_internal;
use crate::sample::definition_bytes;

/// The maximum pause between the INSERTs of a load.
const LOAD_PAUSE_MILLIS: u64 = 10_000;
/// The last INSERT of a load may be small, in which case it must follow within this time.
const SMALL_LOAD_MILLIS: u64 = 500;

#[derive(Debug, Default)]
pub(super) struct Migrations {
    ended: Vec<Vec<HarmfulDdl>>,
    open: Migration,
    /// Keyed by the non-partitioned table, which a later migration may drop.
    exchanges: HashMap<TableId, Exchange>,
}

#[derive(Debug, Default)]
struct Migration {
    harmful: Vec<HarmfulDdl>,
    first_millis: Option<u64>,
    /// The time of its last DDL or load.
    last_millis: u64,
    /// The tables that it created and that have no rows yet.
    empty: HashSet<QualifiedName>,
    /// The tables whose rows it has removed.
    emptied: HashMap<QualifiedName, Emptied>,
}

#[derive(Debug)]
struct Emptied {
    /// The position of the DDL in `harmful`.
    position: usize,
    /// True from its CREATE TABLE to the end of its load. A TRUNCATE starts no load, because the
    /// application keeps filling the table afterward, possibly in large batches.
    is_loading: bool,
}

impl Migrations {
    pub(super) fn add_ddl(&mut self, ddl: &Ddl) {
        if undone_job(ddl).is_some() {
            // DDLs after an undo belong to a different action.
            return self.end_migration();
        }
        let mut tables = ddl.changes.iter().flat_map(SchemaChange::tables);
        if tables.all(|table| is_scratch(&QualifiedName::of(table))) {
            return;
        }
        let now = ddl.commit_ts.ts().physical();
        if now > self.open.last_millis + MAX_PAUSE_MILLIS {
            self.end_migration();
        }
        self.open.first_millis.get_or_insert(now);
        self.open.last_millis = now;

        self.exchanges.extend(exchange_of(ddl).map(|one| (one.plain, one)));
        self.open.add_ddl(ddl, &self.exchanges);
    }

    fn end_migration(&mut self) {
        let harmful = std::mem::take(&mut self.open).harmful;
        self.ended.extend(Some(harmful).filter(|harmful| !harmful.is_empty()));
    }

    pub(super) fn add_transaction(&mut self, outline: &Outline) {
        let migration = &mut self.open;
        for effect in &outline.shape {
            migration.empty.remove(&effect.table);
        }
        let ([effect], [rows]) = (&outline.shape[..], &outline.rows[..]) else { return };
        let Some(emptied) = migration.emptied.get_mut(&effect.table) else { return };
        let now = outline.record.commit_ts.ts().physical();
        let pause = now.saturating_sub(migration.last_millis);
        let is_large = *rows >= BULK_ROWS;
        let max_pause = if is_large { LOAD_PAUSE_MILLIS } else { SMALL_LOAD_MILLIS };
        if !emptied.is_loading || effect.verb != Verb::Insert || pause > max_pause {
            return;
        }
        let load = &mut migration.harmful[emptied.position].load;
        if *rows == 1 {
            return load.possible_ends.push(outline.record);
        }
        emptied.is_loading = is_large;
        migration.last_millis = now;

        load.records.push(outline.record);
        *load.rows.entry(effect.clone()).or_default() += rows;
    }

    /// Forgets the migrations that have ended before `oldest`.
    pub(super) fn forget(&mut self, oldest: CommitTs) {
        // An application may send DDLs continuously, so that the migration never ends by itself.
        if self.open.first_millis.is_some_and(|first| first < oldest.ts().physical()) {
            self.end_migration();
        }
        self.exchanges.retain(|_, exchange| exchange.commit_ts > oldest);
        self.ended.retain(|ddls| ddls.last().is_some_and(|last| last.ddl.commit_ts > oldest));
    }

    /// Evicts the oldest migrations to stay within `max_bytes`. The open migration is ended if it
    /// uses more than half of that.
    pub(super) fn shrink_to(&mut self, max_bytes: usize) {
        let bytes_of = |ddls: &Vec<HarmfulDdl>| {
            let tables =
                ddls.iter().flat_map(|one| &one.ddl.changes).flat_map(SchemaChange::tables);
            tables.map(|one| definition_bytes(&one.table.json)).sum::<usize>()
        };
        if bytes_of(&self.open.harmful) > max_bytes / 2 {
            self.end_migration();
        }
        let mut bytes: usize = self.ended.iter().map(bytes_of).sum();
        while self.ended.len() > 1 && bytes > max_bytes / 2 {
            bytes -= bytes_of(&self.ended.remove(0));
        }
    }

    pub(super) fn incidents(&self) -> impl Iterator<Item = Incident> {
        self.ended.iter().chain([&self.open.harmful]).filter_map(|all| {
            let mut ddls = all.clone();
            let replaced =
                Vec::from_iter(ddls.iter_mut().flat_map(|one| one.replaced_indexes.drain(..)));
            ddls.retain(does_harm);
            ddls.first_mut()?.replaced_indexes = replaced;
            ddls.iter().any(needs_rescue).then(|| Incident {
                run: Run::default(),
                ddls,
                undone: Undone::No,
            })
        })
    }
}

/// Whether a DDL removes data from a table of the application.
pub fn loses_data(ddl: &Ddl) -> bool {
    let damaged = damaged_tables(ddl, &TableFilter::default());
    undone_job(ddl).is_none()
        && damaged.iter().any(|one| !is_scratch(&QualifiedName::of(&one.before)))
}

fn exchange_of(ddl: &Ddl) -> Option<Exchange> {
    let [SchemaChange::ExchangePartition { partitioned, plain }] = &ddl.changes[..] else {
        return None;
    };
    let words = Vec::from_iter(tokens(&ddl.query));
    let clause =
        words.windows(3).find(|at| at[0].is_word("exchange") && at[1].is_word("partition"))?;
    Some(Exchange {
        commit_ts: ddl.commit_ts,
        partitioned: QualifiedName::of(partitioned),
        partition: clause[2].name()?,
        plain: plain.table.id,
    })
}

fn does_harm(ddl: &HarmfulDdl) -> bool {
    ddl.loses_data || ddl.sets_ttl || !ddl.lost_parts.is_empty()
}

/// Losing a foreign key that was never enforced only merits a note alongside other damage.
pub(super) fn needs_rescue(ddl: &HarmfulDdl) -> bool {
    ddl.loses_data || ddl.sets_ttl || !ddl.lost_parts.iter().all(LostPart::is_unenforced_key)
}

impl Migration {
    fn add_ddl(&mut self, ddl: &Ddl, exchanges: &HashMap<TableId, Exchange>) {
        let mut harmful = HarmfulDdl {
            ddl: ddl.clone(),
            tables: Vec::new(),
            loses_data: false,
            sets_ttl: false,
            lost_parts: Vec::new(),
            replaced_indexes: Vec::new(),
            load: Run::default(),
            exchanges: Vec::new(),
        };
        for DamagedTable { before, damage } in damaged_tables(ddl, &TableFilter::default()) {
            match damage {
                Damage::Columns(_) => {
                    harmful.loses_data |= self.has_old_columns(&before);
                    continue;
                }
                Damage::Dropped => self.add_drop(&mut harmful, &before),
                _ => {}
            }
            if self.matters(&before) {
                harmful.loses_data = true;
                harmful.exchanges.extend(exchanges.get(&before.table.id).cloned());
                harmful.tables.push(before);
            }
        }
        for change in &ddl.changes {
            match change {
                SchemaChange::CreateTable(table) => self.add_creation(table),
                // An empty table or a new view is not an incident, but is restored with its
                // database.
                SchemaChange::DropDatabase { tables, .. } if harmful.loses_data => {
                    let is_own = |one: &&TableRef| !is_internal(&one.schema, &one.table.name);
                    harmful.tables = tables.iter().filter(is_own).cloned().collect();
                }
                // These DDLs put rows under a table name without a transaction.
                SchemaChange::ExchangePartition { .. }
                | SchemaChange::RenameTable { .. }
                | SchemaChange::RecoverTable(_) => {
                    for table in change.tables() {
                        self.empty.remove(&QualifiedName::of(table));
                    }
                }
                SchemaChange::AlterTable { before, after } => {
                    self.forget_parts_of(after);
                    self.add_alter(&mut harmful, before, after);
                }
                _ => {}
            }
        }
        if does_harm(&harmful) || !harmful.replaced_indexes.is_empty() {
            self.harmful.push(harmful);
        }
    }

    fn matters(&self, table: &TableRef) -> bool {
        let name = QualifiedName::of(table);
        !is_scratch(&name) && !self.empty.contains(&name)
    }

    /// Excludes recreated tables, because replayed migrations rebuild them step by step.
    fn has_old_columns(&self, table: &TableRef) -> bool {
        self.matters(table) && !self.emptied.contains_key(&QualifiedName::of(table))
    }

    fn add_creation(&mut self, table: &TableRef) {
        let name = QualifiedName::of(table);
        if let Some(emptied) = self.emptied.get_mut(&name) {
            emptied.is_loading = true;
        }
        self.empty.insert(name);
        self.forget_parts_of(table);
    }

    fn add_drop(&mut self, harmful: &mut HarmfulDdl, table: &TableRef) {
        // A dump finishes one table before it drops the next.
        for emptied in self.emptied.values_mut() {
            emptied.is_loading &=
                self.harmful.get(emptied.position).is_none_or(|one| one.load.records.is_empty());
        }
        if self.matters(table) {
            harmful.lost_parts.extend(parts_of(table));
            self.emptied.insert(
                QualifiedName::of(table),
                Emptied { position: self.harmful.len(), is_loading: false },
            );
        }
    }

    fn add_alter(&self, harmful: &mut HarmfulDdl, before: &TableRef, after: &TableRef) {
        if !self.has_old_columns(before) {
            return;
        }
        let ddl = &harmful.ddl;
        harmful.sets_ttl |= ddl.job_type == job_type::ALTER_TTL_INFO
            && may_expire_more(&before.table, &after.table);
        harmful.lost_parts.extend(parts_of(before).filter(|part| !has_part(&after.table, part)));
        if ddl.job_type == job_type::DROP_INDEX {
            harmful
                .replaced_indexes
                .extend(parts_of(before).filter(|part| has_other_name(&after.table, part)));
        }
        harmful.tables.push(before.clone());
    }

    /// A migration often drops an index or a constraint only to add it again.
    fn forget_parts_of(&mut self, table: &TableRef) {
        let is_back = |part: &LostPart| {
            part.table.schema == table.schema
                && part.table.table.name == table.table.name
                && has_part(&table.table, part)
        };
        for harmful in &mut self.harmful {
            let back = harmful.lost_parts.extract_if(.., |part| is_back(part));
            let is_dropped_alone = harmful.ddl.job_type == job_type::DROP_INDEX;
            harmful
                .replaced_indexes
                .extend(back.filter(|part| is_dropped_alone && has_other_name(&table.table, part)));
        }
    }
}

fn may_expire_more(before: &Table, after: &Table) -> bool {
    let rules = TtlRule::of(&before.json).zip(TtlRule::of(&after.json));
    let is_milder = has_ttl(&before.json) && rules.is_some_and(|(old, new)| new.keeps_all_of(&old));
    has_ttl(&after.json) && !is_milder
}

/// The indexes and constraints of a table.
pub fn parts_of(table: &TableRef) -> impl Iterator<Item = LostPart> {
    let part =
        |kind| move |name: &String| LostPart { table: table.clone(), kind, name: name.clone() };
    let indexes = table.table.indexes.iter().filter(|index| index.public).map(|index| &index.name);
    indexes
        .map(part(PartKind::Index))
        .chain(table.table.foreign_keys.iter().map(part(PartKind::ForeignKey)))
        .chain(table.table.checks.iter().map(part(PartKind::Check)))
}

fn has_part(table: &Table, part: &LostPart) -> bool {
    let has_name = |name: &String| name.is_same_name(&part.name);
    match part.kind {
        PartKind::ForeignKey => table.foreign_keys.iter().any(has_name),
        PartKind::Check => table.checks.iter().any(has_name),
        PartKind::Index => {
            let old = part.table.table.indexes.iter().find(|old| has_name(&old.name));
            table.indexes.iter().any(|new| old.is_some_and(|old| replaces(new, old)))
        }
    }
}

fn has_other_name(table: &Table, part: &LostPart) -> bool {
    part.kind == PartKind::Index
        && has_part(table, part)
        && table.indexes.iter().all(|index| !index.name.is_same_name(&part.name))
}

fn replaces(new: &Index, old: &Index) -> bool {
    let has_same_columns =
        new.columns.iter().map(|part| &part.name).eq(old.columns.iter().map(|part| &part.name));
    new.public
        && (new.unique || !old.unique)
        && (has_same_columns || new.name.is_same_name(&old.name))
}
