//! An import that names no table leaves only a key in PD's etcd, for as long as it runs.

use std::time::Duration;

use binlog_cluster::Registry;
use binlog_formats::files::Archive;
use binlog_testkit::Mariadb;
use binlog_types::{CommitTs, Range, TlsConfig};

use crate::full_backup::{replayed, tso};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn readers_learn_of_an_import_by_lightning_after_its_end() {
    let mut system = replayed().await;
    let server = Mariadb::start().unwrap();
    let mut etcd = etcd_client::Client::connect([system.cluster.url()], None).await.unwrap();
    let task = "/tidb/brie/import/lightning/lightning-5c2f";
    etcd.put(task, "", None).await.unwrap();
    let registry = Registry::etcd(&[system.cluster.url()], &TlsConfig::default()).await.unwrap();
    let noted = async {
        while registry.imports().await.unwrap().is_empty() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), noted).await.unwrap();
    etcd.delete(task, None).await.unwrap();

    system.restore(&server, tso("full_backup")).unwrap();
    let stop = system.cluster.now().raw();
    let late = system.reparo(Some("restore"), &[format!("-stop={stop}")]).unwrap();
    let summary = String::from_utf8_lossy(&late.stderr);
    assert!(late.status.code() == Some(1) && summary.contains("IN DOUBT: *.*"), "{summary}");
    let allowed =
        system.reparo(Some("restore"), &[format!("-stop={stop}"), "-allow-doubts".to_owned()]);
    assert!(allowed.unwrap().status.success());

    let folder = tempfile::tempdir().unwrap();
    system.start_drainer_to_files(folder.path()).unwrap();
    system.drainer().wait_for_output("a table is in doubt: *.*", Duration::from_secs(60)).unwrap();

    // The checkpoint passes a second import, and the drainer dies before it learns of that one.
    let passed = system.cluster.now();
    system.wait_for_savepoint(passed.raw(), Duration::from_secs(60)).unwrap();
    system.kill_drainer();
    let task = "/tidb/brie/import/lightning/lightning-short";
    let imported_at = CommitTs::new(system.savepoint().unwrap());
    etcd.put(task, "", None).await.unwrap();
    registry.note_imports(imported_at, false).await.unwrap();
    etcd.delete(task, None).await.unwrap();
    system.start_drainer_to_files(folder.path()).unwrap();
    let has_doubt = || {
        let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
        let mut records = Archive::open(folder.path()).unwrap().records(all);
        let parts = std::iter::from_fn(|| records.next().unwrap());
        parts.filter_map(|part| part.doubt).any(|doubt| doubt.since >= imported_at)
    };
    system.drainer().wait_for(Duration::from_secs(60), "the doubt", |_| has_doubt()).unwrap();
}
