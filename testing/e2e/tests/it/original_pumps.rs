//! Restores from pumps of the Go implementation, and from the stores of killed pumps.

use std::process::Command;
use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState, NodeStatus, Registry};
use binlog_e2e::{System, program};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_testkit::{
    Comparison, FakeCluster, Mariadb, OriginalPump, Replayer, assert_same, fixtures,
    leave_value_log, wait_until,
};
use binlog_types::{NodeId, TlsConfig, Ts};

use crate::support::{Reparo, clear, dump, last_commit_ts, output_of, run_reparo, schemas};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn restores_work_with_pumps_of_the_original() {
    let cluster = FakeCluster::for_fixture("txn").unwrap();
    cluster.show_all();
    cluster.release_tso();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let last = last_commit_ts("txn");
    let mut hosts = Vec::new();
    for number in 0..3 {
        let pump = OriginalPump::captured("txn", number)
            .unwrap()
            .with_fake_binlogs(i64::try_from(last).unwrap());
        let host = pump.serve().await.unwrap();
        let id = NodeId::new(&format!("original-{number}")).unwrap();
        registry
            .put(NodeKind::Pump, &NodeStatus::new(id, host.clone(), NodeState::Online))
            .await
            .unwrap();
        hosts.push(host);
    }
    let server = Mariadb::start().unwrap();
    let all = schemas("txn");
    let pd = format!("-pd-urls={}", cluster.url());
    let stop = format!("-stop-tso={last}");
    let expected = fixtures::contents("txn", "end").unwrap();
    let named = format!("-from-pump={}", hosts.join(","));
    for source in ["-from-pump", &named] {
        clear(&server, &all);
        let (_, output) =
            Reparo::into(&server).run(None, &[source, &pd, &stop, "-restart"]).unwrap();
        assert!(
            output.contains("pump original-1 is an original pump, which does not tell"),
            "{output}"
        );
        assert_same(&expected, &dump(&server, &all), &Comparison::with_mariadb());
    }
    let alone = run_reparo(&[&named, &stop]).unwrap_err();
    assert!(alone.contains("is an original pump: add -pd-urls"), "{alone}");

    // A pump that went offline within the range is missing. One that went offline before the range
    // is not needed.
    let mut gone =
        NodeStatus::new(NodeId::new("gone").unwrap(), "127.0.0.1:1".to_owned(), NodeState::Offline);
    gone.update_ts = i64::try_from(last).unwrap() - 5;
    registry.put(NodeKind::Pump, &gone).await.unwrap();
    let plan = |more: &str| {
        let args = ["plan", "-from-pump", &pd, &stop, more];
        output_of(Command::new(program("reparo")).args(args).output().unwrap())
    };
    let refused = plan("-dest-type=print").unwrap_err();
    assert!(
        refused.contains("pump gone may have binlogs of the range, but is not read"),
        "{refused}"
    );
    let (output, _) = plan("-allow-gaps").unwrap();
    assert!(output.contains("GAP: ") && output.contains("pump gone is not read"), "{output}");
    let (output, _) = plan(&format!("-after-tso={}", last - 5)).unwrap();
    assert!(output.contains("no gaps"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_store_of_a_killed_pump_completes_the_running_ones() {
    let mut system = System::start("txn", 3).unwrap();
    let replayer = Replayer::fixture("txn", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let last = last_commit_ts("txn");
    let pd = format!("-pd-urls={}", system.cluster.url());
    let stop = format!("-stop-tso={last}");
    let plan = |more: &[&str]| {
        let source = ["plan", "-from-pump", &pd, &stop];
        output_of(Command::new(program("reparo")).args(source).args(more).output().unwrap())
    };
    // All pumps have the whole range.
    plan(&[]).unwrap();
    system.kill_pump(1);
    let refused = plan(&[]).unwrap_err();
    assert!(refused.contains("cannot read from pump"), "{refused}");
    let store = format!("-from-store={}", system.pump_dir(1).display());
    let (output, _) = plan(&[&store]).unwrap();
    assert!(output.contains("no gaps") && output.contains("store "), "{output}");

    let server = Mariadb::start().unwrap();
    let all = schemas("txn");
    Reparo::into(&server).run(None, &["-from-pump", &pd, &stop, &store]).unwrap();
    assert_same(
        &fixtures::contents("txn", "end").unwrap(),
        &dump(&server, &all),
        &Comparison::with_mariadb(),
    );

    // A range must not go further than a store.
    const TEN_YEARS: u64 = 10 * 365 * 24 * 3600 * 1000;
    let later = Ts::new(last).physical() + TEN_YEARS;
    let later = format!("-stop-tso={}", Ts::compose(later, 0));
    let beyond = run_reparo(&["-from-pump", &pd, &store, &later]);
    assert!(beyond.unwrap_err().contains("is complete only through"));

    // Without any running pump, reparo needs all stores.
    (0..3).for_each(|pump| system.kill_pump(pump));
    let stores = |pumps: &[usize]| {
        let dirs = pumps.iter().map(|pump| system.pump_dir(*pump).display().to_string());
        format!("-from-store={}", dirs.collect::<Vec<_>>().join(","))
    };
    let refused = plan(&[&stores(&[0, 1])]).unwrap_err();
    assert!(refused.contains("cannot read from pump"), "{refused}");
    let (output, _) = plan(&[&stores(&[0, 1]), "-allow-gaps"]).unwrap();
    assert!(output.contains("GAP: ") && output.contains("cannot be read"), "{output}");
    let (output, _) = plan(&[&stores(&[0, 1, 2])]).unwrap();
    assert!(output.contains("no gaps"), "{output}");
    clear(&server, &all);
    let all_stores = stores(&[0, 1, 2]);
    Reparo::into(&server).run(None, &["-from-pump", &pd, &stop, &all_stores, "-restart"]).unwrap();
    assert_same(
        &fixtures::contents("txn", "end").unwrap(),
        &dump(&server, &all),
        &Comparison::with_mariadb(),
    );
}

/// The binlogs that TiDB sent to the Go pump are missing in our store.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restore_detects_the_time_in_which_an_original_pump_ran() {
    let mut system = System::start("txn", 2).unwrap();
    system.cluster.release_tso();
    system.take_pump_offline(0).unwrap();

    let registry = Registry::etcd(&[system.cluster.url()], &TlsConfig::default()).await.unwrap();
    let id = NodeId::new("pump0").unwrap();
    let entry = registry.get(NodeKind::Pump, &id).await.unwrap().unwrap();
    assert_eq!(entry.state, NodeState::Offline);
    let start_ts = entry.max_commit_ts + 1;
    let commit_ts = entry.max_commit_ts + 2;
    let prewrite = Binlog { tp: BinlogType::Prewrite as i32, start_ts, ..Binlog::default() };
    let commit = Binlog { tp: BinlogType::Commit as i32, start_ts, commit_ts, ..Binlog::default() };
    leave_value_log(&system.pump_dir(0), &[prewrite, commit]).unwrap();
    let entry = NodeStatus { label: None, max_commit_ts: commit_ts, ..entry };
    registry.put(NodeKind::Pump, &entry).await.unwrap();

    system.start_pump(0).unwrap();
    let pd = format!("-pd-urls={}", system.cluster.url());
    let stop = format!("-stop-tso={}", commit_ts + 1);
    let plan = |after: i64| {
        let args = ["plan", "-from-pump", &pd, &stop, &format!("-after-tso={after}")];
        output_of(Command::new(program("reparo")).args(args).output().unwrap())
    };
    let mut last = None;
    let planned = wait_until(Duration::from_secs(20), || {
        last = Some(plan(commit_ts));
        last.as_ref().is_some_and(Result::is_ok)
    });
    assert!(planned, "{last:?}");
    let refused = plan(start_ts - 1).unwrap_err();
    assert!(refused.contains("another pump served under this pump's name"), "{refused}");
}
