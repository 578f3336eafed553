//! Splits the ordered steps of an undo (its *schedule*) into parts that fit in memory, and each
//! part into statements, for the database writer and for the script. With `-batch`, each part is a
//! transaction. A *unit* is a set of rows that are restored together or not at all.

use std::ops::Range;

use binlog_error::Error;
use binlog_sql_client::DbKind;

use super::rows::{change_size, split_copies};
use super::rules::PlanVersion;
use super::schedule::{Label, Schedule, Stage, Step, StepKind};
use crate::sql::guarded_group::{GuardedGroup, GuardedGroups};
use crate::sql::write_zone::WriteZone;

/// A part ends when its rows take this much memory, even if it has fewer than `-batch` allows.
const MAX_PART_BYTES: usize = 8 << 20;
/// The two rows of a key update stay in one part, regardless of the limits.
const MAX_INSEPARABLE_ROWS: u64 = 2;

/// How to split a schedule.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SplitOptions {
    /// `None`: the statements are for a script.
    pub(crate) server: Option<DbKind>,
    /// The number of completed steps to skip.
    pub(crate) done: u64,
    pub(crate) max_rows: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// Each row is a unit.
    SingleRows,
    WholeUnits,
    /// A slice of a unit that is too large for one part.
    Piece(Piece),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) unit: u64,
    /// The position of the unit's first step.
    pub(crate) unit_start: u64,
    pub(crate) is_last: bool,
}

/// A run of consecutive steps from one stage.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) content: Content,
    /// Their positions in the schedule.
    pub(crate) steps: Range<u64>,
    pub(crate) groups: Vec<GuardedGroup>,
    /// Indexed by [`GuardedGroup::positions`].
    pub(crate) labels: Vec<Label>,
}

impl Part {
    /// The label of a change in one of the groups, or in a subset of one.
    pub(crate) fn label(&self, group: &GuardedGroup, index: usize) -> &Label {
        &self.labels[group.positions()[index]]
    }

    /// The indexes of the changes in `group` whose labels `is_chosen` accepts.
    pub(crate) fn choose(
        &self,
        group: &GuardedGroup,
        is_chosen: impl Fn(&Label) -> bool,
    ) -> Vec<usize> {
        (0..group.changes().len()).filter(|index| is_chosen(self.label(group, *index))).collect()
    }

    /// Whether an earlier part has steps of the same unit.
    pub(crate) fn continues_unit(&self) -> bool {
        matches!(self.content, Content::Piece(piece) if piece.unit_start < self.steps.start)
    }
}

pub(crate) fn for_each_part(
    schedule: &mut Schedule,
    cut: SplitOptions,
    mut each: impl FnMut(Part) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut cutter = PartSplitter {
        send: &mut each,
        cut,
        planner: schedule.planner,
        chosen_zone: schedule.chosen_zone,
        position: cut.done,
        whole_units: Steps::default(),
        unit: None,
        unit_steps: Steps::default(),
    };
    schedule.for_each(|step| cutter.add(step))?;
    cutter.end_unit()?;
    cutter.send_whole_units()
}

#[derive(Default)]
struct Steps {
    list: Vec<Step>,
    rows: u64,
    bytes: usize,
}

impl Steps {
    fn append(&mut self, later: &mut Steps) {
        self.list.append(&mut later.list);
        self.rows += std::mem::take(&mut later.rows);
        self.bytes += std::mem::take(&mut later.bytes);
    }
}

#[derive(Clone, Copy)]
struct OpenUnit {
    first: Label,
    /// Some of its steps have already been sent or completed.
    is_in_pieces: bool,
}

struct PartSplitter<'a> {
    send: &'a mut dyn FnMut(Part) -> Result<(), Error>,
    cut: SplitOptions,
    planner: PlanVersion,
    chosen_zone: Option<WriteZone>,
    /// Where the next part begins.
    position: u64,
    whole_units: Steps,
    unit: Option<OpenUnit>,
    unit_steps: Steps,
}

impl PartSplitter<'_> {
    fn add(&mut self, mut step: Step) -> Result<(), Error> {
        let mut label = step.label;
        if self.unit.is_none_or(|unit| unit.first.unit != label.unit) {
            self.end_unit()?;
            if self.unit.is_some_and(|unit| unit.first.stage != label.stage) {
                self.send_whole_units()?;
            }
            let is_in_pieces = label.stage == Stage::Units && label.position < self.cut.done;
            self.unit = Some(OpenUnit { first: label, is_in_pieces });
        }
        // Some copies of a keyless row may be done.
        let done = self.cut.done.saturating_sub(label.position);
        if done >= step.change.copies {
            return Ok(());
        }
        step.change.copies -= done;
        label.position += done;
        split_copies(step.change, self.cut.max_rows, |change| {
            let step = Step { label, change };
            label.position += step.change.copies;
            self.add_to_unit(step)?;
            if label.stage == Stage::Units { Ok(()) } else { self.end_unit() }
        })
    }

    fn add_to_unit(&mut self, step: Step) -> Result<(), Error> {
        let is_in_pieces = self.unit.is_some_and(|unit| unit.is_in_pieces);
        let is_counted = step.label.share == StepKind::Return && !is_in_pieces;
        let rows = if is_counted { 0 } else { step.change.copies };
        // Earlier releases cannot resume inside a unit. They rejected large units instead.
        let may_split = self.planner == PlanVersion::Units
            && self.unit_steps.rows + rows > MAX_INSEPARABLE_ROWS;
        if may_split && self.is_full(&self.unit_steps, rows) {
            self.send_piece(false)?;
        }
        self.unit_steps.rows += rows;
        self.unit_steps.bytes += change_size(&step.change);
        self.unit_steps.list.push(step);
        Ok(())
    }

    fn is_full(&self, steps: &Steps, more_rows: u64) -> bool {
        steps.rows + more_rows > self.cut.max_rows || steps.bytes >= MAX_PART_BYTES
    }

    fn end_unit(&mut self) -> Result<(), Error> {
        if self.unit.is_some_and(|unit| unit.is_in_pieces) {
            return self.send_piece(true);
        }
        if self.is_full(&self.whole_units, self.unit_steps.rows) {
            self.send_whole_units()?;
        }
        self.whole_units.append(&mut self.unit_steps);
        Ok(())
    }

    fn send_piece(&mut self, is_last: bool) -> Result<(), Error> {
        self.send_whole_units()?;
        let Some(unit) = &mut self.unit else { return Ok(()) };
        unit.is_in_pieces = true;
        let piece = Piece { unit: unit.first.unit, unit_start: unit.first.position, is_last };
        let steps = std::mem::take(&mut self.unit_steps);
        self.send_part(Content::Piece(piece), steps.list)
    }

    fn send_whole_units(&mut self) -> Result<(), Error> {
        let mut steps = std::mem::take(&mut self.whole_units).list;
        if steps.first().is_some_and(|step| step.label.stage != Stage::Units) {
            return self.send_part(Content::SingleRows, steps);
        }
        // The units share their statements.
        steps.sort_by_key(|step| (step.change.phase(), step.label.row));
        self.send_part(Content::WholeUnits, steps)
    }

    fn send_part(&mut self, content: Content, steps: Vec<Step>) -> Result<(), Error> {
        if steps.is_empty() {
            return Ok(());
        }
        let start = self.position;
        let mut open = GuardedGroups::new(self.cut.server).with_chosen_zone(self.chosen_zone);
        let mut groups = Vec::new();
        let mut labels = Vec::with_capacity(steps.len());
        for step in steps {
            self.position += step.count(self.planner);
            labels.push(step.label);
            let bytes = change_size(&step.change);
            groups.extend(open.add(step.change, bytes));
        }
        groups.extend(open.finish());
        (self.send)(Part { content, steps: start..self.position, groups, labels })
    }
}
