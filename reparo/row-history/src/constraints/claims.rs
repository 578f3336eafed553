//! A *claim* states that a row holds, needs or releases a value on which other rows may depend,
//! such as a unique value or a referenced key. Sorting groups all claims on one value.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::RangeInclusive;

use binlog_catalog::{Column, Row, Table, flag};
use binlog_error::{Error, damaged_temporary_file};
use binlog_net_changes::Sorter;
use binlog_row_changes::unique_values::unique_values;
use binlog_types::TableId;

use crate::equality::{comparable_values, is_named};
use crate::inputs::Inputs;
use crate::plan::Reference;
use crate::target::{Deletion, Fate, Target};

/// The constraint that connects rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tie {
    Halves,
    /// The ordinal of the index within its table.
    Unique(u32),
    /// The index into [`Inputs::foreign_keys`].
    ForeignKey(u32),
    /// The value of an [`unenforced_id`].
    GeneratedId,
}

/// A row's relationship to a value. The claims on a value are sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stance {
    /// A parent whose key is held by another row, or an update half that is separated from its
    /// counterpart.
    Lost,
    /// A deleted parent whose key was reused by a newer row.
    Replaced,
    Keeps,
    GivesUp,
    Had,
    Wants,
    /// This stance and the next two apply to child rows.
    Refers,
    WillRefer,
    StopsReferring,
}

const STANCES: [Stance; 9] = [
    Stance::Lost,
    Stance::Replaced,
    Stance::Keeps,
    Stance::GivesUp,
    Stance::Had,
    Stance::Wants,
    Stance::Refers,
    Stance::WillRefer,
    Stance::StopsReferring,
];

#[derive(Clone, Debug)]
pub(super) struct Claim {
    pub(super) tie: Tie,
    pub(super) stance: Stance,
    pub(super) row: u32,
    /// When a kept change has deleted or displaced a parent, or when a child was wrong.
    pub(super) time: Option<RangeInclusive<u64>>,
    /// A cascade can start at this parent, or delete this child.
    pub(super) may_cascade: bool,
    /// The commit_ts of the row's last kept change.
    pub(super) written_at: u64,
}

pub(super) struct Claims<'a> {
    inputs: &'a Inputs,
    references: Vec<Reference>,
    /// For each table, the references of which it is the parent, and the child.
    ends: HashMap<TableId, [Vec<usize>; 2]>,
    sorted: Sorter,
}

impl<'a> Claims<'a> {
    pub(super) fn new(inputs: &'a Inputs) -> Self {
        let references = inputs.foreign_keys.iter().map(|one| Reference::from(&one.key)).collect();
        Claims { inputs, references, ends: HashMap::new(), sorted: Sorter::new(&inputs.memory) }
    }

    pub(super) fn add(&mut self, row: u32, target: &Target) -> Result<(), Error> {
        let written_at = target.past.written_at;
        let claim =
            |tie, stance| Claim { tie, stance, row, time: None, may_cascade: false, written_at };
        let stance = match target.fate {
            _ if target.past.is_torn => Stance::Lost,
            Fate::Stays => Stance::Had,
            _ => Stance::GivesUp,
        };
        let mut claims =
            Vec::from_iter(target.links.iter().map(|link| (*link, claim(Tie::Halves, stance))));

        let [now, wanted, past] = [&target.now, &target.wanted, &target.damaged].map(|image| {
            let values = |row| unique_values(&target.table.table, row, self.inputs.compares_bytes);
            image.as_ref().map(values).unwrap_or_default()
        });
        for ((index, hash), stance) in stances(&now, &wanted, &past) {
            claims.push((hash, claim(Tie::Unique(index as u32), stance)));
        }
        claims.extend(id_claim(target).map(|(id, stance)| (id, claim(Tie::GeneratedId, stance))));
        self.add_references(row, target, &mut claims);
        claims.iter().try_for_each(|(value, claim)| self.store(*value, claim))
    }

    fn add_references(&mut self, row: u32, target: &Target, claims: &mut Vec<(u64, Claim)>) {
        let Target { table, past, .. } = target;
        let references = &self.references;
        let [as_parent, as_child] = self.ends.entry(table.table.id).or_insert_with(|| {
            let all = || 0..references.len();
            [
                all().filter(|at| is_named(table, &references[*at].parent)).collect(),
                all().filter(|at| is_named(table, &references[*at].child)).collect(),
            ]
        });
        let value = |image: Option<&Row>, columns: &[String]| {
            let mut hasher = DefaultHasher::new();
            comparable_values(&table.table, image?, columns)?.hash(&mut hasher);
            Some(hasher.finish())
        };
        let displaced = past.displaced.as_ref();
        let written_at = past.written_at;
        for &at in as_parent.iter() {
            let tie = Tie::ForeignKey(at as u32);
            let deletion = past.deletion.as_ref();
            let removed = target.original.as_ref().or(target.damaged.as_ref());
            let earlier = deletion.map(|one| &one.row).or(removed.filter(|_| past.wrong.is_some()));
            let images =
                [target.now.as_ref(), target.wanted.as_ref(), earlier, displaced.map(|one| &one.0)];
            let [now, wanted, had, lost] =
                images.map(|row| value(row, &references[at].parent_columns));
            let time = displaced.map(|one| one.1..=one.1).or(deletion.map(|one| one.time.clone()));
            let may_cascade = deletion.map_or(past.was_away, |one| !one.may_move);
            let had = had.filter(|_| lost.is_none());
            let found = stances(now.as_slice(), wanted.as_slice(), had.as_slice());
            for (hash, stance) in found.into_iter().chain(lost.map(|hash| (hash, Stance::Lost))) {
                claims.push((
                    hash,
                    Claim { tie, stance, row, time: time.clone(), may_cascade, written_at },
                ));
            }
            let first = value(past.before_updates.as_ref(), &references[at].parent_columns);
            if let Some(hash) = first.filter(|_| ![now, wanted, had, lost].contains(&first)) {
                let stance = Stance::Had;
                claims.push((
                    hash,
                    Claim { tie, stance, row, time: None, may_cascade: false, written_at },
                ));
            }
            if let Some(Deletion { row: old, time, may_move }) = &past.predecessor {
                let time = Some(time.clone());
                let stance = Stance::Replaced;
                let claim = Claim { tie, stance, row, time, may_cascade: !may_move, written_at };
                claims.extend(value(Some(old), &references[at].parent_columns).zip(Some(claim)));
            }
        }
        for &at in as_child.iter() {
            let tie = Tie::ForeignKey(at as u32);
            let images =
                [target.now.as_ref(), target.wanted.as_ref().or(displaced.map(|one| &one.0))];
            let [now, wanted] = images.map(|row| value(row, &references[at].child_columns));
            let may_cascade = past.was_away && self.inputs.foreign_keys[at].on_delete == "CASCADE";
            for (hash, stance) in stances(now.as_slice(), wanted.as_slice(), &[]) {
                let stance = match stance {
                    Stance::Keeps => Stance::Refers,
                    Stance::Wants => Stance::WillRefer,
                    _ => Stance::StopsReferring,
                };
                claims.push((
                    hash,
                    Claim { tie, stance, row, time: past.wrong.clone(), may_cascade, written_at },
                ));
            }
        }
    }

    fn store(&mut self, value: u64, claim: &Claim) -> Result<(), Error> {
        let (kind, number) = match claim.tie {
            Tie::Halves => (0, 0),
            Tie::Unique(index) => (1, index),
            Tie::ForeignKey(key) => (2, key),
            Tie::GeneratedId => (3, 0),
        };
        let key = [&[kind][..], &number.to_be_bytes(), &value.to_be_bytes(), &[claim.stance as u8]];
        let mut rest = [&claim.row.to_be_bytes()[..], &[claim.may_cascade.into()]].concat();
        rest.extend(claim.written_at.to_be_bytes());
        if let Some(time) = &claim.time {
            rest.extend([time.start().to_be_bytes(), time.end().to_be_bytes()].as_flattened());
        }
        Ok(self.sorted.add(&key.concat(), &rest)?)
    }

    /// `each` is also told whether the claim is the first on its value.
    pub(super) fn for_each(&mut self, mut each: impl FnMut(Claim, bool)) -> Result<(), Error> {
        let mut last_value = Vec::new();
        self.sorted.for_each(|key, rest| {
            let (value, claim) = decode(key, rest).ok_or_else(damaged_temporary_file)?;
            each(claim, value != last_value);
            value.clone_into(&mut last_value);
            Ok(())
        })
    }
}

/// The AUTO_INCREMENT column, unless a unique index prevents duplicates in it.
pub(super) fn unenforced_id(table: &Table) -> Option<&Column> {
    let id = table.columns.iter().find(|column| column.ty.flag & flag::AUTO_INCREMENT != 0)?;
    let mut unique = table.indexes.iter().filter(|index| index.unique);
    let is_enforced =
        unique.any(|index| matches!(&index.columns[..], [only] if only.offset == id.offset));
    (!is_enforced).then_some(id)
}

/// TRUNCATE resets the counter, so a row that the application inserted may reuse the ID of an old
/// row.
fn id_claim(target: &Target) -> Option<(u64, Stance)> {
    let table = &target.table.table;
    let stance = match target.now {
        Some(_) if target.plans.is_empty() => Stance::Keeps,
        None if !target.old_rows.is_empty() => Stance::Wants,
        _ => return None,
    };
    let column = std::slice::from_ref(&unenforced_id(table)?.name);
    let mut hasher = DefaultHasher::new();
    (table.id, comparable_values(table, target.wanted.as_ref()?, column)?).hash(&mut hasher);
    Some((hasher.finish(), stance))
}

fn stances<T: Copy + PartialEq>(now: &[T], wanted: &[T], earlier: &[T]) -> Vec<(T, Stance)> {
    let mut found: Vec<(T, Stance)> = Vec::new();
    for value in now.iter().chain(wanted).chain(earlier) {
        let stance = match (now.contains(value), wanted.contains(value)) {
            (true, true) => Stance::Keeps,
            (true, false) => Stance::GivesUp,
            (false, true) => Stance::Wants,
            (false, false) => Stance::Had,
        };
        if !found.contains(&(*value, stance)) {
            found.push((*value, stance));
        }
    }
    found
}

fn decode<'a>(key: &'a [u8], rest: &[u8]) -> Option<(&'a [u8], Claim)> {
    let (stance, value) = key.split_last()?;
    let (kind, number) = value.split_first()?;
    let number = u32::from_be_bytes(*number.first_chunk()?);
    let (row, rest) = rest.split_first_chunk()?;
    let (may_cascade, rest) = rest.split_first()?;
    let (written_at, time) = rest.split_first_chunk()?;
    let time = time.first_chunk().zip(time.last_chunk());
    let claim = Claim {
        tie: *[Tie::Halves, Tie::Unique(number), Tie::ForeignKey(number), Tie::GeneratedId]
            .get(usize::from(*kind))?,
        stance: *STANCES.get(usize::from(*stance))?,
        row: u32::from_be_bytes(*row),
        time: time.map(|(start, end)| u64::from_be_bytes(*start)..=u64::from_be_bytes(*end)),
        may_cascade: *may_cascade == 1,
        written_at: u64::from_be_bytes(*written_at),
    };
    Some((value, claim))
}
