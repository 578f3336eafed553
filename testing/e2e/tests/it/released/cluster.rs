//! The files and tables of a cluster whose programs were all killed: a pump with its archive, its
//! entries in etcd, and drainers to binlog files, to SQLite and to MariaDB.

use std::fs;

use binlog_e2e::{checkpoint, commit_ts_of, program};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{
    DatabaseContents, FakeCluster, Mariadb, Process, Replayer, S3Server, SqlServer, assert_same,
    fixtures, free_port, wait_until,
};
use binlog_types::Ts;
use etcd_client::GetOptions;
use prost::Message as _;

use super::frozen::{Folder, PATIENCE, copy_dir, run};
use crate::captures::{compared, shown_by_mariadb};
use crate::sqlite;
use crate::support::{dump, file_checkpoint, last_commit_ts, schemas, wait_for_checkpoint};
use crate::table_copy::point;

/// A capture, and what is frozen of it.
#[derive(Clone, Copy)]
struct Example {
    capture: &'static str,
    /// The programs are killed at this point.
    killed_at: &'static str,
    /// The archive is a second behind, so it then has only this point.
    archived: &'static str,
    is_encrypted: bool,
    /// Whether it also has drainers to databases.
    has_databases: bool,
}

const DDL: Example = Example {
    capture: "ddl",
    killed_at: "s120",
    archived: "s080",
    is_encrypted: false,
    has_databases: true,
};
const TYPES: Example = Example {
    capture: "types",
    killed_at: "v2_end",
    archived: "mid",
    is_encrypted: true,
    has_databases: false,
};

/// After this point of [`DDL`], the drainer `relayed` hangs in a DDL. So it leaves an intent, and a
/// relay log that is ahead.
const BLOCKED_AT: &str = "s040";
const REGISTRY_PREFIX: &str = "/tidb-binlog/";

struct Site {
    example: Example,
    folder: Folder,
    cluster: FakeCluster,
    bucket: S3Server,
    pump_port: u16,
    replayer: Replayer,
}

impl Site {
    fn new(example: Example, folder: Folder) -> Self {
        let pump_port = free_port();
        let replayer =
            Replayer::fixture(example.capture, &[format!("127.0.0.1:{pump_port}")]).unwrap();
        let cluster = FakeCluster::for_fixture(example.capture).unwrap();
        Site { example, folder, cluster, bucket: S3Server::start(), pump_port, replayer }
    }

    /// The files of a release, and a cluster in which no time has passed since.
    async fn thaw(example: Example, folder: Folder) -> Self {
        let site = Site::new(example, folder);
        copy_dir(site.folder.path("bucket"), site.bucket.dir());
        let at = point(example.capture, example.killed_at);
        site.cluster.hold_tso(at);
        site.cluster.advance(at);
        let mut etcd = etcd_client::Client::connect([site.cluster.url()], None).await.unwrap();
        for line in fs::read_to_string(site.folder.path("etcd.txt")).unwrap().lines() {
            let (key, value) = line.split_once(' ').unwrap();
            etcd.put(key, value, None).await.unwrap();
        }
        site
    }

    fn archive_url(&self) -> String {
        let key = format!("&key-file={}", self.folder.path("archive.key"));
        self.bucket.url("archive") + if self.example.is_encrypted { &key } else { "" }
    }

    fn start_pump(&self) -> Process {
        let flags = [
            format!("-addr=127.0.0.1:{}", self.pump_port),
            format!("-pd-urls={}", self.cluster.url()),
            format!("-data-dir={}", self.folder.path("pump")),
            format!("-archive={}", self.archive_url()),
        ];
        let fixed = [
            "-node-id=pump",
            "-fake-binlog-interval=1",
            "-archive-interval=1s",
            "-archive-days=0",
            "-gc=36500",
        ];
        let mut pump =
            Process::start(program("pump"), flags.iter().map(String::as_str).chain(fixed)).unwrap();
        pump.wait_for_output("pump is online", PATIENCE).unwrap();
        pump
    }

    /// `syncer` has the lines for `[syncer]`, and the tables below it.
    fn start_drainer(&self, name: &str, syncer: &str) -> Process {
        self.start_drainer_with(&self.cluster.url(), name, syncer)
    }

    fn start_drainer_with(&self, pd_url: &str, name: &str, syncer: &str) -> Process {
        let config = self.bucket.dir().with_file_name(format!("{name}.toml"));
        fs::write(
            &config,
            format!("initial-commit-ts = 0\ndetect-interval = 1\n[syncer]\n{syncer}"),
        )
        .unwrap();
        let flags = [
            "-addr=127.0.0.1:0".to_owned(),
            format!("-pd-urls={pd_url}"),
            format!("-node-id={name}"),
            format!("-data-dir={}", self.folder.path(&format!("drainer-{name}"))),
            format!("-config={}", config.display()),
        ];
        Process::start_with_env(program("drainer"), flags, &[("TZ", "UTC")]).unwrap()
    }

    fn files_config(&self) -> String {
        format!(
            "db-type = 'file'\nto = {{ dir = '{}', retention-time = 36500 }}",
            self.folder.path("files")
        )
    }

    fn sqlite_config(&self) -> String {
        format!(
            "db-type = 'sqlite'\nrecycle-bin = '36500'\nto.path = '{}'",
            self.folder.path("copy.db")
        )
    }

    fn relayed_config(&self, server: &SqlServer) -> String {
        format!("relay.log-dir = '{}'\n{}", self.folder.path("relay"), mysql_config(server))
    }

    fn savepoint(&self) -> Option<u64> {
        let text = fs::read_to_string(self.folder.path("drainer-files/savepoint")).ok()?;
        text.lines().find_map(|line| line.strip_prefix("commitTS = ")?.parse().ok())
    }

    /// The number of calls that TiDB made up to a point.
    fn calls_before(&self, name: &str) -> usize {
        let at = point(self.example.capture, name).as_i64();
        let frames = self.replayer.frames().iter();
        frames
            .take_while(|frame| Binlog::decode(frame.payload.clone()).unwrap().start_ts < at)
            .count()
    }

    /// Sends the binlogs between two points. Returns the second one.
    async fn replay(&self, from: usize, to: &str) -> u64 {
        self.replayer.run(from..self.calls_before(to), Some(&self.cluster)).await.unwrap();
        let at = point(self.example.capture, to);
        // A pump stores a watermark at once only if it passes no record. Otherwise its next tick
        // does, but the time stops here. So the records get a step of their own.
        let before = at.minus_millis(1);
        self.cluster.hold_tso(before);
        self.cluster.advance(before);
        let has_records = wait_until(PATIENCE, || self.savepoint() >= Some(before.raw()));
        assert!(has_records, "the binlog files do not get to {before}");
        self.cluster.hold_tso(at);
        self.cluster.advance(at);
        at.raw()
    }

    fn wait_for_archive(&self, through: u64) {
        let has_all = || {
            let folders =
                fs::read_dir(self.bucket.dir().join("archive")).into_iter().flatten().flatten();
            let objects =
                folders.filter_map(|folder| folder.path().read_dir().ok()).flatten().flatten();
            let end =
                |name: &str| name.strip_suffix(".json")?.split_once('-')?.1.parse::<u64>().ok();
            objects.filter_map(|object| end(object.file_name().to_str()?)).max() >= Some(through)
        };
        assert!(wait_until(PATIENCE, has_all), "the archive does not get to {through}");
    }

    fn truth(&self, at: &str) -> DatabaseContents {
        compared(fixtures::contents(self.example.capture, at).unwrap())
    }

    /// The store and the binlog files must have everything up to one point, and the archive up to
    /// another.
    async fn expect_sources(&self, stored: &str, archived: &str) {
        let store = self.folder.path("pump");
        let archive = self.archive_url();
        for source in [&store, &archive] {
            run("tools", &["verify", "-store", source]).unwrap();
        }
        for (source, at) in
            [(store, stored), (self.folder.path("files"), stored), (archive, archived)]
        {
            println!("{source} at {at}");
            let through =
                point(self.example.capture, at).min(Ts::new(last_commit_ts(self.example.capture)));
            assert_same(
                &self.truth(at),
                &compared(restored(&source, through).await),
                &sqlite::comparison(),
            );
        }
    }
}

fn mysql_config(server: &SqlServer) -> String {
    format!(
        "recycle-bin = '36500'\n[syncer.to]\nhost = '127.0.0.1'\nuser = 'root'\nport = {}\n",
        server.port()
    )
}

/// A drainer with its checkpoint on another server keeps a copy of it in the destination.
fn split_config(server: &SqlServer, other: &SqlServer) -> String {
    let checkpoint =
        format!("type = 'mysql'\nschema = 'tidb_binlog_split'\nport = {}", other.port());
    format!("{}[syncer.to.checkpoint]\n{checkpoint}", mysql_config(server))
}

fn split_checkpoint(other: &SqlServer) -> Option<u64> {
    commit_ts_of(&other.sql("SELECT checkPoint FROM tidb_binlog_split.checkpoint").ok()?)
}

/// Restores a source into a new SQLite file.
pub(super) async fn restored(source: &str, through: Ts) -> DatabaseContents {
    let folder = Folder::new();
    let into = format!("sqlite:{}", folder.path("restored.db"));
    run("reparo", &["restore", "-from", source, "-stop", &through.to_string(), "-into", &into])
        .unwrap();
    sqlite::contents(&folder.root().join("restored.db")).await
}

/// Starts a transaction that has read all tables. A DDL waits for it.
fn block_ddl(server: &SqlServer) -> Process {
    let tables = server.dump_all().unwrap().tables.into_keys();
    let reads: String =
        tables.map(|(schema, table)| format!("SELECT 1 FROM `{schema}`.`{table}`;")).collect();
    let port = format!("--port={}", server.port());
    let sql = format!("BEGIN; {reads} SELECT SLEEP(3600)");
    let client = Process::start(
        "mariadb",
        ["--no-defaults", "--host=127.0.0.1", &port, "--user=root", "-e", &sql],
    );
    wait_for_session(server, "User sleep");
    client.unwrap()
}

fn wait_for_session(server: &SqlServer, state: &str) {
    let sql = format!("SELECT 1 FROM information_schema.processlist WHERE state = '{state}'");
    assert!(
        wait_until(PATIENCE, || !server.sql(&sql).unwrap().is_empty()),
        "no session is in the state {state}"
    );
}

async fn freeze_example(example: Example) {
    let site = Site::new(example, Folder::new());
    fs::write(site.folder.path("archive.key"), "5a".repeat(32)).unwrap();
    let pump = site.start_pump();
    let mut files = site.start_drainer("files", &site.files_config());
    let end = if example.has_databases {
        let first = Mariadb::start().unwrap();
        let second = Mariadb::start().unwrap();
        let mut relayed = site.start_drainer("relayed", &site.relayed_config(&first));
        let mut split = site.start_drainer("split", &split_config(&second, &first));
        let mut sqlite = site.start_drainer("sqlite", &site.sqlite_config());
        wait_for_checkpoint(&mut relayed, site.replay(0, BLOCKED_AT).await, || checkpoint(&first));
        let blocker = block_ddl(&first);
        let end = site.replay(site.calls_before(BLOCKED_AT), example.killed_at).await;
        wait_for_session(&first, "Waiting for table metadata lock");
        wait_for_checkpoint(&mut split, end, || split_checkpoint(&first));
        wait_for_checkpoint(&mut sqlite, end, || {
            file_checkpoint(&site.folder.root().join("copy.db"))
        });
        drop((relayed, split, sqlite));
        // The DDL must not run when its wait ends.
        let waiting = "SELECT id FROM information_schema.processlist \
                       WHERE state = 'Waiting for table metadata lock'";
        let has_ended = || {
            let sessions = first.sql(waiting).unwrap();
            // MariaDB may notice by itself that the client is gone.
            sessions.lines().for_each(|id| drop(first.sql(&format!("KILL {id}"))));
            sessions.is_empty()
        };
        assert!(wait_until(PATIENCE, has_ended), "the DDL is still waiting");
        drop(blocker);
        assert_ne!(first.sql("SELECT COUNT(*) FROM tidb_binlog.ddl_intent").unwrap().trim(), "0");
        site.folder.save_databases("first.sql", &first);
        site.folder.save_databases("second.sql", &second);
        end
    } else {
        site.replay(0, example.killed_at).await
    };
    wait_for_checkpoint(&mut files, end, || site.savepoint());
    site.wait_for_archive(point(example.capture, example.archived).raw());
    let pd = site.cluster.url().replace("http://", "pd://");
    run("binlogctl", &["hold", "-from", &pd, "-for", "876000h"]).unwrap();
    drop((pump, files));

    let mut etcd = etcd_client::Client::connect([site.cluster.url()], None).await.unwrap();
    let entries = etcd.get(REGISTRY_PREFIX, Some(GetOptions::new().with_prefix())).await.unwrap();
    // The keys with a lease end with their process.
    let lasting = entries.kvs().iter().filter(|entry| entry.lease() == 0);
    let lines: String =
        lasting.map(|e| format!("{} {}\n", e.key_str().unwrap(), e.value_str().unwrap())).collect();
    fs::write(site.folder.path("etcd.txt"), lines).unwrap();
    copy_dir(site.bucket.dir(), site.folder.path("bucket"));
    site.folder.freeze(&format!("cluster-{}", example.capture));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() {
    freeze_example(DDL).await;
    freeze_example(TYPES).await;
}

async fn read_and_continue(example: Example) {
    for folder in Folder::of_all_releases(&format!("cluster-{}", example.capture)) {
        let site = Site::thaw(example, folder).await;
        site.expect_sources(example.killed_at, example.archived).await;
        let pd = site.cluster.url().replace("http://", "pd://");
        assert!(run("binlogctl", &["drainers", "-from", &pd]).unwrap().0.contains("files"));
        assert!(run("binlogctl", &["actions", "-from", &pd]).unwrap().0.contains("-for 876000h"));

        let mut files = site.start_drainer("files", &site.files_config());
        let servers = example
            .has_databases
            .then(|| ["first.sql", "second.sql"].map(|sql| site.folder.server_with(sql)));
        let drainers = servers.as_ref().map(|[first, second]| {
            [
                site.start_drainer("relayed", &site.relayed_config(first)),
                site.start_drainer("split", &split_config(second, first)),
                site.start_drainer("sqlite", &site.sqlite_config()),
            ]
        });
        let pump = site.start_pump();
        let rest = site.calls_before(example.killed_at)..site.replayer.len();
        site.replayer.run(rest, Some(&site.cluster)).await.unwrap();
        let end = last_commit_ts(example.capture);
        let truth = site.truth("end");
        if let Some(([first, second], [mut relayed, mut split, mut sqlite])) =
            servers.as_ref().zip(drainers)
        {
            let file = site.folder.root().join("copy.db");
            let all = schemas(example.capture);
            wait_for_checkpoint(&mut relayed, end, || checkpoint(first));
            wait_for_checkpoint(&mut split, end, || split_checkpoint(first));
            wait_for_checkpoint(&mut sqlite, end, || file_checkpoint(&file));
            drop((relayed, split, sqlite));
            assert_same(&truth, &dump(first, &all), &shown_by_mariadb());
            assert_same(&truth, &dump(second, &all), &shown_by_mariadb());
            assert_same(&truth, &without_bin(sqlite::contents(&file).await), &sqlite::comparison());
        }
        wait_for_checkpoint(&mut files, end, || site.savepoint());
        site.wait_for_archive(end);
        drop((pump, files));
        site.expect_sources("end", "end").await;
    }
}

fn without_bin(mut contents: DatabaseContents) -> DatabaseContents {
    contents.tables.retain(|(schema, _), _| !schema.starts_with("tidb_binlog"));
    contents
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_killed_cluster_with_all_kinds_of_drainers_is_read_and_continues() {
    read_and_continue(DDL).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn all_types_and_an_encrypted_archive_are_read_and_continue() {
    read_and_continue(TYPES).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_relay_log_repairs_its_destination_without_the_cluster() {
    for folder in Folder::of_all_releases("cluster-ddl") {
        let site = Site::new(DDL, folder);
        let server = site.folder.server_with("first.sql");
        let before = checkpoint(&server).unwrap();
        let nowhere = format!("http://127.0.0.1:{}", free_port());
        let mut drainer =
            site.start_drainer_with(&nowhere, "relayed", &site.relayed_config(&server));
        assert_eq!(drainer.wait(PATIENCE).unwrap().code(), Some(3), "{}", drainer.output());
        let reached = checkpoint(&server).unwrap();
        assert!(reached > before, "the relay log had nothing to apply");
        let expected = restored(&site.folder.path("pump"), Ts::new(reached)).await;
        assert_same(&expected, &server.dump_all().unwrap(), &shown_by_mariadb());
    }
}
