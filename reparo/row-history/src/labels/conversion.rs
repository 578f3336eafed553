//! Converts an old row image to the current columns of its table, so that a rescue can compare
//! images from before and after a DDL. It skips the DDLs that are mistakes, and applies all others
//! (the *kept* DDLs).

use std::collections::BTreeSet;

use binlog_anomaly::narrows;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Column, Row, Table, Value};
use binlog_net_changes::equal_values::{Equality, key_index};
use binlog_row_changes::type_change::TypeChange;

use crate::history::lineage::{ColumnNumber, Lineage, Version};

/// Where the value of a current column comes from.
#[derive(Debug)]
enum Source {
    Image(usize),
    /// The value that ADD COLUMN assigned to all rows, or `None` if it is unknown.
    Added(Option<Value>),
    Missing,
}

#[derive(Debug, Default)]
pub(super) struct Conversion {
    sources: Vec<Source>,
    type_changes: Vec<TypeChange>,
    is_identity: bool,
    /// The current columns in which a converted value may not fit.
    pub(super) altered: BTreeSet<usize>,
    /// A mistake dropped or narrowed a column, and its definition has not been restored.
    pub(super) lacks_room: bool,
    /// Two previously distinct rows may now be equal, or the image is missing part of the key.
    pub(super) has_other_key: bool,
    /// Descriptions of how the kept DDLs affect the values.
    pub(super) notes: BTreeSet<String>,
    pub(super) replacements: Vec<Replacement>,
}

/// A dropped column, and an added column that may have been filled from it before the drop.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Replacement {
    /// The offset of the dropped column in the images.
    pub(super) offset: usize,
    pub(super) dropped: String,
    pub(super) added: String,
    pub(super) added_number: ColumnNumber,
    /// The position of the DROP COLUMN.
    pub(super) position: u64,
}

/// The sequence of table versions through which images are converted.
pub(super) struct Route<'a> {
    pub(super) lineage: &'a Lineage,
    pub(super) start: usize,
    /// For each version, whether the conversion skips the DDL that produced it.
    pub(super) skipped: Vec<bool>,
}

/// The state of one value during conversion.
struct Passage<'a> {
    source: Source,
    /// The column whose type the value has.
    column: &'a Column,
    changes: Vec<TypeChange>,
    /// The value skipped a DDL, and the table does not yet have a column that can hold it.
    awaits_column: bool,
    may_round: bool,
}

impl<'a> Passage<'a> {
    fn new(source: Source, column: &'a Column) -> Self {
        Passage { source, column, changes: Vec::new(), awaits_column: false, may_round: false }
    }

    fn cast(&mut self, offset: usize, new: &'a Column, version: &Version) {
        if self.column.ty != new.ty {
            self.may_round |= narrows(&self.column.ty, &new.ty);
            self.changes.push(TypeChange::new(offset, self.column, new, version.step.zone.clone()));
        }
        self.column = new;
    }
}

impl Conversion {
    /// `find` maps a column of the route's first version to the corresponding column of the images.
    pub(super) fn new<'a>(route: &Route<'a>, find: impl Fn(&Column) -> Option<&'a Column>) -> Self {
        let first = &route.lineage.versions[route.start];
        let present = route.lineage.present();
        let mut conversion = Conversion::default();
        conversion.sources.resize_with(present.numbers.len(), || Source::Missing);
        let numbers = BTreeSet::from_iter(first.numbers.iter().chain(&present.numbers).flatten());
        for &number in numbers {
            let passage = first.column(number).map(|column| match find(column) {
                Some(found) => Passage::new(Source::Image(found.offset), found),
                None => Passage::new(Source::Missing, column),
            });
            conversion.add_column(route, number, passage);
        }
        let stays =
            |(at, source): (usize, &Source)| matches!(source, Source::Image(old) if *old == at);
        conversion.is_identity =
            conversion.type_changes.is_empty() && conversion.sources.iter().enumerate().all(stays);
        conversion.replacements = route.replacements(&find);
        conversion.has_other_key = !conversion.keeps_key(first, present);
        conversion
    }

    fn add_column<'a>(
        &mut self,
        route: &Route<'a>,
        number: ColumnNumber,
        first: Option<Passage<'a>>,
    ) {
        let present = route.lineage.present();
        let last = present.column(number);
        let stored = first.as_ref().filter(|one| matches!(one.source, Source::Image(_)));
        let stored = stored.map(|one| one.column).filter(|column| column.is_writable());
        let mut passage = route.follow(number, first, last.map_or(0, |column| column.offset));
        let mut note = |column: &Column, text: &str| {
            let table = QualifiedName::of(&present.table);
            self.notes.insert(format!("{table}: column {} {text}", column.name));
        };
        let is_added = passage.as_ref().is_some_and(|one| matches!(one.source, Source::Added(_)));
        if let Some(old) = stored.filter(|_| last.is_none() || is_added) {
            note(old, "was dropped. If that was a mistake, too, its rescue brings the values back");
        } else if let Some(new) = last.filter(|new| is_added && new.is_writable()) {
            note(new, "was added later; rows that are inserted again get its default");
        }
        self.lacks_room |=
            stored.is_some() && passage.as_ref().is_some_and(|one| one.awaits_column);
        let Some((new, mut passage)) = last.zip(passage.take()) else { return };
        passage.cast(new.offset, new, present);
        if passage.may_round && stored.is_some() {
            note(new, "changed its type later, which may round the values that come back");
        }
        if is_added || !passage.changes.is_empty() {
            self.altered.insert(new.offset);
        }
        self.type_changes.append(&mut passage.changes);
        self.sources[new.offset] = passage.source;
    }

    fn keeps_key(&self, first: &Version, present: &Version) -> bool {
        let old: &Table = &first.table.table;
        let new: &Table = &present.table.table;
        match (key_index(old), key_index(new)) {
            (None, None) => new.columns.iter().zip(&self.sources).all(|(column, source)| {
                !column.is_writable() || matches!(source, Source::Image(_) | Source::Added(Some(_)))
            }),
            (Some(old_key), Some(new_key)) if old_key.columns.len() == new_key.columns.len() => {
                new_key.columns.iter().all(|part| {
                    let column = &new.columns[part.offset];
                    let equality = Equality::of_index(column, part.prefix);
                    matches!(self.sources[part.offset], Source::Image(_))
                        && old_key.columns.iter().any(|earlier| {
                            let was = &old.columns[earlier.offset];
                            first.numbers[earlier.offset] == present.numbers[part.offset]
                                && Equality::of_index(was, earlier.prefix) == equality
                                && equality.survives(&was.ty, &column.ty)
                        })
                })
            }
            _ => false,
        }
    }

    /// Converts an image. An ALTER may truncate the values of a row that was in the table at the
    /// time (`was_there`). The values of other rows remain oversized.
    pub(super) fn apply(&self, image: &Row, was_there: bool) -> Row {
        if self.is_identity && image.len() == self.sources.len() {
            return image.clone();
        }
        let value = |source: &Source| match source {
            Source::Image(at) => image.get(*at).cloned().flatten(),
            Source::Added(value) => value.clone(),
            Source::Missing => None,
        };
        let mut row: Row = self.sources.iter().map(value).collect();
        self.type_changes.iter().for_each(|change| change.apply(&mut row, was_there));
        row
    }

    /// Converts the before image of a mistaken update. Later ALTERs never saw the overwritten
    /// values, so these are not truncated.
    pub(super) fn apply_to_overwritten(&self, before: &Row, after: &Row) -> Row {
        let mut row = self.apply(before, false);
        if !self.type_changes.is_empty() {
            for ((value, cut), source) in
                row.iter_mut().zip(self.apply(before, true)).zip(&self.sources)
            {
                if !matches!(source, Source::Image(at) if before.get(*at) != after.get(*at)) {
                    *value = cut;
                }
            }
        }
        row
    }
}

impl<'a> Route<'a> {
    /// Finds possible column replacements, in which a migration adds the new column, backfills it
    /// in the existing rows, and drops the old one.
    fn replacements(&self, find: impl Fn(&Column) -> Option<&'a Column>) -> Vec<Replacement> {
        let versions = &self.lineage.versions;
        let first = &versions[self.start];
        let mut replacements = Vec::new();
        for at in (self.start + 1..versions.len()).filter(|at| !self.skipped[*at]) {
            let numbers = versions[at - 1].numbers.iter().flatten().copied();
            let dropped = numbers.clone().filter(|number| versions[at].column(*number).is_none());
            let added = numbers.filter(|number| first.column(*number).is_none());
            let added = added.filter_map(|number| Some((number, versions[at].column(number)?)));
            for old in dropped.filter_map(|number| find(first.column(number)?)) {
                let successors =
                    added.clone().filter(|(_, new)| old.is_writable() && new.is_writable());
                replacements.extend(successors.map(|(added_number, new)| Replacement {
                    offset: old.offset,
                    dropped: old.name.clone(),
                    added: new.name.clone(),
                    added_number,
                    position: versions[at].step.position,
                }));
            }
        }
        replacements
    }

    /// Traces the value of a column through all later versions. Returns `None` if no value remains.
    fn follow(
        &self,
        number: ColumnNumber,
        mut passage: Option<Passage<'a>>,
        offset: usize,
    ) -> Option<Passage<'a>> {
        let versions = &self.lineage.versions;
        for (at, version) in versions.iter().enumerate().skip(self.start + 1) {
            let new = version.column(number);
            let Some(value) = &mut passage else {
                let is_new_table = versions[at - 1].table.table.id != version.table.table.id;
                passage =
                    new.map(|new| Passage::new(Source::Added(first_value(new, is_new_table)), new));
                continue;
            };
            let has_room = new.is_some_and(|new| !narrows(&value.column.ty, &new.ty));
            let is_dropped_here = new.is_none() && versions[at - 1].column(number).is_some();
            value.awaits_column =
                !has_room && (self.skipped[at] || value.awaits_column && !is_dropped_here);
            match new {
                _ if value.awaits_column => {}
                Some(new) => value.cast(offset, new, version),
                None => passage = None,
            }
        }
        passage
    }
}

/// The initial value of a newly added column in an existing row.
fn first_value(column: &Column, is_new_table: bool) -> Option<Value> {
    if !column.is_writable() || is_new_table && column.default_is_expr {
        return None;
    }
    let origin_default = if is_new_table { &column.default } else { &column.origin_default };
    Column { origin_default: origin_default.clone(), ..column.clone() }.origin_value().ok()?
}
