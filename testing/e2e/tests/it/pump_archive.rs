//! Restores from the archives of pumps: through running pumps, after the loss of one, and with no
//! pump left.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use binlog_e2e::{Source, program};
use binlog_testkit::{Comparison, Process, S3Server, assert_same, wait_until};

use crate::sqlite;
use crate::support::{output_of, run_program, start_pumps_with};

const PATIENCE: Duration = Duration::from_secs(60);

struct Cluster {
    pumps: Vec<Process>,
    source: Source,
    server: S3Server,
    url: String,
    folder: tempfile::TempDir,
}

impl Cluster {
    async fn start(pumps: usize) -> Self {
        let seed = std::env::var("BINLOG_SEED")
            .ok()
            .and_then(|s| s.parse().ok())
            .unwrap_or_else(rand::random);
        println!("to repeat: BINLOG_SEED={seed}");
        let server = S3Server::start();
        let folder = tempfile::tempdir().unwrap();
        let key = folder.path().join("key");
        std::fs::write(&key, "5a".repeat(32)).unwrap();
        let url = format!("{}&key-file={}", server.url("pumps"), key.display());
        let pumps = start_pumps_with(
            folder.path(),
            pumps,
            &[&format!("-archive={url}"), "-archive-interval=1s"],
        );
        let source = Source::connect(&folder.path().join("cluster"), seed).await.unwrap();
        Cluster { pumps, source, server, url, folder }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    async fn write(&mut self) {
        for _ in 0..40 {
            self.source.step().await.unwrap();
        }
    }

    /// Waits until each of the first `count` pumps has archived the last commit.
    fn wait_for_archives(&self, count: usize) {
        let has_all = |folder: &Path| {
            let names = folder
                .read_dir()
                .unwrap()
                .map(|entry| entry.unwrap().file_name().into_string().unwrap());
            let ends = names.filter_map(|name| {
                name.strip_suffix(".json")?.split_once('-')?.1.parse::<u64>().ok()
            });
            ends.max() >= Some(self.source.last_commit())
        };
        let folders = || {
            self.server.dir().join("pumps").read_dir().unwrap().map(|entry| entry.unwrap().path())
        };
        assert!(
            wait_until(PATIENCE, || folders().filter(|folder| has_all(folder)).count() >= count)
        );
    }

    /// Restores into a new SQLite file, and compares it with the source.
    async fn restore(&self, flags: &[String]) -> Result<String, String> {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("restored.db");
        let mut command = Command::new(program("reparo"));
        command
            .arg("restore")
            .arg(format!("-from={}", self.url))
            .arg(format!("-into=sqlite:{}", file.display()));
        if !flags.iter().any(|flag| flag.starts_with("-stop")) {
            command.arg("-before=latest");
        }
        let downloads = tempfile::tempdir().unwrap();
        let (_, talk) = output_of(
            command.args(flags).arg("-temp-dir").arg(downloads.path()).output().unwrap(),
        )?;
        assert_same(&self.source.contents(), &sqlite::contents(&file).await, &Comparison::exact());
        assert_eq!(downloads.path().read_dir().unwrap().count(), 0);
        Ok(talk)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archives_are_enough_when_the_disks_are_lost() {
    let mut cluster = Cluster::start(2).await;
    for _ in 0..2 {
        cluster.write().await;
        cluster.wait_for_archives(2);
    }
    let stop = format!("-stop={}", cluster.source.last_commit());
    let running = format!("-from={}", cluster.path("cluster").display());

    // The first pump is the oracle, and keeps running.
    cluster.pumps[1].kill9();
    std::fs::remove_dir_all(cluster.path("pump1")).unwrap();
    cluster.restore(&[running.clone(), stop]).await.unwrap();
    let beyond = cluster.restore(&[running]).await.unwrap_err();
    assert!(beyond.contains("of pump pump1 is complete only through"), "{beyond}");

    cluster.pumps[0].kill9();
    std::fs::remove_dir_all(cluster.path("pump0")).unwrap();
    cluster.restore(&[]).await.unwrap();
    let verify = run_program("tools", &["verify", "-store", &cluster.url]);
    assert_eq!(verify.unwrap().0.matches(" records, ").count(), 2);

    // One archive alone does not pass for the whole cluster.
    let folder =
        cluster.server.dir().join("pumps").read_dir().unwrap().map(|entry| entry.unwrap().path());
    let of_first_pump = |folder: &PathBuf| {
        let url = cluster
            .url
            .replace("/pumps?", &format!("/pumps/{}?", folder.file_name().unwrap().display()));
        run_program("tools", &["stat", "-from", &url]).unwrap().0.starts_with("pump pump0")
    };
    std::fs::remove_dir_all(folder.into_iter().find(of_first_pump).unwrap()).unwrap();
    let alone = cluster.restore(&[]).await.unwrap_err();
    assert!(alone.contains("pump pump0 may have binlogs of the range, but is not read"), "{alone}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archive_of_an_offline_pump_does_not_end_the_range() {
    let mut cluster = Cluster::start(2).await;
    cluster.write().await;
    let mut ctl = Command::new(program("binlogctl"));
    ctl.args(["-cmd", "offline-pump", "-node-id", "pump1", "-cluster-dir"])
        .arg(cluster.path("cluster"));
    output_of(ctl.output().unwrap()).unwrap();
    assert!(cluster.pumps[1].wait(PATIENCE).unwrap().success());
    std::fs::remove_dir_all(cluster.path("pump1")).unwrap();
    cluster.source.reconnect(&cluster.path("cluster")).await.unwrap();
    cluster.write().await;
    cluster.restore(&[format!("-from={}", cluster.path("cluster").display())]).await.unwrap();
    cluster.wait_for_archives(1);
    cluster.pumps.clear();
    cluster.restore(&[]).await.unwrap();
}
