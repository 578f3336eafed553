//! The alert rules and the dashboard in `packaging/monitoring`, with a real Prometheus.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use binlog_catalog::ColumnType;
use binlog_catalog::meta::job_type;
use binlog_cluster::EmbeddedCluster;
use binlog_e2e::{Source, program};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_testkit::{Client, Process, free_port};
use binlog_types::Ts;
use binlog_workload::{Options, Workload};
use serde_json::{Value, json};

use crate::change_feed::{capturing, point};
use crate::change_feed_tables::{look, pumps};
use crate::integer_tables::{changes, table, with_json};
use crate::support::{output_of, start_drainer, start_pumps_with};
use crate::upkeep::metrics_after_a_comparison;

const LIMIT: Duration = Duration::from_secs(90);

fn shipped(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/monitoring").join(name)
}

/// Returns the standard output of a command that must succeed.
fn succeed(command: &mut Command) -> String {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}; run ./dev setup test"));
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{command:?}:\n{out}{err}");
    out
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn each_alert_fires_and_stays_quiet_as_its_cases_say() {
    succeed(
        Command::new("promtool")
            .args(["check", "rules", "--lint-fatal"])
            .arg(shipped("alerts.yml")),
    );
    let cases = ["cases-minutes.yml", "cases-days.yml"].map(shipped);
    succeed(Command::new("promtool").args(["test", "rules"]).args(cases));
}

struct Prometheus {
    port: u16,
    _process: Process,
}

impl Prometheus {
    /// Uses the shipped rules, but waits seconds where they wait minutes.
    fn start(folder: &Path, targets: &[String]) -> Self {
        let rules = fs::read_to_string(shipped("alerts.yml")).unwrap();
        assert!(rules.contains("binlog:lag_seconds > 600"));
        let rules = rules.replace("binlog:lag_seconds > 600", "binlog:lag_seconds > 5");
        let rules: Vec<&str> =
            rules.lines().filter(|line| !line.trim().starts_with("for:")).collect();
        fs::write(folder.join("alerts.yml"), rules.join("\n")).unwrap();
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": ["alerts.yml"],
            "scrape_configs": [{ "job_name": "any", "static_configs": [{ "targets": targets }] }],
        });
        fs::write(folder.join("prometheus.yml"), config.to_string()).unwrap();
        let port = free_port();
        let args = [
            format!("--config.file={}", folder.join("prometheus.yml").display()),
            format!("--storage.tsdb.path={}", folder.join("prometheus").display()),
            format!("--web.listen-address=127.0.0.1:{port}"),
        ];
        let mut process = Process::start("prometheus", args).unwrap();
        process.wait_for_output("Server is ready", LIMIT).unwrap();
        Prometheus { port, _process: process }
    }

    fn ask(&self, path: &str, parameter: &str) -> Value {
        let url = format!("http://127.0.0.1:{}/api/v1/{path}", self.port);
        let args = ["-sS", "--noproxy", "*", "--get", "--data-urlencode", parameter, &url];
        let mut reply: Value =
            serde_json::from_str(&succeed(Command::new("curl").args(args))).unwrap();
        assert_eq!(reply["status"], "success", "{parameter}: {reply}");
        reply["data"].take()
    }

    fn has_result(&self, expression: &str) -> bool {
        self.ask("query", &format!("query={expression}"))["result"] != json!([])
    }

    fn wait_for_result(&self, expression: &str) {
        wait_for(expression, || self.has_result(expression));
    }

    fn wait_for_alert(&self, name: &str, summary: &str) {
        wait_for(&format!("{name} with {summary:?}"), || {
            let alerts = self.ask("alerts", "")["alerts"].take();
            let is_it = |alert: &Value| {
                let text = alert["annotations"]["summary"].as_str().unwrap();
                alert["labels"]["alertname"] == name
                    && alert["state"] == "firing"
                    && text.contains(summary)
            };
            alerts.as_array().unwrap().iter().any(is_it)
        });
    }
}

fn wait_for(what: &str, is_found: impl Fn() -> bool) {
    let start = Instant::now();
    while !is_found() {
        assert!(start.elapsed() < LIMIT, "Prometheus has no {what}");
        std::thread::sleep(Duration::from_millis(250));
    }
}

/// Serves a file with metrics, as the textfile collector of the node exporter does. Returns the
/// address.
fn serve_file(path: PathBuf) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let _ = write!(
                stream,
                "HTTP/1.0 200 OK\r\n\r\n{}",
                fs::read_to_string(&path).unwrap_or_default()
            );
        }
    });
    address
}

fn dashboard() -> Value {
    serde_json::from_slice(&fs::read(shipped("dashboard.json")).unwrap()).unwrap()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_dashboard_shows_the_work_of_a_capturing_pump() {
    let system = capturing("seed", 1);
    system.cluster.play_until(Ts::MAX);
    look(&pumps(&system), point("seed", "end"), &[]).unwrap();
    let url = format!("http://{}/metrics", system.hosts()[0]);
    let metrics = succeed(Command::new("curl").args(["-fsS", "--noproxy", "*", &url]));
    let dashboard = dashboard();
    let panels = dashboard["panels"].as_array().unwrap();
    for (title, counter) in [
        ("Writes", "binlog_pump_storage_settled_records"),
        ("Stored bytes", "binlog_pump_storage_settled_bytes"),
    ] {
        let panel = panels.iter().find(|panel| panel["title"] == title).unwrap();
        assert!(panel["targets"].to_string().contains(counter), "{panel}");
        let value = metrics.lines().find_map(|line| line.strip_prefix(counter)).unwrap();
        assert!(value.trim().parse::<f64>().unwrap() > 0.0, "{counter} is{value}");
    }
}

/// The queries of the dashboard, with values for Grafana's variables.
fn dashboard_queries() -> Vec<String> {
    let dashboard = dashboard();
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let targets = list(&dashboard["panels"]).into_iter().flat_map(|panel| list(&panel["targets"]));
    let mut queries: Vec<String> =
        targets.map(|target| target["expr"].as_str().unwrap().to_owned()).collect();
    for variable in
        list(&dashboard["templating"]["list"]).iter().filter(|variable| variable["type"] == "query")
    {
        let arguments = variable["query"].as_str().unwrap().strip_prefix("label_values(").unwrap();
        let (series, label) = arguments.trim_end_matches(')').rsplit_once(", ").unwrap();
        queries.push(format!("{},{label}!=\"\"}}", series.trim_end_matches('}')));
    }
    let values =
        [("$cluster", ".+"), ("$pump", ".+"), ("$drainer", ".+"), ("$__rate_interval", "1m")];
    let fill = |query: String| {
        values.iter().fold(query, |query, (name, value)| query.replace(name, value))
    };
    queries.into_iter().map(fill).collect()
}

/// Empties a table in batches that are too small for an accident, and then narrows a column.
async fn make_incidents(cluster: &Path) -> anyhow::Result<()> {
    let mut source = Source::connect(cluster, 1).await?;
    let shop = source.create_named("shop").await?;
    let mut orders = table(90_001, "Orders", &["price"]);
    source.define(&shop, job_type::CREATE_TABLE, &orders, "CREATE TABLE Orders (…)").await?;
    source.commit_in_tables(vec![changes(&orders, 1..=200, &[], &[5])]).await?;
    for first in (1..120).step_by(20) {
        source.commit_in_tables(vec![changes(&orders, first..=first + 19, &[5], &[])]).await?;
    }
    orders.columns[1].ty = ColumnType::int();
    let query = "ALTER TABLE Orders MODIFY price INT";
    source.define(&shop, job_type::MODIFY_COLUMN, &with_json(orders), query).await
}

/// Deletes all accounts of a new bank.
pub(crate) fn make_accident(cluster: &Path) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let options = Options { database: "branch".to_owned(), ..Options::default() };
        let mut workload =
            Workload::connect(&EmbeddedCluster::open_or_create(cluster).unwrap(), options)
                .await
                .unwrap();
        workload.create_schema().await.unwrap();
        workload.delete_all("accounts").await.unwrap();
        workload.drop_database().await.unwrap();
    });
}

/// Sends a commit that readers have already passed.
fn make_gap(pump: &str) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = Client::connect(pump).await;
        let commit_ts = client.hello.watermark as i64 - 1;
        let late = Binlog {
            tp: BinlogType::Commit as i32,
            start_ts: commit_ts - 1,
            commit_ts,
            ..Binlog::default()
        };
        let refused = client.send(&late).await.unwrap_err();
        assert!(refused.message().contains("arrived too late"), "{refused}");
    });
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn alerts_fire_when_a_cluster_breaks_and_the_dashboard_has_data() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let cluster = folder.join("cluster");
    let [pump_addr, drainer_addr] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let drill_file = folder.join("drill.prom");
    let prometheus = Prometheus::start(
        folder,
        &[pump_addr.clone(), drainer_addr.clone(), serve_file(drill_file.clone())],
    );
    fs::write(folder.join("pump.toml"), "[storage]\nstop-write-at-available-space = 0\n").unwrap();
    let config = format!("-config={}", folder.join("pump.toml").display());
    let mut pumps = start_pumps_with(folder, 1, &[&format!("-addr={pump_addr}"), &config]);
    let to = format!("path = \"{}\"", folder.join("replica.sqlite").display());
    let mut drainer = start_drainer(folder, "sqlite", &to, &[&format!("-addr={drainer_addr}")]);
    tokio::runtime::Runtime::new().unwrap().block_on(make_incidents(&cluster)).unwrap();
    succeed(
        Command::new(program("tools"))
            .args(["workload", "-seconds=1", "-sessions=1", "-cluster-dir"])
            .arg(&cluster),
    );
    let drill = || {
        let mut command = Command::new(program("reparo"));
        command.args(["drill", "-from"]).arg(&cluster).arg("-metrics").arg(&drill_file);
        command
    };
    succeed(&mut drill());

    prometheus.wait_for_result(
        "binlog:pump_known and on () binlog_pump_gaps == 0 and on () reparo_drill_success",
    );
    // On a busy machine, the lag can be above five seconds, and the disk can fill.
    prometheus.wait_for_result(
        "absent(ALERTS{alertname!~\"BinlogLagGrows|BinlogDiskEnds\",table!=\"shop.Orders\"})",
    );
    prometheus.wait_for_alert("BinlogAccident", "An unusual loop has hit shop.Orders");
    prometheus.wait_for_alert("BinlogAccident", "An unusual migration has hit shop.Orders");

    make_accident(&cluster);
    prometheus.wait_for_alert("BinlogAccident", "An unusual delete has hit branch.accounts");
    prometheus.wait_for_alert("BinlogAccident", "An unusual drop has hit branch.*");
    prometheus
        .wait_for_result("ALERTS{accident=\"delete\", command=~\"reparo undo -from /.* -txn .*\"}");

    let queries = dashboard_queries();
    assert!(queries.len() > 20, "{queries:?}");
    let (of_alerts, others): (Vec<_>, Vec<_>) =
        queries.iter().partition(|query| query.contains("ALERTS"));
    others.into_iter().for_each(|query| prometheus.wait_for_result(query));
    let text = fs::read_to_string(shipped("alerts.yml")).unwrap() + &queries.join(" ");
    let exported = prometheus.ask("label/__name__/values", "");
    // The drainer of this cluster has no source to compare with.
    let compared =
        tokio::runtime::Runtime::new().unwrap().block_on(metrics_after_a_comparison()).unwrap();
    for word in text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_') {
        let is_metric =
            ["binlog_", "reparo_", "process_"].iter().any(|prefix| word.starts_with(prefix));
        let is_exported = exported.as_array().unwrap().contains(&json!(word))
            || compared.contains(&format!("\n{word}{{"));
        assert!(!is_metric || is_exported, "no program exports {word}");
    }

    // The drainer's own metrics end with it. The pump still reports it.
    drainer.kill9();
    prometheus.wait_for_result(&format!("up{{instance=\"{drainer_addr}\"}} == 0"));
    prometheus.wait_for_alert("BinlogLagGrows", "drainer drainer-sqlite");
    make_gap(&pump_addr);
    prometheus.wait_for_alert("BinlogGap", "Pump pump0 of cluster");
    let failed = output_of(drill().output().unwrap()).unwrap_err();
    assert!(failed.contains("binlogs inside the range are missing"), "{failed}");
    prometheus.wait_for_alert("BinlogDrillFailed", "has failed");
    of_alerts.into_iter().for_each(|query| prometheus.wait_for_result(query));
    pumps[0].kill9();
    prometheus.wait_for_alert("BinlogNoPumpTakesWrites", "No pump of cluster");

    let groups = prometheus.ask("rules", "")["groups"].take();
    for rule in
        groups.as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap())
    {
        assert_eq!(rule["health"], "ok", "{rule}");
    }
}
