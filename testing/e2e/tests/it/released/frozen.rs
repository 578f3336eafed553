//! Finds, packs and unpacks the files of releases.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use binlog_e2e::program;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{Mariadb, SqlClient, SqlServer, unzstd, zstd};
use tempfile::TempDir;

use crate::support::output_of;

pub(super) const PATIENCE: Duration = Duration::from_secs(120);

/// Only `./dev test --long` opens these. They are slow, and a later release has the same file with
/// the same versions of all formats.
const ONLY_IF_LONG: [&str; 25] = [
    "0.2.0/arbiter.tar.zst",
    "0.2.0/backup.tar.zst",
    "0.2.0/repairs.tar.zst",
    "0.2.0/undo-of-ddl.tar.zst",
    "0.2.0/upkeep.tar.zst",
    "0.3.0/arbiter.tar.zst",
    "0.3.0/backup.tar.zst",
    "0.3.0/repairs.tar.zst",
    "0.3.0/undo-of-ddl.tar.zst",
    "0.3.0/upkeep.tar.zst",
    "0.4.0/arbiter.tar.zst",
    "0.4.0/backup.tar.zst",
    "0.4.0/repairs.tar.zst",
    "0.4.0/undo-of-ddl.tar.zst",
    "0.4.0/upkeep.tar.zst",
    "75773d9e/arbiter.tar.zst",
    "75773d9e/backup.tar.zst",
    "75773d9e/captured-store.tar.zst",
    "75773d9e/cluster-ddl.tar.zst",
    "75773d9e/cluster-types.tar.zst",
    "75773d9e/embedded-cluster.tar.zst",
    "75773d9e/restores.tar.zst",
    "38443bb2/selected-tables.tar.zst",
    "edd6f73b/mysql-binlog.tar.zst",
    "shared-cluster/shared-cluster.tar.zst",
];

/// The file `name` of each release that has it. A release lacks the things that came later.
pub(super) fn of_all_releases(name: &str) -> Vec<PathBuf> {
    let is_long = std::env::var_os("BINLOG_TEST_LONG").is_some();
    let releases = fs::read_dir(testdata_dir().join("released")).unwrap();
    let files: Vec<PathBuf> = releases
        .map(|release| release.unwrap().path().join(name))
        .filter(|file| file.exists())
        .filter(|file| is_long || !ONLY_IF_LONG.iter().any(|slow| file.ends_with(slow)))
        .collect();
    assert!(!files.is_empty(), "no release has {name}");
    files
}

/// Writes a file of the release that is being frozen. Refuses to replace one.
pub(super) fn save(name: &str, bytes: &[u8]) {
    let release = std::env::var("BINLOG_RELEASE").expect("./dev freeze names the release");
    let path = testdata_dir().join("released").join(release).join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    File::create_new(&path).expect("a frozen file never changes").write_all(bytes).unwrap();
}

/// A temporary directory with the files of a release.
pub(super) struct Folder(TempDir);

impl Folder {
    pub(super) fn new() -> Self {
        Folder(tempfile::tempdir().unwrap())
    }

    /// Unpacks `NAME.tar.zst` of each release.
    pub(super) fn of_all_releases(name: &str) -> impl Iterator<Item = Self> {
        of_all_releases(&format!("{name}.tar.zst")).into_iter().map(|file| {
            println!("{}", file.display());
            let folder = Folder::new();
            let tar = tempfile::NamedTempFile::new().unwrap();
            fs::write(tar.path(), unzstd(&fs::read(file).unwrap()).unwrap()).unwrap();
            let mut unpack = Command::new("tar");
            unpack
                .args(["--extract", "--no-same-owner", "--file"])
                .arg(tar.path())
                .current_dir(&folder.0);
            output_of(unpack.output().unwrap()).unwrap();
            folder
        })
    }

    /// Packs the directory as `NAME.tar.zst`. Leaves out RocksDB's log of messages, which names
    /// this machine.
    pub(super) fn freeze(self, name: &str) {
        let mut pack = Command::new("tar");
        pack.args(["--create", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"]);
        let tar = pack
            .args(["--exclude=LOG", "--exclude=LOG.old*", "."])
            .current_dir(&self.0)
            .output()
            .unwrap();
        assert!(tar.status.success(), "{}", String::from_utf8_lossy(&tar.stderr));
        save(&format!("{name}.tar.zst"), &zstd(&tar.stdout).unwrap());
    }

    pub(super) fn root(&self) -> &Path {
        self.0.path()
    }

    /// The path of an entry, as text for a flag.
    pub(super) fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    /// Saves all databases of a server as SQL, including those of our programs.
    pub(super) fn save_databases(&self, name: &str, server: &SqlClient) {
        let mut dump = Command::new("mariadb-dump");
        dump.args([
            "--no-defaults",
            "--host=127.0.0.1",
            "--protocol=tcp",
            "--user=root",
            "--hex-blob",
        ]);
        dump.args(["--skip-lock-tables", "--skip-add-locks", "--default-character-set=utf8mb4"]);
        dump.arg(format!("--port={}", server.port()))
            .arg(format!("--result-file={}", self.path(name)));
        output_of(dump.arg("--databases").args(server.databases().unwrap()).output().unwrap())
            .unwrap();
    }

    /// Starts a MariaDB with the databases of [`Self::save_databases`].
    pub(super) fn server_with(&self, name: &str) -> SqlServer {
        let server = Mariadb::start().unwrap();
        server.sql(&fs::read_to_string(self.path(name)).unwrap()).unwrap();
        server
    }
}

/// Copies the content of a directory into another one.
pub(super) fn copy_dir(from: impl AsRef<Path>, to: impl AsRef<Path>) {
    output_of(Command::new("cp").arg("-aT").arg(from.as_ref()).arg(to.as_ref()).output().unwrap())
        .unwrap();
}

/// Runs a program to its end, in UTC. Returns its standard output and standard error.
pub(super) fn run(name: &str, args: &[&str]) -> Result<(String, String), String> {
    output_of(Command::new(program(name)).args(args).env("TZ", "UTC").output().unwrap())
}
