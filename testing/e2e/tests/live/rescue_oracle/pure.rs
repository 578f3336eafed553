//! Gives plans and events to the pure steps, and writes their targets. A write that does not find
//! its row as expected, or breaks a key, fails the seed.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::DDL_UNDO_COPYING;
use binlog_catalog::{ChangeKind, RowChange, TableRef, Value, tp};
use binlog_net_changes::MemoryLimits;
use binlog_row_changes::side_table::CopiedTable;
use binlog_row_history::{
    Answer, DdlMistake, Fate, History, Inputs, Part, Plan, Resolution, Run, Target, Targets,
};
use binlog_sql_client::definitions::{ForeignKey, ForeignKeyActions, Reference};
use binlog_types::{CommitTs, JobId};

use super::judge::{Command, Ending, Site};
use super::model::Mistakes;
use super::scenario::{Data, Ddl, EXTRA, ID, Mistake, Row, Scenario, Statement, TABLES, Table};
use super::simulated_tidb::{Change, SimulatedTidb, column, table_of, values};

/// What a mistaken DDL has found.
#[derive(Clone)]
struct Loss {
    table: Table,
    ddl: Ddl,
    before: TableRef,
    rows: Vec<Row>,
}

pub(super) struct PureSite<'a> {
    scenario: &'a Scenario,
    tidb: SimulatedTidb,
    plans: BTreeMap<Mistake, Plan>,
    agreed: Mistakes,
    /// Those whose definitions have not returned.
    losses: BTreeMap<Mistake, Loss>,
    /// Each with its side table, and the rows that this has got.
    copies: Vec<(CopiedTable, TableRef, Vec<binlog_catalog::Row>)>,
    last_write: Vec<Change>,
    safe_point: CommitTs,
    left: Vec<String>,
}

fn name_of(table: Table) -> QualifiedName {
    QualifiedName::new("d", table.name())
}

fn all_of(targets: &mut Targets) -> Result<Vec<Target>> {
    let mut all = Vec::new();
    targets.for_each(|target| {
        all.push(target);
        Ok(())
    })?;
    Ok(all)
}

fn left_rows(targets: &[Target]) -> Vec<String> {
    let line = |one: &Target| {
        Some(format!("{}: {}", one.name(&Default::default()), one.why_not_restored()?))
    };
    targets.iter().filter_map(line).collect()
}

impl<'a> PureSite<'a> {
    pub(super) fn new(scenario: &'a Scenario) -> Self {
        PureSite {
            scenario,
            tidb: SimulatedTidb::new(),
            plans: BTreeMap::new(),
            agreed: Mistakes::new(),
            losses: BTreeMap::new(),
            copies: Vec::new(),
            last_write: Vec::new(),
            safe_point: CommitTs::ZERO,
            left: Vec::new(),
        }
    }

    fn plan(&mut self, mistake: Mistake) -> &mut Plan {
        let part =
            self.scenario.parts.iter().find(|(plan, _)| *plan == mistake).map(|(_, named)| {
                let tables =
                    TABLES.into_iter().filter(|one| (*one == Table::Bag) == (*named == Table::Bag));
                Part {
                    tables: tables.map(name_of).collect(),
                    condition: None,
                    references: Vec::new(),
                }
            });
        let first = self.tidb.next_record().commit_ts;
        self.plans.entry(mistake).or_insert_with(|| Plan::new(&mistake.to_string(), first, part))
    }

    fn agree(&mut self, command: Command, own: &Mistakes) {
        self.agreed.extend(own);
        own.iter().for_each(|plan| self.plan(*plan).is_reverted = command == Command::Revert);
        let counted =
            self.agreed.iter().map(|plan| &self.plans[plan]).filter(|plan| !plan.is_reverted);
        let counted = BTreeSet::from_iter(counted.map(|plan| plan.id.clone()));
        let through = Some(self.tidb.next_record().commit_ts.ts().prev().into());
        for table in TABLES.map(name_of).iter().filter(|_| self.scenario.has_answers) {
            for (name, resolution) in
                [("counter", Resolution::Counter), ("token", Resolution::KeepNewer)]
            {
                let answer = Answer {
                    column: format!("{table}.{name}"),
                    resolution,
                    counted: counted.clone(),
                    through,
                };
                own.iter().for_each(|plan| self.plan(*plan).answers.push(answer.clone()));
            }
        }
    }

    /// Does what the undo of a DDL does before any row returns. False: a later DDL is in the way.
    fn define(&mut self, mistake: Mistake) -> bool {
        let Loss { table, ddl, before, rows } = self.losses[&mistake].clone();
        let old_type = before.table.columns.get(EXTRA).map(|column| column.ty.tp);
        let lacks_column =
            old_type.is_some() && self.tidb.extra(table).is_none() && ddl != Ddl::DropColumn;
        if lacks_column || self.tidb.is_dropped[table as usize] && ddl != Ddl::DropTable {
            return false;
        }
        let is_whole = matches!(ddl, Ddl::Truncate | Ddl::DropTable);
        let saved = before
            .table
            .columns
            .iter()
            .filter(|one| is_whole || table == Table::Bag || [ID, EXTRA].contains(&one.offset));
        let own = [("_reparo_row", tp::LONGLONG), ("_reparo_state", tp::VARCHAR)];
        let names = saved.clone().map(|one| (&*one.name, one.ty.tp)).chain(own);
        let columns = names.enumerate().map(|(at, (name, tp))| column(at, name, tp)).collect();
        let side = table_of("d", &format!("_reparo_{mistake}"), self.tidb.new_id(), columns);
        let copied = Vec::from_iter(rows.iter().zip(0..).map(|(row, number)| {
            let numbers =
                Vec::from_iter(saved.clone().map(|one| row[one.offset]).chain([Some(number)]));
            [values(&numbers), vec![Some(Value::Text("waiting".into()))]].concat()
        }));
        let inserts = copied
            .iter()
            .map(|row| RowChange { table: side.clone(), kind: ChangeKind::Insert(row.clone()) });
        self.tidb.commit(
            Some([&format!("ddl-{}", self.plans[&mistake].first), DDL_UNDO_COPYING]),
            inserts.collect(),
        );
        if ddl == Ddl::DropTable {
            self.tidb.create(table);
        } else if !is_whole && self.tidb.extra(table) < old_type {
            self.tidb.set_extra(table, old_type);
        }
        let DdlMistake { commit_ts, job, .. } = self.plans[&mistake].ddls[0];
        let copy = CopiedTable {
            job,
            commit_ts,
            table: before.table.id,
            side: QualifiedName::of(&side),
            rows: rows.len() as u64,
            moment: commit_ts,
            new_ids: BTreeMap::new(),
        };
        self.copies.push((copy, side, copied));
        self.losses.remove(&mistake).is_some()
    }

    /// The history has the first `events`. The copies from `foreseen` on are not among these.
    fn targets(&self, own: &Mistakes, events: usize, foreseen: usize) -> Result<Targets> {
        let columns = vec![Reference { child: "link".to_owned(), parent: "id".to_owned() }];
        let key = ForeignKey {
            name: "fk".to_owned(),
            child: name_of(Table::Child),
            parent: name_of(Table::Parent),
            columns,
        };
        let mut inputs = Inputs {
            copies: self.copies.iter().map(|(copy, ..)| copy.clone()).collect(),
            foreign_keys: vec![ForeignKeyActions {
                key,
                on_delete: "CASCADE".to_owned(),
                on_update: String::new(),
            }],
            tables: TABLES.map(name_of).into(),
            memory: MemoryLimits { max_bytes: 8 << 10, ..MemoryLimits::default() },
            ..Inputs::default()
        };
        for copy in &mut inputs.copies[foreseen..] {
            *copy = CopiedTable::foreseen(copy.job, copy.commit_ts, copy.table);
        }
        for mistake in &self.agreed {
            let plan = self.plans[mistake].clone();
            inputs.own.extend(own.contains(mistake).then_some(inputs.plans.len()));
            if plan.first > self.safe_point {
                inputs.plans.push(plan)
            } else {
                inputs.settled.push(plan)
            }
        }
        let start = inputs.plans.iter().map(|plan| plan.first).min();
        let mut history = History::new(inputs);
        let mut events =
            self.tidb.events[..events].iter().filter(|event| Some(event.commit_ts()) >= start);
        events.try_for_each(|event| history.add_event(event))?;
        for (copy, side, rows) in &self.copies[foreseen..] {
            let table = table_of("d", "", copy.table.0, side.table.columns.clone());
            if !history.has_only_mistaken_ddls() {
                rows.iter().try_for_each(|row| history.foresee_row(copy.job, &table, row))?;
            }
        }
        Ok(Targets::of(history, &Default::default())?)
    }

    /// A value that the target does not know stays as it is.
    fn changes_of(&self, target: &Target) -> Result<Vec<Change>> {
        let table = TABLES
            .into_iter()
            .find(|one| one.name() == target.table.table.name)
            .context("a table")?;
        let row = |image: &binlog_catalog::Row| {
            let mut rows = self.tidb.data[table as usize].iter();
            let present = rows.find(|row| row[ID].map(Value::Int) == image[ID]);
            std::array::from_fn(|at| match image.get(at) {
                Some(Some(Value::Int(number))) => Some(*number),
                Some(None) => present.and_then(|row| row[at]),
                _ => None,
            })
        };
        Ok(vec![
            (table, target.now.as_ref().map(row), target.wanted.as_ref().map(row));
            target.copies as usize
        ])
    }

    /// Removes all rows first, as in a unit that spans transactions. A kill may come in between.
    fn write(&mut self, targets: &[&Target], mark: &str, percent: u32) -> Result<()> {
        let changes =
            targets.iter().map(|one| self.changes_of(one)).collect::<Result<Vec<_>>>()?.concat();
        let removals = changes.iter().map(|(table, before, _)| (*table, *before, None));
        let mut halves = Vec::from_iter(
            removals.chain(changes.iter().map(|(table, _, after)| (*table, None, *after))),
        );
        halves.truncate(halves.len() * percent as usize / 100);
        for half in &halves {
            ensure!(self.tidb.apply(*half), "the table refuses {half:?}");
        }
        let written = self.tidb.row_changes(if percent == 100 { &changes } else { &halves });
        self.tidb.commit(Some([mark, ""]), written);
        Ok(())
    }
}

impl Site for PureSite<'_> {
    fn has_foreign_key(&self) -> bool {
        true
    }

    fn data(&mut self) -> Result<Data> {
        Ok(self.tidb.data.clone())
    }

    fn write(&mut self, mistake: Option<Mistake>, statements: &[Statement]) -> Result<bool> {
        let before = self.tidb.data.clone();
        let Some(changes) =
            statements.iter().map(|one| self.tidb.execute(one)).collect::<Option<Vec<_>>>()
        else {
            self.tidb.data = before;
            return Ok(false);
        };
        if let Some(mistake) = mistake {
            let record = self.tidb.next_record();
            self.plan(mistake).transactions.insert(record);
        }
        self.last_write = changes.concat();
        self.tidb.commit(None, self.tidb.row_changes(&self.last_write));
        Ok(true)
    }

    fn alter(&mut self, mistake: Option<Mistake>, table: Table, ddl: Ddl) -> Result<bool> {
        let at = table as usize;
        let loss = Loss {
            table,
            ddl,
            before: self.tidb.tables[at].clone(),
            rows: self.tidb.data[at].clone(),
        };
        let commit_ts = self.tidb.next_record().commit_ts;
        let has_run = self.tidb.alter(table, ddl);
        if let Some(mistake) = mistake.filter(|_| has_run) {
            let plan = self.plan(mistake);
            plan.first = commit_ts;
            plan.ddls.push(DdlMistake {
                commit_ts,
                job: JobId(commit_ts.raw() as i64),
                tables: [name_of(table)].into(),
            });
            self.losses.insert(mistake, loss);
        }
        self.last_write.clear();
        Ok(has_run)
    }

    fn undo_last_write(&mut self) -> Result<()> {
        let last = std::mem::take(&mut self.last_write).into_iter().rev();
        let changes = Vec::from_iter(last.map(|(table, before, after)| (table, after, before)));
        ensure!(changes.iter().all(|change| self.tidb.apply(*change)), "the undo fails");
        self.tidb.commit(Some(["plain", ""]), self.tidb.row_changes(&changes));
        Ok(())
    }

    fn run(&mut self, command: Command, named: &Mistakes) -> Result<Ending> {
        let is_settled = |id: &String| {
            self.plans.values().any(|one| one.id == *id && one.first <= self.safe_point)
        };
        let has_lost_plan = named.iter().flat_map(|plan| &self.plans[plan].shared).any(is_settled);
        let is_done =
            |plan: &Mistake| self.plans[plan].is_complete && !self.plans[plan].is_reverted;
        if has_lost_plan && (command == Command::Revert || named.iter().all(is_done))
            || named.iter().any(|plan| self.plans[plan].first <= self.safe_point)
        {
            return Ok(Ending::Refused);
        }
        self.last_write.clear();
        self.agree(command, named);
        let mut own = named.clone();
        let [events, copies] = [self.tidb.events.len(), self.copies.len()];
        for mistake in Vec::from_iter(self.losses.keys().rev().copied()) {
            let plan = &self.plans[&mistake];
            if self.agreed.contains(&mistake)
                && !plan.is_reverted
                && plan.first > self.safe_point
                && self.define(mistake)
            {
                own.insert(mistake);
            }
        }
        let mut targets = self.targets(&own, self.tidb.events.len(), self.copies.len())?;
        let all = all_of(&mut targets)?;
        self.left = left_rows(&all);
        if copies < self.copies.len() {
            let foreseen = left_rows(&all_of(&mut self.targets(&own, events, copies)?)?);
            ensure!(foreseen == self.left, "the plan has foreseen {foreseen:?}");
        }
        let with = |fate| Vec::from_iter(all.iter().filter(|target| target.fate == fate));
        let inputs = targets.inputs();
        let writes = with(Fate::Write);
        let shared = inputs.shared_ids(&all.iter().flat_map(|one| &one.plans).copied().collect());
        let run = Run { id: format!("run-{}", self.tidb.events.len()), shared, ..Run::default() };
        for plan in &own {
            self.plan(*plan).shared.extend(run.shared.clone());
            self.plan(*plan).runs.push(run.clone());
        }
        if let Command::Kill(percent) = command {
            return PureSite::write(self, &writes, &run.id, percent).map(|()| Ending::Incomplete);
        }
        let orphans = self.tidb.orphans();
        PureSite::write(self, &writes, &run.id, 100)?;
        PureSite::write(self, &with(Fate::Move), "ddl-1", 100)?;
        let done =
            all.iter().filter(|one| one.why_not_restored().is_none()).flat_map(|one| &one.old_rows);
        let deletes = done.map(|old| {
            let (_, side, rows) = &self.copies[old.copy];
            RowChange {
                table: side.clone(),
                kind: ChangeKind::Delete(rows[old.number as usize].clone()),
            }
        });
        self.tidb.commit(Some(["ddl-1", ""]), deletes.collect());
        ensure!(
            self.tidb.orphans() <= orphans || self.safe_point > CommitTs::ZERO,
            "the rescue makes an orphan"
        );

        let is_blocked =
            command == Command::Rescue && named.iter().any(|plan| self.losses.contains_key(plan));
        let is_complete = self.left.is_empty() && !is_blocked;
        own.iter().for_each(|plan| self.plan(*plan).is_complete = is_complete);
        Ok(if is_complete { Ending::Complete } else { Ending::Incomplete })
    }

    fn collect(&mut self, through: Mistake) {
        let firsts = self.plans.range(..=through).map(|(_, plan)| plan.first);
        self.safe_point = firsts.fold(self.safe_point, CommitTs::max);
    }

    fn transcript(&self) -> String {
        format!("left: {:?}", self.left)
    }
}
