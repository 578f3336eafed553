//! A RENAME as TiDB 7.5 runs it: the first step changes the names and the foreign keys of child
//! tables, and the second step only ends the job. Each step may wait for transactions.

use binlog_catalog::meta::{self, SchemaMarker, job_type};
use binlog_types::{JobId, TableId};
use serde_json::{Value, json};

use super::{DB, Site, table};

const PARENT: i64 = 10;
const CHILD: i64 = 11;

fn child_of(parent: &str) -> Vec<u8> {
    let mut json: Value = serde_json::from_slice(&meta::table_json(&table(CHILD, "c", 0))).unwrap();
    json["fk_info"] = json!([{"fk_name": {"O": "f"}, "ref_table": {"O": parent}, "state": 5}]);
    json.to_string().into()
}

fn affected_child() -> String {
    format!(
        r#","affected_options":[{{"schema_id":{DB},"table_id":{CHILD},"old_table_id":{CHILD}}}]"#
    )
}

fn running_rename(state: u8, version: i64) -> Option<Value> {
    let result = json!({"SchemaVersion": version});
    Some(json!({"id": 101, "type": 14, "table_id": PARENT, "state": state, "binlog": result}))
}

/// Returns a follower that has waited for the job after the first step, which is version 3.
async fn after_first_step() -> Site {
    let mut site = Site::start().await;
    site.create(99, &table(PARENT, "old", 1));
    site.create(100, &table(CHILD, "c", 2));
    site.settle().await;
    site.put_version(3, job_type::RENAME_TABLE, PARENT, &affected_child());
    site.put_table(&table(PARENT, "new", 3));
    site.put(meta::table_key(DB, TableId(CHILD)), &child_of("new"));
    site.put_running_job(running_rename(1, 0));
    site.settle().await;
    site
}

#[tokio::test]
async fn the_new_name_and_the_children_come_with_the_last_version_at_its_commit() {
    let mut site = after_first_step().await;
    assert_eq!(site.kept.versions(PARENT), [(1, false)]);

    site.put_version(4, job_type::RENAME_TABLE, PARENT, "");
    let committed = site.commit_version(4);
    site.put_running_job(None);
    site.put_job(101, job_type::RENAME_TABLE, PARENT, &table(PARENT, "new", 4));
    site.settle().await;
    assert_eq!(site.kept.versions(PARENT), [(1, false), (4, false)]);
    assert_eq!(site.kept.versions(CHILD), [(2, false), (4, false)]);
    let child = site.kept.table(CHILD, 4);
    assert!(str::from_utf8(&child.json).unwrap().contains(r#""ref_table":{"O":"new"}"#));
    assert_eq!([child.finished_ts, site.kept.table(PARENT, 4).finished_ts], [committed; 2]);
}

#[tokio::test]
async fn a_last_step_that_waits_is_stored_with_a_marker_for_its_job() {
    let mut site = after_first_step().await;
    site.put_version(4, job_type::RENAME_TABLE, PARENT, "");
    let committed = site.commit_version(4);
    site.put_running_job(running_rename(4, 4));
    site.settle().await;
    assert_eq!(site.kept.table(PARENT, 4).finished_ts, committed);
    let marker = SchemaMarker::UnfinishedJob { job: 101, tables: vec![PARENT, CHILD] };
    assert_eq!(site.kept.markers(), [(4, marker)]);
}

#[tokio::test]
async fn a_restart_between_the_steps_does_not_affect_later_renames() {
    let site = after_first_step().await;
    let mut site = Site::on(site.cluster, site.kept).await;
    site.put_version(4, job_type::RENAME_TABLE, PARENT, "");
    site.put_running_job(running_rename(4, 4));
    site.settle().await;
    site.put_running_job(None);
    site.put_job(101, job_type::RENAME_TABLE, PARENT, &table(PARENT, "new", 4));

    site.put_version(5, job_type::RENAME_TABLE, PARENT, &affected_child());
    site.put_version(6, job_type::RENAME_TABLE, PARENT, "");
    site.put_job(102, job_type::RENAME_TABLE, PARENT, &table(PARENT, "newer", 6));
    site.settle().await;
    assert_eq!(site.kept.versions(CHILD).last(), Some(&(6, false)));
}

/// A reader that starts an hour later gets the tables without the job.
#[tokio::test]
async fn tables_that_are_renamed_together_are_stored_with_their_databases() {
    let mut site = Site::start().await;
    site.create(99, &table(10, "a", 1));
    site.create(100, &table(11, "b", 2));
    let second = r#","affected_options":[{"schema_id":7,"table_id":11,"old_table_id":11}]"#;
    site.put_version(3, job_type::RENAME_TABLES, 10, second);
    let tables = [table(10, "x", 3), table(11, "y", 3)]
        .map(|table| serde_json::from_slice::<Value>(&meta::table_json(&table)).unwrap());
    let result = json!({"SchemaVersion": 3, "MultipleTableInfos": tables, "FinishedTS": 9});
    let job = json!({"id": 101, "type": 47, "state": 6, "table_id": 10, "binlog": result});
    site.put(meta::job_key(JobId(101)), job.to_string().as_bytes());
    site.settle().await;
    assert_eq!([10, 11].map(|id| site.kept.table(id, 3).parent_id), [DB, 7]);
}

/// TiDB gives the job the id of the last table, and the diff that of the first.
#[tokio::test]
async fn a_waiting_rename_of_two_tables_keeps_both_old_names() {
    let mut site = Site::start().await;
    site.create(99, &table(10, "t", 1));
    site.create(100, &table(11, "t_new", 2));
    site.settle().await;
    site.put_version(3, job_type::RENAME_TABLES, 10, &affected_child());
    site.put_table(&table(10, "t_old", 3));
    site.put_table(&table(11, "t", 3));
    site.put_running_job(Some(json!({"id": 101, "type": 47, "table_id": 11, "state": 1})));
    site.settle().await;
    assert_eq!([10, 11].map(|id| site.kept.versions(id)), [[(1, false)], [(2, false)]]);
}
