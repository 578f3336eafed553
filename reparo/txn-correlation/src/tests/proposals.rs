//! Which groups get a proposed answer, and which stay undecided.

use std::collections::BTreeSet;

use binlog_anomaly::incidents::{HarmfulDdl, Incident};
use binlog_catalog::{Ddl, SchemaChange};
use binlog_types::{JobId, RecordId, SchemaVersion};

use super::cases::{START, add_daily_work, rows, with_accident};
use super::operator::{Ending, answer_all};
use super::world::Write::{Delete, Insert, Set};
use super::world::{
    ACCOUNTS, DOCUMENTS, LIMITS, NOTES, References, SESSIONS, STATE, TAGS, World, incident_of,
    range,
};
use crate::{Basis, Label, Reason, ReferenceSource};

fn plan(world: &World, incident: &Incident) -> Ending {
    answer_all(&world.timeline(LIMITS, range()), incident, &world.accident)
}

#[test]
fn timing_alone_is_evidence_only_after_enough_history() {
    // The age of the oldest of the earlier transactions, and their number.
    for (millis, count, is_proposed) in
        [(0, 0, false), (29_900, 100, false), (30_100, 9, false), (30_100, 10, true)]
    {
        let (mut world, records) = with_accident(0, [rows(101, 900, |id| Delete((TAGS, id, 0)))]);
        for step in 0..count {
            world.commit(START - millis + 200 * step, [Insert((SESSIONS, 5000 + step as i64, 0))]);
        }
        let update = world.commit(START + 20, [Set((TAGS, 9, 0), STATE, 7)]);
        let ending = plan(&world, &incident_of(records));
        let answers = [ending.proposed(), ending.undecided()].map(|all| all.contains(&update));
        assert_eq!(answers, [is_proposed, !is_proposed], "{count} in {millis} ms");
    }
}

#[test]
fn no_work_of_the_application_is_proposed_for_reverting_at_any_length_of_history() {
    for history in [0, 500, 1000, 3000, 10_000, 29_000, 31_000, 200_000] {
        let update = rows(1, 100, |id| Set((ACCOUNTS, id, 0), STATE, 1));
        let (mut world, records) = with_accident(0, [update]);
        // The mistake stops the application.
        for (time, id) in (START - history..START + 500).step_by(30).zip(1000..) {
            world.commit(time + 1, [Insert((SESSIONS, id, 0))]);
            world.commit(time + 9, [Insert((DOCUMENTS, id, id % 100 + 1))]);
        }
        assert_eq!(plan(&world, &incident_of(records)).proposed(), world.accident, "{history}");
    }
}

#[test]
fn the_last_batch_of_a_loop_is_proposed_unless_the_application_has_its_shape() {
    for is_usual in [false, true] {
        let delete = |id| Delete((SESSIONS, id, 0));
        let sizes = [100, 3, 100, 3].into_iter().zip(1..);
        let (mut world, records) =
            with_accident(20, sizes.map(|(count, step)| rows(100 * step, count, delete)));
        if is_usual {
            add_daily_work(&mut world, delete);
        }
        let mut incident = incident_of([records[0], records[2]]);
        incident.run.possible_ends = vec![records[3]];
        let ending = plan(&world, &incident);
        assert_eq!(ending.proposed() == world.accident, !is_usual);
        assert_eq!(ending.undecided().contains(&records[3]), is_usual);
    }
}

#[test]
fn a_reference_is_reported_with_its_source_and_small_ids_are_no_evidence() {
    use ReferenceSource::{ChanceValues, ColumnName, ForeignKey, Values};
    for (references, first, step, source, basis) in [
        (References::Declared, 1, 1, ForeignKey, Basis::Declared),
        (References::Named, 1, 1, ColumnName, Basis::Inferred),
        (References::Hidden, 1, 1, ChanceValues, Basis::Inferred),
        (References::Hidden, 50, 17, Values, Basis::Inferred),
        (References::Hidden, 5000, 1, Values, Basis::Inferred),
    ] {
        let mut world = World::new(references);
        let ids = || (0..40).map(|number| first + step * number);
        let parents = world.commit(START, ids().map(|id| Delete((DOCUMENTS, id, 0))));
        world.commit(START + 10, ids().map(|id| Delete((NOTES, 90_000 + id, id))));
        let children = &plan(&world, &incident_of([parents])).first[1];
        assert_eq!((children.reference, children.basis), (Some(source), basis));
        assert_eq!(children.is_undecided(), source == ChanceValues);
        assert_eq!(children.evidence().contains("refers to"), source != ChanceValues);
    }
}

#[test]
fn only_a_later_insert_can_refill_a_truncated_table_and_the_user_decides() {
    let mut world = World::new(References::Named);
    let [earlier, later] = [(START - 2000, 1), (START + 100, 5)]
        .map(|(time, id)| world.commit(time, rows(id, 2, |id| Insert((TAGS, id, 0)))));
    let RecordId { commit_ts, start_ts } = world.commit(START, []);
    let table = world.tables[TAGS].clone();
    let ddl = Ddl {
        start_ts,
        commit_ts,
        job_id: JobId(1),
        job_type: 0,
        schema: "site".into(),
        schema_version: SchemaVersion(1),
        query: String::new(),
        user_query: String::new(),
        zone: None,
        changes: vec![SchemaChange::TruncateTable { before: table.clone(), after: table.clone() }],
        early_index_drop: false,
    };
    let truncate = HarmfulDdl {
        ddl,
        tables: vec![table],
        loses_data: true,
        sets_ttl: false,
        lost_parts: Vec::new(),
        replaced_indexes: Vec::new(),
        load: Default::default(),
        exchanges: Vec::new(),
    };
    let ending = plan(&world, &Incident { ddls: vec![truncate], ..incident_of([]) });
    assert_eq!(ending.undecided(), BTreeSet::from([later]));
    let group = ending.first.iter().find(|group| group.run.records == [earlier]).unwrap();
    assert_eq!((group.label, &group.reason), (Label::Kept, &Reason::Usual));
}

#[test]
fn transactions_that_share_a_commit_ts_are_found_in_any_order() {
    let (world, records) = with_accident(10, (1..=8).map(|id| vec![Delete((TAGS, id, 0))]));
    let mut timeline = world.timeline(LIMITS, range());
    timeline.entries.reverse();
    timeline.entries.iter_mut().for_each(|entry| entry.record.commit_ts = records[7].commit_ts);
    for (entry, id) in timeline.entries.iter().zip(0..) {
        assert_eq!(timeline.find(entry.record), Some(id));
    }
}
