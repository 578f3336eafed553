//! The destination's files are on a small file system, which becomes full.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Command;

use binlog_testkit::{Comparison, Mariadb, assert_same};

use super::setup::{LIMIT, Setup, shell};
use crate::sqlite;
use crate::support::{file_checkpoint, output_of, start_drainer, wait_for_checkpoint};

/// Whether this process may mount. If not, runs the test again, in namespaces where it may.
fn has_own_mounts(test: &str) -> bool {
    const VARIABLE: &str = "BINLOG_TEST_OWN_MOUNTS";
    if std::env::var_os(VARIABLE).is_some() {
        return true;
    }
    let mut again = Command::new("unshare");
    again.args(["--map-root-user", "--mount"]).arg(std::env::current_exe().unwrap());
    again
        .args(["--ignored", "--exact", &format!("destination::full_disk::{test}")])
        .env(VARIABLE, "1");
    match output_of(again.output().unwrap()) {
        Ok((out, _)) => assert!(out.contains(" 1 passed"), "{out}"),
        Err(output) => {
            panic!("the test has failed, or this machine forbids user namespaces: {output}")
        }
    }
    false
}

struct SmallDisk(PathBuf);

impl SmallDisk {
    fn mount(dir: &Path) -> Self {
        fs::create_dir(dir).unwrap();
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=96M", "tmpfs"])
            .arg(dir)
            .output();
        output_of(mount.unwrap()).unwrap();
        SmallDisk(dir.to_owned())
    }

    fn fill(&self) {
        let mut filler = File::create(self.0.join("filler")).unwrap();
        assert_eq!(
            io::copy(&mut io::repeat(1), &mut filler).unwrap_err().kind(),
            ErrorKind::StorageFull
        );
    }

    fn make_room(&self) {
        fs::remove_file(self.0.join("filler")).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_drainer_waits_until_mariadb_has_room_again() {
    if !has_own_mounts("the_drainer_waits_until_mariadb_has_room_again") {
        return;
    }
    let mut setup = Setup::start().await;
    let mut server = Mariadb::start().unwrap();
    server.kill9();
    shell(&server, "mv data initial");
    let disk = SmallDisk::mount(&server.folder().join("data"));
    shell(&server, "cp -a initial/. data");
    server.restart().unwrap();
    let mut drainer = setup.start_drainer(&server, "", &[]);
    setup.put_in_both(1..10, "old").await;
    setup.assert_replicated(&mut drainer, &server);

    disk.fill();
    setup.create("later").await;
    drainer.wait_for_output("No space left on device", LIMIT).unwrap();
    disk.make_room();
    setup.assert_replicated(&mut drainer, &server);

    disk.fill();
    setup.put_in_both(5..100, &"x".repeat(5000)).await;
    drainer.wait_for_output("' is full", LIMIT).unwrap();
    disk.make_room();
    setup.assert_replicated(&mut drainer, &server);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Linux namespaces: ./dev test --all"]
async fn a_full_disk_under_sqlite_stops_the_drainer_and_loses_nothing() {
    if !has_own_mounts("a_full_disk_under_sqlite_stops_the_drainer_and_loses_nothing") {
        return;
    }
    let mut setup = Setup::start().await;
    let folder = setup.folder.path().to_owned();
    let disk = SmallDisk::mount(&folder.join("disk"));
    let file = folder.join("disk/copy.db");
    let start = || start_drainer(&folder, "sqlite", &format!("path = \"{}\"", file.display()), &[]);
    let mut drainer = start();
    setup.put_in_both(1..10, "old").await;
    wait_for_checkpoint(&mut drainer, setup.source.last_commit(), || file_checkpoint(&file));

    disk.fill();
    setup.put_in_both(5..100, &"x".repeat(5000)).await;
    assert_eq!(drainer.wait(LIMIT).unwrap().code(), Some(2));
    assert!(drainer.output().contains("database or disk is full"));

    disk.make_room();
    wait_for_checkpoint(&mut start(), setup.source.last_commit(), || file_checkpoint(&file));
    assert_same(&setup.source.contents(), &sqlite::contents(&file).await, &Comparison::exact());
}
