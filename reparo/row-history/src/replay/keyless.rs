//! Replays a row of a keyless table, to compute how many identical rows (*copies*) the table would
//! have without a rescue's mistakes. The table is a multiset, so the state is only a count.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{Row, Table};
use binlog_net_changes::codec::put_value;
use binlog_row_changes::split_updates::Link;

use super::row_state::Scope;
use crate::inputs::PlanSet;
use crate::labels::change::{Change, Role};
use crate::plan::{Answer, Resolution};
use crate::target::{Conflict, Fate, OldRow, Past, Question, Removal, Target, whole_rows_of};

fn copies_name(scope: Scope<'_>) -> String {
    whole_rows_of(&QualifiedName::of(&scope.lineage.present().table))
}

#[derive(Default)]
pub(super) struct Copies {
    row: Option<Row>,
    /// An inserted copy. It differs from a deleted `row` if a later ALTER has truncated a value.
    inserted: Option<Row>,
    /// The number of copies missing from the table. Negative if it has too many.
    missing: i64,
    /// The number of copies that the table is known to have.
    present: i64,
    /// The missing copies that may have been reinserted manually.
    doubtful: i64,
    /// The unwanted copies that a kept change has updated.
    moved: i64,
    /// The number of copies that a mistaken reload of the dropped table inserted, as from a dump,
    /// minus the number of copies in the old table.
    only_loaded: i64,
    /// The copies that a DDL removed and that its undo has not moved back.
    copied: i64,
    removed: Option<(Removal, i64)>,
    old_rows: Vec<OldRow>,
    is_reset_by_others: bool,
    has_kept_inserts: bool,
    plans: PlanSet,
    links: Vec<Link>,
    past: Past,
    /// The columns that a mistaken DDL updated. Without a key, that turns each old row into a
    /// different row.
    returned_columns: Vec<usize>,
}

impl Copies {
    pub(super) fn new(scope: Scope<'_>) -> Self {
        Copies { returned_columns: scope.lineage.returned_columns(), ..Copies::default() }
    }

    /// Links the rows that differ only in `returned_columns`.
    fn link_across_ddls(&self, table: &Table) -> Option<Link> {
        let row = self.row.as_ref().filter(|_| !self.returned_columns.is_empty())?;
        let mut values = table.id.0.to_be_bytes().to_vec();
        for (at, value) in row.iter().enumerate().filter(|(at, _)| table.columns[*at].is_writable())
        {
            value
                .iter()
                .filter(|_| !self.returned_columns.contains(&at))
                .for_each(|one| put_value(&mut values, one));
        }
        Some(BuildHasherDefault::<DefaultHasher>::new().hash_one(values))
    }

    /// Must be called for each change, before [`Copies::add`] receives the net change of its
    /// transaction.
    pub(super) fn note(&mut self, change: &Change) {
        self.old_rows.extend(change.waiting);
        if self.inserted.is_none() {
            self.inserted.clone_from(&change.after);
        }
        if self.row.is_none() {
            self.row = change.after.as_ref().or(change.before.as_ref()).cloned();
        }
    }

    /// Adds a transaction whose net effect on the number of copies is `added`.
    pub(super) fn add(
        &mut self,
        scope: Scope<'_>,
        change: &Change,
        added: i64,
        links: Vec<Link>,
        is_torn: bool,
    ) {
        let may_move = !links.is_empty();
        if change.role != Role::SettledRescue && (change.is_copied || !change.plans.is_empty()) {
            self.plans.extend(&change.plans);
            self.links.extend(links);
            self.past.is_torn |= is_torn;
        }
        match change.role {
            Role::Harm | Role::Untraceable => return,
            Role::Removal => return self.remove(change),
            Role::Mistake => self.skip(change, added),
            Role::Load => {
                self.only_loaded += added;
                self.skip(change, added);
            }
            Role::Loss => {
                self.only_loaded += added.min(0);
                self.copied -= added.min(0);
                self.skip(change, added);
            }
            Role::Rescue if !self.plans.is_empty() || !self.returned_columns.is_empty() => {
                self.skip(change, added)
            }
            Role::Return => {
                let known = added.clamp(0, self.copied);
                self.copied -= known;
                self.skip(change, known);
            }
            Role::Kept => {
                self.past.written_at = change.time();
                let name = (added > 0 && self.missing > 0).then(|| copies_name(scope));
                let answer = name.and_then(|name| {
                    let fits = |answer: &Answer| answer.column.is_same_name(&name);
                    scope.inputs.resolution(&self.plans, change.record.commit_ts, fits)
                });
                self.keep(added, may_move, answer);
            }
            Role::Repair | Role::Rescue | Role::SettledRescue => {
                let repaired = added.clamp(self.missing.min(0), self.missing.max(0));
                self.is_reset_by_others |= repaired != 0;
                self.missing -= repaired;
            }
        }
        self.present = (self.present + added).max(0);
        self.doubtful = self.doubtful.min(self.missing.max(0));
    }

    fn skip(&mut self, change: &Change, added: i64) {
        self.missing -= added;
        self.past.was_away |= added < 0;
        let start = self.past.wrong.as_ref().map_or(change.time(), |wrong| *wrong.start());
        self.past.wrong = Some(start..=if self.missing == 0 { change.time() } else { u64::MAX });
    }

    fn keep(&mut self, added: i64, may_move: bool, answer: Option<Resolution>) {
        if added > 0 {
            self.has_kept_inserts = true;
            // Only reparo has the rows that a DDL removed, so they cannot have been reinserted
            // manually.
            let equal = added.min(self.missing - self.copied - self.doubtful).max(0);
            match answer {
                None => self.doubtful += equal,
                Some(Resolution::KeepNewer) => self.missing -= equal,
                Some(Resolution::Counter) => {}
            }
            return;
        }
        self.doubtful = (self.doubtful + added).max(0);
        // Copies are indistinguishable, so a delete removes an unwanted one first.
        let unwanted = (-added).min(-self.missing).max(0);
        self.missing += unwanted;
        self.only_loaded -= unwanted;
        self.past.is_torn |= unwanted > 0;
        if may_move {
            self.moved += unwanted;
        } else {
            self.is_reset_by_others |= unwanted > 0;
        }
    }

    fn remove(&mut self, ddl: &Change) {
        let Copies { row, missing, copied, removed, old_rows, plans, returned_columns, .. } =
            std::mem::take(self);
        let removed =
            (missing > 0).then_some((Removal::Ddl(ddl.record.commit_ts), missing)).or(removed);
        *self =
            Copies { row, copied, removed, old_rows, plans, returned_columns, ..Copies::default() };
    }

    pub(super) fn finish(mut self, scope: Scope<'_>, targets: &mut Vec<Target>) {
        self.links.extend(self.link_across_ddls(scope.table()));
        let some = |copies: i64, [is_there, is_wanted]: [bool; 2]| {
            let row = self.inserted.as_ref().filter(|_| is_there).or(self.row.as_ref());
            let image = |exists: bool| row.filter(|_| exists).cloned();
            Target {
                copies: copies.unsigned_abs(),
                original: image(is_wanted),
                damaged: image(!is_wanted),
                plans: self.plans.clone(),
                past: Past { is_torn: false, ..self.past.clone() },
                ..Target::new(&scope.lineage.present().table, image(is_there), image(is_wanted))
            }
        };
        let absent = |copies: i64| Target {
            original: self.row.clone(),
            damaged: None,
            ..some(copies, [false; 2])
        };

        let lacking = (self.missing - self.doubtful).max(0);
        let is_movable = |row: &mut OldRow| row.is_whole && row.is_untried;
        let limit = if self.links.is_empty() { lacking as usize } else { 0 };
        let old_rows = Vec::from_iter(self.old_rows.extract_if(.., is_movable).take(limit));
        let moving = old_rows.len() as i64;
        if moving > 0 {
            targets.push(Target { fate: Fate::Move, old_rows, ..some(moving, [false, true]) });
        }
        let staying = self.present + self.missing.min(0);
        if staying > 0 {
            let mut target = some(staying, [true; 2]);
            target.past.was_away &= !self.has_kept_inserts;
            targets.push(target);
        }
        let own = |conflict| scope.inputs.has_own(&self.plans).then_some(conflict);
        if self.doubtful > 0 {
            let question = Question { column: copies_name(scope), may_be_counter: true };
            let conflict = own(Conflict::EqualRow(question));
            targets.push(Target { conflict, ..absent(self.doubtful) });
        }
        if self.moved > 0 {
            targets.push(Target { conflict: own(Conflict::Moved), ..some(self.moved, [false; 2]) });
        }
        if self.only_loaded > 0 {
            targets
                .push(Target { exists_only_in_reload: true, ..some(self.only_loaded, [false; 2]) });
        }
        if let Some((removal, copies)) = self.removed {
            targets.push(Target { removal: Some(removal), ..absent(copies) });
        }
        let mut rest = match lacking - moving {
            _ if self.missing < 0 => some(self.missing, [true, false]),
            0 => some(1, [false; 2]),
            copies => some(copies, [false, true]),
        };
        rest.past.is_torn = self.past.is_torn || self.doubtful > 0;
        let Copies { links, old_rows, is_reset_by_others, .. } = self;
        targets.push(Target { links, old_rows, is_reset_by_others, ..rest });
    }
}
