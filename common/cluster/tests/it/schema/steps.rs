//! Tests the intermediate versions of a DDL. From each of them, a reader learns which unique
//! indexes TiDB still enforces.

use binlog_catalog::meta::{self, job_type};
use binlog_catalog::{Interpreter, SchemaChange, Start, Table};
use binlog_cluster::SchemaStorage;
use binlog_types::{JobId, SchemaVersion, TableId};

use super::{DB, Site, ddl, rebuilt, table};

/// A DROP INDEX waits in its first step for a transaction that uses the index. The follower starts
/// at that moment.
#[tokio::test]
async fn a_stalled_step_is_no_state_of_the_table() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    site.settle().await;
    let mut step = table(10, "t", 2);
    step.indexes
        .iter_mut()
        .filter(|index| index.name == "u")
        .for_each(|index| index.public = false);
    site.put_version(2, job_type::DROP_INDEX, 10, "");
    site.put_table(&rebuilt(step));
    site.settle().await;
    assert_eq!(
        (site.kept.complete_version(), site.kept.versions(10)),
        (SchemaVersion(2), vec![(1, false)])
    );
    assert_eq!(
        site.kept.steps(10),
        [(2, vec!["PRIMARY".to_owned()])],
        "rows of the version may be equal in u"
    );

    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
    interpreter.add_schema_objects(site.kept.objects(), site.kept.complete_version()).unwrap();

    let mut without = table(10, "t", 3);
    without.indexes.retain(|index| index.name != "u");
    let without = rebuilt(without);
    site.put_version(3, job_type::DROP_INDEX, 10, "");
    site.put_table(&without);
    site.put_job(101, job_type::DROP_INDEX, 10, &without);
    assert!(site.follower.poll().await.unwrap(), "its job explains the version");
    interpreter.add_schema_objects(site.kept.objects(), site.kept.complete_version()).unwrap();
    let changes = ddl(&mut interpreter, 101);
    // When this reader started, TiDB had already stopped to enforce the index.
    let (
        Some(SchemaChange::AlterTable { before, .. }),
        Some(SchemaChange::AlterTable { after, .. }),
    ) = (changes.first(), changes.last())
    else {
        panic!("{changes:?}")
    };
    let names =
        |table: &Table| table.indexes.iter().map(|index| index.name.clone()).collect::<Vec<_>>();
    assert_eq!(
        (names(&before.table), names(&after.table)),
        (vec!["PRIMARY".into(), "u".into()], vec!["PRIMARY".into()])
    );
    assert!(before.table.indexes.iter().all(|index| index.public));
}

/// The DDL ended before the follower started. The diffs tell the intermediate versions, and the job
/// tells the dropped indexes.
#[tokio::test]
async fn the_steps_of_a_ddl_that_has_ended_are_kept_too() {
    let left = || vec!["PRIMARY".to_owned()];
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    site.create(101, &table(11, "other", 2));
    let mut without = table(10, "t", 6);
    without.indexes.retain(|index| index.name != "u");
    let without = rebuilt(without);
    for version in [3, 4, 6] {
        site.put_version(version, job_type::DROP_INDEX, 10, "");
        if version == 4 {
            site.put_version(5, job_type::ADD_INDEX, 11, "");
        }
    }
    site.put_table(&without);
    site.put_job(102, job_type::DROP_INDEX, 10, &without);
    site.settle().await;
    assert_eq!(site.kept.complete_version(), SchemaVersion(6));
    assert_eq!(
        site.kept.steps(10),
        [(3, left()), (4, left())],
        "its last version is the job's own"
    );
    assert_eq!(site.kept.steps(11), [], "an index that comes is no matter");
    assert_eq!(site.kept.versions(10), [(1, false), (6, false)]);

    // The intermediate versions of the next DDL are separate.
    let mut changed = without.clone();
    changed.version = SchemaVersion(8);
    changed.comment = "next".into();
    let changed = rebuilt(changed);
    site.put_version(7, job_type::DROP_COLUMN, 10, "");
    site.put_version(8, job_type::DROP_COLUMN, 10, "");
    site.put_table(&changed);
    site.put_job(103, job_type::DROP_COLUMN, 10, &changed);
    site.settle().await;
    assert_eq!(site.kept.steps(10), [(3, left()), (4, left()), (7, left())]);
}

/// A multi-schema change that was rolled back has dropped nothing, and its job has no version. For
/// a running one, the table is read.
#[tokio::test]
async fn a_step_that_took_nothing_says_so() {
    let all = || vec!["PRIMARY".to_owned(), "u".to_owned()];
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    site.settle().await;
    site.put_version(2, job_type::MULTI_SCHEMA_CHANGE, 10, "");
    site.settle().await;
    assert_eq!(site.kept.steps(10), [(2, all())]);

    // The job that rolls back has a version.
    site.put_version(3, job_type::DROP_INDEX, 10, "");
    site.put_version(4, job_type::DROP_INDEX, 10, "");
    let ts = site.cluster.now().raw();
    let job = format!(
        r#"{{"id":101,"type":8,"schema_id":{DB},"table_id":10,"state":3,"start_ts":{ts},"query":"…",
            "binlog":{{"SchemaVersion":4,"FinishedTS":{ts}}}}}"#
    );
    site.put(meta::job_key(JobId(101)), job.as_bytes());
    site.settle().await;
    assert_eq!(
        (site.kept.complete_version(), site.kept.steps(10)),
        (SchemaVersion(4), vec![(2, all())])
    );

    // The table was dropped before the follower read it.
    site.put_version(5, job_type::DROP_INDEX, 10, "");
    site.cluster.put(meta::table_key(DB, TableId(10)), site.cluster.now(), None);
    site.settle().await;
    assert_eq!(
        (site.kept.complete_version(), site.kept.steps(10)),
        (SchemaVersion(5), vec![(2, all())])
    );
}

/// The jobs that the stored versions of a table are marked with.
fn marks(site: &Site) -> Vec<(i64, i64)> {
    let mark = |object: &binlog_proto::store::SchemaObject| {
        let json: serde_json::Value = serde_json::from_slice(&object.json).ok()?;
        Some((object.schema_version, json["job_in_effect"]["id"].as_i64()?))
    };
    site.kept.objects().iter().filter_map(mark).collect()
}

#[tokio::test]
async fn the_versions_at_which_a_job_was_in_effect_are_marked() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    for version in 2..=4 {
        site.put_version(version, job_type::DROP_TABLE_PARTITION, 10, "");
    }
    site.put_job(101, job_type::DROP_TABLE_PARTITION, 10, &table(10, "t", 4));
    for version in 5..=6 {
        site.put_version(version, job_type::ADD_COLUMN, 10, "");
    }
    site.put_job(102, job_type::ADD_COLUMN, 10, &table(10, "t", 6));
    site.settle().await;
    assert_eq!(marks(&site), [(2, 101), (3, 101)]);
}
