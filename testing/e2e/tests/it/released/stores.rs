//! The data directories of paused pumps: one that captured from TiKV, and one with an index.

use binlog_e2e::{System, program};
use binlog_testkit::{FakeCluster, Process, assert_same, wait_until};
use binlog_types::Ts;

use super::cluster::restored;
use super::frozen::{Folder, PATIENCE, copy_dir, run};
use crate::change_feed::{assert_restored, capturing, contents, point};
use crate::parquet_output::DATABASE;
use crate::sqlite;
use crate::table_copy::replayed;

const RECORDING: &str = "ddl";
const PAUSED_AT: &str = "s120";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() {
    freeze_captured().await;
    freeze_indexed().await;
}

/// Pauses the pump, and freezes its data directory.
fn freeze_pump(mut system: System, name: &str) {
    let folder = Folder::new();
    system.pause_pump(0).unwrap();
    copy_dir(system.pump_dir(0), folder.path("pump"));
    folder.freeze(name);
}

async fn freeze_captured() {
    let mut system = capturing(RECORDING, 1);
    let files = Folder::new();
    let at = point(RECORDING, PAUSED_AT);
    system.start_drainer_to_files(files.root()).unwrap();
    system.cluster.play_until(at);
    // Regions that have just split need further messages before they have a resolved timestamp.
    assert!(wait_until(PATIENCE, || {
        system.cluster.play_until(Ts::compose(system.cluster.now().physical() + 100, 0));
        system.savepoint() >= Some(at.raw())
    }));
    freeze_pump(system, "captured-store");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_captured_store_is_read_and_continues() {
    for folder in Folder::of_all_releases("captured-store") {
        let store = folder.path("pump");
        run("tools", &["verify", "-store", &store]).unwrap();
        let frozen = restored(&store, point(RECORDING, PAUSED_AT)).await;
        assert_same(&contents(RECORDING, PAUSED_AT), &frozen, &sqlite::comparison());

        let system =
            System::capturing(FakeCluster::for_change_feed(RECORDING).unwrap(), 0).unwrap();
        // The pump was down meanwhile.
        system.cluster.play_until(point(RECORDING, "end"));
        let pd = system.cluster.url();
        let flags = ["-capture", "-addr=127.0.0.1:0", "-pd-urls", &pd, "-data-dir", &store];
        let mut pump = Process::start(program("pump"), flags).unwrap();
        pump.wait_for_output("pump is online", PATIENCE).unwrap();
        system.cluster.play_until(Ts::MAX);
        assert_restored(&system, RECORDING, "end").await;
    }
}

/// The pump indexes binlogs that are an hour old, as those of a capture are.
async fn freeze_indexed() {
    let system = replayed("seed").await;
    let has_index = || {
        let files = system.pump_dir(0).join("index").read_dir().into_iter().flatten().flatten();
        files
            .into_iter()
            .any(|file| file.path().extension().is_some_and(|extension| extension == "index"))
    };
    assert!(wait_until(PATIENCE, has_index));
    freeze_pump(system, "indexed-store");
}

#[test]
fn an_index_finds_the_rows_that_a_scan_finds() {
    for folder in Folder::of_all_releases("indexed-store") {
        let look = || {
            let table = format!("{DATABASE}.jan_test_1");
            run(
                "reparo",
                &[
                    "look",
                    "-from",
                    &folder.path("pump"),
                    "-table",
                    &table,
                    "-key=1",
                    "-format=json",
                ],
            )
            .unwrap()
            .0
        };
        let with_index = look();
        assert_eq!(with_index.lines().count(), 2, "the row is inserted and deleted: {with_index}");
        std::fs::remove_dir_all(folder.path("pump/index")).unwrap();
        assert_eq!(with_index, look());
    }
}
