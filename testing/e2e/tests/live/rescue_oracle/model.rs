//! Plays the kept changes on the first data, by `docs/design/rescue.md`. It uses no code of the
//! programs, and never sees what a rescue has written. Where it finds a conflict, it does not
//! predict the row.

use std::collections::{BTreeMap, BTreeSet};

use super::scenario::{
    COUNTER, Data, Ddl, EXTRA, ID, LINK, MAX_TINYINT, Mistake, Row, TABLES, TOKEN, Table,
    first_data,
};

pub(super) type Mistakes = BTreeSet<Mistake>;
/// In the bag, this stands for all rows with this id.
pub(super) type Key = (Table, i64);

/// What a transaction or a DDL has done to one table.
#[derive(Clone, Debug)]
pub(super) struct Event {
    pub(super) time: usize,
    pub(super) mistake: Option<Mistake>,
    pub(super) table: Table,
    pub(super) ddl: Option<Ddl>,
    pub(super) is_undo: bool,
    /// It has statements that may be taken for the halves of an update.
    pub(super) has_halves: bool,
    pub(super) before: Vec<Row>,
    pub(super) after: Vec<Row>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Prediction {
    pub(super) rows: Vec<Row>,
    pub(super) has_conflict: bool,
    /// A kept write has restored a number, perhaps by chance, so the verdict may ask about it.
    pub(super) may_be_chance: bool,
    /// These plans cannot end well, because the last kept write contradicts them.
    pub(super) must_name: Mistakes,
    pub(super) labels: Mistakes,
    column_labels: [Mistakes; 5],
    /// When the first counted mistake has deleted it, unless a kept change has followed.
    away_since: Option<usize>,
    /// The last kept delete, and whether it may be a change of the key.
    deleted: Option<(usize, bool)>,
    /// The same, if another row has got the key since.
    replaced: Option<(usize, bool)>,
    /// Its last change is a counted mistake.
    ends_with_mistake: bool,
    /// Each `link` that it has ever had.
    links: BTreeSet<i64>,
}

#[derive(Clone, Default)]
pub(super) struct Model {
    pub(super) events: Vec<Event>,
    pub(super) counted: Mistakes,
    pub(super) has_answers: bool,
    pub(super) has_foreign_key: bool,
    /// When each command ran, for which plans, and which ones counted.
    pub(super) commands: Vec<(usize, Mistakes, Mistakes)>,
}

pub(super) fn rows_with(rows: &[Row], id: i64) -> Vec<Row> {
    rows.iter().filter(|row| row[ID] == Some(id)).copied().collect()
}

/// The copies that `other` lacks.
pub(super) fn without(rows: &[Row], other: &[Row]) -> Vec<Row> {
    let mut rest = rows.to_vec();
    for row in other {
        rest.iter().position(|one| one == row).map(|at| rest.remove(at));
    }
    rest
}

impl Event {
    fn changes(&self, id: i64) -> bool {
        rows_with(&self.before, id) != rows_with(&self.after, id)
    }
}

const IDS: std::ops::Range<i64> = 1..10;

impl Model {
    /// The `unknown` rows count as conflicts.
    pub(super) fn predict(&self, now: &Data, unknown: &BTreeSet<Key>) -> BTreeMap<Key, Prediction> {
        let keys = TABLES.into_iter().flat_map(|table| IDS.map(move |id| (table, id)));
        let mut all = BTreeMap::from_iter(keys.map(|key| (key, self.row_alone(key))));
        for key in unknown {
            let row = all.entry(*key).or_default();
            row.has_conflict = true;
            row.must_name.clear();
        }
        if self.has_foreign_key {
            cascade(&mut all);
        }
        while let Some(key) = all
            .keys()
            .find(|key| !all[key].has_conflict && self.is_blocked(**key, &all, now))
            .copied()
        {
            all.entry(key).or_default().has_conflict = true;
        }
        all
    }

    fn counts(&self, event: &Event) -> bool {
        event.mistake.is_some_and(|mistake| self.counted.contains(&mistake))
    }

    fn row_alone(&self, (table, id): Key) -> Prediction {
        let mut row =
            Prediction { rows: rows_with(&first_data()[table as usize], id), ..Default::default() };
        let mut has_mistaken_ddl = false;
        let mut has_lost_values = false;
        for event in self.events.iter().filter(|event| event.table == table) {
            let [before, after] = [&event.before, &event.after].map(|rows| rows_with(rows, id));
            has_lost_values |=
                self.counts(event) && matches!(event.ddl, Some(Ddl::DropColumn | Ddl::Narrow));
            // The undo of the DDL may follow a row to this key, and bring its old value along.
            let may_arrive = event.has_halves && table != Table::Bag && before.len() < after.len();
            row.has_conflict |= has_lost_values && may_arrive && !self.counts(event);
            let is_absent = before.is_empty() && row.rows.is_empty() && row.labels.is_empty();
            if before == after && (event.ddl.is_none() || is_absent) {
                continue;
            }
            row.links.extend(before.iter().chain(&after).filter_map(|one| one[LINK]));
            row.labels.extend(event.mistake);
            for (at, labels) in row.column_labels.iter_mut().enumerate() {
                let is_changed = match (&before[..], &after[..], event.ddl) {
                    (.., Some(Ddl::DropColumn | Ddl::Narrow)) => at == EXTRA,
                    ([old], [new], _) => old[at] != new[at],
                    _ => true,
                };
                labels.extend(event.mistake.filter(|_| is_changed));
            }
            let undoes_mistake = event.is_undo && row.ends_with_mistake;
            row.ends_with_mistake = self.counts(event);
            if self.counts(event) {
                has_mistaken_ddl |= event.ddl.is_some();
                row.away_since =
                    row.away_since.or((after.len() < before.len()).then_some(event.time));
                continue;
            }
            row.must_name.clear();
            match event.ddl {
                Some(ddl) => {
                    // The old rows or values may have no place to return to.
                    row.has_conflict |= has_mistaken_ddl
                        && matches!(ddl, Ddl::DropTable | Ddl::DropColumn | Ddl::Narrow);
                    row.alter(ddl, &before);
                }
                None if table == Table::Bag => row.count_copies(&before, &after),
                None if undoes_mistake
                    && [&before, &after, &row.rows].iter().all(|rows| rows.len() == 1) =>
                {
                    row.away_since = None
                }
                None => self.keep(&mut row, event, before.first(), after.first()),
            }
        }
        row.has_conflict |= self.has_stuck_ddl(table);
        row
    }

    /// A revert leaves the definition, so a later DDL meets another table than it would have.
    fn has_stuck_ddl(&self, table: Table) -> bool {
        let ddls = || self.events.iter().filter(|one| one.table == table && one.ddl.is_some());
        let has_run =
            |mistake: Mistake| self.commands.iter().any(|(_, own, _)| own.contains(&mistake));
        ddls().count() > 1
            && ddls().any(|one| !self.counts(one) && one.mistake.is_some_and(has_run))
    }

    fn is_answered(&self, row: &Prediction, column: usize, time: usize) -> bool {
        let labels = &row.column_labels[column];
        let binds = |(at, own, counted): &(usize, Mistakes, Mistakes)| {
            *at > time && !own.is_disjoint(labels) && counted & labels == &self.counted & labels
        };
        self.has_answers && [TOKEN, COUNTER].contains(&column) && self.commands.iter().any(binds)
    }

    fn keep(&self, row: &mut Prediction, event: &Event, before: Option<&Row>, after: Option<&Row>) {
        let target = row.rows.pop();
        row.away_since = None;
        row.replaced = row.deleted.filter(|_| !event.is_undo).or(row.replaced);
        row.deleted = after.is_none().then_some((event.time, event.has_halves));
        row.rows.extend(after);
        let (Some(mut target), Some(old)) = (target, before) else {
            let is_repair = target.as_ref() == after && !event.has_halves;
            row.has_conflict |= target.as_ref() != before && !is_repair;
            return;
        };
        let was_clean = !row.has_conflict;
        for at in 0..target.len() {
            let is_answered = self.is_answered(row, at, event.time);
            let Some(new) = after else {
                row.has_conflict |= old[at] != target[at] && (!is_answered || event.has_halves);
                continue;
            };
            let is_reset = new[at] == target[at];
            row.may_be_chance |= is_reset && old[at] != new[at] && !event.is_undo && !is_answered;
            match (target[at], old[at], new[at]) {
                _ if old[at] == new[at] || is_reset && (event.is_undo || !is_answered) => {}
                (Some(sum), Some(old), Some(new)) if at == COUNTER && is_answered => {
                    target[at] = Some(sum + new - old)
                }
                _ if old[at] == target[at] || is_answered => target[at] = new[at],
                _ => {
                    row.has_conflict = true;
                    if was_clean && row.labels.len() == 1 {
                        row.must_name.extend(&row.labels);
                    }
                }
            }
            row.rows = vec![target];
        }
    }

    /// Whether another row keeps this one from its target, or may do so.
    fn is_blocked(&self, key: Key, all: &BTreeMap<Key, Prediction>, now: &Data) -> bool {
        let (table, id) = key;
        let row = &all[&key];
        if row.labels.is_empty() {
            return false;
        }
        let of = |table| all.iter().filter(move |(other, _)| other.0 == table && **other != key);
        let may_have = |(other, row): (&Key, &Prediction), link: Option<i64>| {
            let present = rows_with(&now[other.0 as usize], other.1);
            row.rows.iter().any(|one| one[LINK] == link)
                || row.has_conflict
                    && (present.iter().any(|one| one[LINK] == link)
                        || link.is_some_and(|link| row.links.contains(&link)))
        };
        let lacks_room = match (table, row.rows.first()) {
            (Table::Parent, Some(wanted)) => of(table).any(|other| may_have(other, wanted[LINK])),
            (Table::Parent, None) => {
                self.has_foreign_key && of(Table::Child).any(|child| may_have(child, Some(id)))
            }
            (Table::Child, wanted) if self.has_foreign_key => {
                let parent = |id: i64| &all[&(Table::Parent, id)];
                wanted.and_then(|one| one[LINK]).is_some_and(|id| parent(id).rows.is_empty())
                    || row.links.iter().any(|id| parent(*id).has_conflict)
            }
            _ => false,
        };
        let of_table = || self.events.iter().filter(|event| event.table == table);
        let mut updates =
            of_table().filter(|one| one.has_halves && one.mistake.is_some() && one.changes(id));
        lacks_room
            || updates.any(|update| {
                let is_torn = |half: i64| {
                    let mut later =
                        of_table().filter(|one| one.time > update.time && !self.counts(one));
                    all[&(table, half)].has_conflict
                        || later.any(|one| {
                            rows_with(&one.before, half).len() != rows_with(&one.after, half).len()
                        })
                };
                IDS.filter(|half| update.changes(*half)).any(is_torn)
            })
    }
}

impl Prediction {
    fn alter(&mut self, ddl: Ddl, present: &[Row]) {
        if matches!(ddl, Ddl::Truncate | Ddl::DropTable) {
            self.rows.clear();
        }
        // A value that the ALTER has not seen does not fit.
        let is_large = |row: &Row| row[EXTRA] > Some(MAX_TINYINT);
        let [wanted, seen] = [&self.rows[..], present]
            .map(|rows| Vec::from_iter(rows.iter().copied().filter(is_large)));
        self.has_conflict |=
            ddl == Ddl::Narrow && (wanted != seen || !wanted.is_empty() && !self.labels.is_empty());
        for row in &mut self.rows {
            match ddl {
                Ddl::DropColumn => row[EXTRA] = None,
                Ddl::Narrow => row[EXTRA] = row[EXTRA].min(Some(MAX_TINYINT)),
                _ => {}
            }
        }
        self.rows.sort_unstable();
    }

    /// Copies look alike, so a write is ambiguous while the table has too many or too few of them.
    fn count_copies(&mut self, before: &[Row], after: &[Row]) {
        let [deleted, inserted] = [without(before, after), without(after, before)];
        let is_among =
            |row: &Row, rows: Vec<Row>| rows.iter().any(|one| one[..EXTRA] == row[..EXTRA]);
        self.has_conflict |= deleted.iter().any(|row| is_among(row, without(before, &self.rows)))
            || inserted.iter().any(|row| is_among(row, without(&self.rows, before)));
        self.rows = [without(&self.rows, &deleted), inserted].concat();
        self.rows.sort_unstable();
    }
}

/// A kept delete would have taken the children that were away.
fn cascade(all: &mut BTreeMap<Key, Prediction>) {
    for id in IDS {
        let child = &all[&(Table::Child, id)];
        let Some(parent) = child.rows.first().and_then(|row| row[LINK]) else { continue };
        let Prediction { deleted, replaced, ref labels, .. } = all[&(Table::Parent, parent)];
        let is_plain = labels.is_empty();
        let deleted = deleted.or(replaced);
        let is_gone =
            matches!(deleted.zip(child.away_since), Some(((at, false), since)) if since <= at);
        let child = all.entry((Table::Child, id)).or_default();
        if is_gone {
            child.rows.clear();
        }
        // It may belong to the earlier parent, or to the later one.
        child.has_conflict |=
            replaced.is_some() && !child.labels.is_empty() && !(is_gone && is_plain);
        if deleted.is_some() {
            child.must_name.clear();
        }
    }
}
