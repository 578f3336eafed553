//! What an undo does with each row: "Rows" in docs/design/undo.md.

use std::collections::{BTreeMap, BTreeSet};

use super::definition::{Definition, Row};
use super::history::{Author, Effect, History, RowId};
use super::table::Change;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Flags {
    pub(crate) by_column: bool,
    pub(crate) leave_conflicts: bool,
    pub(crate) with_dependents: bool,
    pub(crate) overwrite: bool,
    /// Without it, reparo writes a script.
    pub(crate) into: bool,
    /// Selects the last run with `-into`, instead of the mistakes.
    pub(crate) of_undo: bool,
}

/// What a transaction is for an undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Selected,
    Dependent,
    EarlierRun,
    Other,
}

impl Role {
    pub(super) fn is_undone(self) -> bool {
        matches!(self, Role::Selected | Role::Dependent)
    }
}

#[derive(Clone, Debug)]
struct Version {
    role: Role,
    effect: Effect,
    /// The columns from this one on were added later.
    width: usize,
    /// An update has made another row of this one.
    moves_away: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Impossible,
    IsBack,
    /// It is back, by an insert or a delete of somebody else.
    PutBackByOthers,
    Conflict,
    /// The selection has inserted it, and an update has made another row of it.
    Moved,
    Undo,
}

#[derive(Clone, Debug)]
pub(super) struct Decision {
    pub(super) fate: Fate,
    /// From the present values to the wanted ones.
    pub(super) change: Change,
    /// How many copies lack their wanted values.
    pub(super) copies: usize,
    /// With `-by-column`: the only columns that the undo compares and sets.
    pub(super) columns: Option<BTreeSet<usize>>,
}

pub(super) struct Decisions {
    /// One for each transaction that the undo reads.
    pub(super) roles: Vec<Role>,
    pub(super) rows: BTreeMap<RowId, Decision>,
}

pub(super) fn decide(history: &History, flags: Flags) -> Decisions {
    let mut versions = BTreeMap::<RowId, Vec<Version>>::new();
    let mut lost = BTreeSet::new();
    let mut roles = roles_by_author(history, flags);
    for (transaction, role) in history.transactions.iter().zip(&mut roles) {
        let effects = history.effects(&transaction.changes);
        let depends = |(id, effect): (&RowId, &Effect)| {
            let table = history.definition(&id.table);
            versions.get(id).is_some_and(|earlier| depends_on(table, earlier, effect, flags))
        };
        if flags.with_dependents && *role == Role::Other && effects.iter().any(depends) {
            *role = Role::Dependent;
        }
        for (id, effect) in effects {
            if role.is_undone() || versions.contains_key(&id) {
                let width = transaction.widths[&id.table];
                let is_own = |row| history.id(&id.table, row) == id;
                let mut updates =
                    transaction.changes[&id.table].iter().filter_map(Change::as_update);
                let moves_away = updates.any(|(before, after)| is_own(before) && !is_own(after));
                versions.entry(id).or_default().push(Version {
                    role: *role,
                    effect,
                    width,
                    moves_away,
                });
            }
        }
        let lost_later = history.effects(&transaction.lost).into_keys();
        lost.extend(lost_later.filter(|id| versions.contains_key(id)));
    }
    let mut rows = BTreeMap::new();
    for (id, versions) in versions {
        let table = history.definition(&id.table);
        let mut decision = match table.key() {
            Some(_) => with_key(&versions, flags),
            None => without_key(&id.identity, &versions, flags),
        };
        let fits = decision.change.after.iter().all(|wanted| table.fits(wanted));
        // A row that is not there, and that nobody wants, cannot be lost.
        let is_nothing = decision.change.before.is_none() && decision.change.after.is_none();
        let is_lost = lost.contains(&id) && !(is_nothing && decision.fate != Fate::Moved);
        if is_lost || (decision.fate == Fate::Undo && !fits) {
            decision.fate = Fate::Impossible;
        }
        if matches!(decision.fate, Fate::IsBack | Fate::PutBackByOthers) {
            decision.copies = 0;
        }
        rows.insert(id, decision);
    }
    Decisions { roles, rows }
}

fn roles_by_author(history: &History, flags: Flags) -> Vec<Role> {
    let authors = history.transactions.iter().map(|transaction| transaction.author);
    let last_run = authors.clone().rposition(|author| author == Author::Undo);
    let role = |(position, author)| match author {
        _ if flags.of_undo && Some(position) == last_run => Role::Selected,
        _ if flags.of_undo => Role::Other,
        Author::Mistake => Role::Selected,
        Author::Undo if flags.into => Role::EarlierRun,
        _ => Role::Other,
    };
    authors.take_while(|author| *author != Author::Racer).enumerate().map(role).collect()
}

fn depends_on(table: &Definition, earlier: &[Version], effect: &Effect, flags: Flags) -> bool {
    if has_role(earlier, Role::EarlierRun) {
        return false;
    }
    let mut undone = earlier.iter().filter(|version| version.role.is_undone());
    if table.key().is_none() {
        return undone.any(|version| version.effect.added_copies * effect.added_copies < 0);
    }
    if flags.by_column && are_updates(earlier) && effect.change.as_update().is_some() {
        let mut written = undone.flat_map(|version| version.effect.change.columns());
        return written.any(|column| effect.change.columns().contains(&column));
    }
    true
}

fn with_key(versions: &[Version], flags: Flags) -> Decision {
    let present = versions[versions.len() - 1].effect.change.after.clone();
    let mut decision = match present {
        Some(present) if flags.by_column && are_updates(versions) => by_column(present, versions),
        _ => Decision {
            fate: if has_role(versions, Role::Other) { Fate::Conflict } else { Fate::Undo },
            change: Change { before: present, after: wanted_row(versions, flags) },
            copies: 1,
            columns: None,
        },
    };
    let comes_or_goes =
        |later: &Version| later.role == Role::Other && later.effect.added_copies != 0;
    let is_back = decision.change.before == decision.change.after;
    decision.fate = match decision.fate {
        _ if was_brought_back(versions) => Fate::IsBack,
        _ if is_back && decision.change.before.is_none() && is_moved(versions) => Fate::Moved,
        _ if is_back && versions.iter().any(comes_or_goes) => Fate::PutBackByOthers,
        _ if is_back => Fate::IsBack,
        _ if flags.overwrite => Fate::Undo,
        fate => fate,
    };
    decision
}

/// The values before the first selected change. A newer column has its default there, but keeps
/// what others have written into the same row.
fn wanted_row(versions: &[Version], flags: Flags) -> Option<Row> {
    let mut wanted = versions[0].effect.change.before.clone()?;
    let Some(present) = &versions[versions.len() - 1].effect.change.after else {
        return Some(wanted);
    };
    let width = versions[0].width;
    if are_updates(versions) {
        let by_column = by_column(present.clone(), versions).change.after?;
        wanted[width..].clone_from_slice(&by_column[width..]);
    } else if wanted[..width] == present[..width]
        && has_role(versions, Role::Other)
        && !flags.overwrite
    {
        wanted.clone_from(present);
    }
    Some(wanted)
}

/// Whether an earlier run has given the row its wanted values, in all columns or by column. With
/// `-with-dependents`, the row may want older values than in that run.
fn was_brought_back(versions: &[Version]) -> bool {
    let Some(last) = versions.iter().rposition(|version| version.role == Role::EarlierRun) else {
        return false;
    };
    if versions[last..].iter().any(|version| version.role.is_undone()) {
        return false;
    }
    let until_then = &versions[..=last];
    match &versions[last].effect.change.after {
        Some(row) if are_updates(until_then) => {
            by_column(row.clone(), until_then).change.columns().is_empty()
        }
        result => *result == versions[0].effect.change.before,
    }
}

fn by_column(present: Row, versions: &[Version]) -> Decision {
    let mut wanted = present.clone();
    let mut columns = BTreeSet::new();
    let mut fate = Fate::Undo;
    for Version { role, effect, .. } in versions {
        let Some(before) = &effect.change.before else { continue };
        for column in effect.change.columns() {
            if role.is_undone() && columns.insert(column) {
                wanted[column].clone_from(&before[column]);
            } else if *role == Role::Other && wanted[column] != present[column] {
                fate = Fate::Conflict;
            }
        }
    }
    let change = Change { before: Some(present), after: Some(wanted) };
    Decision { fate, change, copies: 1, columns: Some(columns) }
}

fn without_key(row: &Row, versions: &[Version], flags: Flags) -> Decision {
    let added_by = |role| -> i64 {
        let own = versions.iter().filter(|version| version.role == role);
        own.map(|version| version.effect.added_copies).sum()
    };
    let mut surplus =
        added_by(Role::Selected) + added_by(Role::Dependent) + added_by(Role::EarlierRun);
    let others = added_by(Role::Other);
    let fate = match surplus {
        0 => Fate::IsBack,
        1.. if is_moved(versions) && surplus + others <= 0 => Fate::Moved,
        1.. if is_moved(versions) && others < 0 => Fate::Conflict,
        _ if flags.overwrite => Fate::Undo,
        _ if surplus + others == 0 => Fate::PutBackByOthers,
        _ if surplus * others < 0 => Fate::Conflict,
        _ => Fate::Undo,
    };
    if fate == Fate::Undo && surplus > 0 {
        // Only the copies that are still there.
        surplus = (surplus + others).clamp(0, surplus);
    }
    let change = if surplus < 0 { Change::insert(row) } else { Change::delete(row) };
    Decision { fate, change, copies: surplus.unsigned_abs() as usize, columns: None }
}

fn is_moved(versions: &[Version]) -> bool {
    versions.iter().any(|version| version.role == Role::Other && version.moves_away)
}

fn has_role(versions: &[Version], role: Role) -> bool {
    versions.iter().any(|version| version.role == role)
}

fn are_updates(versions: &[Version]) -> bool {
    versions.iter().all(|version| version.effect.change.as_update().is_some())
}
