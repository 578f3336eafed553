//! Plans a scan across the index levels: it consults the daily summaries first, then the hourly
//! ones, and opens block-level files only where the summaries are insufficient.
//!
//! Each layer *delegates* the parts that it can neither skip nor count to the next finer layer. It
//! processes its files in *windows*, so that the scan makes progress long before it has opened them
//! all.

use std::collections::VecDeque;

use binlog_proto::store as wire;
use binlog_types::{CommitTs, Range};

use crate::plan::{Pause, Plan, Search, Step};
use crate::source::{FileId, Level, overview};

/// The plan of one level, with the plans of the finer levels.
#[derive(Debug)]
pub(crate) struct LayeredPlan {
    search: Search,
    level: Level,
    plan: Plan,
    /// The parts of the log for which this layer is responsible, in order.
    parts: Vec<Range>,
    /// The files of those parts that follow the current window.
    later_files: VecDeque<FileId>,
    window_end: CommitTs,
    rehearsal: Option<Rehearsal>,
    finer: Option<Box<LayeredPlan>>,
    delegated_through: CommitTs,
}

/// A dry run over one window. The more blocks a layer ranks together, the fewer it has to read, so
/// a counting scan first walks its whole window and then delegates all parts to the next layer at
/// once.
#[derive(Debug)]
struct Rehearsal {
    remaining: VecDeque<Range>,
    delegated: Vec<Range>,
}

impl LayeredPlan {
    pub(crate) fn new(search: &Search) -> Self {
        let mut plan = LayeredPlan::layer(search, Level::Blocks, None);
        for level in [Level::Hours, Level::Days] {
            if !search.index.ranges_in(level, search.range).is_empty() {
                plan = LayeredPlan::layer(search, level, Some(Box::new(plan)));
            }
        }
        plan.set_parts(vec![search.range]);
        plan
    }

    fn layer(search: &Search, level: Level, finer: Option<Box<LayeredPlan>>) -> Self {
        LayeredPlan {
            search: search.clone(),
            level,
            plan: Plan::new(search.clone()),
            parts: Vec::new(),
            later_files: VecDeque::new(),
            window_end: CommitTs::ZERO,
            rehearsal: None,
            finer,
            delegated_through: CommitTs::ZERO,
        }
    }

    fn set_parts(&mut self, parts: Vec<Range>) {
        let files_of = |part: &Range| overview(&*self.search.index, self.level, *part);
        let mut files: Vec<FileId> = parts.iter().flat_map(files_of).collect();
        files.dedup_by(|file, earlier| file.range.after < earlier.range.through);
        self.later_files = files.into();
        self.parts = parts;
        self.window_end = CommitTs::ZERO;
    }

    /// See [`Plan::next_step`]. Take the counts after each [`Pause`].
    pub(crate) fn next_step(&mut self, remaining: Range) -> Result<Step, Pause> {
        if let Some(finer) = &mut self.finer
            && remaining.after < self.delegated_through
        {
            return finer.next_step(Range { through: self.delegated_through, ..remaining });
        }
        if remaining.after >= self.window_end {
            self.begin_window(remaining.after);
            if self.rehearsal.is_some() {
                // The dry run discards counts, so the caller must first collect those of the
                // previous window.
                return Err(Pause);
            }
        }
        self.plan.rank()?;
        self.rehearse()?;
        let through = remaining.through.min(self.window_end);
        let step = self.plan.next_step(Range { through, ..remaining })?;
        let Some(finer) = self.finer.as_mut().filter(|_| step.must_read) else { return Ok(step) };
        let part = Range { through: step.through, ..remaining };
        if self.search.selection.counting.is_none() {
            finer.set_parts(vec![part]);
        }
        self.delegated_through = part.through;
        finer.next_step(part)
    }

    fn begin_window(&mut self, after: CommitTs) {
        let passed = self.later_files.partition_point(|file| file.range.through <= after);
        self.later_files.drain(..passed);
        let count = self.later_files.len().min(self.search.index.files_per_window());
        self.plan.set_files(self.later_files.drain(..count).collect());
        self.window_end = self.later_files.front().map_or(CommitTs::MAX, |next| next.range.after);
        if self.finer.is_some() && self.search.selection.counting.is_some() {
            let inside = self.parts.iter().map(|part| Range {
                after: part.after.max(after),
                through: part.through.min(self.window_end),
            });
            let remaining = inside.filter(|part| !part.is_empty()).collect();
            self.rehearsal = Some(Rehearsal { remaining, delegated: Vec::new() });
        }
    }

    fn rehearse(&mut self) -> Result<(), Pause> {
        let (Some(rehearsal), Some(finer)) = (&mut self.rehearsal, &mut self.finer) else {
            return Ok(());
        };
        let walked = rehearsal.walk_a_file(&mut self.plan);
        // The real walk counts them again.
        self.plan.take_counts();
        walked?;
        self.plan.rewind();
        finer.plan.learn_from(&self.plan);
        finer.set_parts(std::mem::take(&mut rehearsal.delegated));
        self.rehearsal = None;
        Ok(())
    }

    /// Returns the changes that were counted since the last call.
    pub(crate) fn take_counts(&mut self) -> Vec<wire::IntervalCounts> {
        let mut counts = self.plan.take_counts();
        counts.extend(self.finer.iter_mut().flat_map(|finer| finer.take_counts()));
        counts
    }
}

impl Rehearsal {
    fn walk_a_file(&mut self, plan: &mut Plan) -> Result<(), Pause> {
        while let Some(part) = self.remaining.front_mut() {
            let step = plan.next_step(*part)?;
            if step.must_read {
                match self.delegated.last_mut() {
                    Some(last) if last.through == part.after => last.through = step.through,
                    _ => self.delegated.push(Range { through: step.through, ..*part }),
                }
            }
            part.after = step.through;
            if part.is_empty() {
                self.remaining.pop_front();
            }
            if step.ends_file {
                return Err(Pause);
            }
        }
        Ok(())
    }
}
