//! Expands a mistake outward from the user's selection, and labels all groups in its period.
//!
//! In each round, `ties` links the open (ungrouped) transactions to the mistake's newest members,
//! and `evidence` weighs their `classes` by the `rates` around the `period`. The strongest findings
//! become members. `outliers` and `bystanders` split outliers off the selected groups, and
//! `concurrent_txns` off the others. `causality` infers causality, and `new_tables` bounds the usable
//! history. Finally, `proposals` decides which groups have enough evidence for a proposed answer.

mod bystanders;
mod causality;
mod classes;
mod concurrent_txns;
mod evidence;
mod new_tables;
mod outliers;
mod period;
mod proposals;
mod rates;
mod ties;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use binlog_anomaly::incidents::Incident;
use binlog_types::{CommitTs, Range, RecordId, Ts};

use self::causality::Habits;
use self::classes::Shapes;
use self::concurrent_txns::Strangers;
use self::evidence::{Finding, Weight};
pub use self::period::REACH_MILLIS;
use self::period::{MIN_MARGIN_MILLIS, Period, median_pause, slack_of};
use self::proposals::Proposer;
use self::rates::MIN_BURST;
use self::ties::{Standing, Ties, common_values};
use crate::group::{Basis, Group, Label, Reason, digest};
use crate::timeline::{EntryId, Timeline, millis};

/// A typical click needs fewer than twenty rounds.
const MAX_ROUNDS: usize = 200;

/// If a class has at most this many doubtful transactions, each forms its own group.
const MAX_SPLIT: usize = 3;

/// The user's selection, from which a survey starts.
#[derive(Clone, Copy, Debug)]
pub struct Named<'a> {
    /// The incident that the user has declared a mistake.
    pub incident: &'a Incident,
    /// The selected list entries, which together form `incident`. Each may set different values.
    pub entries: &'a [Incident],
    /// Whether other transactions may become mistakes without a question.
    pub may_grow: bool,
    /// The transactions were grouped by shape and time alone, so some may be unrelated.
    pub may_have_bystanders: bool,
    /// With `-find`, the transactions that contain its text, from which the list was built.
    pub found: Option<&'a BTreeSet<RecordId>>,
    /// The transactions that other incidents of the same command account for.
    pub taken: &'a BTreeSet<RecordId>,
    /// The user keeps these transactions, whatever the answer for their groups is.
    pub excepted: &'a BTreeSet<CommitTs>,
}

impl<'a> Named<'a> {
    /// A survey of one incident, which reverts nothing else without a question.
    pub fn only(incident: &'a Incident) -> Self {
        Named {
            incident,
            entries: std::slice::from_ref(incident),
            may_grow: false,
            may_have_bystanders: false,
            found: None,
            taken: const { &BTreeSet::new() },
            excepted: const { &BTreeSet::new() },
        }
    }
}

/// The groups around a mistake.
#[derive(Clone, Debug)]
pub struct Survey {
    /// The selected groups come first.
    pub groups: Vec<Group>,
    /// From the first to the last of the likely transactions and DDLs.
    pub period: Range,
    /// All transactions within this time of `period` are in a group.
    pub margin_millis: u64,
    /// The mistake was still growing when the round limit was reached.
    pub is_unfinished: bool,
    /// The mistake has several kinds of steps, which are too far apart to be delimited by timing,
    /// so some steps may not be in any group.
    pub is_slow: bool,
}

/// Labels the groups around `named`. `known` is the range of `timeline`. `answer` returns whether
/// the user considers a group a mistake.
///
/// Answering yes for an unlikely group may add groups. No answer changes a group already shown.
pub fn survey(
    timeline: &Timeline,
    known: Range,
    named: Named<'_>,
    answer: impl Fn(&Group) -> Option<bool>,
) -> Survey {
    let mut growth = Growth::new(timeline, known, named);
    let mut findings = growth.begin(named);
    let mut groups = Vec::new();
    let mut stage = 0;
    loop {
        stage += 1;
        // The transactions of one group may have joined in different rounds.
        let mut grown = merged(timeline, growth.grow());
        let visitors = growth.strangers().split_off_requests(&mut grown);
        findings.extend(grown.into_iter().chain(visitors));
        findings.extend(growth.rest_of_period());
        let mut kept = Vec::new();
        let mut accepted = Vec::new();
        for finding in merged(timeline, std::mem::take(&mut findings)) {
            let mut group = group_of(timeline, &finding, named.may_grow);
            // A later stage may have the same transactions, and its answer must not apply here.
            if group.label == Label::Kept {
                group.id.replace_range(..2, &format!("k{stage}"));
            }
            let excepted = take_excepted(timeline, &finding, named, &mut group);
            match answer(&group) {
                _ if group.reason == Reason::Excepted => {}
                None if group.label == Label::Kept => {
                    kept.push(group);
                    continue;
                }
                None => {}
                Some(true) => group.label = Label::Mistake,
                Some(false) => group.label = Label::Kept,
            }
            growth.close(&finding.entries);
            let lets_it_grow = !group.is_likely && group.reason != Reason::UsesInserts;
            accepted.extend((group.label == Label::Mistake && lets_it_grow).then_some(finding));
            groups.push(group);
            groups.extend(excepted);
        }
        if accepted.is_empty() {
            kept.sort_by_key(|group| Reverse(group.run.records.len()));
            groups.append(&mut kept);
            return growth.into_survey(groups);
        }
        growth.adopt(&accepted, Standing::Tied);
    }
}

/// Merges findings with equal shape and evidence, except doubtful ones, whose answers may differ.
fn merged(timeline: &Timeline, mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.retain(|finding| !finding.entries.is_empty());
    let are_few =
        |one: &mut Finding| one.weight == Weight::Doubtful && one.entries.len() <= MAX_SPLIT;
    for Finding { entries, weight, reason, .. } in Vec::from_iter(findings.extract_if(.., are_few))
    {
        findings.extend(entries.iter().map(|id| Finding {
            entries: vec![*id],
            weight,
            reason: reason.clone(),
            usual: 0.0,
        }));
    }
    let key = |one: &Finding| (one.weight, one.reason.clone(), timeline.shape(one.entries[0]));
    findings.sort_by_cached_key(key);
    findings.dedup_by(|next, first| {
        let is_same = key(next) == key(first) && first.weight != Weight::Doubtful;
        if is_same {
            first.entries.append(&mut next.entries);
            first.usual += next.usual;
        }
        is_same
    });
    findings.iter_mut().for_each(|finding| finding.entries.sort_unstable());
    findings
}

fn group_of(timeline: &Timeline, finding: &Finding, may_grow: bool) -> Group {
    let run = timeline.run_of(&finding.entries);
    let label = match finding.weight {
        Weight::Likely(Standing::Certain) if may_grow || finding.reason == Reason::Named => {
            Label::Mistake
        }
        Weight::Likely(_) | Weight::Doubtful => Label::Question,
        Weight::None => Label::Kept,
    };
    Group {
        id: digest(&run.records),
        run,
        reason: finding.reason.clone(),
        usual: finding.usual.round() as u64,
        is_likely: finding.weight < Weight::Doubtful,
        proposal: None,
        reference: None,
        basis: if finding.reason == Reason::Named { Basis::Selected } else { Basis::Inferred },
        label,
    }
}

/// Moves the transactions that the user keeps into a separate group. `group` keeps its ID, so that
/// earlier answers stay valid.
fn take_excepted(
    timeline: &Timeline,
    finding: &Finding,
    named: Named<'_>,
    group: &mut Group,
) -> Option<Group> {
    let is_excepted =
        |id: &&EntryId| named.excepted.contains(&timeline.entry(**id).record.commit_ts);
    if group.label == Label::Kept || !finding.entries.iter().any(|id| is_excepted(&id)) {
        return None;
    }
    let (entries, rest): (_, Vec<EntryId>) = finding.entries.iter().partition(is_excepted);
    let usual = group.usual.saturating_sub(Vec::len(&entries) as u64);
    let kept = Finding { entries, weight: Weight::None, reason: Reason::Excepted, usual: 0.0 };
    let kept = group_of(timeline, &kept, false);
    if rest.is_empty() {
        *group = kept;
        return None;
    }
    *group = Group { run: timeline.run_of(&rest), usual, ..group.clone() };
    Some(kept)
}

struct Growth<'a> {
    timeline: &'a Timeline,
    incident: &'a Incident,
    /// For each shape, the entries that are in no group yet.
    open: Vec<Vec<EntryId>>,
    shapes: Shapes<'a>,
    ties: Ties<'a>,
    period: Period,
    /// The entries that count as a part of the mistake, in order.
    members: Vec<EntryId>,
    /// The times of the members that determine the mistake's cadence.
    beats: Vec<i64>,
    rounds: usize,
}

impl<'a> Growth<'a> {
    fn new(timeline: &'a Timeline, known: Range, named: Named<'a>) -> Self {
        let incident = named.incident;
        let mut open = timeline.by_shape();
        let shapes = Shapes::new(timeline, known, incident, &open);
        for entries in &mut open {
            entries.retain(|id| !named.taken.contains(&timeline.entry(*id).record));
        }
        let first = millis(incident.first());
        let beats = Vec::from_iter(incident.ddls.iter().map(|one| millis(one.ddl.commit_ts)));
        Growth {
            timeline,
            incident,
            open,
            shapes,
            ties: Ties::new(timeline),
            period: Period {
                first,
                last: beats.last().map_or(first, |last| *last),
                slack: 0,
                beats: 0,
            },
            beats,
            members: Vec::new(),
            rounds: 0,
        }
    }

    /// The open entries among `records`, by shape.
    fn entries_of<'r>(
        &self,
        records: impl IntoIterator<Item = &'r RecordId>,
    ) -> BTreeMap<u32, Vec<EntryId>> {
        let mut by_shape = BTreeMap::<u32, Vec<EntryId>>::new();
        for id in records.into_iter().filter_map(|record| self.timeline.find(*record)) {
            let shape = self.timeline.entry(id).shape;
            if self.open[shape as usize].binary_search(&id).is_ok() {
                by_shape.entry(shape).or_default().push(id);
            }
        }
        by_shape
    }

    /// Returns the findings for the members of the incident, and for its possible ends.
    fn begin(
        &mut self,
        Named { entries, may_have_bystanders, found, .. }: Named<'_>,
    ) -> Vec<Finding> {
        let named = self.entries_of(&self.incident.run.records);
        self.shapes
            .named
            .extend(named.iter().map(|(shape, all)| (*shape, common_values(self.timeline, all))));
        let mut findings = Vec::new();
        for entry in entries {
            for alike in self.entries_of(&entry.run.records).values() {
                let first = findings.len();
                findings.extend(outliers::split(self.timeline, alike));
                self.close(alike);
                if may_have_bystanders && findings[first].entries.len() > 1 {
                    findings[first].usual = self.strangers().repetitions(alike, 1) as f64;
                }
            }
        }

        if may_have_bystanders {
            let whole = findings.iter_mut().filter(|one| one.reason == Reason::Named);
            let unmarked =
                whole.filter_map(|one| bystanders::split_off(&self.shapes, &self.open, found, one));
            let unmarked = Vec::from_iter(unmarked);
            findings.extend(unmarked);
        }

        // A dump drops, creates and fills one table after another. If only one table has a load,
        // the application may have written it.
        let loads = self.entries_of(self.incident.ddls.iter().flat_map(|one| &one.load.records));
        let (standing, reason) = match loads.len() {
            1 => (Standing::Tied, Reason::Refill),
            _ => (Standing::Certain, Reason::Named),
        };
        findings.extend(loads.into_values().map(|entries| Finding {
            entries,
            weight: Weight::Likely(standing),
            reason: reason.clone(),
            usual: 0.0,
        }));
        let ends = self.entries_of(self.incident.possible_ends()).into_values();
        findings.extend(ends.map(|entries| Finding {
            entries,
            weight: Weight::Doubtful,
            reason: Reason::PossibleEnd,
            usual: 0.0,
        }));
        findings.sort_by_key(|finding| finding.weight);
        findings.iter().for_each(|finding| self.close(&finding.entries));
        let likely = findings.partition_point(|finding| finding.weight < Weight::Doubtful);
        self.adopt(&findings[..likely], Standing::Certain);
        findings
    }

    /// Removes `entries`, which are sorted and of one shape, from the open entries.
    fn close(&mut self, entries: &[EntryId]) {
        if let Some(first) = entries.first() {
            let open = &mut self.open[self.timeline.entry(*first).shape as usize];
            open.retain(|id| entries.binary_search(id).is_err());
        }
    }

    /// Makes these findings members, and extends the period and the links from them.
    fn adopt(&mut self, findings: &[Finding], standing: Standing) {
        let timeline = self.timeline;
        let mut members = Vec::new();
        for Finding { entries, reason, .. } in findings {
            // Stray transactions must not slow the cadence, or the period would grow ever faster.
            if standing < Standing::Timed || entries.len() > 2 {
                self.beats.extend(entries.iter().map(|id| timeline.time(*id)));
            }
            if matches!(reason, Reason::Reference { .. } | Reason::SameRows) {
                self.ties.confirm(entries);
            }
            members.extend(entries);
        }
        for id in &members {
            let end = timeline.time(*id);
            let start = timeline.entry(*id).record.start_ts.ts().physical().cast_signed();
            self.period.first = self.period.first.min(start.max(end - REACH_MILLIS));
            self.period.last = self.period.last.max(end);
        }
        self.members.extend(&members);
        self.members.sort_unstable();
        self.beats.sort_unstable();
        self.period.beats = self.beats.len();
        self.period.slack = slack_of(&self.beats);
        members.retain(|id| {
            standing != Standing::Mixed
                && !self.ties.of(*id).is_some_and(|tie| tie.is_shared_parent())
        });
        self.ties.add_members(&members, standing, &self.open, &self.period.reach());
    }

    /// Takes the strongest findings until none remain. Only likely ones extend the mistake.
    fn grow(&mut self) -> Vec<Finding> {
        let mut all = Vec::new();
        loop {
            self.rounds += 1;
            let mut findings = self.shapes.weigh(&self.open, &self.ties, self.period);
            // A link may still explain a rare shape, and separate out its unrelated transactions.
            let rank = |finding: &Finding| (finding.weight, finding.reason == Reason::Rare);
            let best = findings.iter().map(rank).min();
            let standing = match best {
                Some((Weight::Likely(standing), _)) if self.rounds < MAX_ROUNDS => Some(standing),
                _ => None,
            };
            if standing.is_none()
                && let uses = self.take_uses_of_inserts()
                && !uses.is_empty()
            {
                all.extend(uses);
                continue;
            }
            if standing.is_none()
                && self.rounds < MAX_ROUNDS
                && let steps = self.take_steps_of_members()
                && !steps.is_empty()
            {
                self.adopt(&steps, Standing::Tied);
                all.extend(steps);
                continue;
            }
            findings.retain(|finding| standing.is_none() || Some(rank(finding)) == best);
            findings.iter().for_each(|finding| self.close(&finding.entries));
            if let Some(standing) = standing {
                let strangers = self.strangers();
                all.extend(findings.iter_mut().flat_map(|finding| strangers.split_off(finding)));
                self.adopt(&findings, standing);
            }
            all.append(&mut findings);
            if best.is_none() || self.rounds >= MAX_ROUNDS {
                return all;
            }
        }
    }

    fn strangers(&self) -> Strangers<'_> {
        let Growth { timeline, ref ties, period, ref open, ref members, .. } = *self;
        Strangers { timeline, ties, period, open, members }
    }

    /// Closes the transactions that do nothing but update mistaken inserts, however much later.
    fn take_uses_of_inserts(&mut self) -> Vec<Finding> {
        let Growth { timeline, ties, open, .. } = self;
        let is_use = |id: &mut EntryId| {
            ties.of(*id).is_some_and(|tie| tie.updates_inserts()) && timeline.shape(*id).len() == 1
        };
        let by_shape = open.iter_mut().map(|all| Vec::from_iter(all.extract_if(.., is_use)));
        Vec::from_iter(by_shape.filter(|entries| !entries.is_empty()).map(|entries| Finding {
            entries,
            weight: Weight::Doubtful,
            reason: Reason::UsesInserts,
            usual: 0.0,
        }))
    }

    /// Closes the transactions that follow members in a causal pattern.
    fn take_steps_of_members(&mut self) -> Vec<Finding> {
        let Growth { timeline, ref ties, period, ref open, ref members, .. } = *self;
        if members.len() < MIN_BURST {
            return Vec::new();
        }
        let steps = Habits { timeline, ties, period, members }.steps_of_members(open);
        let steps = Vec::from_iter(steps.into_iter().filter_map(|entries| {
            let tie = ties.of(entries[0])?;
            let weight = Weight::Likely(tie.standing.max(Standing::Tied));
            Some(Finding { entries, weight, reason: tie.reason(timeline), usual: 0.0 })
        }));
        steps.iter().for_each(|finding| self.close(&finding.entries));
        steps
    }

    /// The transactions of the period for which there is no evidence.
    fn rest_of_period(&self) -> Vec<Finding> {
        let margin = self.period.margin();
        let (weight, reason) = match self.timeline.lacks_values_from {
            Some(first) if millis(first) <= *self.period.reach().end() => {
                (Weight::Doubtful, Reason::Unchecked)
            }
            _ => (Weight::None, Reason::Usual),
        };
        Vec::from_iter(self.open.iter().map(|open| Finding {
            entries: self.timeline.within(open, &margin).to_vec(),
            weight,
            reason: reason.clone(),
            usual: 0.0,
        }))
    }

    fn into_survey(self, mut groups: Vec<Group>) -> Survey {
        let Growth { timeline, incident, ref shapes, ref ties, period, .. } = self;
        Proposer::new(timeline, incident, shapes, ties, period).propose(&mut groups);
        let before = |millis: i64| Ts::compose(millis.max(0).cast_unsigned(), 0).prev().into();
        let steps = groups.iter().filter(|group| group.label == Label::Mistake || group.is_likely);
        let steps =
            steps.flat_map(|group| &group.run.records).filter_map(|one| timeline.find(*one));
        let steps = BTreeSet::from_iter(steps);
        let shapes = BTreeSet::from_iter(steps.iter().map(|id| timeline.entry(*id).shape));
        let times = Vec::from_iter(steps.iter().map(|id| timeline.time(*id)));
        Survey {
            is_slow: shapes.len() > 1 && median_pause(&times) > MIN_MARGIN_MILLIS,
            groups,
            period: Range {
                after: before(self.period.first),
                through: before(self.period.last + 1),
            },
            margin_millis: self.period.margin_millis().cast_unsigned(),
            is_unfinished: self.rounds >= MAX_ROUNDS,
        }
    }
}
