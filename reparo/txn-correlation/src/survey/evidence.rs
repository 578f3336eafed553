//! Weighs the evidence for one *class*: the open transactions with the same shape, size and link
//! (*tie*) to the mistake.

use std::collections::BTreeSet;
use std::ops::Range;

use binlog_anomaly::USUAL_RANK;
use binlog_anomaly::incidents::Verb;

use super::period::{
    MIN_MARGIN_MILLIS, MIN_SLACK_MILLIS, Period, REACH_MILLIS, Span, length, slack_of,
};
use super::rates::{MIN_BURST, Rate, Times};
use super::ties::{Basis, Relation, Standing, Tie};
use crate::group::Reason;
use crate::timeline::{EntryId, Timeline};

/// If the expected number of transactions is below this, even one justifies a question.
pub(super) const FEW: f64 = 0.2;
/// Any count with at most this probability also justifies a question.
const SMALL_CHANCE: f64 = 0.02;
/// The number of members needed to establish the cadence of the mistake.
const MIN_BEATS: usize = 30;
/// A link is *thin* if it has fewer than one row per this many keys of the mistake.
const THIN: u64 = 8;

/// The strength of the evidence that a finding is part of the mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Weight {
    Likely(Standing),
    Doubtful,
    None,
}

/// Some transactions of one shape, and their evidence.
#[derive(Debug)]
pub(super) struct Finding {
    /// Sorted.
    pub(super) entries: Vec<EntryId>,
    pub(super) weight: Weight,
    pub(super) reason: Reason,
    /// How many of them the normal workload is expected to account for.
    pub(super) usual: f64,
}

#[derive(Clone, Copy)]
pub(super) struct Class<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) period: Period,
    pub(super) entries: &'a [EntryId],
    pub(super) times: &'a Times,
    /// Also includes the open transactions of this shape and size that have other links.
    pub(super) times_of_shape: &'a Times,
    pub(super) circumstances: Circumstances,
}

/// Additional context for a class.
#[derive(Clone, Copy)]
pub(super) struct Circumstances {
    /// The user has selected transactions of its shape.
    pub(super) is_named_shape: bool,
    /// It inserts into a table that the mistake has emptied.
    pub(super) is_refill: bool,
    /// How many rare shapes would fall into the core by chance.
    pub(super) rare_by_chance: f64,
}

impl Class<'_> {
    fn finding(&self, positions: Range<usize>, weight: Weight, reason: Reason) -> Option<Finding> {
        let entries = self.entries[positions].to_vec();
        (!entries.is_empty()).then_some(Finding { entries, weight, reason, usual: 0.0 })
    }

    /// The positions of the transactions that were running during `span`, including large ones that
    /// committed much later.
    fn running_in(&self, span: &Span) -> Range<usize> {
        let Range { start, end } = self.times.within(span);
        let has_begun = |id: &&EntryId| {
            span.contains(&self.timeline.entry(**id).record.start_ts.ts().physical().cast_signed())
        };
        start..end + self.entries[end..].iter().take_while(has_begun).count()
    }

    /// The positions of the transactions that follow the mistake, or each other, without an unusual
    /// pause.
    fn attached(&self, max_pause: i64) -> Range<usize> {
        let chain = self.times.within(&self.times.chain(&self.period.widened(0), max_pause));
        chain.start..chain.end.max(self.running_in(&self.period.core()).end)
    }

    /// The part of a burst that is contiguous with the mistake, judged by the burst's own cadence.
    fn attached_part_of(&self, burst: &Span) -> Range<usize> {
        let all = self.times.within(burst);
        let limit =
            if self.period.beats >= MIN_BEATS { self.period.margin_millis() } else { REACH_MILLIS };
        let attached =
            self.attached(slack_of(&self.times.all[all.clone()]).clamp(self.period.slack, limit));
        attached.start.max(all.start)..attached.end.min(all.end)
    }

    /// Steady workload is kept, unless it coincides with a very short mistake or has risen during
    /// the mistake.
    fn beside_steady_work(&self, rate: Rate, reason: Reason) -> Option<Finding> {
        let between_members = (self.period.beats >= MIN_BURST).then(|| self.period.widened(0));
        [self.period.core()].iter().chain(&between_members).find_map(|span| {
            let positions = self.times.within(span);
            // Allow for the coarse resolution of a TSO.
            let span = &(span.start() - 50..=span.end() + 50);
            let usual = rate.expected_in(span);
            let has_risen = rate.log_chance(positions.len(), span) < SMALL_CHANCE.ln();
            let finding = self.finding(positions, Weight::Doubtful, reason.clone())?;
            let is_a_visit = reason == Reason::InStep
                && !self.circumstances.is_named_shape
                && self.is_a_request();
            (usual < FEW && !is_a_visit || has_risen).then_some(Finding { usual, ..finding })
        })
    }

    fn rows(&self, positions: &Range<usize>) -> u64 {
        self.timeline.sum_of_rows(&self.entries[positions.clone()])
    }

    /// Whether the shape is absent from the normal workload around `span`.
    fn is_rare_shape(&self, span: &Span) -> bool {
        self.times_of_shape.calm_rate(span).count == 0
    }

    /// Only deletes of a deleted row's children are certain enough to need no question.
    fn is_certain(&self, tie: Tie, positions: &Range<usize>) -> bool {
        // Part of a key may repeat for each tenant, and a `parent_id` may refer to any table.
        let [child, parent] = [tie.field, tie.other_field].map(|at| &self.timeline.fields.all[at]);
        tie.removes_children()
            && (tie.standing, tie.basis) == (Standing::Certain, Basis::Known)
            && tie.has_all_rows
            && matches!(self.timeline.shape(self.entries[0]), [only] if only.verb == Verb::Delete)
            && parent.is_key
            && parent.table != child.table
            && self.is_rare_shape(&self.period.core())
            && *positions == self.attached(self.period.slack)
    }

    /// The more rows a mistake changes, the more of the normal workload touches one of them by
    /// chance. `breadth` is the number of the mistake's keys that can produce the link.
    fn is_thin(&self, positions: &Range<usize>, breadth: usize) -> bool {
        THIN * self.rows(positions) < breadth as u64
    }

    fn tied(
        &self,
        tie: Tie,
        breadth: usize,
        positions: Range<usize>,
        is_likely: bool,
    ) -> Option<Finding> {
        let is_certain = self.is_certain(tie, &positions) && !self.is_thin(&positions, breadth);
        let standing =
            if is_certain { Standing::Certain } else { tie.standing.max(Standing::Tied) };
        let weight = if is_likely { Weight::Likely(standing) } else { Weight::Doubtful };
        self.finding(positions, weight, tie.reason(self.timeline))
    }

    /// A transaction that created the rows that the mistake deleted is not part of the mistake.
    fn may_have_made_the_rows(&self, tie: Tie) -> bool {
        tie.other_verb == Verb::Delete
            && self.timeline.shape(self.entries[0]).iter().any(|one| one.verb == Verb::Insert)
    }

    pub(super) fn weigh_burst_of_ties(&self, tie: Tie, breadth: usize) -> Option<Finding> {
        let burst = self.times.burst(self.period)?;
        let attached = self.attached_part_of(&burst);
        let all_in_the_core = self.times_of_shape.within(&self.period.core()).len();
        if self.is_thin(&attached, breadth)
            && !tie.removes_children()
            && all_in_the_core > 2 * attached.len()
        {
            return None;
        }
        // Other clients also stop using a row once it is gone, but their earlier accesses are
        // slower.
        let is_slow = attached != self.attached(self.period.margin_millis())
            && slack_of(&self.times.all[attached.clone()]) > self.period.margin_millis();
        let is_likely =
            self.is_rare_shape(&burst) || !is_slow || tie.verb == tie.other_verb && !tie.is_weak();
        let has_made_the_rows =
            self.may_have_made_the_rows(tie) && self.times.within(&self.period.core()).is_empty();
        let finding =
            self.tied(tie, breadth, attached, is_likely).filter(|_| !has_made_the_rows)?;
        Some(Finding { usual: self.times.calm_rate(&burst).expected_in(&burst), ..finding })
    }

    /// Weighs a link through which other transactions of this shape have already become members. A
    /// single shape of a loop has longer pauses than the loop as a whole.
    pub(super) fn weigh_confirmed_tie(&self, tie: Tie) -> Option<Finding> {
        let core = self.period.core();
        let positions = match self.is_rare_shape(&core) {
            true => self.attached(self.period.margin_millis()),
            false => self.running_in(&core),
        };
        self.tied(tie, 1, positions, true)
    }

    /// Without a burst, a weak link counts only in the core zone.
    pub(super) fn weigh_weak_tie(&self, tie: Tie, breadth: usize) -> Option<Finding> {
        let attached = self.running_in(&self.period.core());
        let is_telling = self.episodes_by_chance() < FEW && !self.is_thin(&attached, breadth);
        let is_alike = tie.verb == tie.other_verb && tie.verb != Verb::Update;
        let is_likely = self.other_episodes() == 0 && (is_alike || tie.is_shared_parent())
            || is_alike && self.is_rare_shape(&self.period.core());
        self.tied(tie, breadth, attached, is_likely)
            .filter(|_| is_telling && (is_likely || !self.is_rare_shape(&self.period.core())))
    }

    pub(super) fn weigh_strong_tie(&self, tie: Tie, breadth: usize) -> Option<Finding> {
        let Class { period, times, .. } = *self;
        let core = period.core();
        let is_chance =
            |positions: &Range<usize>| self.is_thin(positions, breadth) && !tie.removes_children();
        let is_usual_shape = !self.is_rare_shape(&core);
        if let Some(rate) = times.steady_rate(&core) {
            return self.beside_steady_work(rate, tie.reason(self.timeline));
        }
        let attached = self.attached(period.slack);
        let near = self.running_in(&if tie.other_verb == Verb::Update && is_usual_shape {
            period.margin()
        } else {
            period.reach()
        });
        if !attached.is_empty() && !is_chance(&attached) {
            // Any client may use a row that is only updated, or add to a row until it is deleted.
            let is_anybodys = tie.other_verb == Verb::Update || self.may_have_made_the_rows(tie);
            let alike = if is_anybodys { self.times_of_shape } else { times };
            let is_likely =
                alike.episodes_by_chance(period) < FEW || !is_usual_shape && !is_anybodys;
            let is_a_stray = is_usual_shape && self.is_thin(&attached, breadth);
            return self.tied(tie, breadth, attached, is_likely && !is_a_stray);
        }
        if is_chance(&near)
            || self.may_have_made_the_rows(tie) && near.end <= times.within(&core).start
        {
            return None;
        }
        // A slow action applies the same operation to a row and its relatives, or prepares the row
        // for deletion.
        let is_likely = match (tie.other_verb, tie.verb) {
            (Verb::Delete, Verb::Delete) => !is_usual_shape,
            (Verb::Delete, Verb::Update) => {
                !is_usual_shape
                    && tie.relation == Relation::Same
                    && self.times.all.len() == near.len()
            }
            _ => false,
        };
        self.tied(tie, breadth, near, is_likely)
    }

    /// Downgrades a finding to doubtful if much of it precedes the mistake and it dates from the
    /// start of the known history, because it may then be normal workload that the mistake stopped.
    pub(super) fn doubt_without_a_past(&self, finding: Finding) -> Finding {
        let lead = self.timeline.time(finding.entries[0])..=self.period.first;
        let Circumstances { is_named_shape, is_refill, .. } = self.circumstances;
        let may_be_daily_work = !(is_named_shape || is_refill)
            && length(&lead) > MIN_MARGIN_MILLIS
            && lead.start() - self.times.known.start() < REACH_MILLIS
            && 3 * self.timeline.within(&finding.entries, &lead).len() > finding.entries.len();
        if may_be_daily_work { Finding { weight: Weight::Doubtful, ..finding } } else { finding }
    }

    fn other_episodes(&self) -> usize {
        let episodes = self.times.episodes(MIN_MARGIN_MILLIS);
        episodes.filter(|times| !self.period.margin().contains(&times[0])).count()
    }

    fn episodes_by_chance(&self) -> f64 {
        self.times.episodes_by_chance(self.period)
    }

    /// A normal request can also be a burst, but it recurs and does not span the whole mistake.
    fn is_one_of_many_requests(&self, positions: &Range<usize>) -> bool {
        let Period { first, last, .. } = self.period;
        let inside =
            self.times.all[positions.clone()].iter().filter(|time| (first..=last).contains(time));
        let eighths =
            BTreeSet::from_iter(inside.map(|time| 8 * (time - first) / (last - first + 1)));
        last - first > self.period.slack
            && eighths.len() < 6
            && self.episodes_by_chance() >= FEW / 4.0
    }

    /// Whether the application does this occasionally. Updates of a single column are excluded,
    /// because the mistaken click may well need one to maintain a total.
    fn is_a_known_request(&self) -> bool {
        self.other_episodes() >= USUAL_RANK && !self.updates_one_column()
    }

    /// It changes several tables at once, and has done so several times before the mistake.
    fn is_a_request(&self) -> bool {
        let start = *self.period.margin().start();
        let earlier = self.times.episodes(MIN_SLACK_MILLIS).filter(|times| times[0] < start);
        self.timeline.shape(self.entries[0]).len() > 1 && earlier.count() >= MIN_BURST
    }

    fn updates_one_column(&self) -> bool {
        matches!(self.timeline.shape(self.entries[0]), [only] if only.columns.len() == 1)
    }

    pub(super) fn weigh_timing(&self) -> Option<Finding> {
        let Class { period, times, .. } = *self;
        let Circumstances { is_named_shape, is_refill, rare_by_chance } = self.circumstances;
        let may_go_on = is_named_shape || is_refill;
        let core = period.core();
        let near = self.running_in(&if may_go_on { period.reach() } else { period.margin() });
        if near.is_empty() {
            return None;
        }
        let reason = |other| if is_refill { Reason::Refill } else { other };
        let doubtful = |positions, why| self.finding(positions, Weight::Doubtful, reason(why));
        // A long job that merely encloses the mistake is not correlated with it.
        let burst = times
            .burst(period)
            .filter(|burst| may_go_on || length(burst) <= 2 * length(&core) + REACH_MILLIS);
        let pauses = [MIN_SLACK_MILLIS, MIN_MARGIN_MILLIS];
        if !(may_go_on && burst.is_some())
            && pauses.iter().any(|pause| times.recurs(period, *pause))
        {
            return None;
        }
        if let Some(burst) = burst {
            let mut attached = self.attached_part_of(&burst);
            // A counter that the application updates occasionally may have one empty flank.
            let is_counter = !may_go_on && self.updates_one_column();
            let usual = times.calm_rate(&burst).expected_in(&burst).max(if is_counter {
                self.other_episodes() as f64 * length(&core) as f64
                    / length(&times.known).max(1) as f64
            } else {
                0.0
            });
            let (standing, why) = match times.calm_rate(&burst).count {
                _ if attached.is_empty() => return doubtful(times.within(&burst), Reason::GoesOn),
                _ if may_go_on => (Standing::Timed, Reason::GoesOn),
                _ if self.is_one_of_many_requests(&attached) => {
                    return doubtful(attached, Reason::Rare);
                }
                0 if usual < FEW => (Standing::Timed, Reason::Rare),
                _ if times.within(&core).is_empty() => return doubtful(attached, Reason::GoesOn),
                _ => (Standing::Mixed, Reason::InStep),
            };
            // Transactions outside the core may be the same click on another customer.
            if standing == Standing::Mixed && 3 * times.within(&core).len() > attached.len() {
                attached = times.within(&core);
            }
            let finding = self.finding(attached, Weight::Likely(standing), reason(why))?;
            return Some(Finding { usual, ..finding });
        }
        if let Some(rate) = times.steady_rate(&core) {
            if may_go_on && let Some(burst) = times.unfinished_burst(period) {
                return doubtful(times.within(&burst), Reason::GoesOn);
            }
            return self.beside_steady_work(rate, reason(Reason::InStep));
        }

        let attached = self.attached(period.slack);
        if attached.is_empty() {
            return doubtful(near, Reason::Rare).filter(|_| {
                may_go_on || self.other_episodes() < USUAL_RANK && !self.is_a_request()
            });
        }
        // The history is too short or too uneven to call it steady, but its rate has not risen.
        let is_as_usual = self.episodes_by_chance() >= (attached.len() as f64 / 4.0);
        if is_as_usual && self.is_a_request() && !may_go_on {
            return None;
        }
        // A long mistake overlaps many transactions by chance, but few at its very start or end.
        let is_at_an_end =
            |time: &i64| (time - period.first).min(period.last - time) <= MIN_SLACK_MILLIS;
        let share = match times.all[attached.clone()].iter().all(is_at_an_end) {
            true => (2.0 * period.slack as f64 / length(&core) as f64).min(1.0),
            false => 1.0,
        };
        // An occasional shape must immediately follow or precede the mistake.
        let is_adjacent = may_go_on
            || self.other_episodes() == 0
            || !self.running_in(&period.widened(period.slack / 4)).is_empty();
        let is_likely = is_adjacent
            && share * self.episodes_by_chance() < FEW / 4.0
            && (is_named_shape || share * rare_by_chance < FEW / 2.0)
            && !(is_refill && self.rows(&attached) == 1)
            && (may_go_on || !self.is_a_known_request())
            || attached.len() >= MIN_BURST
                && attached == times.within(&period.reach())
                && !self.is_one_of_many_requests(&attached);
        let weight = if is_likely { Weight::Likely(Standing::Timed) } else { Weight::Doubtful };
        self.finding(attached, weight, reason(Reason::Rare))
    }
}
