//! Single accidents, and the groups of a list.

use std::collections::BTreeSet;

use binlog_anomaly::incidents::Incident;
use binlog_types::{CommitTs, Range, RecordId, StartTs};

use super::generator::generate;
use super::operator::{Ending, answer_all};
use super::world::Write::{Delete, Insert, Set};
use super::world::{
    ACCOUNTS, COUNT, DETAILS, DOCUMENTS, END_MILLIS, LIMITS, NOTES, PROFILES, References, SESSIONS,
    SLUG, STATE, TAGS, TOTALS, World, Write, incident_of, range,
};
use crate::{GroupId, Label, Limits, ListedGroup, Named, Reason, survey};

pub(super) const START: u64 = END_MILLIS / 2;

/// Commits the accident's transactions with `pause` between them.
pub(super) fn with_accident(
    pause: u64,
    transactions: impl IntoIterator<Item = Vec<Write>>,
) -> (World, Vec<RecordId>) {
    let mut world = World::new(References::Named);
    let records = Vec::from_iter(
        transactions
            .into_iter()
            .zip(0..)
            .map(|(writes, step)| world.commit(START + step * pause, writes)),
    );
    world.accident.extend(&records);
    (world, records)
}

/// An application repeats a write at uneven times.
pub(super) fn add_daily_work(world: &mut World, write: impl Fn(i64) -> Write) {
    for step in 0..END_MILLIS / 300 {
        world.commit(step * 300 + step * step % 170, [write(100_000 + step as i64)]);
    }
}

#[track_caller]
fn ends_right(world: &World, named: impl IntoIterator<Item = RecordId>) -> Ending {
    let ending = answer_all(&world.timeline(LIMITS, range()), &incident_of(named), &world.accident);
    assert!(ending.taken_back() == world.accident, "{}", ending.text(&world.accident));
    ending
}

pub(super) fn rows(first: i64, count: i64, write: impl Fn(i64) -> Write) -> Vec<Write> {
    (first..first + count).map(write).collect()
}

#[test]
fn the_small_batches_of_a_loop_are_told_from_the_single_deletes_of_the_application() {
    let delete = |id| Delete((SESSIONS, id, 0));
    let batches = [100, 100, 3, 100, 3, 100]
        .into_iter()
        .zip(1..)
        .map(|(count, step)| rows(step * 100, count, delete));
    let (mut world, records) = with_accident(200, batches);
    add_daily_work(&mut world, delete);
    let ending = ends_right(&world, [0, 1, 3, 5].map(|at| records[at]));
    assert_eq!(ending.likely(), world.accident);
}

#[test]
fn a_loop_is_found_from_one_of_its_transactions_at_any_pace() {
    for pause in [1, 300, 2100, 9000] {
        let accounts = (1..=10).map(|id| {
            let children =
                rows(id * 100, [2, 20][id as usize % 2], |child| Delete((DOCUMENTS, child, id)));
            [children, vec![Delete((ACCOUNTS, id, 0))]].concat()
        });
        let (world, records) = with_accident(pause, accounts);
        ends_right(&world, [records[3]]);
    }
}

#[test]
fn another_value_in_a_named_loop_is_a_question() {
    let batches = (1..=5).map(|step| rows(step * 100, 100, |id| Set((TAGS, id, 0), STATE, 1)));
    let (mut world, records) = with_accident(100, batches);
    let other = world.commit(START + 500, [Set((TAGS, 1, 0), STATE, 7)]);
    let ending = ends_right(&world, records.into_iter().chain([other]));
    assert_eq!(ending.likely(), world.accident);
}

#[test]
fn the_other_statements_of_a_script_are_one_question() {
    let sizes = [(TAGS, 2), (TOTALS, 300), (SESSIONS, 120), (NOTES, 30)];
    let (world, records) = with_accident(
        100,
        sizes.map(|(table, count)| rows(1, count, |id| Set((table, id, 0), STATE, -1))),
    );
    let ending = ends_right(&world, [records[1]]);
    assert_eq!(ending.likely(), world.accident);
    assert_eq!(BTreeSet::from_iter(ending.first.iter().filter_map(|one| one.topic())).len(), 1);
}

#[test]
fn daily_work_on_the_rows_of_a_large_update_is_no_question() {
    let (mut world, records) =
        with_accident(0, [rows(1, 1000, |id| Set((DOCUMENTS, id, 0), STATE, 1))]);
    add_daily_work(&mut world, |id| Insert((NOTES, id, id % 1000 + 1)));
    add_daily_work(&mut world, |id| Set((DOCUMENTS, id % 1000 + 1, 0), STATE, id));
    let ending = ends_right(&world, records);
    assert_eq!(
        Vec::from_iter(ending.first.iter().map(|one| one.label)),
        [Label::Mistake, Label::Kept, Label::Kept]
    );
}

#[test]
fn a_job_that_runs_by_the_clock_is_kept_and_its_first_run_is_a_question() {
    for (minutes, label) in [(0..10, Label::Kept), (5..6, Label::Question)] {
        let (mut world, records) = with_accident(0, [vec![Delete((ACCOUNTS, 1, 0))]]);
        for (minute, step) in minutes.flat_map(|minute| (0..20).map(move |step| (minute, step))) {
            world.commit(
                minute * 60_000 + step,
                [Delete((SESSIONS, (minute * 20 + step) as i64, 0))],
            );
        }
        assert_eq!(ends_right(&world, records).first[1].label, label);
    }
}

fn document_with_details() -> (World, Incident) {
    let writes =
        [rows(1, 5, |id| Delete((DETAILS, id, 7))), vec![Delete((DOCUMENTS, 7, 0))]].concat();
    let (world, records) = with_accident(10, writes.into_iter().map(|write| vec![write]));
    (world, incident_of([records[5]]))
}

#[test]
fn deleted_children_are_mistakes_but_for_a_released_id_only_a_question() {
    let (world, incident) = document_with_details();
    for (may_grow, label) in [(true, Label::Mistake), (false, Label::Question)] {
        let named = Named { may_grow, ..Named::only(&incident) };
        let groups = survey(&world.timeline(LIMITS, range()), range(), named, |_| None).groups;
        assert_eq!((groups[1].label, groups[1].run.records.len()), (label, 5));
        assert_eq!(groups[1].reason.to_string(), "x_details.document_id refers to x_documents.id");
    }
}

#[test]
fn nothing_is_kept_in_silence_if_its_values_have_found_no_room() {
    let (mut world, incident) = document_with_details();
    add_daily_work(&mut world, |id| Insert((NOTES, id, id)));
    let timeline = world.timeline(Limits { values: 10, ..LIMITS }, range());
    let groups = answer_all(&timeline, &incident, &world.accident).first;
    assert!(groups.iter().all(|group| group.label != Label::Kept));
    assert!(groups.iter().any(|group| group.reason == Reason::Unchecked));
}

#[test]
fn each_transaction_is_in_one_group_of_a_list_and_its_id_finds_it_again() {
    for world in (0..8).map(|seed| generate(seed).world) {
        let timeline = world.timeline(LIMITS, range());
        let groups = timeline.groups(range());
        let mut records = Vec::from_iter(groups.iter().flat_map(|group| timeline.records(group)));
        records.sort_unstable();
        assert!(records.iter().eq(timeline.entries.iter().map(|entry| &entry.record)));
        for listed in
            groups.iter().step_by(40).map(|group| Incident::of_run(timeline.describe(group)))
        {
            let later = world.timeline(LIMITS, Range { after: listed.range().after, ..range() });
            let find =
                |id: &str| later.find_group(&GroupId::parse(id).unwrap()).map(|run| run.records);
            assert_eq!(find(&listed.id()).as_ref(), Some(&listed.run.records));
            assert_eq!(find(&(listed.id() + "0")), None);
        }
    }
}

#[test]
fn a_second_import_is_the_likeliest_group_among_inserts_of_the_same_shape() {
    let (mut world, _) = with_accident(10, (0..200).map(|id| vec![Insert((NOTES, id, 0))]));
    for step in 0..100 {
        world.commit(3000 + step * 6000, [Insert((NOTES, 1000 + step as i64, 0))]);
    }
    add_daily_work(&mut world, |id| Delete((SESSIONS, id, 0)));
    let timeline = world.timeline(LIMITS, range());
    let mut groups = timeline.groups(range());
    ListedGroup::sort_by_likelihood(&mut groups);
    assert_eq!(BTreeSet::from_iter(timeline.records(&groups[0])), world.accident);
}

#[test]
fn a_full_timeline_counts_what_it_forgets_and_keeps_the_newest() {
    let (world, records) =
        with_accident(10, (1..=101).map(|count| rows(0, count, |id| Delete((TAGS, id, 0)))));
    let timeline = world.timeline(Limits { transactions: 100, values: 0 }, range());
    let run = timeline.describe(&timeline.groups(range())[0]);
    assert_eq!((timeline.forgotten, &run.records[..]), (50, &records[50..]));
    assert_eq!(run.rows.values().sum::<u64>(), (51..=101).sum::<u64>());
}

#[test]
fn the_digest_in_an_id_is_frozen() {
    let record = RecordId { commit_ts: CommitTs::new(10), start_ts: StartTs::new(8) };
    assert_eq!(crate::group::digest(&[record]), "fa64a899");
}

#[test]
fn many_other_values_in_a_named_loop_are_proposed_as_a_part_of_it() {
    let (world, records) = with_accident(
        10,
        (1..=24).map(|id| vec![Set((TAGS, id, 0), STATE, if id % 6 == 3 { id } else { 1 })]),
    );
    assert_eq!(ends_right(&world, records).likely(), world.accident);
}

#[test]
fn the_counter_update_of_a_visitor_is_told_from_those_of_the_click() {
    let count = Set((DOCUMENTS, 9, 0), STATE, 1);
    let (mut world, records) =
        with_accident(40, (1..=40).flat_map(|id| [vec![Delete((TAGS, id, 0))], vec![count]]));
    for step in 0..100 {
        let now = step * 6000 + step * step * 370 % 2500 + 1001;
        world.commit(now, [Insert((NOTES, step as i64, 9))]);
        world.commit(now + 1, [count]);
    }
    let ending = ends_right(&world, records.into_iter().step_by(2));
    assert!(ending.first.iter().any(|group| group.reason == Reason::OtherClient));
    assert_eq!(ending.likely(), world.accident);
    let counter = ending.first.iter().find(|group| group.reason == Reason::InStep).unwrap();
    assert_eq!(counter.usual, 1, "other visitors may have been missed");
}

#[test]
fn of_several_edits_of_one_row_only_the_last_needs_no_question() {
    let (mut world, records) =
        with_accident(2000, (1..=5).map(|value| vec![Set((TAGS, 1, 0), STATE, value)]));
    world.accident = [records[4]].into();
    ends_right(&world, records);
}

#[test]
fn children_that_are_deleted_together_with_other_rows_are_a_question() {
    let (mut world, records) = with_accident(0, [vec![Delete((ACCOUNTS, 1, 0))]]);
    world.commit(START + 10, [Delete((DOCUMENTS, 5, 1)), Delete((TAGS, 3, 0))]);
    assert_eq!(ends_right(&world, records).first[1].label, Label::Question);
}

#[test]
fn one_usual_delete_of_a_child_just_before_those_of_many_parents_is_not_proposed() {
    let (mut world, records) = with_accident(0, [rows(1, 150, |id| Delete((DOCUMENTS, id, 0)))]);
    add_daily_work(&mut world, |id| Delete((NOTES, id, id)));
    world.commit(START - 100, [Delete((NOTES, 1, 50))]);
    assert_eq!(ends_right(&world, records).likely(), world.accident);
}

#[test]
fn visitors_in_a_named_loop_are_split_off_by_its_mark_or_else_counted() {
    for (author, usual) in [(7, 0), (0, 3)] {
        let (mut world, _) =
            with_accident(100, (1..=90).map(|id| vec![Insert((DOCUMENTS, id, author))]));
        let visits = Vec::from_iter((0..200).map(|step| {
            let id = 1000 + step as i64;
            world.commit(step * 3000 + step * step * 370 % 2000 + 10, [Insert((DOCUMENTS, id, id))])
        }));
        let named = BTreeSet::from_iter(world.accident.iter().chain(&visits[100..103]).copied());
        let ending =
            answer_all(&world.timeline(LIMITS, range()), &incident_of(named), &world.accident);
        assert_eq!(ending.first[0].usual, usual);
        assert_eq!(ending.taken_without_a_question() == world.accident, usual == 0);
    }
}

#[test]
fn a_late_update_of_a_mistaken_insert_is_a_question_that_leads_to_no_other() {
    let (mut world, records) =
        with_accident(10, (1..=60).map(|id| vec![Insert((DOCUMENTS, id, 0))]));
    add_daily_work(&mut world, |id| Set((DOCUMENTS, id, 0), STATE, 1));
    world.commit(START + 50_000, [Delete((TAGS, 1, 0))]);
    let update = world.commit(START + 100_001, [Set((DOCUMENTS, 5, 0), STATE, 1)]);
    world.accident.insert(update);
    let ending = ends_right(&world, records);
    assert_eq!((ending.plans, &ending.first[1].reason), (1, &Reason::UsesInserts));
    assert!(!ending.likely().contains(&update));
}

#[test]
fn a_request_that_has_come_a_few_times_before_is_no_question() {
    let (mut world, records) = with_accident(0, [rows(1, 100, |id| Delete((TAGS, id, 0)))]);
    for before in [91_000, 47_000, 6700, 1200] {
        let id = before as i64;
        world.commit(START - before, [Delete((NOTES, id, 0)), Insert((SESSIONS, id, 0))]);
    }
    assert_eq!(ends_right(&world, records).first[1].label, Label::Kept);
}

#[test]
fn what_follows_the_edit_of_a_visitor_by_habit_leaves_the_group() {
    let steps = |id| [vec![Set((DOCUMENTS, id, 0), STATE, 1)], vec![Insert((NOTES, id, id))]];
    let (mut world, records) = with_accident(100, (1..=30).flat_map(steps));
    let visits = (0..70).map(|step| (step * 4000 + step * step * 370 % 3000, 100 + step as i64));
    for (time, id) in visits.chain([(START + 3020, 3)]) {
        world.commit(time, [Set((DOCUMENTS, id, 0), STATE, 2), Insert((SESSIONS, id, 0))]);
        world.commit(time + 30, [Insert((NOTES, 1000 + id, id))]);
    }
    let ending = ends_right(&world, records.into_iter().step_by(2));
    assert!(ending.first.iter().any(|group| group.reason == Reason::OtherClient));
}

#[test]
fn a_visitor_in_an_untied_step_lacks_its_mark() {
    let steps = |id| [vec![Delete((TAGS, id, 0))], vec![Insert((NOTES, 500 + id, 900))]];
    let (mut world, records) = with_accident(50, (1..=20).flat_map(steps));
    for (time, id) in [(START - 200_000, 701), (START - 91_000, 702), (START + 1020, 703)] {
        world.commit(time, [Insert((NOTES, id, id))]);
    }
    assert_eq!(ends_right(&world, records.into_iter().step_by(2)).likely(), world.accident);
}

#[test]
fn a_second_usual_update_of_a_child_is_counted_as_a_visitors() {
    let touch = |id| Set((NOTES, 500 + id, id), STATE, 1);
    let steps = |id| [vec![Set((DOCUMENTS, id, 0), STATE, 1)], vec![touch(id)]];
    let (mut world, records) = with_accident(50, (1..=20).flat_map(steps));
    add_daily_work(&mut world, touch);
    world.commit(START + 1020, [touch(3)]);
    let named = incident_of(records.into_iter().step_by(2));
    let ending = answer_all(&world.timeline(LIMITS, range()), &named, &world.accident);
    assert_eq!((ending.first[1].run.records.len(), ending.first[1].usual), (21, 1));
}

#[test]
fn work_with_a_short_past_that_ends_with_the_mistake_is_proposed_to_keep() {
    let update = rows(1, 100, |id| Set((ACCOUNTS, id, 0), STATE, 1));
    let (mut world, records) = with_accident(0, [update]);
    let first = world.commit(START - 20_000, [Insert((TAGS, 1, 0))]);
    for id in 0..60 {
        let time = START - 9000 + 150 * id as u64 + (id * id % 70) as u64;
        world.commit(time, [Delete((SESSIONS, 500 + id, 0))]);
        world.commit(time + 20, [Insert((DOCUMENTS, 700 + id, 1 + id))]);
    }
    let known = Range { after: first.commit_ts, ..range() };
    let incident = &incident_of(records);
    let named = Named { may_grow: true, ..Named::only(incident) };
    let groups = survey(&world.timeline(LIMITS, known), known, named, |_| None).groups;
    let likely = Vec::from_iter(groups.iter().filter(|one| one.is_likely).map(|one| &one.reason));
    assert_eq!(likely, [&Reason::Named]);
}

#[test]
fn a_visitor_leaves_a_named_loop_that_sets_a_few_values_in_turn() {
    for values in 2..=4 {
        let sets = (0..24).map(|id| vec![Set((PROFILES, id, 0), STATE, 1 + id % values)]);
        let (mut world, mut named) = with_accident(50, sets);
        named.insert(0, world.commit(START - 50, [Set((PROFILES, 99, 0), STATE, 77)]));
        assert_eq!(ends_right(&world, named).likely(), world.accident);
    }
}

#[test]
fn a_steady_request_that_hits_a_very_short_mistake_is_no_question() {
    let (mut world, records) = with_accident(0, [rows(1, 100, |id| Delete((TAGS, id, 0)))]);
    let visits = (0..90).map(|step| 1000 + step * 6000 + step * step * 370 % 3500);
    for time in visits.chain([START + 100]) {
        let id = time as i64;
        world.commit(time, [Delete((NOTES, id, 0)), Insert((SESSIONS, id, 0))]);
    }
    assert_eq!(ends_right(&world, records).first[1].label, Label::Kept);
}

#[test]
fn a_second_usual_update_is_counted_if_it_has_most_of_the_same_rows() {
    let touch =
        |id, first| rows(first, 4, move |at| Set((NOTES, 500 + 10 * id + at, id), STATE, 1));
    let steps = |id| [vec![Set((DOCUMENTS, id, 0), STATE, 1)], touch(id, 0)];
    let (mut world, records) = with_accident(50, (1..=20).flat_map(steps));
    for step in 0..100 {
        world.commit(step * 6000 + step * step * 370 % 2500 + 1001, touch(100 + step as i64, 0));
    }
    world.commit(START + 1020, touch(3, 1));
    let named = incident_of(records.into_iter().step_by(2));
    let ending = answer_all(&world.timeline(LIMITS, range()), &named, &world.accident);
    assert_eq!((ending.first[1].run.records.len(), ending.first[1].usual), (21, 1));
}

#[test]
fn a_long_loop_is_whole_despite_a_hiccup_and_a_plan_soon_after_it() {
    let mut world = World::new(References::Hidden);
    let end = END_MILLIS - 20_000;
    for id in 1..=60 {
        let time = end - 36_700 + 600 * id as u64 - if id <= 8 { 540 } else { 0 };
        let details = (1..=8).map(|step| Insert((SESSIONS, 1000 + 10 * id + step, id)));
        let writes = [Set((DOCUMENTS, id, 900), STATE, 1)].into_iter().chain(details);
        for (write, step) in writes.zip(0..) {
            let record = world.commit(time + 60 * step, [write]);
            world.accident.insert(record);
        }
    }
    add_daily_work(&mut world, |id| Insert((SESSIONS, id, id)));
    let named = world.commit(end, [Delete((ACCOUNTS, 900, 0))]);
    world.accident.insert(named);
    assert_eq!(ends_right(&world, [named]).likely(), world.accident);
}

#[test]
fn the_next_steps_of_the_mistake_are_told_from_as_many_of_visitors_on_the_same_rows() {
    let touch = |id| Set((NOTES, 500 + id, id), STATE, 1);
    let closings = (1..=12).map(|id| vec![Set((DOCUMENTS, id, 0), STATE, 1)]);
    let (mut world, records) = with_accident(1700, closings);
    for id in 1..=12 {
        let record = world.commit(START + 1700 * (id as u64 - 1) + 900, [touch(id)]);
        world.accident.insert(record);
    }
    let visits = (0..290).map(|step| (step * 2000 + step * step * 370 % 900, step as i64 * 7 % 24));
    // One visitor comes between a member and its next step.
    for (time, id) in visits.chain([(START + 1700 * 4 + 300, 5)]) {
        world.commit(time, [Set((DOCUMENTS, id, 0), COUNT, 2), Set((DOCUMENTS, id, 0), SLUG, 2)]);
        let new_note = (id > 12).then_some(Insert((NOTES, 600 + id, id)));
        world.commit(time + 900, [touch(id)].into_iter().chain(new_note));
    }
    assert_eq!(ends_right(&world, records).likely(), world.accident);
}

#[test]
fn work_that_is_busy_with_the_rows_of_the_mistake_is_not_its_next_step() {
    let closings = (1..=12).map(|id| vec![Set((DOCUMENTS, id, 0), STATE, 1)]);
    let (mut world, records) = with_accident(1700, closings);
    add_daily_work(&mut world, |id| Insert((NOTES, id, id % 12 + 1)));
    assert_eq!(ends_right(&world, records).likely(), world.accident);
}

#[test]
fn a_few_visitors_on_the_rows_of_a_long_loop_are_no_burst_after_a_silent_past() {
    let closings = (1..=60).map(|id| vec![Set((DOCUMENTS, id, 0), STATE, 1)]);
    let (mut world, records) = with_accident(500, closings);
    for step in 0..120 {
        let document = if matches!(step, 9 | 11 | 12 | 14) { 30 + step } else { 100 + step };
        world.commit(
            START - 20_100 + 2500 * step as u64 + (step * step * 370 % 1500) as u64,
            [Insert((NOTES, step, document))],
        );
    }
    assert_eq!(ends_right(&world, records).likely(), world.accident);
}
