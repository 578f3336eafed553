//! Brings rows back after a mistaken DELETE and two DROP DATABASE statements, only with commands of
//! docs/recover/recovery.md. The test types them as a reader does: with other addresses, names and
//! times.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use binlog_e2e::{System, program};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{Comparison, Mariadb, Replayer, SqlServer, TidbSnapshots, fixtures};
use binlog_types::Ts;
use prost::Message as _;
use tempfile::TempDir;

use crate::support::{clear, dump, output_of, schemas};

const TABLE: &str = "full_backup_point_recover_1.jan_test_1";

/// The names and times of the page, and those of the capture. The DELETE ran at 13:57:49.984 in
/// Berlin.
const REPLACEMENTS: [(&str, &str); 8] = [
    ("shop.orders", TABLE),
    ("-db shop", "-db full_backup_point_recover_1"),
    ("-key 4711", "-key 1"),
    ("old.state = 'open'", "old.name = 'jan_test_1'"),
    ("2026-11-22 12:00", "2026-11-22 13:57"),
    ("2026-11-22 12:29", "2026-11-22 13:57:49"),
    ("2026-11-22 12:30", "2026-11-22 13:57:49"),
    ("2026-11-22 12:31", "2026-11-22 13:57:51"),
];

/// Somebody who follows docs/recover/recovery.md in an empty directory.
struct Reader {
    page: String,
    directory: TempDir,
}

impl Reader {
    fn new(system: &System, live: &SqlServer, restored: &SqlServer) -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/recover/recovery.md");
        let directory = tempfile::tempdir().unwrap();
        let pd = system.cluster.url().replace("http://", "");
        let addresses = [
            ("10.0.0.1:2379", pd),
            ("10.0.0.5:4000", format!("127.0.0.1:{}", live.port())),
            ("-h 10.0.0.5 -P 4000", format!("-h 127.0.0.1 -P {}", live.port())),
            ("10.0.0.9:3306", format!("127.0.0.1:{}", restored.port())),
            ("/backups/monday", directory.path().join("monday").display().to_string()),
        ];
        // The servers of this test have no passwords.
        let client = directory.path().join("mysql");
        fs::write(
            &client,
            "#!/bin/bash\nexec mariadb --no-defaults --protocol=tcp \"${@/#-p/--quick}\"\n",
        )
        .unwrap();
        fs::set_permissions(&client, fs::Permissions::from_mode(0o755)).unwrap();
        let mut reader = Reader { page: fs::read_to_string(path).unwrap(), directory };
        for (old, new) in addresses {
            reader.replace(old, &new);
        }
        for (old, new) in REPLACEMENTS {
            reader.replace(old, new);
        }
        reader
    }

    fn replace(&mut self, old: &str, new: &str) {
        assert!(self.page.contains(old), "docs/recover/recovery.md has no {old:?}");
        self.page = self.page.replace(old, new);
    }

    /// Runs the commands of a section, one block after the other. Returns what they print.
    fn follow(&self, heading: &str) -> String {
        let mut sections = self.page.split("\n##");
        let section = sections
            .find(|section| section.lines().next().is_some_and(|line| line.ends_with(heading)));
        let section = section
            .unwrap_or_else(|| panic!("docs/recover/recovery.md has no section {heading:?}"));
        let blocks = section
            .split("```sh\n")
            .skip(1)
            .map(|rest| rest.split("```").next().unwrap_or_default());
        let printed: String = blocks.map(|block| self.run(block)).collect();
        assert!(
            !printed.is_empty(),
            "the section {heading:?} has no commands that print something"
        );
        printed
    }

    /// Runs the command that begins with `beginning` in the output of another one.
    fn follow_advice(&self, output: &str, beginning: &str) -> String {
        let command = output.lines().map(str::trim).find(|line| line.starts_with(beginning));
        self.run(command.unwrap_or_else(|| panic!("no advice to run {beginning}: {output}")))
    }

    fn run(&self, commands: &str) -> String {
        let programs = program("reparo").parent().unwrap().display().to_string();
        let directory = self.directory.path();
        let path = format!(
            "{}:{programs}:{}",
            directory.display(),
            std::env::var("PATH").unwrap_or_default()
        );
        let mut shell = Command::new("bash");
        shell.args(["-euo", "pipefail", "-c", commands]).current_dir(directory).env("PATH", &path);
        let (out, err) = output_of(shell.output().unwrap())
            .unwrap_or_else(|error| panic!("{commands}\n{error}"));
        println!("{commands}\n{err}{out}");
        format!("{err}{out}")
    }
}

/// Starts a server with the same rows that answers `reparo backup` as a TiDB does. Returns its
/// port, too.
fn tidb_with_rows_of(server: &SqlServer, present: Ts) -> (SqlServer, u16) {
    let mut dump = Command::new("mariadb-dump");
    dump.args(["--no-defaults", "--host=127.0.0.1", "--protocol=tcp", "--user=root", "--hex-blob"]);
    dump.arg(format!("--port={}", server.port())).arg("--databases").args(schemas("seed"));
    let copy = Mariadb::start_with(&[TidbSnapshots::VERSION]).unwrap();
    copy.sql(&output_of(dump.output().unwrap()).unwrap().0).unwrap();
    let port = TidbSnapshots { moments: &[(present, &copy)], present, safe_point: Ts::ZERO }
        .serve()
        .unwrap();
    (copy, port)
}

/// The position of the first DROP DATABASE among the calls of the capture.
fn first_drop(replayer: &Replayer) -> usize {
    let is_drop = |payload: &bytes::Bytes| {
        let query = Binlog::decode(payload.clone()).unwrap().ddl_query.unwrap_or_default();
        String::from_utf8_lossy(&query).to_lowercase().starts_with("drop database")
    };
    replayer.frames().iter().position(|frame| is_drop(&frame.payload)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_come_back_with_the_commands_of_the_recovery_page() {
    let system = System::start("seed", 1).unwrap();
    let replayer = Replayer::fixture("seed", &system.hosts()).unwrap();
    let first_drop = first_drop(&replayer);
    replayer.run(0..first_drop, Some(&system.cluster)).await.unwrap();
    let points = fixtures::points("seed").unwrap();
    system.cluster.set_tso_floor(points["before_drop"].tso);

    // The database in use, and an empty one for the restore.
    let live = Mariadb::start().unwrap();
    let restored = Mariadb::start().unwrap();
    let mut reader = Reader::new(&system, &live, &restored);
    system.restore(&live, points["full_backup"].tso.raw()).unwrap();
    let (_tidb, port) = tidb_with_rows_of(&live, points["full_backup"].tso);
    reader.replace(
        &format!("-live mysql://root@127.0.0.1:{}", live.port()),
        &format!("-live mysql://root@127.0.0.1:{port}"),
    );
    reader.follow("Make a full backup");
    clear(&live, &schemas("seed"));
    system.restore(&live, points["before_drop"].tso.raw()).unwrap();
    let expected = fixtures::contents("seed", "before_delete").unwrap();
    let has_lost_rows = |server: &SqlServer| {
        Comparison::with_mariadb().difference(&expected, &dump(server, &schemas("seed"))).is_some()
    };
    assert!(has_lost_rows(&live));

    let held = reader.follow("Keep everything that is left");
    assert!(
        held.contains("No pump deletes binlogs until") && held.contains("TiKV keeps all versions"),
        "{held}"
    );
    // Somebody who knows nothing yet only has to follow the advice in the output.
    let activity = reader.follow_advice(&held, "reparo activity");
    reader.follow_advice(&activity, "reparo undo");
    let transaction =
        activity.split(" -txn ").nth(1).and_then(|rest| rest.split_whitespace().next());
    reader.replace("470641433747128323", transaction.expect("`activity` names the transaction"));

    let found = reader.follow("Find the moment");
    assert!(
        found.contains("1 rows of full_backup_point_recover_1.jan_test_1 were deleted"),
        "{found}"
    );
    reader.follow("Undo the mistake, and keep everything else");
    assert!(!has_lost_rows(&live));
    live.sql(&format!("DELETE FROM {TABLE} WHERE name = 'jan_test_1'")).unwrap();
    reader.follow("Millions of rows");
    assert!(!has_lost_rows(&live));

    // Later, somebody drops two databases.
    replayer.run(first_drop..replayer.len(), Some(&system.cluster)).await.unwrap();
    let checked = reader.follow("Restore to the moment before");
    assert!(checked.contains("the destination is as it should be"), "{checked}");
    assert!(!has_lost_rows(&restored));
    let released = reader.follow("End the hold");
    assert!(released.contains("Pumps delete old binlogs again"), "{released}");
}
