//! The stores and the archives of two pumps that shared a cluster. One of them excepts tables, and
//! was stopped before it reached a change of its tables.

use binlog_testkit::{S3Server, assert_same, wait_until};
use binlog_types::Ts;

use super::frozen::{Folder, PATIENCE, copy_dir, run};
use crate::captures::compared;
use crate::change_feed::{contents, point};
use crate::change_feed_tables::{FIRST, look, print_restore, sharing};
use crate::sqlite;

#[test]
#[ignore = "./dev freeze"]
fn freeze() {
    let bucket = S3Server::start();
    let folder = Folder::new();
    let url = bucket.url("archive");
    let mut system = sharing("seed", &[]);
    system.pump_flags = vec![format!("-archive={url}"), "-archive-interval=1s".to_owned()];
    system.add_pump_with(&[&format!("-db={FIRST}")]).unwrap();
    system.add_pump_with(&[&format!("-except={FIRST}.*")]).unwrap();
    system.cluster.play_until(Ts::MAX);
    let stop = point("seed", "before_drop");
    assert!(wait_until(PATIENCE, || print_restore(&url, stop, &[]).is_ok()));
    system.pause_pump(1).unwrap();
    system.cluster.stop_time_at(system.cluster.now().next());
    system.start_pump_with(1, &[]).unwrap();
    for (pump, name) in ["first", "rest"].into_iter().enumerate() {
        system.pause_pump(pump).unwrap();
        copy_dir(system.pump_dir(pump), folder.path(name));
    }
    copy_dir(bucket.dir(), folder.path("bucket"));
    folder.freeze("shared-cluster");
}

#[tokio::test(flavor = "multi_thread")]
async fn stores_and_archives_have_all_tables_only_together() {
    let stop = point("seed", "before_drop");
    for folder in Folder::of_all_releases("shared-cluster") {
        let bucket = S3Server::start();
        copy_dir(folder.path("bucket"), bucket.dir());
        let stores = format!("{},{}", folder.path("first"), folder.path("rest"));
        for (from, name) in [(stores, "stores.db"), (bucket.url("archive"), "archives.db")] {
            let until = format!("-stop-tso={stop}");
            let file = folder.path(name);
            let into = format!("-dest-path={file}");
            run("reparo", &["restore", "-from", &from, &until, "-dest-type=sqlite", &into])
                .unwrap();
            let restored = compared(sqlite::contents(file.as_ref()).await);
            assert_same(&contents("seed", "before_drop"), &restored, &sqlite::comparison());
        }
        let error = look(&folder.path("rest"), stop, &["-db", FIRST]).unwrap_err();
        assert!(error.contains(&format!("except {FIRST}.*")), "{error}");
    }
}
