//! The store and the archive of a pump that captured only one database.

use binlog_testkit::{S3Server, assert_same, wait_until};
use binlog_types::Ts;

use super::frozen::{Folder, PATIENCE, copy_dir, run};
use crate::captures::compared;
use crate::change_feed::{contents, point};
use crate::change_feed_tables::{FIRST, SECOND, capturing_with, look};
use crate::sqlite;

#[test]
#[ignore = "./dev freeze"]
fn freeze() {
    let bucket = S3Server::start();
    let folder = Folder::new();
    let url = bucket.url("archive");
    let ours = format!("-db={FIRST}");
    let flags = [&ours, &format!("-archive={url}"), "-archive-interval=1s"];
    let mut system = capturing_with("seed", &flags);
    system.cluster.play_until(Ts::MAX);
    assert!(wait_until(PATIENCE, || look(&url, point("seed", "before_delete"), &[&ours]).is_ok()));
    system.pause_pump(0).unwrap();
    copy_dir(system.pump_dir(0), folder.path("pump"));
    copy_dir(bucket.dir(), folder.path("bucket"));
    folder.freeze("selected-tables");
}

#[tokio::test(flavor = "multi_thread")]
async fn store_and_archive_have_their_tables_and_refuse_others() {
    let stop = point("seed", "before_delete");
    let mut expected = contents("seed", "before_delete");
    expected.tables.retain(|(database, _), _| database == FIRST);
    for folder in Folder::of_all_releases("selected-tables") {
        let bucket = S3Server::start();
        copy_dir(folder.path("bucket"), bucket.dir());
        for (from, name) in
            [(folder.path("pump"), "store.db"), (bucket.url("archive"), "archive.db")]
        {
            let until = format!("-stop-tso={stop}");
            let file = folder.path(name);
            run(
                "reparo",
                &[
                    "restore",
                    "-from",
                    &from,
                    "-db",
                    FIRST,
                    &until,
                    "-dest-type=sqlite",
                    "-dest-path",
                    &file,
                ],
            )
            .unwrap();
            assert_same(
                &expected,
                &compared(sqlite::contents(file.as_ref()).await),
                &sqlite::comparison(),
            );
            let error = look(&from, stop, &["-db", SECOND]).unwrap_err();
            assert!(error.contains(&format!("has captured only {FIRST}.*")), "{error}");
        }
    }
}
