use super::tables_without_job::TableWithoutJob;
use super::*;

fn v(version: i64) -> SchemaVersion {
    SchemaVersion(version)
}

fn diff(version: i64, table: i64) -> Option<SchemaDiff> {
    let schema_id = 1;
    let table_id = TableId(table);
    Some(SchemaDiff {
        version: v(version),
        action: 5,
        schema_id,
        table_id,
        old_table_id: TableId(0),
        old_schema_id: 0,
        affected: vec![],
    })
}

fn job(id: i64, version: i64, table: i64) -> (Job, Vec<SchemaObject>) {
    let json = format!(
        r#"{{"id":{id},"type":5,"schema_id":1,"table_id":{table},"schema_name":"d","state":6,"err":null,"query":"",
           "binlog":{{"SchemaVersion":{version},"DBInfo":null,"TableInfo":null,"FinishedTS":{}}},"start_ts":1,"raw_args":null}}"#,
        version * 100
    );
    let job = Job::parse(json.as_bytes()).unwrap();
    let object = SchemaObject {
        kind: ObjectKind::Table as i32,
        id: table,
        schema_version: version,
        finished_ts: version as u64 * 100,
        ..SchemaObject::default()
    };
    (job, vec![object])
}

fn tracker(diffs: &[(i64, i64)], jobs: &[(i64, i64)]) -> VersionTracker {
    let mut tracker = VersionTracker::new(v(0));
    for &(version, table) in diffs {
        tracker.add_diff(v(version), diff(version, table), Ts::ZERO);
    }
    for &(version, table) in jobs {
        let (job, objects) = job(version + 1000, version, table);
        tracker.add_job(&job, &objects);
    }
    tracker
}

#[test]
fn versions_before_the_start_are_not_read() {
    let begun = |version: i64, ts: u64| {
        let mut tracker = tracker(&[], &[(3, 10), (6, 11), (9, 10)]);
        tracker.skip_versions_before(v(version), Ts::new(ts));
        tracker
    };
    let unread = |tracker: &VersionTracker| {
        tracker.unread_diffs(v(12)).iter().map(|v| v.0).collect::<Vec<_>>()
    };
    assert_eq!(unread(&begun(0, 0)), (1..=12).collect::<Vec<_>>());
    assert_eq!(unread(&begun(8, 0)), [9, 10, 11, 12]);
    assert_eq!(unread(&begun(0, 650)), (7..=12).collect::<Vec<_>>());
    assert_eq!(unread(&begun(20, 0)), [12], "the history ends before");
    // The other table of an exchange is in no job.
    let mut exchanged = begun(8, 0);
    exchanged.versions.entry(v(6)).or_default().is_exchange = true;
    assert_eq!(unread(&exchanged), [6, 9, 10, 11, 12]);
    for version in unread(&exchanged) {
        exchanged.add_diff(v(version), None, Ts::ZERO);
    }
    assert_eq!(exchanged.find_complete_through(v(12), Duration::ZERO), v(12));
    exchanged.advance(v(12));
    assert!(exchanged.last_finished.is_empty() && exchanged.versions.is_empty());
    exchanged.forget_jobs(1007);
    assert!(!exchanged.knows_job(1006) && exchanged.knows_job(1009));
}

#[test]
fn no_version_is_skipped_after_a_job_that_requires_a_reload() {
    for (job_type, first_read) in [(job_type::FLASHBACK_CLUSTER, 1), (200, 1), (5, 9)] {
        let mut tracker = tracker(&[], &[(3, 10), (9, 10)]);
        let (mut other, _) = job(1005, 0, 0);
        other.job_type = job_type;
        tracker.add_job(&other, &[]);
        tracker.skip_versions_before(v(8), Ts::ZERO);
        assert_eq!(tracker.unread_diffs(v(12))[0], v(first_read), "{job_type}");
    }
}

#[test]
fn intermediate_versions_of_a_finished_job_are_complete() {
    let mut tracker = tracker(&[(1, 10), (2, 10), (3, 10)], &[(3, 10)]);
    assert_eq!(tracker.find_complete_through(v(3), Duration::ZERO), v(3));
    assert!(tracker.all_complete());
    assert!(tracker.tables_without_job(v(3), v(3), &[]).is_empty());
}

#[test]
fn the_last_version_of_a_ddl_waits_for_its_job() {
    let mut tracker = tracker(&[(1, 10), (2, 11)], &[(1, 10)]);
    assert_eq!(tracker.find_complete_through(v(2), Duration::ZERO), v(1));
    assert!(!tracker.all_complete());
    let (job, objects) = job(7, 2, 11);
    tracker.add_job(&job, &objects);
    assert!(tracker.knows_job(7));
    assert_eq!(tracker.find_complete_through(v(2), Duration::from_millis(1)), v(2));
}

#[test]
fn a_version_that_never_has_a_job_is_read_from_its_table() {
    let mut tracker = tracker(&[(1, 10)], &[]);
    assert_eq!(tracker.find_complete_through(v(1), Duration::ZERO), v(0));
    assert_eq!(tracker.find_complete_through(v(1), JOB_TIMEOUT), v(1));
    let expected = TableWithoutJob {
        newer_than: Ts::ZERO,
        database: 1,
        table: TableId(10),
        version: v(1),
        next_change: None,
        id_removed: false,
    };
    assert_eq!(tracker.tables_without_job(v(1), v(1), &[]), [expected]);
}

#[test]
fn the_other_table_of_an_exchange_is_read_before_its_next_change() {
    let mut tracker = tracker(&[(2, 11)], &[(1, 10), (2, 11)]);
    let mut exchange = diff(1, 11).unwrap();
    exchange.affected = vec![(1, TableId(10), 0, TableId(0))];
    tracker.add_diff(v(1), Some(exchange), Ts::ZERO);
    assert_eq!(tracker.find_complete_through(v(2), Duration::ZERO), v(2));
    let expected = TableWithoutJob {
        newer_than: Ts::ZERO,
        database: 1,
        table: TableId(11),
        version: v(1),
        next_change: Some(Ts::new(200)),
        id_removed: false,
    };
    assert_eq!(tracker.tables_without_job(v(2), v(2), &[]), [expected]);

    // The next job is a rename, which has taken effect long before its end.
    let json = r#"{"id":1002,"type":14,"schema_id":1,"table_id":11,"schema_name":"d","state":6,"err":null,"query":"",
        "binlog":{"SchemaVersion":2,"FinishedTS":200},"start_ts":1,"real_start_ts":150,"raw_args":null}"#;
    tracker.add_job(&Job::parse(json.as_bytes()).unwrap(), &job(1002, 2, 11).1);
    assert_eq!(tracker.tables_without_job(v(2), v(2), &[])[0].next_change, Some(Ts::new(150)));
}

#[test]
fn many_versions_without_a_job_are_waited_for_at_once() {
    let mut tracker = tracker(&[(1, 10), (2, 10), (3, 11), (4, 11)], &[]);
    assert_eq!(tracker.find_complete_through(v(4), Duration::ZERO), v(0));
    assert_eq!(tracker.unread_diffs(v(6)), [v(5), v(6)], "what is read is not read again");
    assert_eq!(tracker.find_complete_through(v(4), JOB_TIMEOUT - Duration::from_millis(1)), v(0));
    assert_eq!(tracker.find_complete_through(v(4), JOB_TIMEOUT), v(4));
}

#[test]
fn versions_of_a_rolled_back_job_are_complete() {
    let mut tracker = tracker(&[(1, 10), (2, 10), (3, 10)], &[]);
    let (mut job, _) = job(7, 3, 10);
    job.effective = false;
    tracker.add_job(&job, &[]);
    assert_eq!(tracker.find_complete_through(v(3), Duration::ZERO), v(3));
    assert_eq!(tracker.tables_without_job(v(3), v(3), &[]), [], "the table is as it was before");
}

#[test]
fn only_a_replaced_table_id_counts_as_dropped() {
    let mut replaced = diff(1, 11).unwrap();
    replaced.old_table_id = TableId(10);
    replaced.affected = vec![(1, TableId(10), 0, TableId(0)), (1, TableId(13), 0, TableId(12))];
    let tables: Vec<_> = tables_of(&replaced)
        .iter()
        .map(|changed| (changed.database, changed.table, changed.id_removed))
        .collect();
    assert_eq!(tables, [(1, 11, false), (1, 10, false), (1, 13, false), (1, 12, true)]);
    let without_job = |id_removed, next_change| TableWithoutJob {
        newer_than: Ts::ZERO,
        database: 1,
        table: TableId(10),
        version: v(1),
        next_change,
        id_removed,
    };
    assert!(without_job(true, None).was_dropped());
    assert!(
        !without_job(false, None).was_dropped()
            && !without_job(true, Some(Ts::new(5))).was_dropped()
    );
}

#[test]
fn a_version_without_diff_has_nothing_to_wait_for() {
    let mut tracker = VersionTracker::new(v(4));
    tracker.add_diff(v(5), None, Ts::ZERO);
    assert_eq!(tracker.find_complete_through(v(5), Duration::ZERO), v(5));
    tracker.advance(v(5));
    assert_eq!(tracker.complete_through(), v(5));
}

#[test]
fn created_tables_and_databases_did_not_exist_before() {
    let mut tracker = VersionTracker::new(v(0));
    let put = |tracker: &mut VersionTracker, version: i64, action: u8, table: i64, old: i64| {
        let diff =
            SchemaDiff { action, old_table_id: TableId(old), ..diff(version, table).unwrap() };
        tracker.add_diff(v(version), Some(diff), Ts::new(70));
    };
    put(&mut tracker, 1, job_type::CREATE_SCHEMA, 0, 0);
    put(&mut tracker, 2, job_type::CREATE_TABLE, 10, 0);
    put(&mut tracker, 3, job_type::ADD_COLUMN, 11, 0);
    put(&mut tracker, 4, job_type::RENAME_TABLE, 12, 12);
    put(&mut tracker, 5, job_type::TRUNCATE_TABLE, 14, 13);
    assert_eq!(tracker.created_keys(), HashSet::from([-1, 10, 14]));
    let database = CreatedDatabase { id: 1, version: v(1), newer_than: Ts::new(70) };
    assert_eq!(tracker.databases_without_job(v(5)), [database]);
    put(&mut tracker, 6, job_type::MODIFY_SCHEMA_CHARSET, 0, 0);
    assert_eq!(tracker.created_keys(), HashSet::from([-1, 10, 14]));
    assert_eq!(tracker.databases_without_job(v(5)), [], "it stands as it is now");
}

/// When a pump joins a cluster, the tracker gets all versions that the cluster ever had.
#[test]
fn many_versions_are_processed_quickly() {
    const TABLES: i64 = 100;
    const VERSIONS: i64 = 60_099;
    let mut tracker = VersionTracker::new(v(0));
    for version in 1..=VERSIONS {
        let table = version % TABLES;
        let diff = SchemaDiff { action: job_type::DROP_INDEX, ..diff(version, table + 1).unwrap() };
        tracker.add_diff(v(version), Some(diff), Ts::ZERO);
        if version / TABLES % 3 == 0 {
            let (job, objects) = job(version, version, table + 1);
            tracker.add_job(&job, &objects);
        }
    }
    let begun = std::time::Instant::now();
    let through = tracker.find_complete_through(v(VERSIONS), JOB_TIMEOUT);
    let IndexDrops { finished_ddls, running_ddls } = tracker.index_drops(through);
    let without_job = tracker.tables_without_job(through, v(VERSIONS), &[]);
    println!("{VERSIONS} versions: {:?}", begun.elapsed());
    assert_eq!((finished_ddls.len() as i64 + running_ddls.len() as i64, without_job.len()), (0, 0));
    assert!(begun.elapsed() < Duration::from_secs(2), "{:?}", begun.elapsed());
}
