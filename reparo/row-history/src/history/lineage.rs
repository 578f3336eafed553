//! Tracks tables and columns across DDLs by the names that the application uses. A table or column
//! that is dropped and recreated keeps its identity.

use std::collections::{BTreeSet, HashMap};

use binlog_anomaly::damage::{Damage, damaged_tables};
use binlog_anomaly::incidents::is_scratch;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{Column, Ddl, SchemaChange, TableFilter, TableRef};
use binlog_row_changes::partitions::LostPartitions;
use binlog_row_changes::successors::successors;
use binlog_types::{CommitTs, TableId, Zone};

use crate::inputs::{Inputs, PlanSet};

/// Identifies a column in all versions of its table.
pub(crate) type ColumnNumber = usize;

/// All versions of one table.
#[derive(Debug)]
pub(crate) struct Lineage {
    /// Never empty.
    pub(crate) versions: Vec<Version>,
    /// The most recent name of each column.
    column_names: Vec<String>,
    /// The version at the first change that one of this command's plans labels.
    first_own: Option<usize>,
    /// The position of the last change that any plan labels.
    last_label: Option<u64>,
    /// No row has been written since its CREATE TABLE.
    pub(super) is_new_and_empty: bool,
    /// The tables that were renamed out of the way and replaced by what is assumed to be their
    /// copy.
    pub(crate) originals: Vec<QualifiedName>,
    /// The lineage that a FLASHBACK has split this one from, and the position of that DDL.
    pub(crate) recovered: Option<(usize, u64)>,
}

/// A table definition, and the DDL that produced it.
#[derive(Debug)]
pub(crate) struct Version {
    pub(crate) table: TableRef,
    /// One entry per column, which is `None` while a DDL is still adding or dropping it.
    pub(crate) numbers: Vec<Option<ColumnNumber>>,
    pub(crate) step: Step,
}

/// The effect of a DDL on one table.
#[derive(Debug, Default)]
pub(crate) struct Step {
    pub(crate) position: u64,
    pub(crate) commit_ts: CommitTs,
    pub(crate) zone: Option<Zone>,
    pub(crate) effect: Effect,
    pub(crate) is_drop: bool,
    pub(crate) damage: Option<Damage>,
    pub(crate) plans: PlanSet,
    /// The index into [`Inputs::copies`].
    pub(crate) copy: Option<usize>,
    /// The definition from before the DDL has been restored, and that has not been reverted.
    pub(crate) is_mistake: bool,
}

/// The effect of a DDL on the table's rows.
#[derive(Debug, Default)]
pub(crate) enum Effect {
    #[default]
    KeepsRows,
    RemovesAll,
    RemovesPartitions(LostPartitions),
    /// The effect cannot be determined from the binlogs, for the given reason.
    Unknown(&'static str),
}

impl Version {
    pub(crate) fn column(&self, number: ColumnNumber) -> Option<&Column> {
        let offset = self.numbers.iter().position(|other| *other == Some(number))?;
        self.table.table.columns.get(offset)
    }

    fn name_of(&self, number: ColumnNumber) -> Option<String> {
        Some(format!("{}.{}", QualifiedName::of(&self.table), self.column(number)?.name))
    }
}

impl Lineage {
    fn new(table: &TableRef) -> Self {
        let mut lineage = Lineage {
            versions: Vec::new(),
            column_names: Vec::new(),
            first_own: None,
            last_label: None,
            is_new_and_empty: false,
            originals: Vec::new(),
            recovered: None,
        };
        lineage.add_version(table, &[], Step::default());
        lineage
    }

    pub(crate) fn present(&self) -> &Version {
        &self.versions[self.versions.len() - 1]
    }

    /// The offsets of the current columns that the DDL of `version` dropped or narrowed.
    pub(crate) fn harmed_columns(&self, version: usize) -> Vec<usize> {
        let harmed = self.versions[version].step.damage.iter().flat_map(Damage::columns);
        let position = |old: &Column| {
            let before = &self.versions[version - 1];
            let number = before.numbers[before.table.table.column(&old.name)?.offset]?;
            Some(self.present().column(number)?.offset)
        };
        harmed.filter_map(position).collect()
    }

    /// The `harmed_columns` of all DDLs whose columns have been restored.
    pub(crate) fn returned_columns(&self) -> Vec<usize> {
        let undone = (0..self.versions.len()).filter(|at| self.versions[*at].step.copy.is_some());
        undone.flat_map(|at| self.harmed_columns(at)).collect()
    }

    /// Whether a kept DDL has removed rows, or has added a foreign key.
    pub(crate) fn may_hide_orphans(&self) -> bool {
        self.versions.iter().zip(&self.versions[1..]).any(|(old, new)| {
            let [old_keys, new_keys] = [old, new].map(|one| &one.table.table.foreign_keys);
            !new.step.is_mistake && !matches!(new.step.effect, Effect::KeepsRows)
                || !old.step.is_drop && new_keys.len() > old_keys.len()
        })
    }

    /// The current offset of a column or, if it no longer exists, of a column added after it.
    pub(crate) fn last_successor(&self, number: ColumnNumber) -> Option<usize> {
        let mut columns = (number..self.column_names.len()).map(|one| self.present().column(one));
        columns.find_map(|column| Some(column?.offset))
    }

    /// The version produced by a kept DROP or TRUNCATE of the table `id`.
    fn kept_removal_of(&self, id: TableId) -> Option<usize> {
        (1..self.versions.len()).find(|at| {
            let step = &self.versions[*at].step;
            self.versions[at - 1].table.table.id == id
                && step.plans.is_empty()
                && !step.is_mistake
                && matches!(step.effect, Effect::RemovesAll)
        })
    }

    /// Splits the versions from `at` onward into a new lineage.
    fn split_off(&mut self, at: usize) -> Self {
        let versions = self.versions.split_off(at);
        let successor = Lineage {
            column_names: self.column_names.clone(),
            first_own: self.first_own.map(|first| first.saturating_sub(at)),
            last_label: self.last_label.filter(|last| *last > versions[0].step.position),
            is_new_and_empty: self.is_new_and_empty,
            originals: Vec::new(),
            recovered: None,
            versions,
        };
        self.first_own.take_if(|first| *first >= at);
        let Version { table, numbers, .. } = &self.versions[at - 1];
        for (column, number) in table.table.columns.iter().zip(numbers) {
            number.iter().for_each(|number| self.column_names[*number].clone_from(&column.name));
        }
        successor
    }

    pub(crate) fn has_own_labels(&self) -> bool {
        self.first_own.is_some()
    }

    pub(super) fn add_labels(&mut self, plans: &PlanSet, position: u64, inputs: &Inputs) {
        if !plans.is_empty() {
            self.last_label = Some(position);
        }
        if inputs.has_own(plans) {
            self.first_own.get_or_insert(self.versions.len() - 1);
        }
    }

    /// The `DB.TABLE.COLUMN` name of the current column `offset`, as shown in the incident list.
    pub(crate) fn column_name(&self, offset: usize) -> String {
        let mut since_mistake = self.versions[self.first_own.unwrap_or(0)..].iter();
        let number = self.present().numbers[offset];
        since_mistake.find_map(|version| version.name_of(number?)).unwrap_or_default()
    }

    /// Whether the current column `offset` was ever called `name`.
    pub(crate) fn had_name(&self, offset: usize, name: &str) -> bool {
        let number = self.present().numbers[offset];
        let mut names = self.versions.iter().filter_map(|version| version.name_of(number?));
        names.any(|known| known.is_same_name(name))
    }

    /// `successors` holds the new offset of each column that survives the DDL.
    pub(super) fn add_version(
        &mut self,
        table: &TableRef,
        successors: &[Option<usize>],
        step: Step,
    ) {
        let columns = &table.table.columns;
        let mut numbers = vec![None; columns.len()];
        for (old, new) in successors.iter().enumerate() {
            if let Some(new) = new.filter(|new| columns[*new].public) {
                numbers[new] = self.present().numbers[old];
            }
        }
        for (offset, column) in columns.iter().enumerate().filter(|(_, column)| column.public) {
            let is_namesake = |number: &ColumnNumber| {
                self.column_names[*number].is_same_name(&column.name)
                    && !numbers.contains(&Some(*number))
            };
            let next = self.column_names.len();
            let number = numbers[offset].or_else(|| (0..next).rfind(is_namesake)).unwrap_or(next);
            numbers[offset] = Some(number);
            self.column_names.resize(next.max(number + 1), String::new());
            self.column_names[number].clone_from(&column.name);
        }
        self.versions.push(Version { table: table.clone(), numbers, step });
    }
}

/// The tracked tables. The maps contain indexes into `all`.
#[derive(Debug, Default)]
pub(crate) struct Lineages {
    pub(crate) all: Vec<Lineage>,
    /// `None` means that a DDL removed the rows with this table ID, so a late commit to it affects
    /// no table.
    by_id: HashMap<TableId, Option<usize>>,
    /// The case-folded names that a DROP or RENAME has freed, each with the position of that DDL.
    vacated: HashMap<QualifiedName, (usize, u64)>,
    /// The case-folded names before and after each RENAME, including those of untracked tables.
    renames: Vec<[QualifiedName; 2]>,
    /// The case-folded names of tables that replaced another table and may have been empty.
    unknown_copies: Vec<QualifiedName>,
    /// Pending splits. The caller reassigns its layouts accordingly, and clears this list.
    pub(super) splits: Vec<Split>,
}

/// The versions of lineage `old` from `version` onward now form lineage `new`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Split {
    pub(super) old: usize,
    pub(super) version: usize,
    pub(super) new: usize,
}

/// A DDL at its position in the history.
struct PlacedDdl<'a> {
    ddl: &'a Ddl,
    position: u64,
    damages: HashMap<TableId, Damage>,
    inputs: &'a Inputs,
}

impl PlacedDdl<'_> {
    fn step(&self, before: &TableRef, effect: Effect) -> Step {
        let PlacedDdl { ddl, inputs, position, .. } = *self;
        let id = before.table.id;
        let damage = self.damages.get(&id).cloned();
        let plans = inputs.plans_with_ddl(ddl.job_id, before);
        let copy = inputs.copies.iter().position(|copy| (copy.job, copy.table) == (ddl.job_id, id));
        let copy = copy.filter(|_| damage.is_some());
        // `undo -with-ddl` has no plan, but also declares its DDL a mistake.
        let is_mistake = copy.is_some() && (plans.is_empty() || inputs.any_counts(&plans));
        let Ddl { commit_ts, ref zone, .. } = *ddl;
        let zone = zone.clone();
        Step { position, commit_ts, zone, effect, is_drop: false, damage, plans, copy, is_mistake }
    }
}

impl Lineages {
    /// Finds the lineage of a table, starting a new one if the table has a label or is listed in
    /// `inputs.tables`.
    pub(super) fn find(
        &mut self,
        table: &TableRef,
        has_label: bool,
        inputs: &Inputs,
    ) -> Option<usize> {
        if let Some(known) = self.by_id.get(&table.table.id) {
            return *known;
        }
        if !has_label && !inputs.tables.contains(&QualifiedName::of(table).folded()) {
            return None;
        }
        self.by_id.insert(table.table.id, Some(self.all.len()));
        self.all.push(Lineage::new(table));
        Some(self.all.len() - 1)
    }

    /// The case-folded names of the tables that the history needs in addition to those with
    /// mistakes. Foreign keys refer only to current names.
    pub(super) fn needed_tables(&self, inputs: &Inputs) -> BTreeSet<QualifiedName> {
        let labelled = self.all.iter().filter(|one| one.last_label.is_some());
        let present: BTreeSet<_> =
            labelled.map(|one| QualifiedName::of(&one.present().table).folded()).collect();
        let mut needed = &inputs.with_relatives(&present) - &present;
        for [before, after] in self.renames.iter().rev() {
            if needed.contains(after) && !is_scratch(before) {
                needed.insert(before.clone());
            }
        }
        needed.extend(self.unknown_copies.iter().cloned());
        needed
    }

    pub(super) fn add_ddl(&mut self, ddl: &Ddl, position: u64, inputs: &Inputs) {
        let damaged = damaged_tables(ddl, &TableFilter::default()).into_iter();
        let damages = damaged.map(|one| (one.before.table.id, one.damage)).collect();
        let placed = &PlacedDdl { ddl, position, damages, inputs };
        for change in &ddl.changes {
            self.add_change(change, placed);
        }
        for change in &ddl.changes {
            if let SchemaChange::RenameTable { before, after } = change {
                self.renames.push([before, after].map(|one| QualifiedName::of(one).folded()));
                self.follow_swap(before, after, placed);
            }
        }
    }

    fn add_change(&mut self, change: &SchemaChange, ddl: &PlacedDdl<'_>) {
        match change {
            SchemaChange::CreateTable(table) => self.create(table, ddl),
            SchemaChange::DropTable(table) => self.drop(table, ddl),
            SchemaChange::DropDatabase { tables, .. } => {
                tables.iter().for_each(|table| self.drop(table, ddl));
            }
            SchemaChange::AlterTable { before, after } => {
                self.alter(before, after, Effect::KeepsRows, ddl);
            }
            SchemaChange::RenameTable { before, after } => {
                if let Some(at) = self.alter(before, after, Effect::KeepsRows, ddl) {
                    self.vacated.insert(QualifiedName::of(before).folded(), (at, ddl.position));
                }
            }
            SchemaChange::TruncateTable { before, after } => {
                self.alter(before, after, Effect::RemovesAll, ddl);
                self.by_id.entry(before.table.id).and_modify(|known| *known = None);
            }
            SchemaChange::DropPartitions { before, after } => {
                let lost = LostPartitions::new(before, &after.table, ddl.ddl.commit_ts);
                self.alter(before, after, Effect::RemovesPartitions(lost), ddl);
            }
            SchemaChange::ExchangePartition { partitioned, plain } => {
                self.exchange(partitioned, ddl);
                self.exchange(plain, ddl);
            }
            SchemaChange::RecoverTable(table) => self.recover(table, ddl),
            SchemaChange::CreateDatabase(_) | SchemaChange::AlterDatabase { .. } => {}
        }
    }

    fn alter(
        &mut self,
        before: &TableRef,
        after: &TableRef,
        effect: Effect,
        ddl: &PlacedDdl<'_>,
    ) -> Option<usize> {
        let mut step = ddl.step(before, effect);
        let at = self.find(before, !step.plans.is_empty(), ddl.inputs)?;
        let lineage = &mut self.all[at];
        // The incident list omits such a DDL, so the user cannot mark it as a mistake.
        if lineage.is_new_and_empty && step.plans.is_empty() {
            step.effect = Effect::KeepsRows;
        }
        lineage.add_labels(&step.plans, ddl.position, ddl.inputs);
        let kept = successors(&lineage.present().table.table, &after.table, Some(ddl.ddl));
        lineage.add_version(after, &kept, step);
        self.by_id.insert(after.table.id, Some(at));
        Some(at)
    }

    fn drop(&mut self, table: &TableRef, ddl: &PlacedDdl<'_>) {
        let Some(at) = self.alter(table, table, Effect::RemovesAll, ddl) else { return };
        if let Some(dropped) = self.all[at].versions.last_mut() {
            dropped.step.is_drop = true;
        }
        self.by_id.insert(table.table.id, None);
        self.vacated.insert(QualifiedName::of(table).folded(), (at, ddl.position));
    }

    /// Makes `table` the next version of lineage `at`. Columns are matched by name only.
    fn continue_as(&mut self, at: usize, table: &TableRef, effect: Effect, ddl: &PlacedDdl<'_>) {
        let lineage = &mut self.all[at];
        self.by_id.remove(&lineage.present().table.table.id);
        self.by_id.insert(table.table.id, Some(at));
        lineage.add_version(table, &[], ddl.step(table, effect));
        lineage.is_new_and_empty = false;
    }

    fn create(&mut self, table: &TableRef, ddl: &PlacedDdl<'_>) {
        if let Some((at, _)) = self.vacated.remove(&QualifiedName::of(table).folded())
            && self.all[at].present().step.is_drop
        {
            self.continue_as(at, table, Effect::KeepsRows, ddl);
        }
        if let Some(at) = self.find(table, false, ddl.inputs) {
            self.all[at].is_new_and_empty = true;
        }
    }

    /// A copy that takes over a table's name, as in gh-ost's cut-over, inherits that table's rows
    /// and mistakes. An empty table that does so is not a copy.
    fn follow_swap(&mut self, copy: &TableRef, renamed: &TableRef, ddl: &PlacedDdl<'_>) {
        let Some((at, left_at)) = self.vacated.remove(&QualifiedName::of(renamed).folded()) else {
            return;
        };
        let of_copy = self.by_id.get(&copy.table.id).copied().flatten();
        let old = &self.all[at];
        let trade_names =
            QualifiedName::of(&old.present().table).folded() == QualifiedName::of(copy).folded();
        let are_two_tables = old.last_label > Some(left_at)
            || of_copy.is_some_and(|other| other == at || self.all[other].last_label.is_some());
        let may_rotate = !old.present().step.is_drop && !is_scratch(&QualifiedName::of(copy));
        let is_rotation =
            may_rotate && of_copy.is_some_and(|other| self.all[other].is_new_and_empty);
        if trade_names || are_two_tables || is_rotation {
            return;
        }
        if may_rotate {
            self.unknown_copies.push(QualifiedName::of(copy).folded());
            let left_as = QualifiedName::of(&old.present().table);
            self.all[at].originals.push(left_as);
        }
        if let Some(last) = self.all[at].versions.last_mut().filter(|last| last.step.is_drop) {
            last.step.effect = Effect::Unknown("was dropped, and another table has taken its name");
        }
        self.continue_as(at, renamed, Effect::KeepsRows, ddl);
    }

    /// The non-partitioned table has a new ID, so the lineage is looked up by name.
    fn exchange(&mut self, table: &TableRef, ddl: &PlacedDdl<'_>) {
        let has_name = |lineage: &Lineage| {
            let Version { table: known, step, .. } = lineage.present();
            !step.is_drop && QualifiedName::of(known) == QualifiedName::of(table)
        };
        if let Some(at) = self.all.iter().rposition(has_name) {
            self.continue_as(at, table, Effect::Unknown("has exchanged a partition"), ddl);
        }
    }

    /// After RECOVER or FLASHBACK, the DROP is treated as if it had never happened.
    fn recover(&mut self, table: &TableRef, ddl: &PlacedDdl<'_>) {
        self.by_id.remove(&table.table.id);
        let is_same = |lineage: &Lineage| lineage.present().table.table.id == table.table.id;
        let Some(at) = self.all.iter().rposition(is_same) else {
            return self.recover_beside_successor(table, ddl);
        };
        if let Some(last) = self.all[at].versions.last_mut() {
            last.step = Step::default();
        }
        self.vacated.retain(|_, (lineage, _)| *lineage != at);
        self.continue_as(at, table, Effect::KeepsRows, ddl);
    }

    /// Splits the lineage: the earlier rows continue in the recovered table, with their mistakes,
    /// and the table that replaced it becomes a separate lineage.
    fn recover_beside_successor(&mut self, table: &TableRef, ddl: &PlacedDdl<'_>) {
        let mut removals = self.all.iter().map(|one| one.kept_removal_of(table.table.id)).zip(0..);
        let Some((version, old)) = removals.find_map(|(version, at)| Some((version?, at))) else {
            return;
        };
        let new = self.all.len();
        let successor = self.all[old].split_off(version);
        self.all.push(Lineage { recovered: Some((old, ddl.position)), ..successor });
        let known = self.by_id.values_mut().flatten();
        for at in known.chain(self.vacated.values_mut().map(|(at, _)| at)).filter(|at| **at == old)
        {
            *at = new;
        }
        self.splits.push(Split { old, version, new });
        self.continue_as(old, table, Effect::KeepsRows, ddl);
    }
}
