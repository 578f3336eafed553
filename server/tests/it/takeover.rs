//! A pump starts with a name that another pump used before: the Go implementation, or one of ours
//! with another store.

use std::time::{Duration, SystemTime};

use binlog_cluster::{EmbeddedCluster, NodeKind, NodeState, NodeStatus};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_proto::detail_of;
use binlog_proto::store::error_detail::Kind;
use binlog_proto::store::{GapInfo, ScanRequest, StatsRequest};
use binlog_testkit::leave_value_log;
use binlog_types::{NodeId, Ts};
use tokio::time::{sleep, timeout};

use crate::harness::{Client, Root, TestPump, config};
use crate::http::request;

const PATIENCE: Duration = Duration::from_secs(60);

fn binlog(tp: BinlogType, start_ts: i64, commit_ts: i64) -> Binlog {
    Binlog { tp: tp as i32, start_ts, commit_ts, ..Binlog::default() }
}

/// Writes an entry as the Go implementation does, without a label.
async fn put(root: &Root, kind: NodeKind, name: &str, state: NodeState, max_commit_ts: i64) {
    let cluster = EmbeddedCluster::open_or_create(&root.cluster_dir()).unwrap();
    let node = NodeStatus {
        max_commit_ts,
        ..NodeStatus::new(NodeId::new(name).unwrap(), "127.0.0.1:1", state)
    };
    cluster.registry().put(kind, &node).await.unwrap();
}

async fn entry(root: &Root) -> NodeStatus {
    let cluster = EmbeddedCluster::open_or_create(&root.cluster_dir()).unwrap();
    cluster.registry().get(NodeKind::Pump, &NodeId::new("pump-1").unwrap()).await.unwrap().unwrap()
}

async fn gaps(client: &mut Client) -> Vec<GapInfo> {
    client.store.stats(StatsRequest::default()).await.unwrap().into_inner().gaps
}

/// The first commit_ts above `after`, or the gap before it.
async fn first_commit_ts(client: &mut Client, after: u64) -> Result<u64, GapInfo> {
    let request = ScanRequest { after, follow: true, ..ScanRequest::default() };
    let mut stream = client.store.scan(request).await.unwrap().into_inner();
    let found = async {
        loop {
            match stream.message().await {
                Ok(response) => {
                    if let Some(fragment) = response.unwrap().fragments.first() {
                        return Ok(fragment.commit_ts);
                    }
                }
                Err(status) => match detail_of(&status) {
                    Some(Kind::Gap(gap)) => return Err(gap),
                    _ => panic!("{status}"),
                },
            }
        }
    };
    timeout(PATIENCE, found).await.expect("neither a record nor a gap")
}

/// The Go implementation rolled back a prewrite without a binlog, as it does. After our first
/// start, the registry no longer shows up to where every prewrite had its outcome. In the end, it
/// does not show either who had read everything.
#[tokio::test(flavor = "multi_thread")]
async fn a_directory_that_was_taken_over_stays_so() {
    let root = Root::new();
    let log = [
        binlog(BinlogType::Prewrite, 3, 0),
        binlog(BinlogType::Prewrite, 5, 0),
        binlog(BinlogType::Commit, 5, 10),
    ];
    leave_value_log(&root.data_dir(), &log).unwrap();
    put(&root, NodeKind::Pump, "pump-1", NodeState::Paused, 10).await;
    put(&root, NodeKind::Drainer, "d", NodeState::Online, 10).await;
    let settings = config(&root);
    let mut pump = TestPump::start_with(root, settings).await;
    let (commit_ts, joined) = pump.client.transaction(1, 10).await;
    let mut pump = pump.restart().await;
    assert_eq!(pump.client.pull(0, commit_ts).await, [joined]);
    let root = pump.stop().await;
    put(&root, NodeKind::Drainer, "d", NodeState::Offline, 10).await;
    let settings = config(&root);
    let mut pump = TestPump::start_with(root, settings).await;
    // A restore of the time before needs binlogs that only the original had.
    let gap = first_commit_ts(&mut pump.client, 0).await.unwrap_err();
    assert_eq!((gap.after, gap.through), (0, 10));
    assert_eq!(first_commit_ts(&mut pump.client, 10).await, Ok(commit_ts as u64));
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_binlogs_of_the_original_prevent_the_start() {
    let root = Root::new();
    leave_value_log(
        &root.data_dir(),
        &[binlog(BinlogType::Prewrite, 5, 0), binlog(BinlogType::Commit, 5, 10)],
    )
    .unwrap();
    put(&root, NodeKind::Pump, "pump-1", NodeState::Paused, 10).await;
    put(&root, NodeKind::Drainer, "late", NodeState::Paused, 9).await;
    for _ in 0..2 {
        let error = binlog_server::start(config(&root)).await.unwrap_err().to_string();
        assert!(error.contains("drainer late (paused) has read up to 9"), "{error}");
        // The error names `offline-pump`, because under load drainers never catch up with a running
        // pump. It does not suggest another data directory, because the binlogs would be lost.
        assert!(error.contains("binlogctl -cmd offline-pump -node-id pump-1"), "{error}");
        assert!(!error.contains("data-dir"), "{error}");
    }
    // The start also fails if the list of drainers cannot be read.
    put(&root, NodeKind::Drainer, "late", NodeState::Online, 10).await;
    let entry = root.cluster_dir().join("drainers/odd.json");
    std::fs::write(&entry, "no status").unwrap();
    let error = binlog_server::start(config(&root)).await.unwrap_err().to_string();
    assert!(error.contains("odd.json"), "{error}");
    std::fs::remove_file(entry).unwrap();
    let settings = config(&root);
    TestPump::start_with(root, settings).await.stop().await;
}

/// Ours, then the Go implementation, then ours again in the same directory.
#[tokio::test(flavor = "multi_thread")]
async fn the_time_in_which_the_original_served_is_a_gap() {
    let mut pump = TestPump::start().await;
    let (before, _) = pump.client.transaction(1, 10).await;
    request(&pump.addr, "PUT", "/state/pump-1/close").await;
    timeout(PATIENCE, pump.running).await.expect("it does not go offline").unwrap().unwrap();
    let root = pump.root;
    let left = entry(&root).await;
    assert_eq!(left.state, NodeState::Offline);

    // The pump may have received newer timestamps than the last one in its entry. The original's
    // are above them.
    let millis = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let start = Ts::compose(millis + 1, 0).as_i64();
    let commit = start + 1;
    let log = [
        binlog(BinlogType::Prewrite, start, 0),
        binlog(BinlogType::Commit, start, commit),
        // While the original waits for drainers, it writes fake binlogs, and its entry shows the
        // last one.
        binlog(BinlogType::Rollback, commit + 1, commit + 1),
    ];
    leave_value_log(&root.data_dir(), &log).unwrap();
    put(&root, NodeKind::Pump, "pump-1", NodeState::Offline, commit + 1).await;

    let settings = config(&root);
    let mut pump = TestPump::start_with(root, settings).await;
    let (after, _) = pump.client.transaction(1, 10).await;
    assert_eq!(first_commit_ts(&mut pump.client, 0).await, Ok(before as u64));
    let gap = first_commit_ts(&mut pump.client, before as u64).await.unwrap_err();
    assert!(gap.after >= before as u64 && gap.after < commit as u64, "{gap:?}");
    assert_eq!(
        (gap.through, gap.reason.as_str()),
        (commit as u64, "another pump served under this pump's name")
    );
    // A drainer that has read everything from the original continues.
    assert_eq!(first_commit_ts(&mut pump.client, commit as u64).await, Ok(after as u64));
    // The gap is recorded only once.
    let mut pump = pump.restart().await;
    assert_eq!(gaps(&mut pump.client).await, [gap]);
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_directory_does_not_hide_binlogs_that_are_elsewhere() {
    let mut pump = TestPump::start().await;
    pump.client.transaction(1, 10).await;
    let root = pump.stop().await;
    let mut settings = config(&root);
    settings.data_dir = root.0.path().join("other");
    let error = binlog_server::start(settings.clone()).await.unwrap_err().to_string();
    assert!(error.contains("the registry shows it as paused"), "{error}");
    let (_, named) = error.split_once("-accept-loss=").unwrap();
    let named: String = named.chars().take_while(char::is_ascii_digit).collect();
    assert_eq!(named, entry(&root).await.max_commit_ts.to_string());

    // Left from an earlier accepted loss.
    settings.accept_loss = "10".to_owned();
    let error = binlog_server::start(settings.clone()).await.unwrap_err();
    assert!(matches!(error, binlog_server::Error::UnreadBinlogs { .. }), "{error}");
    settings.accept_loss = named.clone();
    let mut pump = TestPump::start_with(root, settings.clone()).await;
    let gap = first_commit_ts(&mut pump.client, 0).await.unwrap_err();
    assert!(gap.through > named.parse().unwrap(), "{gap:?}");
    let root = pump.stop().await;
    // Now this pump owns the name, and the pump of the first directory is the other one.
    TestPump::start_with(root, settings).await.stop().await;
}

/// The Go implementation uses an entry without checking whose it is.
#[tokio::test(flavor = "multi_thread")]
async fn another_pump_of_the_same_name_leaves_a_gap() {
    let root = Root::new();
    let mut settings = config(&root);
    settings.heartbeat_interval = 1;
    let mut pump = TestPump::start_with(root, settings).await;
    let (commit_ts, _) = pump.client.transaction(1, 10).await;
    assert_eq!(gaps(&mut pump.client).await, []);
    put(&pump.root, NodeKind::Pump, "pump-1", NodeState::Online, commit_ts).await;
    let noticed = async {
        loop {
            if let [gap] = &gaps(&mut pump.client).await[..] {
                return gap.clone();
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    let gap = timeout(PATIENCE, noticed).await.expect("it says nothing");
    assert!(gap.through > commit_ts as u64, "{gap:?}");
    assert_eq!(entry(&pump.root).await.host, pump.addr, "the entry is this pump's again");
    pump.stop().await;
}
