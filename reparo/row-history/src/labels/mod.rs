//! Assigns a role to each change of a history, and sorts the changes by row.
//!
//! `parts` selects the changes that match `-table` and `-where`, following declared foreign keys
//! and those inferred by `likely_keys`. `conversion` converts the images to the current columns.
//! `sorting` stores each `change` under its key, and `halves` records which changes may form one
//! update. `key_changes` records the referential actions, and `derived` finds the columns that
//! migrations have filled.

pub(crate) mod change;
mod conversion;
pub(crate) mod derived;
pub(crate) mod halves;
pub(crate) mod key_changes;
mod likely_keys;
pub(crate) mod parts;
mod sorting;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{ChangeKind, Column};
use binlog_error::Error;
use binlog_row_changes::row_keys::Identity;
use binlog_types::{CommitTs, RecordId};

use self::change::{Change, Role, SortedChanges};
use self::conversion::{Conversion, Replacement, Route};
use self::derived::DerivedColumn;
use self::halves::Halves;
use self::key_changes::ActiveReference;
use self::parts::Choice;
use self::sorting::{Place, Sorting, why_untraceable};
use crate::history::lineage::{Effect, Lineage};
use crate::history::old_rows::CopiedRow;
use crate::history::spool::{Author, SpooledChange, images};
use crate::history::{History, KnownRun, Layout};
use crate::inputs::{Inputs, PlanSet};
use crate::target::OldRow;

/// Table-level findings to report to the user.
#[derive(Debug, Default)]
pub struct Remarks {
    /// What a partial rescue excludes, and how kept DDLs affect the rows.
    pub notes: BTreeSet<String>,
    /// Reasons why rows may be incorrect even though they reach their targets. Unrelated to the
    /// drainer's suspect flags.
    pub doubts: BTreeSet<String>,
    /// The tables whose old rows are missing from the binlogs. Only the undo of their DDL can
    /// decide what happens to these rows.
    pub unjudged: BTreeSet<QualifiedName>,
    /// For each of these tables, the transactions in which that undo wrote to it.
    pub returns: BTreeMap<QualifiedName, BTreeSet<CommitTs>>,
    /// The tables in which a kept DDL may hide an orphaned row from the foreign key check.
    pub unchecked: BTreeSet<QualifiedName>,
    /// `-table` and `-where` select no change of one of this command's plans.
    pub has_empty_part: bool,
}

/// The result of this step.
#[derive(Debug)]
pub(crate) struct LabelledChanges {
    pub(crate) inputs: Arc<Inputs>,
    pub(crate) lineages: Vec<Lineage>,
    /// For each lineage, the columns in which an old value may not fit.
    pub(crate) altered: Vec<BTreeSet<usize>>,
    pub(crate) changes: SortedChanges,
    pub(crate) halves: Halves,
    pub(crate) references: Vec<ActiveReference>,
    /// One entry per lineage.
    pub(crate) derived: Vec<Vec<DerivedColumn>>,
    /// The kept transactions that shifted keys, as pairs of lineage and position.
    pub(crate) shifts: HashSet<(usize, u64)>,
    /// Why changes are untraceable.
    pub(crate) reasons: Vec<String>,
}

/// Converts the rows of one side table into changes.
struct LossReader {
    lineage: usize,
    /// The version that the DDL produced.
    version: usize,
    before: Conversion,
    /// `None` if the DDL removed whole rows.
    after: Option<Conversion>,
}

struct Labeller<'a> {
    sorting: Sorting<'a>,
    layouts: &'a [Layout],
    runs: &'a [KnownRun],
    /// One entry per layout.
    conversions: Vec<Conversion>,
    /// By plan.
    choices: BTreeMap<usize, Choice>,
    /// The most recent transaction, and the plans that contain it.
    members: (RecordId, PlanSet),
    /// The layouts with mistakes of this command's plans, and the position of the first mistaken
    /// delete in each.
    own_layouts: BTreeMap<usize, Option<u64>>,
    /// The replaced columns in which mistakes of this command's plans removed a value, each with
    /// its lineage.
    harmed_replacements: BTreeSet<(usize, Replacement)>,
    references: Vec<ActiveReference>,
    shifts: HashSet<(usize, u64)>,
    /// The lineages that have received rows since a FLASHBACK recovered their predecessors.
    refilled: BTreeSet<usize>,
}

pub(crate) fn label(mut history: History) -> Result<(LabelledChanges, Remarks), Error> {
    let inputs = Arc::clone(&history.inputs);
    let mut remarks = Remarks::default();
    remarks.doubts.extend(history.uncertain_writes.values().map(|doubt| {
        format!(
            "the changes are not known exactly for {doubt}. Check the rows that were written \
             during the DDL"
        )
    }));
    let choices = choose_parts(&mut history, &mut remarks)?;
    let (readers, unjudged) = loss_readers(&history);
    let conversions = history.layouts.iter().map(|one| conversion_of(&history, one)).collect();

    history.backfills.begin(u64::MAX);
    history.shifts.begin(u64::MAX);
    let shifts =
        history.shifts.found.iter().map(|(at, position)| (history.layouts[*at].lineage, *position));
    let shifts = shifts.collect();
    let History {
        lineages, layouts, runs, mut spool, mut old_rows, last_ddl_undo, backfills, ..
    } = history;
    let lineages = lineages.all;
    let identity = |one: &Lineage| Identity::new(&one.present().table.table, inputs.compares_bytes);
    let mut labeller = Labeller {
        sorting: Sorting {
            inputs: &inputs,
            lineages: &lineages,
            identities: lineages.iter().map(identity).collect(),
            changes: SortedChanges::new(&inputs.memory),
            halves: Halves::new(inputs.is_captured),
            reasons: Vec::new(),
        },
        layouts: &layouts,
        runs: &runs,
        conversions,
        choices,
        members: Default::default(),
        own_layouts: BTreeMap::new(),
        harmed_replacements: BTreeSet::new(),
        references: ActiveReference::all(&inputs, &lineages),
        shifts,
        refilled: BTreeSet::new(),
    };
    // Add the old rows first, so that each precedes all other changes at the position of its DDL.
    old_rows.for_each(|row| match readers.get(&row.place.copy) {
        Some(reader) => labeller.add_loss(reader, &row),
        None => Ok(()),
    })?;
    spool.for_each(|change| {
        let lineage = layouts[change.layout].lineage;
        if change.origin.author == Author::DdlUndo && unjudged.contains(&lineage) {
            let name = QualifiedName::of(&lineages[lineage].present().table);
            remarks.returns.entry(name).or_default().insert(change.origin.record.commit_ts);
        }
        labeller.add(&change)
    })?;
    labeller.add_remarks(&unjudged, last_ddl_undo, &mut remarks);

    let mut altered = vec![BTreeSet::new(); lineages.len()];
    let of_layouts = layouts.iter().map(|one| one.lineage).zip(&labeller.conversions);
    for (lineage, conversion) in
        of_layouts.chain(readers.values().map(|one| (one.lineage, &one.before)))
    {
        altered[lineage].extend(&conversion.altered);
    }
    let Labeller { sorting, own_layouts, harmed_replacements, mut references, shifts, .. } =
        labeller;
    let Sorting { changes, mut halves, reasons, .. } = sorting;
    halves.finish();
    references.iter_mut().for_each(|reference| reference.end_transaction(&inputs));
    let own_layouts = own_layouts.into_keys().collect();
    let derived =
        derived::find(&lineages, &layouts, &own_layouts, &backfills, &harmed_replacements);
    let labelled = LabelledChanges {
        inputs,
        lineages,
        altered,
        changes,
        halves,
        references,
        derived,
        shifts,
        reasons,
    };
    Ok((labelled, remarks))
}

fn choose_parts(
    history: &mut History,
    remarks: &mut Remarks,
) -> Result<BTreeMap<usize, Choice>, Error> {
    let inputs = Arc::clone(&history.inputs);
    let mut choices = BTreeMap::new();
    for (at, plan) in inputs.plans.iter().enumerate() {
        let Some(part) = plan.part.as_ref().filter(|_| !plan.transactions.is_empty()) else {
            continue;
        };
        let mut choice = parts::choose(history, plan, part)?;
        if inputs.own.contains(&at) {
            remarks.has_empty_part |= choice.changes.is_clear();
            remarks.notes.extend(choice.notes.drain(..));
        }
        choices.insert(at, choice);
    }
    Ok(choices)
}

/// Rows skip the mistaken DDLs. The rows of a dropped table also skip the DDLs that build its
/// successor, such as replayed migrations, until the rescue begins.
fn route(history: &History, lineage: usize, start: usize) -> Route<'_> {
    let lineage = &history.lineages.all[lineage];
    let mut away_until = 0;
    let skipped = lineage.versions.iter().enumerate().map(|(at, version)| {
        let step = &version.step;
        if at > start && step.is_mistake && step.is_drop {
            away_until = away_until.max(step.copy.map_or(0, |copy| history.start_of_undo(copy)));
        }
        step.is_mistake || step.position < away_until
    });
    Route { lineage, start, skipped: skipped.collect() }
}

fn conversion_of(history: &History, layout: &Layout) -> Conversion {
    let table = &layout.table.table;
    let find = |column: &Column| {
        table.columns.iter().find(|one| one.id == column.id).or_else(|| table.column(&column.name))
    };
    Conversion::new(&route(history, layout.lineage, layout.version), find)
}

/// Returns the readers, keyed by copy, and the lineages that get no readers because one of their
/// copies is incomplete or unusable.
fn loss_readers(history: &History) -> (BTreeMap<usize, LossReader>, BTreeSet<usize>) {
    let mut readers = BTreeMap::new();
    let mut unjudged = BTreeSet::new();
    for (at, lineage) in history.lineages.all.iter().enumerate() {
        for (version, made) in lineage.versions.iter().enumerate() {
            let Some(copy) = made.step.copy else { continue };
            let reader = LossReader::new(history, at, version, copy);
            let is_usable = reader.as_ref().is_none_or(|one| one.is_usable(history, copy));
            if !is_usable || !history.old_rows.has_all_of(copy) {
                unjudged.insert(at);
            }
            readers.extend(reader.map(|reader| (copy, reader)));
        }
    }
    readers.retain(|_, reader| !unjudged.contains(&reader.lineage));
    (readers, unjudged)
}

impl LossReader {
    fn new(history: &History, lineage: usize, version: usize, copy: usize) -> Option<Self> {
        let side = &history.old_rows.fillings.get(&copy)?.table.table;
        let find = |column: &Column| side.column(&column.name);
        let mut route = route(history, lineage, version - 1);
        let before = Conversion::new(&route, find);
        let keeps_rows =
            !route.lineage.versions[version].step.damage.as_ref()?.columns().is_empty();
        route.skipped[version] = false;
        let after = keeps_rows.then(|| Conversion::new(&route, find));
        Some(LossReader { lineage, version, before, after })
    }

    fn place(&self) -> Place<'_> {
        Place {
            version: self.version - 1,
            conversion: &self.before,
            is_left_out: false,
            before: None,
        }
    }

    fn is_usable(&self, history: &History, copy: usize) -> bool {
        let lineage = &history.lineages.all[self.lineage];
        // The binlogs do not show whether a commit during the DDL went into a removed partition.
        let may_be_copied = |layout: &Layout| {
            matches!(lineage.versions[self.version].step.effect, Effect::RemovesPartitions(_))
                && (layout.lineage, layout.version) == (self.lineage, self.version)
                && layout.first_commit_ts <= history.inputs.copies[copy].moment
        };
        !self.before.lacks_room
            && self.after.as_ref().is_none_or(|after| !after.has_other_key)
            && why_untraceable(lineage, self.place()).is_none()
            && !history.layouts.iter().any(may_be_copied)
    }
}

impl Labeller<'_> {
    fn add_loss(&mut self, reader: &LossReader, row: &CopiedRow) -> Result<(), Error> {
        let step = &self.sorting.lineages[reader.lineage].versions[reader.version].step;
        let place = OldRow { is_whole: reader.after.is_none(), ..row.place };
        let change = Change {
            lineage: reader.lineage,
            position: step.position,
            record: RecordId { commit_ts: step.commit_ts, ..RecordId::default() },
            // After a revert, the DDL follows as a kept one.
            role: Role::Loss,
            plans: step.plans.clone(),
            link: 0,
            is_copied: true,
            waiting: (row.is_waiting && step.is_mistake).then_some(place),
            before: Some(
                reader.before.apply(&row.values, reader.after.is_some() && !step.is_mistake),
            ),
            after: reader.after.as_ref().map(|after| after.apply(&row.values, true)),
        };
        self.sorting.add(change, Place { before: Some(&row.values), ..reader.place() })
    }

    fn add(&mut self, spooled: &SpooledChange) -> Result<(), Error> {
        let SpooledChange { origin, kind, .. } = spooled;
        let inputs = self.sorting.inputs;
        if self.members.0 != origin.record {
            self.members = (origin.record, inputs.plans_with(origin.record));
        }
        let layout = &self.layouts[spooled.layout];
        let (role, plans) = self.role_of(spooled, layout);
        let conversion = &self.conversions[spooled.layout];
        let [before, after] = images(kind);
        if role == Role::Mistake && inputs.has_own(&plans) {
            let first_delete = self.own_layouts.entry(spooled.layout).or_default();
            if matches!(kind, ChangeKind::Delete(_)) {
                first_delete.get_or_insert(origin.position);
            }
            let is_harmed = |one: &&Replacement| {
                let [old, new] = [before, after].map(|row| row?.get(one.offset));
                old.is_some() && old != new
            };
            let harmed = conversion.replacements.iter().filter(is_harmed);
            self.harmed_replacements.extend(harmed.map(|one| (layout.lineage, one.clone())));
        }
        let is_left_out = role == Role::Kept && inputs.any_counts(&self.members.1);
        let change = Change {
            lineage: layout.lineage,
            position: origin.position,
            record: origin.record,
            role,
            plans,
            before: before.map(|before| match (role, after) {
                (Role::Mistake, Some(after)) => conversion.apply_to_overwritten(before, after),
                _ => conversion.apply(before, role != Role::Mistake),
            }),
            after: after.map(|after| conversion.apply(after, true)),
            ..Change::default()
        };
        let lineages = self.sorting.lineages;
        let is_shift = self.shifts.contains(&(layout.lineage, origin.position));
        self.references.iter_mut().for_each(|one| one.add(&change, is_shift, lineages, inputs));
        let recovered = lineages[layout.lineage].recovered;
        if before.is_none() && recovered.is_some_and(|(_, position)| position < origin.position) {
            self.refilled.insert(layout.lineage);
        }
        self.sorting.add(change, Place { version: layout.version, conversion, is_left_out, before })
    }

    fn role_of(&self, change: &SpooledChange, layout: &Layout) -> (Role, PlanSet) {
        let inputs = self.sorting.inputs;
        let mut plans = self.members.1.clone();
        plans.retain(|plan| {
            self.choices.get(plan).is_none_or(|one| one.changes.contains(change.number))
        });
        let earlier = &self.sorting.lineages[layout.lineage].versions[..=layout.version];
        let drop_before_load = |plan: &usize| {
            let drop =
                earlier.iter().rfind(|one| one.step.is_drop && one.step.plans.contains(plan));
            drop.filter(|_| matches!(change.kind, ChangeKind::Insert(_)))
        };
        let is_load = |plan: &usize| drop_before_load(plan).is_some();
        // Loaded rows are better than none, so they are kept until the old rows can be restored.
        plans.retain(|plan| drop_before_load(plan).is_none_or(|drop| drop.step.copy.is_some()));
        let role = match change.origin.author {
            _ if inputs.any_counts(&plans) && plans.iter().all(is_load) => Role::Load,
            _ if inputs.any_counts(&plans) => Role::Mistake,
            Author::Application => Role::Kept,
            Author::Undo => Role::Repair,
            Author::DdlUndo => Role::Return,
            Author::Run(run) if self.runs[run].is_explained => Role::Rescue,
            Author::Run(run) => return (Role::SettledRescue, self.runs[run].shared.clone()),
        };
        (role, plans)
    }

    fn add_remarks(&self, unjudged: &BTreeSet<usize>, last_ddl_undo: u64, remarks: &mut Remarks) {
        let lineages = self.sorting.lineages;
        let own = unjudged.iter().map(|at| &lineages[*at]).filter(|one| one.has_own_labels());
        remarks.unjudged.extend(own.map(|one| QualifiedName::of(&one.present().table)));
        let unchecked = lineages.iter().filter(|one| one.may_hide_orphans());
        remarks.unchecked.extend(unchecked.map(|one| QualifiedName::of(&one.present().table)));
        for successor in self.refilled.iter().map(|at| &lineages[*at]) {
            let recovered = successor.recovered.map(|(at, _)| &lineages[at]);
            remarks.doubts.extend(recovered.filter(|one| one.has_own_labels()).map(|recovered| {
                let [old, new] =
                    [recovered, successor].map(|one| QualifiedName::of(&one.present().table));
                format!(
                    "FLASHBACK has brought the damaged rows back as {old}, and only that table is \
                     repaired. If you have copied rows from it into {new}, copy them again"
                )
            }));
        }
        for (at, first_delete) in &self.own_layouts {
            let Layout { table, lineage, version, .. } = &self.layouts[*at];
            let notes = self.conversions[*at].notes.iter();
            remarks.notes.extend(notes.map(|note| format!("NOTE: {note}")));
            let old = QualifiedName::of(table);
            let name = QualifiedName::of(&lineages[*lineage].present().table);
            if old != name {
                remarks.notes.insert(format!("NOTE: {old} is now called {name}"));
            }
            remarks.notes.extend(lineages[*lineage].originals.iter().map(|original| {
                format!("NOTE: {name} counts as a copy of {original}, so only the copy changes")
            }));
            if !unjudged.contains(lineage) || first_delete.is_none_or(|at| at > last_ddl_undo) {
                continue;
            }
            let steps = lineages[*lineage].versions[..=*version].iter().map(|one| &one.step);
            let damages = steps.filter(|step| step.is_mistake).flat_map(|step| &step.damage);
            for column in damages.flat_map(|damage| damage.columns()) {
                remarks.doubts.insert(format!(
                    "rows that return to {name} may be missing their old values of {}, because the \
                     binlogs do not include the side table of that DDL",
                    column.name
                ));
            }
        }
    }
}
