//! Stores a change under the current keys of its rows, together with the effects of later DDLs on
//! these rows, so that a rescue can replay each row's history in order. A *lineage* is one table
//! with all its versions across DDLs.

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Row, Value, flag};
use binlog_error::Error;
use binlog_net_changes::KeyedChange;
use binlog_net_changes::equal_values::key_index;
use binlog_row_changes::fit::integer_of;
use binlog_row_changes::row_keys::Identity;
use binlog_types::{RecordId, local_time};

use super::change::{Change, Role, SortedChanges};
use super::conversion::Conversion;
use super::halves::Halves;
use crate::history::lineage::{Effect, Lineage, Step};
use crate::inputs::Inputs;

pub(super) struct Sorting<'a> {
    pub(super) inputs: &'a Inputs,
    pub(super) lineages: &'a [Lineage],
    /// One entry per lineage.
    pub(super) identities: Vec<Identity>,
    pub(super) changes: SortedChanges,
    pub(super) halves: Halves,
    /// Why changes are untraceable.
    pub(super) reasons: Vec<String>,
}

/// The location of a change within its lineage.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    /// The version of the table just before it.
    pub(super) version: usize,
    pub(super) conversion: &'a Conversion,
    /// See [`Halves::add`].
    pub(super) is_left_out: bool,
    /// Its before image, unconverted.
    pub(super) before: Option<&'a Row>,
}

impl Sorting<'_> {
    /// `change` must already be converted to the current columns.
    pub(super) fn add(&mut self, mut change: Change, place: Place<'_>) -> Result<(), Error> {
        let lineage = &self.lineages[change.lineage];
        let mut images = [change.before.take(), change.after.take()];
        images.iter_mut().flatten().for_each(|row| self.give_new_id(lineage, place.version, row));
        let [before, after] = images.each_ref().map(Option::as_ref);
        if let Some(reason) = why_untraceable(lineage, place) {
            return self.add_untraceable(change, [before, after], reason);
        }
        let identity = &mut self.identities[change.lineage];
        // A keyless row is identified by the values that its copies have after the ALTERs.
        let is_cut = key_index(&lineage.present().table.table).is_none()
            && !place.conversion.altered.is_empty();
        let cut = place.before.filter(|_| is_cut).map(|row| place.conversion.apply(row, true));
        let mut half =
            |row: &Row, before, after| KeyedChange { key: identity.key(row), before, after };
        let halves = [
            before.map(|row| half(cut.as_ref().unwrap_or(row), before, None)),
            after.map(|row| half(row, None, after)),
        ];
        let mut rows = Vec::from_iter(halves.into_iter().flatten());
        if rows.len() == 2 && rows[0].key == rows[1].key {
            rows.pop();
            rows[0].after = after;
        }
        let table = &lineage.versions[place.version].table.table;
        change.link = self.halves.add(&change, table, &rows, place.is_left_out);
        for row in &rows {
            self.changes.add(&row.key, &change, [row.before, row.after])?;
            change.waiting = None;
            self.add_later_ddls(&change, row, place.version)?;
        }
        Ok(())
    }

    fn add_untraceable(
        &mut self,
        change: Change,
        images: [Option<&Row>; 2],
        reason: String,
    ) -> Result<(), Error> {
        if !self.inputs.has_own(&change.plans) || change.role == Role::SettledRescue {
            return Ok(());
        }
        if self.reasons.last() != Some(&reason) {
            self.reasons.push(reason);
        }
        let link = self.reasons.len() as u64 - 1;
        self.changes.add(&[u8::MAX], &Change { role: Role::Untraceable, link, ..change }, images)
    }

    fn add_later_ddls(
        &mut self,
        change: &Change,
        row: &KeyedChange<'_>,
        version: usize,
    ) -> Result<(), Error> {
        let lineage = &self.lineages[change.lineage];
        let Some(image) = row.after.or(row.before) else { return Ok(()) };
        for at in version + 1..lineage.versions.len() {
            let step = &lineage.versions[at].step;
            let is_removed = removes(lineage, at, image);
            let ddl = |role| Change {
                lineage: change.lineage,
                position: step.position,
                record: RecordId { commit_ts: step.commit_ts, ..RecordId::default() },
                role,
                plans: step.plans.clone(),
                ..Change::default()
            };
            if is_removed && !step.is_mistake {
                return self.changes.add(&row.key, &ddl(Role::Removal), [None, None]);
            }
            let has_labels = !step.plans.is_empty() && !change.plans.is_empty();
            if has_labels && (step.position > change.position || !step.is_mistake) {
                let columns = harmed_columns(lineage, at);
                if is_removed || columns.is_some() {
                    let harm =
                        Change { is_copied: step.position == change.position, ..ddl(Role::Harm) };
                    self.changes.add(&row.key, &harm, [columns.as_ref(), None])?;
                }
            }
        }
        Ok(())
    }

    /// With `-new-ids`, a row is treated as if it had always had its new ID.
    fn give_new_id(&self, lineage: &Lineage, version: usize, row: &mut Row) {
        let removal = (version + 1..lineage.versions.len()).find(|at| removes(lineage, *at, row));
        let Some(copy) = removal.and_then(|at| lineage.versions[at].step.copy) else { return };
        let table = &lineage.present().table.table;
        let counted = table.columns.iter().position(|one| one.ty.flag & flag::AUTO_INCREMENT != 0);
        // AUTO_RANDOM fills the first column of the primary key.
        let offset = counted.or_else(|| Some(table.primary_key()?.columns.first()?.offset));
        let Some(id) = offset.and_then(|at| row[at].as_mut()) else { return };
        match (integer_of(id).and_then(|old| self.inputs.copies[copy].new_ids.get(&old)), id) {
            (Some(new), Value::Int(id)) => *id = *new as i64,
            (Some(new), Value::UInt(id)) => *id = *new as u64,
            _ => {}
        }
    }
}

/// Whether the DDL that produced version `at` removes `row`, which has the current columns.
fn removes(lineage: &Lineage, at: usize, row: &Row) -> bool {
    match &lineage.versions[at].step.effect {
        Effect::RemovesAll => true,
        Effect::RemovesPartitions(lost) if lost.are_known() => {
            let value =
                |number: &Option<usize>| row[lineage.present().column((*number)?)?.offset].clone();
            lost.check(&lineage.versions[at - 1].numbers.iter().map(value).collect()).is_err()
        }
        _ => false,
    }
}

/// A mask: a row with a value in each current column that the DDL of version `at` damaged.
fn harmed_columns(lineage: &Lineage, at: usize) -> Option<Row> {
    let harmed = lineage.harmed_columns(at);
    let marks =
        (0..lineage.present().numbers.len()).map(|at| harmed.contains(&at).then_some(Value::Null));
    (!harmed.is_empty()).then(|| marks.collect())
}

pub(super) fn why_untraceable(lineage: &Lineage, place: Place<'_>) -> Option<String> {
    let name = || QualifiedName::of(&lineage.present().table);
    for version in &lineage.versions[place.version + 1..] {
        let Step { effect, is_mistake, commit_ts, .. } = &version.step;
        let event = match effect {
            Effect::Unknown(event) => event,
            Effect::RemovesPartitions(lost) if !lost.are_known() && !is_mistake => {
                "has lost partitions whose rows reparo cannot compute"
            }
            _ => continue,
        };
        return Some(format!("{} {event}, at {}", name(), local_time(commit_ts.ts())));
    }
    place.conversion.has_other_key.then(|| {
        format!(
            "a later DDL has changed what tells the rows of {} apart, such as its key. Run this \
             again if that key is back",
            name()
        )
    })
}
