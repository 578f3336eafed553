//! Loads full backups, and restores the binlogs after them. Also `reparo window` and
//! `reparo drill`.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use binlog_e2e::{System, checkpoint, program};
use binlog_testkit::{
    Comparison, FakeCluster, Launch, Mariadb, Process, Replayer, SqlServer, assert_same, fixtures,
    free_port, wait_until,
};
use binlog_types::Ts;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::kills::interrupt;
use crate::support::{clear, dump, output_of, run_reparo, schemas};

const DATABASES: [&str; 3] =
    ["full_backup_point_recover_1", "full_backup_point_recover_2", "test234"];

pub(crate) async fn replayed() -> System {
    let cluster = FakeCluster::for_fixture("seed").unwrap();
    // The pump registers half an hour before the first binlog.
    cluster.set_tso_floor(Ts::new(tso("full_backup") - (1 << 39)));
    let system = System::start_in(cluster, 1).unwrap();
    let replayer = Replayer::fixture("seed", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    system
}

pub(crate) fn tso(point: &str) -> u64 {
    fixtures::points("seed").unwrap()[point].tso.raw()
}

fn mariadb_dump(server: &SqlServer, args: &[&str]) -> String {
    let mut command = Command::new("mariadb-dump");
    command.args([
        "--no-defaults",
        "--host=127.0.0.1",
        "--protocol=tcp",
        "--user=root",
        "--hex-blob",
    ]);
    command.arg(format!("--port={}", server.port())).args(args);
    output_of(command.output().unwrap()).unwrap().0
}

/// Writes the present content of the server into a directory, in the layout of Dumpling.
fn write_backup(server: &SqlServer, dir: &Path) {
    let metadata =
        format!("SHOW MASTER STATUS:\n\tLog: tidb-binlog\n\tPos: {}\n", tso("full_backup"));
    fs::write(dir.join("metadata"), metadata).unwrap();
    for database in DATABASES {
        let create =
            format!("CREATE DATABASE `{database}` /*!40100 DEFAULT CHARACTER SET utf8mb4 */;\n");
        fs::write(dir.join(format!("{database}-schema-create.sql")), create).unwrap();
        let sql = format!(
            "SELECT table_name FROM information_schema.tables WHERE table_schema = '{database}'"
        );
        for table in server.sql(&sql).unwrap().lines() {
            let schema = mariadb_dump(server, &["--no-data", "--compact", database, table]);
            fs::write(dir.join(format!("{database}.{table}-schema.sql")), schema).unwrap();
            let rows = mariadb_dump(server, &["--no-create-info", database, table]);
            fs::write(dir.join(format!("{database}.{table}.000000000.sql")), rows).unwrap();
        }
    }
}

/// The flags of a restore to the time before the DELETE.
pub(crate) struct Restore {
    from: String,
    into: String,
    backup: String,
    before: String,
}

impl Restore {
    pub(crate) fn new(system: &System, server: &SqlServer, backup: &Path) -> Self {
        Restore {
            from: system.cluster.url().replace("http://", "pd://"),
            into: server.url(),
            backup: backup.display().to_string(),
            before: (tso("before_delete") + 1).to_string(),
        }
    }

    fn command(&self, word: &str, more: &[&str]) -> Command {
        let mut command = Command::new(program("reparo"));
        command.args([word, "-from", &self.from, "-full-backup", &self.backup]);
        command.args(["-before", &self.before, "-into", &self.into]).args(more);
        command
    }

    pub(crate) fn run(&self, word: &str, more: &[&str]) -> Result<String, String> {
        output_of(self.command(word, more).output().unwrap()).map(|(out, err)| out + &err)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_backup_is_loaded_once_and_never_over_other_tables() {
    let system = replayed().await;
    let server = Mariadb::start().unwrap();
    system.restore(&server, tso("full_backup")).unwrap();
    let backup = tempfile::tempdir().unwrap();
    write_backup(&server, backup.path());
    let all = schemas("seed");
    let clear_all = || clear(&server, &[&all[..], &["tidb_binlog_reparo".to_owned()]].concat());
    clear_all();
    let restore = Restore::new(&system, &server, backup.path());
    let mut expected = fixtures::contents("seed", "before_delete").unwrap();
    expected.tables.retain(|(schema, _), _| schema != "test");
    let holds = || assert_same(&expected, &dump(&server, &all), &Comparison::with_mariadb());

    let plan = restore.run("restore", &["-dry-run"]).unwrap();
    assert!(plan.contains("loads the full backup"), "{plan}");
    assert!(!server.sql("SHOW DATABASES").unwrap().contains(DATABASES[0]), "a plan writes nothing");
    let restored = restore.run("restore", &[]).unwrap();
    assert!(restored.contains("loaded and counted"), "{restored}");
    holds();
    assert!(restore.run("check", &[]).unwrap().contains("as it should be"));

    // The tables are dropped, and the same command loads them again.
    clear(&server, &all);
    let restored = restore.run("restore", &[]).unwrap();
    assert!(
        restored.contains("loaded and counted") && !restored.contains("duplicated"),
        "{restored}"
    );
    holds();

    // The user has loaded the backup.
    clear_all();
    system.restore(&server, tso("full_backup")).unwrap();
    server.sql("DROP DATABASE tidb_binlog_reparo").unwrap();
    let restored = restore.run("restore", &[]).unwrap();
    assert!(restored.contains("the downstream has all of them, with rows"), "{restored}");
    holds();

    // One of the tables is there already.
    clear_all();
    let table = "full_backup_point_recover_1.jan_test_1";
    server
        .sql(&format!("CREATE DATABASE {}; CREATE TABLE {table} (id INT)", DATABASES[0]))
        .unwrap();
    let refused = restore.run("restore", &[]).unwrap_err();
    assert!(refused.contains(&format!("already has {table}, but not")), "{refused}");
    let tables = server
        .sql("SELECT COUNT(*) FROM information_schema.tables WHERE table_schema LIKE 'full%'");
    assert_eq!(tables.unwrap().trim(), "1");
    let renamed =
        format!("-rename={}", DATABASES.map(|name| format!("{name}:new_{name}")).join(","));
    restore.run("restore", &[&renamed]).unwrap();
    let rows = server.sql(&format!("SELECT COUNT(*) FROM new_{table}")).unwrap();
    assert_ne!(rows.trim(), "0");
}

/// Adds a table without a key to a backup, so that a row that is loaded twice is noticed.
fn add_large_table(dir: &Path, rows: usize) {
    fs::write(dir.join("test234.large-schema.sql"), "CREATE TABLE `large` (`n` INT, `t` TEXT);")
        .unwrap();
    let part = rows / 4;
    let text = "x".repeat(1000);
    for number in 0..4 {
        let mut sql = String::from("INSERT INTO `large` VALUES\n");
        for row in number * part..(number + 1) * part {
            let _ = write!(sql, "({row},'{text}')");
            sql.push_str(if row + 1 == (number + 1) * part { ";\n" } else { ",\n" });
        }
        fs::write(dir.join(format!("test234.large.00000000{number}.sql")), sql).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_killed_load_resumes_without_missing_or_repeated_rows() {
    let seed = std::env::var("BINLOG_SEED")
        .ok()
        .and_then(|s| s.parse().ok())
        .unwrap_or_else(rand::random::<u64>);
    println!("to replay: BINLOG_SEED={seed}");
    let mut rng = SmallRng::seed_from_u64(seed);
    let system = replayed().await;
    let server = Mariadb::start().unwrap();
    system.restore(&server, tso("full_backup")).unwrap();
    let backup = tempfile::tempdir().unwrap();
    write_backup(&server, backup.path());
    add_large_table(backup.path(), 40_000);
    let clear_all =
        || clear(&server, &[&schemas("seed")[..], &["tidb_binlog_reparo".to_owned()]].concat());
    clear_all();
    let restore = Restore::new(&system, &server, backup.path());
    let rows = || {
        server
            .sql("SELECT COUNT(*) FROM test234.large")
            .map_or(0, |n| n.trim().parse::<u32>().unwrap())
    };
    let interrupt_load = || {
        interrupt(|| restore.command("restore", &[]), || rows() > 0, || rows() >= 40_000, clear_all)
    };
    interrupt_load();
    let other = restore.run("restore", &["-db=test234"]).unwrap_err();
    assert!(other.contains("loading a backup into this downstream was interrupted"), "{other}");
    // Somebody wants to start anew, and drops what is loaded. The progress must not count any more.
    clear(&server, &schemas("seed"));
    interrupt_load();
    let mut kills = 2;
    let mut is_finished = false;
    while rows() < 40_000 && kills < 15 && !is_finished {
        let mut running = restore
            .command("restore", &[])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        std::thread::sleep(Duration::from_millis(rng.random_range(300..1500)));
        let _ = running.kill();
        is_finished = running.wait().unwrap().success();
        kills += 1;
    }
    println!("killed {kills} times");
    if !is_finished {
        restore.run("restore", &[]).unwrap();
    }
    let found = server
        .sql("SELECT COUNT(*), COUNT(DISTINCT n), SUM(LENGTH(t)) FROM test234.large")
        .unwrap();
    assert_eq!(found.trim(), "40000\t40000\t40000000");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_load_can_be_interrupted_while_it_counts_rows() {
    let system = replayed().await;
    let server = Mariadb::start().unwrap();
    let backup = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(backup.path().join(name), text).unwrap();
    write("metadata", &format!("Pos: {}\n", tso("full_backup")));
    write("d.empty-schema.sql", "CREATE TABLE `empty` (`n` INT);");
    write("d.t-schema.sql", "CREATE TABLE `t` (`n` INT);");
    write("d.t.0.sql", "INSERT INTO `x` VALUES (1);");
    // The backup lacks the tables that change later.
    let before = (tso("full_backup") + 2).to_string();
    let restore = Restore { before, ..Restore::new(&system, &server, backup.path()) };
    let refused = restore.run("restore", &[]).unwrap_err();
    assert!(refused.contains("rows of table x"), "{refused}");
    write("d.t.0.sql", "INSERT INTO `t` VALUES (1);");

    // Somebody else uses a table, so the server cannot count its rows.
    let lock = "LOCK TABLES d.empty WRITE; SELECT SLEEP(600)";
    let port = format!("--port={}", server.port());
    let client = ["--no-defaults", "--host=127.0.0.1", &port, "--user=root", "-e", lock];
    let _client = Process::start("mariadb", client).unwrap();
    let has_statement = |like: &str| {
        let sql =
            format!("SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE '{like}'");
        server.sql(&sql).unwrap().trim() == "1"
    };
    assert!(wait_until(Duration::from_secs(10), || has_statement("SELECT SLEEP%")));
    let mut running =
        Process::start(program("reparo"), restore.command("restore", &[]).get_args()).unwrap();
    let is_counting = |_: &Process| has_statement("SELECT COUNT(*) FROM `d`.`empty`");
    running.wait_for(Duration::from_secs(30), "COUNT", is_counting).unwrap();
    running.stop(Duration::from_secs(10)).unwrap();
    assert!(running.output().contains("interrupted while loading"), "{}", running.output());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_window_names_the_backups_that_can_be_used() {
    let system = replayed().await;
    let backups = tempfile::tempdir().unwrap();
    for (name, position) in
        [("good", tso("full_backup")), ("too-old", tso("full_backup") - (1 << 40))]
    {
        fs::create_dir(backups.path().join(name)).unwrap();
        fs::write(backups.path().join(name).join("metadata"), format!("Pos: {position}\n"))
            .unwrap();
    }
    let from = system.cluster.url().replace("http://", "pd://");
    let window = |more: &[&str]| run_reparo(&[&["window", "-from", &from], more].concat());
    let all = backups.path().display().to_string();
    let (json, _) = window(&["-full-backup", &all, "-format=json"]).unwrap();
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    let restorable = |name: &str| {
        let backups = json["backups"].as_array().unwrap();
        let backup =
            backups.iter().find(|backup| backup["path"].as_str().unwrap().ends_with(name)).unwrap();
        !backup["restorable"].is_null()
    };
    assert_eq!((restorable("good"), restorable("too-old")), (true, false), "{json}");
    assert_eq!(json["reaches_present"], true);
    let refused = window(&["-full-backup", &format!("{all}/too-old")]).unwrap_err();
    assert!(refused.contains("CANNOT BE CONTINUED") && refused.contains("NO BACKUP"), "{refused}");
    assert!(window(&[]).unwrap().0.contains("complete, in all pumps together:"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_drill_leaves_only_its_metrics() {
    let system = replayed().await;
    let server = Mariadb::start().unwrap();
    system.restore(&server, tso("full_backup")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let backup = folder.path().join("backup");
    fs::create_dir(&backup).unwrap();
    write_backup(&server, &backup);
    server.sql("DROP DATABASE tidb_binlog_reparo").unwrap();
    let before = dump(&server, &schemas("seed"));
    let from = system.cluster.url().replace("http://", "pd://");
    let metrics = folder.path().join("drill.prom").display().to_string();
    let temporary = folder.path().join("tmp");
    fs::create_dir(&temporary).unwrap();
    let temp_dir = temporary.display().to_string();
    let drill = |more: &[&str]| {
        let args = ["drill", "-from", &from, "-metrics", &metrics, "-temp-dir", &temp_dir];
        run_reparo(&[&args, more].concat())
    };
    let start = tso("full_backup").to_string();
    let stop = tso("before_drop").to_string();
    let (report, _) = drill(&["-after-tso", &start, "-stop", &stop]).unwrap();
    assert!(report.contains("as it should be") && report.contains("changed rows in"), "{report}");
    assert!(fs::read_to_string(&metrics).unwrap().contains("\nreparo_drill_success 1\n"));
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);

    let into = ["-full-backup", backup.to_str().unwrap(), "-into", &server.url(), "-stop", &stop];
    for _ in 0..2 {
        let (report, _) = drill(&into).unwrap();
        assert!(report.contains("reparo_drill_full_backup_point_recover_1.jan_test_1"), "{report}");
        assert!(!server.sql("SHOW DATABASES").unwrap().contains("reparo_drill_"));
    }
    assert_eq!(dump(&server, &schemas("seed")), before);

    // The name of a scratch database is taken.
    server.sql("CREATE DATABASE reparo_drill_test234").unwrap();
    let refused = drill(&into).unwrap_err();
    assert!(refused.contains("already has a database reparo_drill_test234"), "{refused}");
    assert!(server.sql("SHOW DATABASES").unwrap().contains("reparo_drill_test234"));
    assert!(fs::read_to_string(&metrics).unwrap().contains("\nreparo_drill_success 0\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_new_drainer_continues_where_the_restore_has_ended() {
    let system = replayed().await;
    let server = Mariadb::start().unwrap();
    let folder = tempfile::tempdir().unwrap();
    system.restore(&server, tso("full_backup")).unwrap();
    let config = folder.path().join("drainer.toml");
    let to = format!("host = '127.0.0.1'\nport = {}\nuser = 'root'", server.port());
    fs::write(&config, format!("[syncer]\ndb-type = 'mysql'\n[syncer.to]\n{to}")).unwrap();
    let data_dir = folder.path().join("data");
    let drainer = Launch::with_pd(program("drainer"), &system.cluster.url(), data_dir);
    let drainer = drainer.port(free_port()).path("-config", &config).start(&[]).unwrap();
    let has_arrived = || checkpoint(&server).is_some_and(|reached| reached >= tso("end"));
    assert!(wait_until(Duration::from_secs(60), has_arrived), "{}", drainer.output());
    let expected = fixtures::contents("seed", "end").unwrap();
    assert_same(&expected, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());
}
