//! Tests how the follower reads DDL jobs: late ones, failed ones, and invalid ones.

use binlog_catalog::meta::{self, job_type};
use binlog_cluster::SchemaStorage;
use binlog_proto::store::ObjectKind;
use binlog_types::{JobId, SchemaVersion};

use super::{DB, LONG, Site, table};

/// TiDB gives jobs, tables, partitions and sequences ids from the same counter.
#[tokio::test]
async fn a_job_that_is_filed_away_far_below_the_others_is_found_when_it_is_asked_for() {
    let mut site = Site::start().await;
    site.create(10_000, &table(10, "t", 1));
    site.settle().await;
    site.put_version(2, job_type::ADD_INDEX, 10, "");
    site.put_table(&table(10, "t", 2));
    site.put_job(5_000, job_type::ADD_INDEX, 10, &table(10, "t", 2));
    site.settle().await;
    assert!(!site.kept.has_job(5_000));
    site.requests.add(JobId(5_000));
    site.requests.add(JobId(6_000));
    assert!(site.follower.poll().await.unwrap());
    assert!(site.kept.has_job(5_000) && !site.kept.has_job(6_000));

    // A job that enters the history later, after a restart.
    let mut site = Site::on(site.cluster, site.kept).await;
    site.requests.add(JobId(4_000));
    site.settle().await;
    site.put_job(4_000, job_type::MODIFY_TABLE_COMMENT, 10, &table(10, "t", 2));
    site.clock.advance(LONG);
    site.settle().await;
    assert!(site.kept.has_job(4_000));

    // A job that was read before, but deleted from the storage since.
    site.kept.0.lock().objects.retain(|(_, kind, _), _| *kind != ObjectKind::Job as i32);
    site.requests.add(JobId(4_000));
    site.settle().await;
    assert!(site.kept.has_job(4_000) && !site.kept.has_job(5_000));
}

#[tokio::test]
async fn jobs_that_were_rolled_back_are_kept_and_do_not_hold_up_versions() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    site.settle().await;
    let job = |id: i64, version: i64| {
        let table = 10;
        let ts = site.cluster.now().raw();
        format!(
            r#"{{"id":{id},"type":7,"schema_id":{DB},"table_id":{table},"state":3,"start_ts":{ts},"query":"…",
                "binlog":{{"SchemaVersion":{version},"FinishedTS":{ts}}}}}"#
        )
    };
    for version in 2..=5 {
        site.put_version(version, job_type::ADD_INDEX, 10, "");
    }
    site.put(meta::job_key(JobId(101)), job(101, 5).as_bytes());
    // A job of a multi-schema change that was rolled back has no version.
    site.put(meta::job_key(JobId(102)), job(102, 0).as_bytes());
    assert!(site.follower.poll().await.unwrap(), "nothing is waited for");
    assert_eq!(
        (site.kept.complete_version(), site.kept.versions(10)),
        (SchemaVersion(5), vec![(1, false)])
    );
    assert!(site.kept.has_job(101) && site.kept.has_job(102));
}

/// A job that is not even JSON must not delay others.
#[tokio::test]
async fn a_job_that_cannot_be_read_is_kept_as_it_is() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    site.put(meta::job_key(JobId(101)), b"{torn");
    site.settle().await;
    assert_eq!(site.kept.complete_version(), SchemaVersion(1));
    assert!(site.kept.has_job(100) && site.kept.has_job(101));
}
