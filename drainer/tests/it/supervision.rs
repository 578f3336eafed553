//! A drainer stops with an error if any of its long-running tasks panics.

use std::time::Duration;

use binlog_testkit::{FakeCluster, Launch, free_port};

use crate::site::Site;

const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_any_task_stops_the_drainer() {
    let site = Site::new();
    let _pump = site.pump("pump").await;
    let config = site.path("drainer.toml");
    std::fs::write(&config, "[syncer.to]\nuser = \"repl\"\npassword = \"secret\"\n").unwrap();
    let tasks = [
        "name lease",
        "MySQL port",
        "imports",
        "metrics push",
        "report",
        "serve",
        "pump discovery",
        "fetch",
        "apply",
        "heartbeat",
        "action log",
    ];
    for (number, task) in tasks.into_iter().enumerate() {
        let data = site.path(&format!("data-{number}"));
        let drainer = Launch::embedded(env!("CARGO_BIN_EXE_drainer"), &site.path("cluster"), data)
            .path("-config", &config)
            .path("-dest-dir", &site.path(&format!("binlog-{number}")))
            .flags(&[&format!("-node-id=drainer-{number}"), "-dest-db-type=mysql-binlog"])
            .flags(&[&format!("-mysql-addr=127.0.0.1:{}", free_port())])
            .flags(&[&format!("-metrics-addr=127.0.0.1:{}", free_port())]);
        let mut drainer = drainer.start(&[("BINLOG_TEST_PANIC_IN_TASK", task)]).unwrap();
        let status = drainer.wait(PATIENCE).unwrap();
        let log = drainer.output();
        assert_eq!(status.code(), Some(2), "{task}: {log}");
        assert!(log.contains(&format!("the drainer's {task} task has crashed")), "{task}: {log}");
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_panic_in_replica_maintenance_stops_the_drainer() {
    let site = Site::new();
    let cluster = FakeCluster::start().unwrap();
    let mut drainer =
        Launch::with_pd(env!("CARGO_BIN_EXE_drainer"), &cluster.url(), site.path("data"))
            .path("-dest-path", &site.path("down.db"))
            // Without -copy, the drainer starts although the upstream is down.
            .flags(&[
                "-dest-db-type=sqlite",
                &format!("-source=mysql://u@127.0.0.1:{}", free_port()),
            ])
            .start(&[("BINLOG_TEST_PANIC_IN_TASK", "upkeep")])
            .unwrap();
    let status = drainer.wait(PATIENCE).unwrap();
    let log = drainer.output();
    assert_eq!(status.code(), Some(2), "{log}");
    assert!(log.contains("the drainer's upkeep task has crashed"), "{log}");
}
