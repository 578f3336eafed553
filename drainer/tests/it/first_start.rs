//! Without a checkpoint, a drainer starts at the present. It keeps this position, even if it fails
//! at once.

use binlog_drainer::Config;
use binlog_workload::{Limit, Options, Workload};

use crate::site::Site;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_start_that_fails_is_taken_up_where_it_began() {
    let site = Site::new();
    let pump = site.pump("pump-a").await;
    let mut workload =
        Workload::connect(&site.cluster(), Options { seed: 3, accounts: 10, ..Options::default() })
            .await
            .unwrap();
    workload.create_schema().await.unwrap();
    let config = || Config { initial_commit_ts: Some(-1), ..site.config() };
    // The tables are older than the position, and nobody has copied them into the destination.
    let drainer = site.run(config()).await;
    // The drainer chooses its position some time after its start.
    for _ in (0..200).take_while(|_| !drainer.has_ended()) {
        workload.run(1, Limit::Transactions(5), |_| ()).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    let first = drainer.ends().await.unwrap_err().to_string();
    assert!(first.contains("no such table"), "{first}");
    // The error must come again. With a later position there would be no events, and no error.
    let again = site.run(config()).await.ends().await.unwrap_err().to_string();
    assert!(again.contains("no such table"), "{again}");
    pump.run_until(async {}).await.unwrap();
}
