//! What running programs show: HTTP routes, metrics, and the fields of JSON answers and reports.

use std::fs;
use std::process::Command;

use binlog_e2e::{System, checkpoint, program};
use binlog_testkit::{
    FakeCluster, KafkaBroker, Mariadb, Process, Replayer, S3Server, SqlServer, fixtures, free_port,
};

use super::super::frozen::{Folder, PATIENCE};
use super::{Facts, assert_kept, assert_kept_soon, freeze_facts, json_fields};
use crate::arbiter::setup::{Destination, Topic};
use crate::support::{last_commit_ts, output_of, wait_for_checkpoint};
use crate::table_copy::point;

/// `{ts}` is a commit_ts. The other names are unknown to the programs, so the calls change nothing.
const ROUTES: [(&str, &str); 3] = [
    (
        "pump",
        "GET /, GET /status, GET /drainers, GET /metrics, GET /health, GET /ready, PUT \
         /state/other/pause, POST /debug/gc/trigger, GET /debug/binlog/{ts}, GET /debug/drain",
    ),
    (
        "drainer",
        "GET /, GET /status, GET /commit_ts, GET /metrics, PUT /state/other/pause, PUT /skip/never",
    ),
    (
        "console",
        "GET /, GET /transactions, GET /transaction?txn={ts}, GET /row?table=test234.t&key=1, GET \
         /undo?txn={ts}, GET /undo.sql?txn={ts}, GET /window, GET /now",
    ),
];

/// One of each program, after the traffic of `seed`.
struct Site {
    /// By the name in the facts, each with its port.
    nodes: Vec<(&'static str, u16, Process)>,
    system: System,
    folder: Folder,
    replica: SqlServer,
    _others: (S3Server, KafkaBroker, FakeCluster),
}

impl Site {
    async fn start() -> Self {
        let system = System::start("seed", 0).unwrap();
        let folder = Folder::new();
        let bucket = S3Server::start();
        let replica = Mariadb::start().unwrap();
        let broker = KafkaBroker::start(&[]).unwrap();
        let captured = FakeCluster::with_one_region().unwrap();
        let pd = system.cluster.url();
        let start = |name: &'static str, words: &[&str], ready: &str| {
            let port = free_port();
            let address = format!("-addr=127.0.0.1:{port}");
            let mut process =
                Process::start(program(words[0]), [&words[1..], &[&address]].concat()).unwrap();
            process.wait_for_port(port, PATIENCE).unwrap();
            process.wait_for_output(ready, PATIENCE).unwrap();
            (name, port, process)
        };
        let archive = ["-archive", &bucket.url("archive"), "-archive-interval=1s", "-gc=36500"];
        let pump = start(
            "pump",
            &[&["pump", "-node-id=pump", "-pd-urls", &pd], &archive[..]].concat(),
            "is online",
        );
        let config = folder.path("drainer.toml");
        fs::write(&config, format!("[syncer.to]\nhost = '127.0.0.1'\nport = {}", replica.port()))
            .unwrap();
        let flags = [
            "drainer",
            "-node-id=drainer",
            "-initial-commit-ts=0",
            "-pd-urls",
            &pd,
            "-config",
            &config,
        ];
        let mut drainer = start("drainer", &flags, "");
        let replayer = Replayer::fixture("seed", &[format!("127.0.0.1:{}", pump.1)]).unwrap();
        replayer.run_all(Some(&system.cluster)).await.unwrap();
        wait_for_checkpoint(&mut drainer.2, last_commit_ts("seed"), || checkpoint(&replica));

        let capture =
            start("capture", &["pump", "-capture", "-pd-urls", &captured.url()], "is online");
        let console = start(
            "console",
            &["binlogctl", "console", "-from", &pd.replace("http", "pd")],
            "?token=",
        );
        let topic = Topic::new(&broker, "seed");
        let port = free_port();
        topic.send(&fixtures::kafka_messages("seed/messages").unwrap());
        let file = Destination::File(folder.root().join("arbiter.db"));
        let mut arbiter = file.start_arbiter(&topic, &[&format!("-addr=127.0.0.1:{port}")]);
        file.wait_for(&mut arbiter, &topic, 1);
        let nodes = vec![pump, drainer, capture, console, ("arbiter", port, arbiter)];
        let site = Site { nodes, system, folder, replica, _others: (bucket, broker, captured) };
        let output = site.nodes[3].2.output();
        let token = output.split_once("/?token=").unwrap().1.lines().next().unwrap();
        site.request("console", "GET", &format!("/?token={token}"));
        site
    }

    /// Returns the body, and the status with the content type.
    fn request(&self, node: &str, method: &str, path: &str) -> (String, String) {
        let (_, port, _) = self.nodes.iter().find(|(name, ..)| *name == node).unwrap();
        let url = format!("http://127.0.0.1:{port}{path}");
        let cookies = self.folder.path("cookies");
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--noproxy", "*", "-X", method, "-b", &cookies, "-c", &cookies, &url]);
        let (answer, _) =
            output_of(curl.args(["-w", "\n%{http_code} %{content_type}"]).output().unwrap())
                .unwrap();
        let (body, status) = answer.rsplit_once('\n').unwrap();
        (body.to_owned(), status.split(';').next().unwrap().trim().to_owned())
    }

    fn routes(&self) -> Facts {
        let mut facts = Facts::new();
        let changes = self.report("reparo look -table=test234.t -format=json").1;
        let change: serde_json::Value =
            serde_json::from_str(changes.lines().next().unwrap()).unwrap();
        for (node, routes) in ROUTES {
            for route in routes.split(", ") {
                let (method, path) = route.split_once(' ').unwrap();
                let path = path.replace("{ts}", change["commit_ts"].as_str().unwrap());
                let (body, status) = self.request(node, method, &path);
                facts.insert(format!("{node} {route} answers {status}"));
                // As the original, the pump calls some of its JSON plain text.
                if body.starts_with(['{', '[']) {
                    facts.extend(json_fields(&format!("{node} {route}"), &body));
                }
            }
        }
        facts
    }

    fn metrics(&self) -> Facts {
        let of_node = |node| metric_names(node, &self.request(node, "GET", "/metrics").0);
        ["pump", "capture", "drainer", "arbiter"].into_iter().flat_map(of_node).collect()
    }

    /// Runs a command on the cluster. Returns its exit code and its standard output.
    fn report(&self, call: &str) -> (i32, String) {
        let line = call.replace("{stop}", &point("seed", "before_drop").to_string());
        let line =
            line.replace("{replica}", &self.replica.url()).replace("{dir}/", &self.folder.path(""));
        let words: Vec<&str> = line.split(' ').collect();
        let mut command = Command::new(program(words[0]));
        command.args(&words[1..]);
        if !call.starts_with("reparo actions") {
            command.arg(self.system.cluster.url().replace("http://", "-from=pd://"));
        }
        let output = command.output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    }

    fn reports(&self) -> Facts {
        let mut facts = Facts::new();
        for call in [
            "reparo restore -stop={stop} -into=sqlite:{dir}/restored.db",
            "reparo actions -into=sqlite:{dir}/restored.db -format=json",
            "reparo check -stop={stop} -into=sqlite:{dir}/restored.db -format=json",
            "reparo check -stop={stop} -into={replica} -format=json",
            "reparo activity -format=json",
            "reparo look -format=json",
            "reparo diff -stop={stop} -format=json",
            "reparo restore -format=json",
            "reparo window -format=json",
            "reparo drill -start=1 -stop={stop} -metrics={dir}/drill.prom",
            "binlogctl hold -for=1h",
            "binlogctl actions -format=json",
            "tools dump-range -json",
        ] {
            let (code, output) = self.report(call);
            facts.insert(format!("{call} exits with {code}"));
            if call.ends_with("json") {
                facts.extend(json_fields(call, &output));
            }
        }
        facts.extend(metric_names(
            "drill",
            &fs::read_to_string(self.folder.path("drill.prom")).unwrap(),
        ));
        // Its exit code depends on the machine, for example on the free space.
        facts.extend(json_fields(
            "binlogctl doctor",
            &self.report("binlogctl doctor -format=json").1,
        ));
        facts
    }
}

/// Some metrics appear only after an error. So this reads the names that stand in the code.
fn metrics_in_the_code() -> Facts {
    let mut grep = Command::new("grep");
    grep.args([
        "-rhoE",
        "--include=*.rs",
        "\"binlog_(pump|drainer|arbiter)_[a-z_]+\"",
        "server/src",
        "drainer/src",
    ]);
    let (names, _) = output_of(
        grep.arg("drainer/arbiter/src")
            .current_dir(fixtures::testdata_dir().join(".."))
            .output()
            .unwrap(),
    )
    .unwrap();
    names.lines().map(|name| name.replace('"', "")).collect()
}

/// The type of each metric, and the names of its labels.
pub(super) fn metric_names(node: &str, text: &str) -> Facts {
    let mut facts = Facts::new();
    for line in text.lines() {
        if let Some(declaration) = line.strip_prefix("# TYPE ") {
            facts.insert(format!("{node} {declaration}"));
        } else if let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#'))
        {
            let names = labels.split("\",").filter_map(|label| Some(label.split_once('=')?.0));
            facts.extend(names.map(|label| format!("{node} {name} has the label {label}")));
        }
    }
    facts
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() {
    let site = Site::start().await;
    freeze_facts("reports", &site.reports());
    freeze_facts("routes", &site.routes());
    freeze_facts("metrics", &site.metrics());
    freeze_facts("rare-metrics", &metrics_in_the_code());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn reports_routes_and_metrics_stay() {
    let site = Site::start().await;
    assert_kept("reports", &site.reports());
    assert_kept("rare-metrics", &metrics_in_the_code());
    assert_kept_soon("routes", || site.routes());
    assert_kept_soon("metrics", || site.metrics());
}
