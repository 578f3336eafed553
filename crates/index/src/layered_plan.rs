//! Asks the summaries first, and the index files only where a summary is not enough.

use std::sync::Arc;

use binlog_proto::store as wire;
use binlog_storage::Store;
use binlog_types::{CommitTs, Range};

use crate::directory::{FileId, IndexDirectory};
use crate::error::Error;
use crate::plan::{Plan, Step};
use crate::ranking::Ranking;
use crate::selection::Selection;

/// The plan of one scan.
#[derive(Debug)]
pub(crate) struct LayeredPlan {
    /// `None`: the range has no summary.
    overview: Option<Plan>,
    details: Plan,
    /// Up to here, the overview has left the decision to the details.
    detailed_through: CommitTs,
    rehearsal: Option<Rehearsal>,
}

/// A scan that counts must rank all blocks before its first step. So it first walks through the
/// overview, to learn which files it will open.
#[derive(Debug)]
struct Rehearsal {
    remaining: Range,
    detailed_parts: Vec<Range>,
}

impl LayeredPlan {
    pub(crate) fn new(
        store: &Store,
        directory: &IndexDirectory,
        deletes_damaged: bool,
        selection: &Arc<Selection>,
        range: Range,
    ) -> Self {
        let plan = |files| {
            Plan::new(
                store.clone(),
                directory.clone(),
                deletes_damaged,
                Arc::clone(selection),
                range,
                files,
            )
        };
        let files = or_none(directory.files(range)).into_iter().map(FileId::file).collect();
        let overview = or_none(directory.overview(range));
        let has_summary = overview.iter().any(|file| file.is_summary);
        let rehearsal = Rehearsal { remaining: range, detailed_parts: Vec::new() };
        LayeredPlan {
            overview: has_summary.then(|| plan(overview)),
            details: plan(files),
            detailed_through: if has_summary { range.after } else { range.through },
            rehearsal: selection.counting.is_some().then_some(rehearsal),
        }
    }

    /// Does a little more of the ranking. Returns whether [`LayeredPlan::next_step`] may be called.
    pub(crate) fn prepare(&mut self) -> bool {
        if let (Some(overview), Some(rehearsal)) = (&mut self.overview, &mut self.rehearsal) {
            if !overview.prepare() || !rehearsal.walk_a_file(overview) {
                return false;
            }
            overview.rewind();
            self.details.rank_only(&rehearsal.detailed_parts);
            self.rehearsal = None;
        }
        self.details.prepare()
    }

    pub(crate) fn ranking(&mut self) -> &mut Ranking {
        self.details.ranking()
    }

    /// See [`Plan::next_step`].
    pub(crate) fn next_step(&mut self, remaining: Range) -> Step {
        if let Some(overview) = &mut self.overview
            && remaining.after >= self.detailed_through
        {
            let step = overview.next_step(remaining);
            if !step.must_read {
                return step;
            }
            self.detailed_through = step.through;
        }
        self.details.next_step(Range { through: self.detailed_through, ..remaining })
    }

    /// Returns the changes that were counted since the last call.
    pub(crate) fn take_counts(&mut self) -> Vec<wire::IntervalCounts> {
        let mut counts = self.details.take_counts();
        counts.extend(self.overview.iter_mut().flat_map(Plan::take_counts));
        counts
    }
}

impl Rehearsal {
    /// Returns whether it has reached the end.
    fn walk_a_file(&mut self, overview: &mut Plan) -> bool {
        while !self.remaining.is_empty() {
            let step = overview.next_step(self.remaining);
            if step.must_read {
                self.detailed_parts.push(Range { through: step.through, ..self.remaining });
            }
            self.remaining.after = step.through;
            if step.ends_file {
                break;
            }
        }
        // The real walk counts them again.
        overview.take_counts();
        Range::join(&mut self.detailed_parts);
        self.remaining.is_empty()
    }
}

fn or_none<T>(files: Result<Vec<T>, Error>) -> Vec<T> {
    files.unwrap_or_else(|error| {
        tracing::warn!(%error, "reading without the index");
        Vec::new()
    })
}
