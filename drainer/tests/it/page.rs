//! The drainer's own page.

use std::time::{Duration, Instant};

use binlog_workload::{Options, Workload};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{Connection as _, Executor as _};

use crate::replicate::http;
use crate::site::Site;

/// Asks for the page until it has `text`.
async fn page_with(addr: &str, text: &str) -> String {
    let start = Instant::now();
    loop {
        let page = http(addr, "GET /").await;
        if page.contains(text) {
            return page;
        }
        assert!(start.elapsed() < Duration::from_secs(60), "no {text:?} in {page}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_says_whether_the_destination_or_a_pump_stops_the_drainer() {
    let site = Site::new();
    let pump = site.pump("pump-a").await;
    let drainer = site.drainer().await;
    let mut workload = Workload::connect(&site.cluster(), Options::default()).await.unwrap();
    workload.create_schema().await.unwrap();
    site.expect(&workload.snapshot().await.unwrap()).await;
    let page = page_with(&drainer.addr, "<dt>Free</dt>").await;
    assert!(page.contains(">connected<") && page.contains("down.db"), "{page}");
    assert!(!page.contains("needs attention"), "{page}");

    let options = SqliteConnectOptions::new().filename(site.path("down.db"));
    let mut other_writer =
        SqliteConnection::connect_with(&options.busy_timeout(Duration::from_secs(60)))
            .await
            .unwrap();
    other_writer.execute("BEGIN IMMEDIATE").await.unwrap();
    page_with(&drainer.addr, "the downstream: it has had work for").await;
    other_writer.close().await.unwrap();

    pump.run_until(async {}).await.unwrap();
    page_with(&drainer.addr, "Pump pump-a does not answer, so replication waits for it").await;
    page_with(&drainer.addr, "pump pump-a at").await;
    drainer.stop().await;
}
