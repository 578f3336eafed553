//! What the drainer may do with a table. Whatever this file does not allow fails the scenario.
//!
//! The model has no rows, because the source has the right ones. It knows what has happened to each
//! table since it was last proved equal, and what only the destination has.

use std::collections::BTreeMap;

use super::steps::{Change, Damage, Object, Occupant};

/// The values of a row, by their columns.
pub(super) type NamedRow = BTreeMap<String, Option<Vec<u8>>>;

/// What may become of something that only the destination has. Each allows the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    Stays,
    Saved,
    Gone,
}

#[derive(Debug)]
pub(super) struct OwnRow {
    pub(super) values: NamedRow,
    pub(super) fate: Fate,
}

#[derive(Debug)]
pub(super) struct OwnObject {
    pub(super) kind: Object,
    pub(super) name: String,
    pub(super) fate: Fate,
}

/// A table of the destination.
#[derive(Debug, Default)]
pub(super) struct Table {
    pub(super) is_unselected: bool,
    pub(super) is_keyless: bool,
    pub(super) rows: Vec<OwnRow>,
    pub(super) objects: Vec<OwnObject>,
    /// It had rows before it was selected, or a comparison has found a difference.
    pub(super) is_protected: bool,
    /// The source has values that a constraint of the destination would refuse.
    has_bad_values: bool,
    troubles: Troubles,
}

/// What may be wrong with a table since it was last proved equal.
#[derive(Debug, Default)]
struct Troubles {
    wrong_rows: bool,
    /// So many that the drainer may prefer a copy.
    many_wrong_rows: bool,
    /// It is missing, or has other columns or keys than in the source.
    wrong_definition: bool,
    /// The drainer knows that the stream alone may not make it equal.
    doubt: bool,
    /// The operator may have cancelled its copy or repair, which the drainer repeats only later.
    is_given_up: bool,
}

/// What happens.
impl Table {
    pub(super) fn source_changes(&mut self, change: Change<'_>) {
        match change {
            Change::Write(_) | Change::Grow | Change::Rename => {}
            Change::Violate => self.has_bad_values = true,
            _ if self.is_unselected => self.troubles.wrong_definition = true,
            Change::Create(_) => self.is_dropped(),
            Change::Truncate => self.allow_for_rows(Fate::Gone),
            Change::Alter(clause) => {
                self.troubles.doubt |= clause.starts_with("MODIFY");
                // Wrong rows may make the DDL fail.
                self.troubles.wrong_definition |= self.may_differ();
            }
            Change::Replace(_) => {
                self.is_protected = false;
                self.troubles.doubt = true;
                self.troubles.wrong_definition = true;
            }
        }
    }

    pub(super) fn is_damaged(&mut self, damage: Damage, is_large: bool) {
        self.troubles.wrong_rows = true;
        self.troubles.many_wrong_rows |= is_large;
        match damage {
            Damage::ExtraRows | Damage::ChangedRows => {}
            // The stream notices a missing row if it has no key.
            Damage::MissingRows | Damage::ErasedValues => self.troubles.doubt |= self.is_keyless,
            Damage::MissingColumn => self.troubles.wrong_definition = true,
            Damage::MissingTable => {
                self.troubles.wrong_definition = true;
                self.is_dropped();
            }
        }
    }

    /// The filter or a route has given the drainer this table.
    pub(super) fn is_selected(&mut self, occupant: Occupant, has_rows: bool) {
        self.is_unselected = false;
        self.is_protected = has_rows;
        self.troubles.doubt = true;
        self.troubles.wrong_rows |= has_rows;
        self.troubles.wrong_definition |= occupant == Occupant::OtherColumns;
    }

    /// The table that a new route makes for the same table of the source.
    pub(super) fn successor(&self) -> Table {
        Table {
            is_keyless: self.is_keyless,
            has_bad_values: self.has_bad_values,
            ..Table::default()
        }
    }

    pub(super) fn copy_is_requested(&mut self) {
        self.is_protected = false;
        self.allow_replacing(Fate::Gone);
    }

    pub(super) fn work_is_cancelled(&mut self) {
        self.troubles.wrong_rows |= self.troubles.doubt;
        self.troubles.is_given_up = self.may_differ();
    }

    /// The drainer runs, and may do whatever needs no request.
    pub(super) fn time_passes(&mut self, repairs: bool) {
        let may_change = repairs || (self.troubles.doubt && !self.is_protected);
        if may_change && !self.is_unselected {
            self.allow_replacing(Fate::Saved);
        }
    }

    pub(super) fn is_compared(&mut self, is_equal: bool) {
        self.is_protected = !is_equal;
        if is_equal {
            self.troubles = Troubles::default();
        }
    }

    fn is_dropped(&mut self) {
        self.is_protected = false;
        self.allow_for_rows(Fate::Gone);
        self.objects.iter_mut().for_each(|object| object.fate = Fate::Gone);
    }

    /// Indexes and constraints may leave with a wrong definition. Triggers and children never do.
    fn allow_replacing(&mut self, fate: Fate) {
        self.allow_for_rows(fate);
        for object in &mut self.objects {
            let is_part = matches!(object.kind, Object::Index | Object::Unique | Object::Check);
            if is_part && self.troubles.wrong_definition {
                object.fate = object.fate.max(fate);
            }
        }
    }

    fn allow_for_rows(&mut self, fate: Fate) {
        self.rows.iter_mut().for_each(|row| row.fate = row.fate.max(fate));
    }
}

/// What follows.
impl Table {
    /// Whether the destination may refuse a change. Without `-repair`, the drainer then stops.
    pub(super) fn may_refuse_changes(&self) -> bool {
        self.troubles.wrong_definition || self.breaks_a_constraint()
    }

    pub(super) fn may_refuse_a_copy(&self) -> bool {
        self.breaks_a_constraint()
            || self.has(Object::AdminTrigger)
            || self.has(Object::HiddenChild)
    }

    /// Whether it may differ while the drainer is idle, before a comparison.
    pub(super) fn may_differ(&self) -> bool {
        self.troubles.wrong_rows
            || self.may_refuse_changes()
            || (self.troubles.doubt && self.may_refuse_a_copy())
    }

    /// Whether it may be left to the operator after a comparison.
    pub(super) fn may_be_named(&self, repairs: bool) -> bool {
        let may_need_a_copy = self.is_keyless
            || self.troubles.many_wrong_rows
            || self.troubles.doubt
            || self.may_refuse_changes();
        let may_fail = self.troubles.is_given_up || (may_need_a_copy && self.may_refuse_a_copy());
        self.may_differ() && (!repairs || may_fail)
    }

    fn breaks_a_constraint(&self) -> bool {
        self.has_bad_values && (self.has(Object::Unique) || self.has(Object::Check))
    }

    fn has(&self, kind: Object) -> bool {
        self.objects.iter().any(|object| object.kind == kind)
    }
}
