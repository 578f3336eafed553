//! Replays the history of one key, to compute its *target*: the row that a rescue should leave
//! under it. Mistakes are skipped, and all other (*kept*) changes are applied. A key may belong to
//! several rows in succession.

use binlog_catalog::Row;
use binlog_row_changes::split_updates::Link;

use super::actions::Actions;
use super::row_state::{RowState, Scope};
use crate::inputs::PlanSet;
use crate::labels::change::{Change, Role};
use crate::target::{Conflict, Deletion, Fate, Past, Removal, Target, differences, is_as_wanted};

pub(super) struct KeyedRow<'a> {
    scope: Scope<'a>,
    /// The row that the table currently holds under the key.
    now: Option<Row>,
    row_state: RowState,
    /// Earlier rows with this key that cannot be restored because of a conflict.
    aside: Vec<RowState>,
    /// The damaged row that a kept DDL removed, remembered in case it is reloaded.
    removed: Option<(Row, Box<RowState>)>,
    plans: PlanSet,
    links: Vec<Link>,
    /// A key update was split into a delete and an insert, and only some of these halves are
    /// mistakes.
    is_torn: bool,
    /// A mistake may have reassigned this key to another row, as `SET id = id + 1` does.
    may_have_other_row: bool,
    actions: Actions,
    changes: u64,
}

impl<'a> KeyedRow<'a> {
    pub(super) fn new(scope: Scope<'a>, first: &Change) -> Self {
        let mut row_state = RowState::default();
        row_state.target.clone_from(&first.before);
        KeyedRow {
            scope,
            now: first.before.clone(),
            row_state,
            aside: Vec::new(),
            removed: None,
            plans: PlanSet::new(),
            links: Vec::new(),
            is_torn: false,
            may_have_other_row: false,
            actions: Actions::default(),
            changes: 0,
        }
    }

    /// Adds the net change of a transaction. `links` connect it to the other halves of a split
    /// update, and `is_torn` means that some of those halves are kept. If `shifts_keys` is set, an
    /// update replaces the row with a different one.
    pub(super) fn add(
        &mut self,
        mut change: Change,
        links: Vec<Link>,
        is_torn: bool,
        shifts_keys: bool,
    ) {
        self.changes += 1;
        self.actions.catch_up(self.scope, &mut self.row_state, self.now.as_ref(), change.position);
        match change.role {
            Role::Removal => return self.remove(&change),
            Role::Harm => return self.add_harm(&change),
            Role::Return => return self.add_return(change),
            _ if self.changes > 1 => self.observe(change.before.as_ref(), &change),
            _ => {}
        }
        let after = change.after.take().map(|after| self.completed(change.before.as_ref(), after));
        let may_move = !links.is_empty();
        // One row has vacated the key and another has taken it, which capture mode reports as a
        // plain update.
        let is_shift = links.len() > 1 || shifts_keys;
        let may_be_shift = is_shift || may_move && self.scope.inputs.is_captured;
        self.may_have_other_row |= may_be_shift && change.role == Role::Mistake;
        if change.role != Role::SettledRescue && (change.is_copied || !change.plans.is_empty()) {
            self.add_labels(&change, after.as_ref());
            self.links.extend(links);
            self.is_torn |= is_torn;
        }
        match change.role {
            Role::Mistake | Role::Load | Role::Loss => self.skip_mistake(&change, after),
            Role::Rescue if !self.plans.is_empty() => self.skip_rescue(&change, after),
            Role::SettledRescue => self.accept(&change, after),
            _ if is_shift && after.is_some() => {
                self.keep(&change, None, true);
                self.keep(&change, after, true);
            }
            _ if self.scope.references().next().is_some() => {
                self.keep_child(&change, after, may_move)
            }
            _ => self.keep(&change, after, may_move),
        }
    }

    /// Applies a kept change to a row whose foreign keys have referential actions.
    fn keep_child(&mut self, change: &Change, after: Option<Row>, may_move: bool) {
        let KeyedRow { scope, row_state, now, .. } = self;
        if let (Some(target), Some(now), Some(after)) = (&row_state.target, now, &after) {
            Actions::skip_misdirected(*scope, target, now, after, change.position);
        }
        let before = self.now.clone();
        self.keep(change, after, may_move);
        let images = [before.as_ref(), self.now.as_ref()];
        let plans =
            self.actions.follow_misnamed(self.scope, &mut self.row_state, images, change.position);
        if !plans.is_empty() {
            self.row_state.past.wrong.get_or_insert(change.time()..=u64::MAX);
            self.plans.extend(plans);
        }
    }

    /// Fills in the unchanged columns of an update from `now`, because its images may omit them.
    fn completed(&self, before: Option<&Row>, mut after: Row) -> Row {
        if let Some((before, now)) = before.zip(self.now.as_ref()) {
            for (at, value) in after.iter_mut().enumerate() {
                if value.is_none() && before[at].is_none() {
                    value.clone_from(&now[at]);
                }
            }
        }
        after
    }

    /// Reconciles `now` with the before image of `change`. Any difference is treated as a kept
    /// change that is missing from the binlogs.
    fn observe(&mut self, seen: Option<&Row>, change: &Change) {
        if let Some((seen, now)) = seen.zip(self.now.as_mut()) {
            for row in [Some(now), self.row_state.target.as_mut(), self.row_state.original.as_mut()]
                .into_iter()
                .flatten()
            {
                for (at, value) in row.iter_mut().enumerate() {
                    if value.is_none() && self.scope.table().columns[at].is_writable() {
                        value.clone_from(&seen[at]);
                    }
                }
            }
        }
        if !is_as_wanted(self.scope.table(), self.now.as_ref(), seen) {
            let seen = seen.map(|seen| self.completed(Some(seen), seen.clone()));
            self.keep(change, seen, false);
        }
    }

    /// The columns that an update to `after` changes, or `None` for an insert or a delete.
    fn changed_columns(&self, after: Option<&Row>) -> Option<Vec<usize>> {
        let (now, after) = self.now.as_ref().zip(after)?;
        Some((0..now.len()).filter(|at| now[*at] != after[*at]).collect())
    }

    fn add_labels(&mut self, change: &Change, after: Option<&Row>) {
        let columns = self.changed_columns(after);
        let row_state = &mut self.row_state;
        let inputs = self.scope.inputs;
        // Other plans may already have repaired the row.
        let starts_anew = inputs.has_own(&change.plans)
            && !inputs.has_own(&self.plans)
            && self.now.is_some()
            && self.now == row_state.target;
        self.plans.extend(&change.plans);
        row_state.add_labels(&change.plans, columns.as_deref());
        if starts_anew || row_state.original.is_none() && row_state.damaged.is_none() {
            row_state.original.clone_from(&self.now);
        }
        if after.is_some() || row_state.original.is_some() {
            row_state.damaged = after.cloned();
        }
        if change.is_copied {
            row_state.is_copied |= columns.is_none();
            row_state.copied_columns.extend(columns.into_iter().flatten());
            row_state.old_rows.extend(change.waiting);
        }
    }

    fn add_harm(&mut self, harm: &Change) {
        let marked = |row: &Row| Vec::from_iter((0..row.len()).filter(|at| row[*at].is_some()));
        let columns = harm.before.as_ref().map(marked);
        self.plans.extend(&harm.plans);
        self.row_state.add_labels(&harm.plans, columns.as_deref());
        if harm.is_copied {
            self.row_state.copied_columns.extend(columns.into_iter().flatten());
        }
    }

    fn skip_mistake(&mut self, change: &Change, after: Option<Row>) {
        let row_state = &mut self.row_state;
        if let Some((old, new)) = self.now.as_ref().zip(after.as_ref()) {
            row_state.add_mistake(self.scope.table(), [old, new]);
        }
        row_state.exists_only_in_reload |= change.role == Role::Load && row_state.target.is_none();
        row_state.past.was_away |= after.is_none() && self.now.is_some();
        let start = row_state.past.wrong.as_ref().map_or(change.time(), |wrong| *wrong.start());
        row_state.past.wrong = Some(start..=u64::MAX);
        self.now = after;
    }

    fn skip_rescue(&mut self, change: &Change, after: Option<Row>) {
        if let Some(after) = &after {
            if self.now.is_none() {
                self.turn_to_closest(after, change.time());
            }
            self.row_state.add_rescue(self.now.as_ref(), after);
        }
        let is_back =
            is_as_wanted(self.scope.table(), after.as_ref(), self.row_state.target.as_ref());
        let start =
            self.row_state.past.wrong.as_ref().map_or(change.time(), |wrong| *wrong.start());
        self.may_have_other_row &= !is_back;
        self.row_state.past.wrong = Some(start..=if is_back { change.time() } else { u64::MAX });
        self.now = after;
    }

    /// If several rows compete for the key, assigns it to the one that most closely matches the row
    /// that a rescue inserted.
    fn turn_to_closest(&mut self, inserted: &Row, time: u64) {
        let distance = |row_state: &RowState| {
            row_state
                .target
                .as_ref()
                .map(|row| differences(self.scope.table(), inserted, row).count())
        };
        let displaced = (0..self.aside.len()).filter(|at| self.aside[*at].past.displaced.is_some());
        let closest = displaced.min_by_key(|at| distance(&self.aside[*at]));
        if let Some(at) =
            closest.filter(|at| distance(&self.aside[*at]) < distance(&self.row_state))
        {
            self.displace(time);
            self.resume(at);
        }
    }

    /// Handles a row or values restored from a side table. They are the state before the DDL, so
    /// any part that the history does not contain is treated as a kept change.
    fn add_return(&mut self, mut change: Change) {
        let Some(after) = change.after.take() else { return self.keep(&change, None, false) };
        match (&change.before, &self.now) {
            (None, None)
                if self.row_state.is_copied
                    || self.aside.iter().any(|row_state| row_state.is_copied) =>
            {
                self.skip_rescue(&change, Some(after));
            }
            (Some(_), Some(_)) if self.row_state.target.is_none() => self.now = Some(after),
            (Some(before), Some(now)) => {
                let mut known = now.clone();
                for &at in
                    self.row_state.copied_columns.iter().filter(|at| before[**at] != after[**at])
                {
                    known[at].clone_from(&after[at]);
                }
                self.skip_rescue(&change, Some(known));
                self.observe(Some(&after), &change);
            }
            _ => self.observe(Some(&after), &change),
        }
    }

    /// Accepts the values that a settled rescue wrote as the target, wherever that rescue knew of
    /// all the mistakes. The rest of its write is treated as a kept change.
    fn accept(&mut self, change: &Change, after: Option<Row>) {
        let inputs = self.scope.inputs;
        let knew =
            |plans: PlanSet| plans.difference(&change.plans).all(|plan| !inputs.counts(*plan));
        let Some(columns) = self.changed_columns(after.as_ref()) else {
            if let Some(new) = after
                .as_ref()
                .filter(|_| self.row_state.target.is_some() && !knew(self.row_state.plans()))
            {
                for (at, value) in new.iter().enumerate() {
                    if knew(self.row_state.plans_of(at)) {
                        self.row_state.accept(at, value);
                    }
                }
                return self.skip_rescue(change, after);
            }
            if !knew(self.row_state.plans()) || self.row_state.target.is_some() && after.is_none() {
                return self.keep(change, after, false);
            }
            self.aside
                .retain(|row_state| row_state.past.deletion.is_none() || !knew(row_state.plans()));
            self.row_state.forget_conflicts();
            self.row_state.target.clone_from(&after);
            return self.skip_rescue(change, after);
        };
        let (Some(now), Some(new)) = (&mut self.now, &after) else { return };
        for at in columns {
            if self.row_state.target.is_some() && knew(self.row_state.plans_of(at)) {
                self.row_state.accept(at, &new[at]);
                now[at].clone_from(&new[at]);
            }
        }
        self.keep(change, after, false);
    }

    fn keep(&mut self, change: &Change, after: Option<Row>, may_move: bool) {
        let before = std::mem::replace(&mut self.now, after.clone());
        if before == after {
            return;
        }
        self.is_torn |= before.is_some() != self.row_state.target.is_some();
        self.may_have_other_row &=
            !is_as_wanted(self.scope.table(), after.as_ref(), self.row_state.target.as_ref());
        self.is_torn |= self.may_have_other_row;
        match (before, after) {
            (Some(before), Some(after)) => self.keep_update(change, &before, after),
            (Some(before), None) => self.keep_delete(change, before, may_move),
            (None, Some(after)) => self.keep_insert(change, after),
            (None, None) => {}
        }
        self.row_state.past.written_at = change.time();
    }

    fn keep_update(&mut self, change: &Change, before: &Row, after: Row) {
        self.row_state.past.was_away = false;
        self.row_state.past.before_updates.get_or_insert_with(|| before.clone());
        if self.row_state.target.is_none() {
            self.row_state.target = Some(after);
            return self.row_state.add_conflict(Conflict::InsertInUse);
        }
        self.row_state.update(self.scope, [before, &after], change);
    }

    fn keep_insert(&mut self, change: &Change, row: Row) {
        let table = self.scope.table();
        let equals = |other: Option<&Row>| is_as_wanted(table, Some(&row), other);
        if equals(self.row_state.target.as_ref()) {
            self.row_state.is_reset_by_others = true;
            self.row_state.past.was_away = false;
            return self.row_state.forget_conflicts();
        }
        // A row that is deleted and reinserted unchanged is still the same row, with the same
        // mistakes.
        let is_same =
            |row_state: &RowState| equals(row_state.past.deletion.as_ref().map(|one| &one.row));
        if self.row_state.target.is_none()
            && let Some(at) = self.aside.iter().rposition(is_same)
        {
            return self.resume(at);
        }
        if let Some((_, row_state)) =
            self.removed.take().filter(|(old, _)| self.row_state.target.is_none() && *old == row)
        {
            self.row_state = *row_state;
            return;
        }
        if self.row_state.target.is_some() {
            self.displace(change.time());
            self.row_state.add_labels(&change.plans, None);
        }
        let Past { deletion, predecessor, .. } = std::mem::take(&mut self.row_state.past);
        self.row_state.past.predecessor =
            deletion.filter(|one| !equals(Some(&one.row))).or(predecessor);
        self.row_state.target = Some(row);
    }

    fn keep_delete(&mut self, change: &Change, row: Row, may_move: bool) {
        let row_state = &mut self.row_state;
        let is_unwanted =
            row_state.target.is_none() || row_state.conflict == Some(Conflict::InsertInUse);
        let has_conflict = match is_unwanted {
            true => may_move,
            false => {
                row_state.objects_to_delete(self.scope, &row, change.record.commit_ts, may_move)
            }
        };
        if is_unwanted && may_move {
            row_state.add_conflict(Conflict::Moved);
        }
        // The DDL undo follows such column values to a new key, or discards them.
        row_state.old_rows.retain(|old| old.is_whole);
        row_state.copied_columns.clear();
        row_state.exists_only_in_reload = false;
        row_state.is_reset_by_others |= is_unwanted && !has_conflict;
        let time = change.record.start_ts.raw()..=change.time();
        let deletion = Some(Deletion { row, time, may_move });
        row_state.past.deletion.clone_from(&deletion);
        if has_conflict {
            let is_copied = row_state.is_copied;
            self.aside.push(std::mem::take(row_state));
            row_state.is_copied = is_copied;
            row_state.past.deletion = deletion;
            row_state.add_labels(&change.plans, None);
        }
        row_state.target = None;
        row_state.forget_conflicts();
        if let Some(at) =
            self.aside.iter().rposition(|row_state| row_state.past.displaced.is_some())
        {
            self.resume(at);
        }
    }

    /// Moves the row to `aside`, because another row takes its key.
    fn displace(&mut self, time: u64) {
        let mut row_state = std::mem::take(&mut self.row_state);
        row_state.add_conflict(Conflict::KeyTaken);
        row_state.past.displaced = row_state.target.clone().map(|row| (row, time));
        self.aside.push(row_state);
    }

    fn resume(&mut self, at: usize) {
        let ended = std::mem::replace(&mut self.row_state, self.aside.remove(at));
        self.row_state.resume();
        self.row_state.add_labels(&ended.plans(), None);
        self.row_state.is_copied |= ended.is_copied;
        self.row_state.old_rows.extend(ended.old_rows);
    }

    fn remove(&mut self, ddl: &Change) {
        let is_wrong = self.row_state.target.is_some() && self.row_state.target != self.now;
        if let Some(row) = self.now.take().filter(|_| is_wrong && self.links.is_empty()) {
            self.removed = Some((row, Box::new(self.row_state.clone())));
        }
        self.plans.extend(&ddl.plans);
        self.links.clear();
        self.is_torn = false;
        self.may_have_other_row = false;
        for row_state in self.aside.iter_mut().chain([&mut self.row_state]) {
            row_state.add_labels(&ddl.plans, None);
            row_state.forget_conflicts();
            row_state.past = Default::default();
            row_state.copied_columns.clear();
            row_state.exists_only_in_reload = false;
            if row_state.target.take().is_some()
                && (row_state.original.is_some() || row_state.damaged.is_some())
            {
                row_state.removal = Some(Removal::Ddl(ddl.record.commit_ts));
            }
        }
    }

    pub(super) fn finish(mut self, targets: &mut Vec<Target>) {
        let table = self.scope.table();
        self.actions.catch_up(self.scope, &mut self.row_state, self.now.as_ref(), u64::MAX);
        let mut wanted = self.row_state.take_wanted(table);
        if let Some((wanted, now)) = wanted.as_mut().zip(self.now.as_ref()) {
            for (at, value) in wanted.iter_mut().enumerate() {
                if value.is_none() && table.columns[at].is_writable() {
                    value.clone_from(&now[at]);
                }
            }
        }
        for mut row_state in self.aside {
            // The new row may have been updated to match the old one.
            if wanted.is_some() && is_as_wanted(table, wanted.as_ref(), row_state.target.as_ref()) {
                self.row_state.old_rows.append(&mut row_state.old_rows);
                continue;
            }
            row_state.past.deletion = None;
            let target = row_state.into_target(self.scope, None, None);
            targets.push(Target { plans: self.plans.clone(), ..target });
        }
        self.row_state.past.is_torn = self.is_torn;
        let mut target = self.row_state.into_target(self.scope, self.now, wanted);
        target.follows_parent = self.actions.has_acted;
        let is_untouched = self.changes == 1 && !target.follows_parent;
        if is_untouched && target.old_rows.iter().any(|row| row.is_untried) {
            target.fate = Fate::Move;
        }
        targets.push(Target { plans: self.plans, links: self.links, ..target });
    }
}
