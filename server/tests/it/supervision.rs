//! A pump stops with an error if any of its long-running tasks panics.

use std::time::Duration;

use binlog_testkit::{FakeCluster, Process, S3Server, free_port};

use crate::harness::{Root, text};

const PATIENCE: Duration = Duration::from_secs(60);

fn assert_stops(root: &Root, task: &str, flags: &[&str]) {
    let data = text(&root.data_dir());
    let addr = format!("127.0.0.1:{}", free_port());
    let args = [&["-addr", &addr, "-node-id", "pump", "-data-dir", &data], flags].concat();
    let env = [("BINLOG_TEST_PANIC_IN_TASK", task)];
    let mut pump = Process::start_with_env(env!("CARGO_BIN_EXE_pump"), args, &env).unwrap();
    let status = pump.wait(PATIENCE).unwrap();
    let log = pump.output();
    assert_eq!(status.code(), Some(2), "{task}: {log}");
    assert!(log.contains(&format!("the pump's {task} task has crashed")), "{task}: {log}");
    assert!(log.contains("pump has stopped"), "{task}: the shutdown was not orderly: {log}");
}

#[test]
fn a_panic_in_any_task_stops_the_pump() {
    let gateway = format!("127.0.0.1:{}", free_port());
    for task in [
        "service thread",
        "acceptor",
        "name lease",
        "report",
        "timestamps",
        "notify drainers",
        "oracle takeover",
        "registry copy",
        "status log",
        "heartbeat",
        "imports",
        "disk monitor",
        "gc",
        "indexer",
        "watcher",
        "saver",
        "schema outline",
        "hold",
        "known pumps",
        "metrics push",
    ] {
        let root = Root::new();
        let flags = ["-cluster-dir", &text(&root.cluster_dir()), "-metrics-addr", &gateway];
        assert_stops(&root, task, &flags);
    }
}

#[test]
fn a_panic_in_the_archiver_stops_the_pump() {
    let (root, s3) = (Root::new(), S3Server::start());
    let flags = ["-cluster-dir", &text(&root.cluster_dir()), "-archive", &s3.url("pumps")];
    assert_stops(&root, "archiver", &flags);
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_panic_in_any_task_that_needs_pd_stops_the_pump() {
    for task in ["resolver", "safe point", "schema follower", "capture"] {
        let cluster = FakeCluster::with_one_region().unwrap();
        let capture = format!("-capture={}", task == "capture");
        assert_stops(&Root::new(), task, &["-pd-urls", &cluster.url(), &capture]);
    }
}
