//! Schema changes that no job describes, and that only a reload from TiKV shows.

use binlog_catalog::Database;
use binlog_catalog::meta::{self, SchemaMarker, job_type};
use binlog_types::TableId;
use serde_json::json;

use super::{DB, Site, table};

/// The tables 10, 11 and 12, at version 3.
async fn site_with_tables() -> Site {
    let mut site = Site::start().await;
    let database = Database { id: DB, name: "d".into(), ..Database::default() };
    site.put(meta::database_key(DB), &meta::database_json(&database));
    for (version, name) in (1..).zip(["a", "b", "c"]) {
        site.create(100 + version, &table(9 + version, name, version));
    }
    site.settle().await;
    site
}

/// Renames the table 10, removes 11, and adds 13.
fn change_without_a_job(site: &Site) {
    site.put_table(&table(10, "renamed", 0));
    site.cluster.put(meta::table_key(DB, TableId(11)), site.cluster.now(), None);
    site.put_table(&table(13, "back", 0));
}

fn reload_of(tables: &[i64]) -> SchemaMarker {
    SchemaMarker::Reload { databases: Vec::new(), tables: tables.to_vec() }
}

#[tokio::test]
async fn a_diff_that_is_not_understood_reloads_the_schema_as_of_its_version() {
    for (kind, more) in [
        (job_type::FLASHBACK_CLUSTER, r#","regenerate_schema_map":true"#),
        (200, ""),
        (job_type::ADD_COLUMN, r#","affected_options":"of another form""#),
    ] {
        let mut site = site_with_tables().await;
        change_without_a_job(&site);
        site.put_version(4, kind, -1, more);
        site.commit_version(4);
        site.create(110, &table(14, "later", 5));
        site.settle().await;
        assert_eq!(site.kept.markers(), [(4, reload_of(&[10, 13, 11]))], "{kind}");
        assert_eq!(site.kept.versions(11), [(2, false), (4, true)]);
        assert_eq!(site.kept.versions(12), [(3, false)]);
        assert_eq!(site.kept.versions(13), [(4, false)]);
    }
}

#[tokio::test]
async fn the_present_schema_is_reloaded_if_gc_has_passed_that_version() {
    let mut site = site_with_tables().await;
    change_without_a_job(&site);
    site.put_version(4, 200, -1, "");
    site.commit_version(4);
    site.cluster.set_gc_safe_point(site.cluster.now());
    site.create(110, &table(14, "later", 5));
    site.settle().await;
    assert_eq!(site.kept.markers(), [(5, reload_of(&[10, 13, 11]))]);
}

#[tokio::test]
async fn a_restart_corrects_the_history_except_for_the_tables_of_running_jobs() {
    let site = site_with_tables().await;
    let mut site = Site::on(site.cluster, site.kept).await;
    site.settle().await;
    assert_eq!(site.kept.markers(), []);

    change_without_a_job(&site);
    site.put_running_job(Some(json!({"id": 120, "type": 14, "table_id": 10, "state": 1})));
    let mut site = Site::on(site.cluster, site.kept).await;
    site.settle().await;
    assert_eq!(site.kept.markers(), [(3, reload_of(&[13, 11]))]);
    assert_eq!(site.kept.versions(10), [(1, false)]);
}

#[tokio::test]
async fn a_running_reorganization_is_marked_at_its_first_step() {
    let mut site = Site::start().await;
    site.create(99, &table(10, "t", 1));
    site.settle().await;
    site.put_version(2, job_type::REORGANIZE_PARTITION, 10, "");
    site.put_version(3, job_type::REORGANIZE_PARTITION, 10, "");
    let kind = job_type::REORGANIZE_PARTITION;
    site.put_running_job(Some(json!({"id": 101, "type": kind, "table_id": 10, "state": 1})));
    site.settle().await;
    assert_eq!(site.kept.markers(), [(2, SchemaMarker::Reorganization { job: 101, table: 10 })]);
}
