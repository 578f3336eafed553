//! The drainer waits for a DDL whose job is missing, and an operator skips it.

use binlog_catalog::encode::{insert_row, prewrite_value};
use binlog_proto::PrewriteBody;
use binlog_testkit::{Client, eventually, schema_of};
use binlog_types::{CommitTs, NodeId, SchemaVersion};

use crate::large::{row, table};
use crate::replicate::http;
use crate::site::Site;

/// Inserts a row into the table `k`.
fn rows(id: i64) -> PrewriteBody {
    let table = table(10, "k", 2, true);
    let change = insert_row(&table, 0, &row(id, "a")).unwrap();
    let value = prewrite_value(SchemaVersion(2), vec![(table.id, vec![change])]);
    PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }
}

fn ddl(job: i64) -> PrewriteBody {
    PrewriteBody {
        ddl_query: Some("…".into()),
        ddl_job_id: job,
        ddl_schema_state: 5,
        ..PrewriteBody::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_waited_for_is_named_and_what_is_not_wanted_is_left_out() {
    let site = Site::new();
    let first = table(10, "k", 2, true);
    let second = table(11, "b", 3, false);
    let pump = site.pump("pump").await;
    let mut client = Client::connect(&pump.addr().to_string()).await;
    client.put_schema(schema_of(&[&first]), 2).await;
    let mut commits = Vec::new();
    for body in [ddl(100), rows(1), ddl(101), rows(2), rows(3)] {
        commits.push(client.commit(body).await);
    }
    let [_, _, unknown, unwanted, last] = commits[..] else { unreachable!() };

    // An unreadable action log is replaced.
    std::fs::write(site.cluster().dir().join("actions.json"), "{").unwrap();
    let drainer = site.drainer().await;
    let addr = drainer.addr.clone();
    eventually("it does not say what it waits for", async || {
        let status = http(&addr, "GET /status").await;
        status.contains(&format!("DDL job 101, which the record at commit_ts {unknown} needs"))
    })
    .await;
    let refused = http(&addr, "PUT /skip/later").await;
    assert!(refused.contains("\"code\": 3") && refused.contains("is not a commit_ts"), "{refused}");
    let taken = http(&addr, &format!("PUT /skip/{unwanted}")).await;
    assert!(taken.contains("\"code\": 200"), "{taken}");
    client.put_schema(schema_of(&[&second]), 3).await;
    eventually("it does not go on", async || site.checkpoint().await.raw() >= last).await;
    assert_eq!((site.digest("d.k").await.rows, site.digest("d.b").await.rows), (2, 0));
    let refused = http(&addr, &format!("PUT /skip/{unwanted}")).await;
    assert!(
        refused.contains("\"code\": 3") && refused.contains("it is already applied"),
        "{refused}"
    );
    drainer.stop().await;
    let registry = site.cluster().registry();
    let logged = registry.actions().await.unwrap();
    let [skip] = &logged[..] else { panic!("{logged:?}") };
    assert_eq!(skip.through, Some(CommitTs::new(unwanted)));
    assert!(skip.detail.contains("drainer-1 skips this transaction"), "{skip:?}");

    let drainer = site.drainer().await;
    let status = http(&drainer.addr, "GET /status").await;
    assert!(status.contains(&format!("\"Skips\":[{{\"commit_ts\":{unwanted},")), "{status}");
    drainer.stop().await;
    assert_eq!(registry.actions().await.unwrap().len(), 1, "each skip is logged once");
    pump.run_until(async {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_for_a_stopped_drainer_leaves_the_table_in_doubt_until_it_is_trusted() {
    let site = Site::new();
    let pump = site.pump("pump").await;
    let mut client = Client::connect(&pump.addr().to_string()).await;
    client.put_schema(schema_of(&[&table(10, "k", 2, true)]), 2).await;
    client.commit(ddl(100)).await;
    let unwanted = client.commit(rows(1)).await;
    let last = client.commit(rows(2)).await;
    let registry = site.cluster().registry();
    let id = NodeId::new("drainer-1").unwrap();
    registry.order_skip(&id, CommitTs::new(unwanted)).await.unwrap();

    let drainer = site.drainer().await;
    eventually("it does not go on", async || site.checkpoint().await.raw() >= last).await;
    drainer.crash().await;
    assert_eq!(site.digest("d.k").await.rows, 1);
    assert!(registry.ordered_skips(&id).await.unwrap().is_empty());

    let drainer = site.drainer().await;
    let listed = format!(r#""TablesInDoubt":[{{"table":"d.k","since":{unwanted},"cause":"skip""#);
    eventually("it has no doubt", async || {
        http(&drainer.addr, "GET /status").await.contains(&listed)
    })
    .await;
    let metrics = http(&drainer.addr, "GET /metrics").await;
    let counts_one_doubt =
        |line: &str| line.starts_with("binlog_drainer_tables_in_doubt{") && line.ends_with(" 1");
    assert!(metrics.lines().any(counts_one_doubt), "{metrics}");
    assert!(http(&drainer.addr, "PUT /trust/d.other").await.contains("is not in doubt"));
    assert!(http(&drainer.addr, "PUT /trust/d.k").await.contains("is no longer in doubt"));
    drainer.crash().await;

    let drainer = site.drainer().await;
    let last = client.commit(rows(3)).await;
    eventually("it does not go on", async || site.checkpoint().await.raw() >= last).await;
    let status = http(&drainer.addr, "GET /status").await;
    assert!(status.contains(r#""TablesInDoubt":[]"#), "{status}");
    drainer.stop().await;
    pump.run_until(async {}).await.unwrap();
}
