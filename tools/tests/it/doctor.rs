//! `binlogctl doctor` and the console's page Now, with real pumps, drainers and etcd. TiDB and the
//! Go implementation's nodes are servers that repeat their answers.

use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::response::IntoResponse as _;
use binlog_cluster::{NodeKind, NodeState, NodeStatus, Registry};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_testkit::{
    Authority, CertFiles, Client, Etcd, FakeCluster, Process, free_port, wait_until,
};
use binlog_types::{NodeId, TlsConfig};
use parking_lot::Mutex;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::{text, tools};

const PATIENCE: Duration = Duration::from_secs(90);

/// The directory of the nodes, and the flag that names their cluster.
struct Site {
    root: tempfile::TempDir,
    cluster: String,
}

impl Site {
    fn embedded() -> Self {
        let root = tempfile::tempdir().unwrap();
        Site { cluster: format!("-cluster-dir={}/cluster", root.path().display()), root }
    }

    fn with_pd(url: &str) -> Self {
        Site { root: tempfile::tempdir().unwrap(), cluster: format!("-pd-urls={url}") }
    }

    fn start(&self, program: &str, name: &str, config: &str) -> (Process, String) {
        let dir = self.root.path().join(name);
        let host = format!("127.0.0.1:{}", free_port());
        let file = dir.with_extension("toml");
        std::fs::write(&file, config).unwrap();
        let flags = [
            program.to_owned(),
            self.cluster.clone(),
            format!("-addr={host}"),
            format!("-node-id={name}"),
            format!("-data-dir={}", dir.display()),
            format!("-config={}", file.display()),
        ];
        (Process::start(env!("CARGO_BIN_EXE_tools"), flags).unwrap(), host)
    }

    fn pump(&self, name: &str, config: &str) -> (Process, String) {
        let config = format!("{config}\n[storage]\nstop-write-at-available-space = \"0\"\n");
        let (mut pump, host) = self.start("pump", name, &config);
        pump.wait_for_output("pump is online", PATIENCE).unwrap();
        (pump, host)
    }

    fn doctor(&self, flags: &[&str]) -> (Option<i32>, String) {
        let output =
            tools().args(["binlogctl", "doctor", &self.cluster]).args(flags).output().unwrap();
        assert_eq!(text(&output.stderr), "");
        (output.status.code(), text(&output.stdout))
    }

    /// Runs the doctor until it gives this verdict and exactly these findings, each as
    /// `severity check subject`. Returns the JSON. The disk of the machine that runs the test may
    /// be nearly full, so `disk` does not count.
    #[track_caller]
    fn expect(&self, flags: &[&str], verdict: &str, expected: &[&str]) -> String {
        let mut output = String::new();
        let is_as_expected = wait_until(PATIENCE, || {
            let code;
            (code, output) = self.doctor(&[flags, &["-format=json"]].concat());
            let report: Value = serde_json::from_str(&output).expect(&output);
            let findings = report["findings"].as_array().unwrap();
            let has =
                |severity: &str| findings.iter().any(|finding| finding["severity"] == severity);
            assert_eq!(
                code,
                Some(if has("problem") { 2 } else { i32::from(has("warning")) }),
                "{output}"
            );
            let line = |found: &Value| {
                ["severity", "check", "subject"].map(|key| found[key].as_str().unwrap()).join(" ")
            };
            let lines: Vec<String> =
                findings.iter().filter(|found| found["check"] != "disk").map(line).collect();
            lines == expected && report["restore"]["verdict"] == verdict
        });
        assert!(is_as_expected, "expected {verdict} and {expected:?}: {output}");
        output
    }
}

/// Starts a console. Returns a function that waits until its page Now has all the given texts.
fn console(source: &Path) -> impl Fn(&[&str]) + use<> {
    let args = ["binlogctl", "console", "-from", source.to_str().unwrap()];
    let mut console = Process::start(env!("CARGO_BIN_EXE_tools"), args).unwrap();
    console.wait_for_output("token=", PATIENCE).unwrap();
    let output = console.output();
    let url = output.split_whitespace().find_map(|word| word.strip_prefix("http://")).unwrap();
    let (host, path) = url.split_at(url.find('/').unwrap());
    let host = host.to_owned();
    let get = move |path: &str, cookie: &str| {
        let mut stream = TcpStream::connect(&host).unwrap();
        write!(stream, "GET {path} HTTP/1.0\r\nHost: {host}\r\nCookie: {cookie}\r\n\r\n").unwrap();
        std::io::read_to_string(stream).unwrap()
    };
    let cookie =
        get(path, "").split("set-cookie: ").nth(1).unwrap().split(';').next().unwrap().to_owned();
    move |texts| {
        let mut page = String::new();
        let has_all = wait_until(PATIENCE, || {
            page = get("/now", &cookie);
            texts.iter().all(|text| page.contains(text))
        });
        assert!(has_all, "{texts:?}: {page}\n{}", console.output());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_embedded_cluster_is_checked_while_it_breaks() {
    let site = Site::embedded();
    let (first, host) = site.pump("p1", "");
    let (mut second, _) = site.pump("p2", "");
    let files = site.root.path().join("files");
    let config = format!("[syncer]\ndb-type = \"file\"\n[syncer.to]\ndir = {files:?}\n");
    let (mut drainer, _) = site.start("drainer", "d1", &config);
    assert!(wait_until(PATIENCE, || site.doctor(&[]).1.contains("2 pumps and 1 drainer")));
    site.expect(&[], "yes", &[]);
    let page_shows = console(&site.root.path().join("cluster"));
    page_shows(&[
        "You can restore now.",
        "0 transactions/s",
        "gc 7.0 days",
        "14.0 days",
        "binlog files in ",
    ]);
    let older_form = tools().args(["binlogctl", "-cmd", "doctor", &site.cluster]).output().unwrap();
    assert!(text(&older_form.stdout).contains("\nChecked 0 TiDB servers, 2 pumps and 1 drainer: "));
    for flag in ["-format=yaml", "-timeout=5"] {
        let (code, output) = site.doctor(&[flag]);
        assert!(code == Some(2) && output.contains("fail to execute command"), "{output}");
    }

    // The first pump is also the oracle.
    [&first, &drainer].iter().for_each(|node| node.signal(Signal::STOP).unwrap());
    let garbage = site.root.path().join("cluster/drainers/old.json");
    std::fs::write(&garbage, b"\xff{").unwrap();
    let started = Instant::now();
    let (code, output) = site.doctor(&["-timeout=1s"]);
    // Without the time limit, the clients would wait for 10 and 20 seconds, or for ever.
    assert!(code == Some(2) && started.elapsed() < Duration::from_secs(9), "{output}");
    let expected = [
        "problem oracle cluster",
        "problem invalid-entry cluster",
        "problem unreachable pump p1",
        "problem unreachable drainer d1",
    ];
    site.expect(&["-timeout=2s"], "no", &expected);
    [&first, &drainer].iter().for_each(|node| node.signal(Signal::CONT).unwrap());
    std::fs::remove_file(garbage).unwrap();

    drainer.stop(PATIENCE).unwrap();
    let mut client = Client::connect(&host).await;
    let start_ts = client.timestamps(1).await;
    let commit_ts = client.timestamps(1).await;
    // The pump refuses this commit if it is too late. It is a gap either way.
    let _ = client
        .send(&Binlog { tp: BinlogType::Commit as i32, start_ts, commit_ts, ..Binlog::default() })
        .await;
    site.expect(&[], "partly", &["problem gap pump p1", "warning paused drainer d1"]);

    second.kill9();
    let expected =
        ["problem gap pump p1", "problem unreachable pump p2", "warning paused drainer d1"];
    assert!(site.expect(&[], "no", &expected).contains("Connection refused"));
    page_shows(&[
        "You cannot restore now.",
        "no answer · problem",
        "paused · warning",
        "It has 1 gap.",
    ]);
    console(&site.root.path().join("p2"))(&["This source names no cluster", "<th>Begins</th>"]);
}

#[test]
fn an_offline_pump_takes_its_history_with_it() {
    let site = Site::embedded();
    let _first = site.pump("p1", "");
    let (mut second, _) = site.pump("p2", "");
    site.expect(&[], "yes", &[]);
    let offline =
        tools().args(["binlogctl", "offline-pump", "-node-id=p2", &site.cluster]).output().unwrap();
    assert!(offline.status.success() && second.wait(PATIENCE).unwrap().success(), "{offline:?}");
    assert!(
        site.expect(&[], "partly", &[]).contains("the store or the archive of offline pump p2")
    );
}

/// Answers each path with its text, and gRPC with `Unimplemented`. Its clock is `ahead` of this
/// machine's. Returns its port, and the requests that it gets.
async fn serve(
    answers: Vec<(&'static str, String)>,
    ahead: Duration,
) -> (u16, Arc<Mutex<Vec<String>>>) {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&requests);
    let answer = move |request: Request| {
        seen.lock().push(format!("{} {}", request.method(), request.uri()));
        let date = jiff::fmt::rfc2822::DateTimePrinter::new()
            .timestamp_to_rfc9110_string(&(jiff::Timestamp::now() + ahead));
        std::future::ready(match answers.iter().find(|(path, _)| *path == request.uri().path()) {
            Some((_, body)) => ([("date", date.unwrap())], body.clone()).into_response(),
            None => [("content-type", "application/grpc"), ("grpc-status", "12")].into_response(),
        })
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
    (port, requests)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn tidb_and_the_originals_nodes_are_checked_and_nothing_is_changed() {
    let mut cluster = FakeCluster::start().unwrap();
    let site = Site::with_pd(&cluster.url());
    site.expect(&[], "no", &["problem no-pump cluster"]);
    let (mut pump, _) = site.pump("p1", "");
    site.expect(&[], "yes", &["note one-pump cluster"]);

    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let soon = cluster.now().physical() + PATIENCE.as_millis() as u64;
    let pump_metrics = include_str!("../../../testdata/surface/pump-metrics.txt").to_owned();
    let drainer_metrics = include_str!("../../../testdata/surface/drainer-metrics.txt").to_owned();
    let status = r#"{"PumpPos":{"pump0":470641314812657704},"Synced":false,"LastTS":470641326871281705,"TsMap":""}"#;
    for (kind, name, answers, ahead) in [
        (NodeKind::Pump, "go-pump", vec![("/metrics", pump_metrics)], 0),
        (
            NodeKind::Drainer,
            "go-drainer",
            vec![("/metrics", drainer_metrics), ("/status", status.to_owned())],
            300,
        ),
    ] {
        let (port, _) = serve(answers, Duration::from_secs(ahead)).await;
        let entry = NodeStatus::new(
            NodeId::new(name).unwrap(),
            format!("127.0.0.1:{port}"),
            NodeState::Online,
        );
        let now = binlog_types::Ts::compose(soon, 0).as_i64();
        registry
            .put(kind, &NodeStatus { max_commit_ts: now, update_ts: now, ..entry })
            .await
            .unwrap();
    }
    let mixed =
        ["warning clock drainer go-drainer", "note versions cluster", "note original pump go-pump"];
    let output = site.expect(&[], "yes", &mixed);
    assert!(output.contains(concat!("v", env!("CARGO_PKG_VERSION"), " (p1)")), "{output}");

    let settings = json!({ "binlog": { "enable": true, "ignore-error": true } }).to_string();
    let answers = vec![
        ("/settings", settings),
        ("/metrics", "tidb_server_critical_error_total 12\n".to_owned()),
    ];
    let (status_port, requests) = serve(answers, Duration::ZERO).await;
    let mut etcd = etcd_client::Client::connect([cluster.url()], None).await.unwrap();
    let br = json!({
        "ip": "<nil>", "listening_port": 4000,
        "status_port": 10080, "binlog_status": "Off",
    });
    etcd.put("/tidb/server/info/br", br.to_string(), None).await.unwrap();
    for (binlog_status, finding) in
        [("Skipping", "problem tidb-skipping"), ("On", "warning tidb-skipped")]
    {
        let entry = json!({
            "ip": "127.0.0.1", "listening_port": 4000,
            "status_port": status_port, "binlog_status": binlog_status,
        });
        etcd.put("/tidb/server/info/1", entry.to_string(), None).await.unwrap();
        let of_tidb = [
            &format!("{finding} TiDB 127.0.0.1:4000"),
            "warning tidb-ignore-error TiDB 127.0.0.1:4000",
        ];
        site.expect(&[], "partly", &[&of_tidb[..], &mixed].concat());
    }
    assert!(
        requests
            .lock()
            .iter()
            .all(|request| ["GET /settings", "GET /metrics"].contains(&request.as_str()))
    );

    // With the pump gone, only the doctor could write.
    pump.kill9();
    etcd.put("/tidb-binlog/v1/pumps/junk", "[1,", None).await.unwrap();
    let lost = r#"{"nodeId":"lost","host":"no address","state":"online","maxCommitTS":-1}"#;
    let revision = etcd
        .put("/tidb-binlog/v1/drainers/lost", lost, None)
        .await
        .unwrap()
        .header()
        .unwrap()
        .revision();
    let safe_points = cluster.service_safe_points();
    let (code, output) = site.doctor(&[]);
    for part in [
        "pumps/junk of the registry is invalid",
        "pump p1: It should run",
        "update-drainer -node-id lost",
    ] {
        assert!(code == Some(2) && output.contains(part), "{part}: {output}");
    }
    let since = etcd_client::GetOptions::new().with_all_keys().with_min_mod_revision(revision + 1);
    let changed = etcd.get("", Some(since)).await.unwrap();
    // A last request of the pump may have been on its way.
    assert!(changed.kvs().iter().all(|pair| pair.key().ends_with(b"/p1")), "{changed:?}");
    assert_eq!(cluster.service_safe_points(), safe_points);

    cluster.etcd().unwrap().kill9();
    site.expect(&["-timeout=1s"], "no", &["problem registry cluster"]);
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn one_pump_that_captures_is_enough() {
    let cluster = FakeCluster::with_one_region().unwrap();
    let site = Site::with_pd(&cluster.url());
    let (mut first, _) = site.pump("p1", "capture = true");
    let (mut second, _) = site.pump("p2", "capture = true");
    assert!(wait_until(PATIENCE, || cluster.subscribers() == 2));
    cluster.send_resolved(cluster.now());
    // The fake TiKV reports version 8.5.0.
    let note = "note tikv-version cluster";
    site.expect(&[], "yes", &[note]);
    first.kill9();
    cluster.send_resolved(cluster.now());
    site.expect(&[], "yes", &["warning unreachable pump p1", note]);
    second.kill9();
    let report = site.expect(
        &[],
        "no",
        &[
            "problem no-pump cluster",
            "problem unreachable pump p1",
            "problem unreachable pump p2",
            note,
        ],
    );
    assert!(report.contains("-capture-gc-ttl"), "{report}");
}

#[test]
fn a_pump_with_a_full_disk_records_nothing() {
    let site = Site::embedded();
    let disk = rustix::fs::statvfs(site.root.path()).unwrap();
    let config = format!(
        "[storage]\nstop-write-at-available-space = \"{}\"",
        disk.f_blocks * disk.f_frsize - 1
    );
    let (mut pump, _) = site.start("pump", "p1", &config);
    pump.wait_for_output("pump is online", PATIENCE).unwrap();
    let output =
        site.expect(&[], "yes", &["problem no-pump cluster", "problem not-recording pump p1"]);
    assert!(output.contains("no available space"), "{output}");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn mistakes_with_tls_are_told_apart() {
    let authority = Authority::new("ca").unwrap();
    let stranger = Authority::new("other").unwrap();
    let cluster = FakeCluster::start_tls(&authority).unwrap();
    let address = cluster.url().replace("https://", "");
    let site = Site::with_pd(&cluster.url());
    let next_week = (jiff::Zoned::now() + jiff::Span::new().days(7)).date();
    let next_week = (next_week.year().into(), next_week.month() as u8, next_week.day() as u8);
    let own = authority.issue_until("pump", "binlog", next_week).unwrap();
    let ca = authority.ca();
    let cert = own.cert;
    let key = own.key;
    let config = format!(
        "[security]\nssl-ca = {ca:?}\nssl-cert = {cert:?}\nssl-key = {key:?}\ncert-allowed-cn = \
         [\"binlog\"]"
    );
    let _pump = site.pump("p1", &config);
    let expect = |site: &Site,
                  authority: &Authority,
                  files: &CertFiles,
                  more: &str,
                  verdict,
                  expected: &[&str]| {
        let flags = [("ca", &authority.ca()), ("cert", &files.cert), ("key", &files.key)]
            .map(|(name, path)| format!("-ssl-{name}={}", path.display()));
        site.expect(&[&flags[0], &flags[1], &flags[2], more], verdict, expected)
    };
    let long = "-timeout=5s";
    let short = "-timeout=1s";
    let client = authority.issue("client", "binlog").unwrap();
    expect(
        &site,
        &authority,
        &client,
        long,
        "yes",
        &["warning certificate pump p1", "note one-pump cluster"],
    );

    let refused = ["problem no-pump cluster", "problem tls pump p1"];
    let other_name = authority.issue("guest", "guest").unwrap();
    assert!(
        expect(&site, &authority, &other_name, long, "no", &refused).contains("cert-allowed-cn")
    );
    authority.issue_until("pump", "binlog", (2020, 1, 1)).unwrap();
    assert!(
        expect(&site, &authority, &client, long, "no", &refused)
            .contains("its certificate has expired")
    );

    let no_pd = [&format!("problem tls PD {address}"), "problem registry cluster"];
    assert!(expect(&site, &stranger, &client, short, "no", &no_pd).contains("UnknownIssuer"));
    assert!(Site::with_pd(&address).expect(&[short], "no", &no_pd).contains("it speaks TLS"));

    let plain = Etcd::start().unwrap();
    let address = plain.url().replace("http://", "");
    let no_pd = [&format!("problem tls PD {address}"), "problem registry cluster"];
    assert!(
        expect(&Site::with_pd(&address), &authority, &client, short, "no", &no_pd)
            .contains("does not speak TLS")
    );
}
