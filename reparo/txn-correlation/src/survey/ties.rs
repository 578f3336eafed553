//! Finds the transactions that are linked (*tied*) to the mistake, because they change one of its
//! rows, or a child or parent of one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;

use binlog_anomaly::incidents::Verb;

use super::rates::BURST_CHANCE;
use crate::group::{Reason, ReferenceSource};
use crate::names::{names_parent, names_table, words};
use crate::timeline::fields::{FieldId, Fields, Trace};
use crate::timeline::{EntryId, Timeline};

/// This many transactions confirm a link. A learned reference must match at least one in this many
/// keys of the mistake.
const MIN_MATCHES: usize = 3;

/// The kind of evidence by which a transaction became part of the mistake, strongest first.
/// Transactions linked to it get no better standing, and form separate groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Standing {
    Certain,
    Tied,
    Timed,
    /// Its group also contains application transactions, so no links are followed from it.
    Mixed,
}

/// A row's relationship to a row of the mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Relation {
    Child,
    Same,
    Parent,
}

/// How a reference is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Basis {
    /// By a foreign key, or by the name of the column.
    Known,
    /// Learned from matching values.
    Learnt,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Tie {
    pub(super) relation: Relation,
    pub(super) basis: Basis,
    pub(super) standing: Standing,
    /// The field of the linked row, and the operation on that row.
    pub(super) field: FieldId,
    pub(super) verb: Verb,
    /// The same for the row of the mistake.
    pub(super) other_field: FieldId,
    pub(super) other_verb: Verb,
    /// All rows that the transaction changes in this table are linked.
    pub(super) has_all_rows: bool,
}

impl Tie {
    pub(super) fn reason(&self, timeline: &Timeline) -> Reason {
        let [own, other] = [self.field, self.other_field].map(|field| timeline.fields.name(field));
        match self.relation {
            Relation::Same => Reason::SameRows,
            Relation::Child => Reason::Reference { child: own, parent: other },
            Relation::Parent => Reason::Reference { child: other, parent: own },
        }
    }

    /// Whether the link may be chance: unrelated rows share parents, and small numbers are often
    /// equal.
    pub(super) fn is_weak(&self) -> bool {
        self.basis == Basis::Learnt || self.is_shared_parent()
    }

    pub(super) fn is_shared_parent(&self) -> bool {
        self.relation == Relation::Parent
            && (self.verb == Verb::Update || self.verb != self.other_verb)
    }

    pub(super) fn updates_inserts(&self) -> bool {
        (self.relation, self.verb, self.other_verb) == (Relation::Same, Verb::Update, Verb::Insert)
            && self.has_all_rows
    }

    /// It deletes or changes the children of a row that the mistake has deleted.
    pub(super) fn removes_children(&self) -> bool {
        self.relation == Relation::Child
            && self.other_verb == Verb::Delete
            && self.verb != Verb::Insert
    }
}

/// The distinct values that some transactions of the mistake have in each field.
struct Values<'a>(BTreeMap<FieldId, &'a [Trace]>);

impl Values<'_> {
    fn verb_of(traces: &[Trace], value: u64) -> Option<Verb> {
        let at = traces.binary_search_by_key(&value, |trace| trace.value()).ok()?;
        Some(traces[at].verb())
    }
}

/// A relationship between a field and values of the mistake.
#[derive(Clone, Copy)]
struct Link<'a> {
    relation: Relation,
    basis: Basis,
    values: &'a [Trace],
    /// The link is learned, and chance does not explain its matches.
    is_significant: bool,
}

pub(super) struct Ties<'a> {
    timeline: &'a Timeline,
    /// For each field, the keys to which it is known to refer.
    parents: Vec<Vec<FieldId>>,
    /// For each entry, an index into `kinds`.
    of_entries: Vec<u32>,
    /// The first is `None`.
    kinds: Vec<Option<Tie>>,
    positions: HashMap<Tie, u32>,
    /// The approximate number of values that the mistake has in a field.
    breadths: HashMap<(FieldId, Standing), usize>,
    /// The shapes that have gained several members through a link to a field.
    confirmed: BTreeSet<(u32, FieldId)>,
    /// The child and the parent of each significant link.
    significant: BTreeSet<(FieldId, FieldId)>,
}

impl<'a> Ties<'a> {
    pub(super) fn new(timeline: &'a Timeline) -> Self {
        Ties {
            timeline,
            parents: known_parents(&timeline.fields),
            of_entries: vec![0; timeline.entries.len()],
            kinds: vec![None],
            positions: HashMap::new(),
            breadths: HashMap::new(),
            confirmed: BTreeSet::new(),
            significant: BTreeSet::new(),
        }
    }

    pub(super) fn of(&self, entry: EntryId) -> Option<Tie> {
        self.kinds[self.of_entries[entry as usize] as usize]
    }

    /// Returns `None` if the link is to the same rows rather than through a reference.
    pub(super) fn source_of(&self, tie: Tie) -> Option<ReferenceSource> {
        let (child, parent) = match tie.relation {
            Relation::Same => return None,
            Relation::Child => (tie.field, tie.other_field),
            Relation::Parent => (tie.other_field, tie.field),
        };
        let fields = &self.timeline.fields;
        let mut declared = fields.declared.iter();
        Some(match tie.basis {
            Basis::Learnt if self.significant.contains(&(child, parent)) => ReferenceSource::Values,
            Basis::Learnt => ReferenceSource::ChanceValues,
            _ if declared.any(|key| fields.find(&key.child, &key.child_columns) == Some(child)) => {
                ReferenceSource::ForeignKey
            }
            Basis::Known => ReferenceSource::ColumnName,
        })
    }

    pub(super) fn parents_of(&self, field: FieldId) -> &[FieldId] {
        &self.parents[field]
    }

    /// Whether a field is neither a key nor a known reference.
    pub(super) fn is_plain(&self, field: FieldId) -> bool {
        !self.timeline.fields.all[field].is_key && self.parents[field].is_empty()
    }

    pub(super) fn is_confirmed(&self, entry: EntryId, tie: Tie) -> bool {
        self.confirmed.contains(&(self.timeline.entry(entry).shape, tie.other_field))
    }

    /// Notes that these entries of one class have become members.
    pub(super) fn confirm(&mut self, entries: &[EntryId]) {
        if entries.len() >= MIN_MATCHES
            && let Some(tie) = self.of(entries[0])
        {
            self.confirmed.insert((self.timeline.entry(entries[0]).shape, tie.other_field));
        }
    }

    /// The number of the mistake's keys that can produce such a link.
    pub(super) fn breadth(&self, tie: Tie) -> usize {
        self.breadths[&(tie.other_field, tie.standing)]
    }

    /// Links the `open` entries of each shape to new `members` of the mistake. References are
    /// learned from the entries in `reach`.
    pub(super) fn add_members(
        &mut self,
        members: &[EntryId],
        standing: Standing,
        open: &[Vec<EntryId>],
        reach: &RangeInclusive<i64>,
    ) {
        let timeline = self.timeline;
        let referred = BTreeSet::from_iter(self.parents.iter().flatten());
        let can_tie = |field: FieldId| {
            timeline.fields.all[field].is_key
                || !self.parents[field].is_empty()
                || referred.contains(&field)
        };
        let traces = members.iter().flat_map(|id| timeline.traces(*id)).copied();
        let mut traces = Vec::from_iter(traces.filter(|trace| can_tie(trace.field())));
        traces.sort_unstable();
        traces.dedup_by_key(|trace| (trace.field(), trace.value()));
        let values = Values(by_field(&traces).map(|some| (some[0].field(), some)).collect());
        for (field, some) in &values.0 {
            let breadth = self.breadths.entry((*field, standing)).or_default();
            *breadth = some.len().max(*breadth);
        }

        let known = self.known_links(&values);
        for entries in open {
            let from = entries.partition_point(|id| timeline.time(*id) < *reach.start());
            let until = entries.partition_point(|id| timeline.time(*id) <= *reach.end());
            let learnt = self.learn(&entries[from..until], &values, standing == Standing::Certain);
            for &entry in entries {
                for own in by_field(timeline.traces(entry)) {
                    let field = own[0].field();
                    let links = known[field].iter().chain(learnt.get(&field).into_iter().flatten());
                    links.for_each(|link| self.follow(entry, own, link, standing));
                }
            }
        }
    }

    /// The links of each field.
    fn known_links<'v>(&self, values: &Values<'v>) -> Vec<Vec<Link<'v>>> {
        let link = |relation, field: FieldId| {
            let values = values.0.get(&field)?;
            Some(Link { relation, basis: Basis::Known, values, is_significant: false })
        };
        let mut links = vec![Vec::new(); self.parents.len()];
        for (field, parents) in self.parents.iter().enumerate() {
            let is_key = self.timeline.fields.all[field].is_key;
            links[field].extend(link(Relation::Same, field).filter(|_| is_key));
            for &parent in parents {
                links[field].extend(link(Relation::Child, parent));
                links[parent].extend(link(Relation::Parent, field));
            }
        }
        links
    }

    /// Finds the columns of one shape whose values are keys of the mistake.
    fn learn<'v>(
        &self,
        entries: &[EntryId],
        values: &Values<'v>,
        is_certain: bool,
    ) -> BTreeMap<FieldId, Vec<Link<'v>>> {
        let fields = &self.timeline.fields.all;
        let is_plain_key =
            |field: &FieldId| fields[*field].is_key && fields[*field].columns.len() == 1;
        // A few updated rows are usually counters, and their small keys match many other numbers.
        let may_be_parents = |keys: &[Trace]| {
            is_certain || keys.len() >= MIN_MATCHES || keys[0].verb() != Verb::Update
        };
        let keys = Vec::from_iter(
            values.0.iter().filter(|(field, keys)| is_plain_key(field) && may_be_parents(keys)),
        );
        let mut matches = BTreeMap::<(FieldId, FieldId), BTreeSet<u64>>::new();
        for entry in entries {
            for own in by_field(self.timeline.traces(*entry)) {
                let field = own[0].field();
                if !self.is_plain(field) {
                    continue;
                }
                for (key, values) in &keys {
                    if own.iter().all(|one| Values::verb_of(values, one.value()).is_some()) {
                        matches
                            .entry((field, **key))
                            .or_default()
                            .extend(own.iter().map(|one| one.value()));
                    }
                }
            }
        }
        let mut links = BTreeMap::<FieldId, Vec<Link<'v>>>::new();
        for ((field, key), matched) in matches {
            let values = values.0[&key];
            // A column that changes is usually a counter.
            let is_changed = self.timeline.shape(entries[0]).iter().any(|effect| {
                effect.table == fields[field].table
                    && effect.columns.contains(&fields[field].columns[0])
            });
            if !is_changed && MIN_MATCHES * matched.len() >= values.len() {
                links.entry(field).or_default().push(Link {
                    relation: Relation::Child,
                    basis: Basis::Learnt,
                    values,
                    is_significant: chance_of_match(&matched, values) < BURST_CHANCE,
                });
            }
        }
        links
    }

    /// Lower is better. When the mistake updates rows, a small set is often the parents of a large
    /// one.
    fn rank(&self, tie: Tie) -> impl Ord + use<> {
        let is_to_an_update = tie.other_verb == Verb::Update;
        let breadth = if is_to_an_update || tie.is_weak() { self.breadth(tie) } else { 0 };
        (
            tie.is_weak(),
            tie.basis,
            is_to_an_update,
            tie.standing.max(Standing::Tied),
            Reverse(breadth),
            tie.standing,
            tie.relation,
        )
    }

    fn follow(&mut self, entry: EntryId, own: &[Trace], link: &Link<'_>, standing: Standing) {
        let mut verbs = own
            .iter()
            .filter_map(|one| Some((one.verb(), Values::verb_of(link.values, one.value())?)));
        let Some((verb, other_verb)) = verbs.next() else { return };
        let tie = Tie {
            relation: link.relation,
            basis: link.basis,
            standing,
            field: own[0].field(),
            verb,
            other_field: link.values[0].field(),
            other_verb,
            has_all_rows: 1 + verbs.count() == own.len(),
        };
        self.significant.extend(link.is_significant.then_some((tie.field, tie.other_field)));
        if (tie.has_all_rows || tie.basis == Basis::Known)
            && self.of(entry).is_none_or(|known| self.rank(tie) < self.rank(known))
        {
            self.of_entries[entry as usize] = *self.positions.entry(tie).or_insert_with(|| {
                self.kinds.push(Some(tie));
                self.kinds.len() as u32 - 1
            });
        }
    }
}

/// Estimates the probability that an unrelated column contains the `matched` subset of the sorted
/// `keys`.
///
/// The model draws values between 1 and the largest key. Counters produce consecutive values, so a
/// run of them is a single draw. To match all keys, the column must also hit the smallest one.
fn chance_of_match(matched: &BTreeSet<u64>, keys: &[Trace]) -> f64 {
    let [smallest, largest] = [keys[0], keys[keys.len() - 1]].map(|key| key.value().max(1) as f64);
    let runs = matched.iter().filter(|value| !matched.contains(&value.wrapping_sub(1))).count();
    let chance = (keys.len() as f64 / largest).powf(runs as f64);
    if matched.len() == keys.len() { chance.min(1.0 / smallest) } else { chance }
}

/// The non-key values that all rows of these transactions share.
pub(super) fn common_values(timeline: &Timeline, entries: &[EntryId]) -> Vec<Trace> {
    let uniform = by_field(timeline.traces(entries[0])).filter(|all| all.first() == all.last());
    let is_common = |trace: &Trace| {
        !timeline.fields.all[trace.field()].is_key
            && entries.iter().all(|id| timeline.traces(*id).binary_search(trace).is_ok())
    };
    uniform.map(|all| all[0]).filter(is_common).collect()
}

fn by_field(traces: &[Trace]) -> impl Iterator<Item = &[Trace]> {
    traces.chunk_by(|one, next| one.field() == next.field())
}

/// Determines which keys each field refers to, from a foreign key or else from the column name.
fn known_parents(fields: &Fields) -> Vec<Vec<FieldId>> {
    let mut keys = HashMap::<&str, Vec<_>>::new();
    for (id, key) in
        fields.all.iter().enumerate().filter(|(_, field)| field.is_key || field.is_second_key)
    {
        if let [column] = &key.columns[..] {
            let names = (id, words(&key.table.table), words(column));
            keys.entry(&key.table.database).or_default().push(names);
        }
    }
    let mut parents = vec![Vec::new(); fields.all.len()];
    for (field, parents) in fields.all.iter().zip(&mut parents) {
        let [column] = &field.columns[..] else { continue };
        let column = words(column);
        let mut named = Vec::from_iter(keys.get(&*field.table.database).into_iter().flatten());
        named.retain(|(id, table, key)| {
            let parent = &fields.all[*id];
            // Two tables may have keys of the same name, in which case only the last word is
            // compared.
            let skipped =
                if field.is_key || !parent.is_key { key.len().saturating_sub(1) } else { 0 };
            let is_named = match parent.table == field.table {
                true => names_parent(&column),
                false => names_table(&column, table, &key[skipped..]),
            };
            is_named && (parent.is_key || column.len() > key.len() && column.ends_with(key))
        });
        // `user_id` refers to `user`, and not to `team_user`.
        let other_words = |table: &[String]| {
            table.iter().rev().skip(1).filter(|word| !column.contains(word)).count()
        };
        let fewest = named.iter().map(|(_, table, _)| other_words(table)).min();
        parents.extend(
            named.iter().filter(|one| Some(other_words(&one.1)) == fewest).map(|one| one.0),
        );
    }
    for key in &fields.declared {
        if let Some(child) = fields.find(&key.child, &key.child_columns) {
            parents[child] = Vec::from_iter(fields.find(&key.parent, &key.parent_columns));
        }
    }
    parents
}
