//! Plants a secret in each way that the programs can get one, and searches everything that they
//! show or write.

use std::fs;
use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use binlog_e2e::program;
use binlog_testkit::{Authority, Mariadb, Process, S3Server, free_port};
use rustix::process::Signal;
use tempfile::TempDir;

use super::{TIMEOUT, curl};

/// Every planted secret contains this. It also fits into a key in hexadecimal digits.
const MARK: &str = "5ec2e75ec2e7";

const ENVIRONMENT: [(&str, &str); 7] = [
    ("MYSQL_PSWD", "5ec2e75ec2e7"),
    ("Reparo_DEST_DB_PASSWORD", "5ec2e75ec2e7"),
    ("Reparo_LIVE_DB_PASSWORD", "wrong-5ec2e75ec2e7"),
    ("BINLOG_SECRET_KEY", "5ec2e75ec2e700112233445566778899"),
    ("AWS_ACCESS_KEY_ID", "test"),
    ("AWS_SECRET_ACCESS_KEY", "aws-5ec2e75ec2e7"),
    ("AWS_SESSION_TOKEN", "session-5ec2e75ec2e7"),
];

struct Site {
    /// Has the planted files.
    given: TempDir,
    /// Has everything that the programs write, and the registry with its action log.
    written: TempDir,
    /// Names in commands and files, and what takes their place.
    names: Vec<(&'static str, String)>,
    secrets: Vec<String>,
}

impl Site {
    fn new() -> Self {
        let given = tempfile::tempdir().unwrap();
        let written = tempfile::tempdir().unwrap();
        fs::write(given.path().join("secret"), MARK).unwrap();
        fs::write(given.path().join("key"), MARK.to_owned() + &"0".repeat(52)).unwrap();
        let profile =
            format!("[default]\naws_access_key_id = test\naws_secret_access_key = {MARK}");
        fs::write(given.path().join("credentials"), profile).unwrap();
        let text = |dir: &TempDir| dir.path().display().to_string();
        let names =
            vec![("$GIVEN", text(&given)), ("$OUT", text(&written)), ("$SECRET", MARK.to_owned())];
        Site { given, written, names, secrets: vec![MARK.to_owned()] }
    }

    fn fill(&self, text: &str) -> String {
        self.names.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    fn start(&self, command: &str, config: &str) -> Process {
        let path = self.given.path().join("config");
        fs::write(&path, self.fill(config)).unwrap();
        let command = self.fill(command);
        let (name, flags) = command.split_once(' ').unwrap();
        let level = if ["binlogctl", "tools"].contains(&name) { "" } else { "-L=debug" };
        let flags = format!("{flags} {level} -config={}", path.display());
        Process::start_with_env(program(name), flags.split_whitespace(), &ENVIRONMENT).unwrap()
    }

    /// Runs a command until it prints `expected`, which shows that it has used the secret.
    fn run(&self, command: &str, config: &str, expected: &str) {
        for more in ["", " -dump-config"] {
            let port = free_port().to_string();
            let mut process = self.start(&(command.replace("$PORT", &port) + more), config);
            if more.is_empty() {
                process.wait_for_output(expected, TIMEOUT).unwrap();
                self.search_pages(&port);
                // The program may have ended.
                let _ = process.signal(Signal::TERM);
            }
            process.wait(TIMEOUT).unwrap();
            self.search(command, &process.output());
        }
    }

    fn search_pages(&self, port: &str) {
        for path in ["/", "/status", "/metrics", "/drainers", "/health"] {
            self.search(path, &curl(&format!("http://127.0.0.1:{port}{path}"), &[]).1);
        }
    }

    fn search(&self, place: &str, text: &str) {
        let found =
            text.lines().find(|line| self.secrets.iter().any(|secret| line.contains(secret)));
        assert_eq!(found, None, "{place} shows a secret");
    }

    fn search_files(&self, dir: &Path) {
        for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                self.search_files(&path);
            } else {
                self.search(
                    &path.display().to_string(),
                    &String::from_utf8_lossy(&fs::read(&path).unwrap()),
                );
            }
        }
    }
}

/// Encrypts the secret as a careful user does: without the command line.
fn encrypted() -> String {
    let mut command = Command::new(program("binlogctl"));
    command
        .args(["encrypt", "-text", "-"])
        .envs(ENVIRONMENT)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    writeln!(child.stdin.take().unwrap(), "{MARK}").unwrap();
    let output = String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap();
    assert!(!output.contains(MARK));
    output.split_once("encrypted=").unwrap().1.trim_matches(['"', ']', '\n']).to_owned()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn secrets_in_use_appear_nowhere() {
    let mut site = Site::new();
    let server = Mariadb::start().unwrap();
    let s3 = S3Server::start();
    server
        .sql(&format!(
            "CREATE USER me@'127.0.0.1' IDENTIFIED BY '{MARK}'; GRANT ALL ON *.* TO me@'127.0.0.1'"
        ))
        .unwrap();
    let authority = Authority::new("ca").unwrap();
    let key = fs::read_to_string(authority.issue("own", "own").unwrap().key).unwrap();
    let encrypted = encrypted();
    let pump_port = free_port().to_string();
    site.secrets.extend([
        key.lines().nth(2).unwrap().to_owned(),
        encrypted.clone(),
        "test-secret-key".to_owned(),
    ]);
    let endpoint = s3.url("p").split_once("endpoint=").unwrap().1.to_owned();
    site.names.extend([
        ("$DB", server.port().to_string()),
        ("$CLOSED", free_port().to_string()),
        ("$ENCRYPTED", encrypted),
        ("$PEM", format!("{key:?}")),
        ("$BUCKET", s3.url("p")),
        ("$S3", endpoint),
    ]);
    let flags = "-cluster-dir $OUT/cluster -http-token-file $GIVEN/secret";
    let archive = "-archive $BUCKET&key-file=$GIVEN/key";
    let mut pump = site.start(
        &format!("pump -addr 127.0.0.1:{pump_port} -data-dir $OUT/pump {flags} {archive}"),
        "",
    );
    pump.wait_for_output("pump is online", TIMEOUT).unwrap();

    let drainer = |kind: &str| {
        format!(
            "drainer -addr 127.0.0.1:$PORT -node-id d$PORT -data-dir $OUT/d$PORT {flags} \
             -dest-db-type {kind}"
        )
    };
    let mysql =
        |more: &str| format!("[syncer.to]\nhost = '127.0.0.1'\nport = $DB\nuser = 'me'\n{more}");
    let checkpoint = "[syncer.to.checkpoint]\ntype = 'mysql'\nport = $DB\nuser = 'me'\npassword = \
        'wrong-$SECRET'";
    site.run(&drainer("mysql"), &mysql(""), "drainer starts");
    site.run(&drainer("mysql"), &mysql("password = '$SECRET'"), "drainer starts");
    site.run(&drainer("mysql"), &mysql("encrypted_password = '$ENCRYPTED'"), "drainer starts");
    site.run(&drainer("mysql"), &mysql("password = 'wrong-$SECRET'"), "Access denied");
    site.run(&drainer("mysql"), &mysql(checkpoint), "Access denied");
    site.run(&drainer("file"), "[syncer.to]\ndir = 's3://binlog/p?endpoint=$S3'", "no permission");
    let kafka = "sasl.mechanism = 'PLAIN'\nsasl.username = 'me'\nsasl.password = '$SECRET'\ndebug \
                 = 'all'\n\
                 ssl.key.password = '$SECRET'\nssl.key.pem = $PEM";
    let config =
        format!("[syncer.to]\nkafka-addrs = '127.0.0.1:$CLOSED'\n[syncer.to.kafka]\n{kafka}");
    site.run(&drainer("kafka"), &config, "Connection refused");
    let arbiter = "arbiter -addr 127.0.0.1:$PORT -up.topic t -up.kafka-addrs 127.0.0.1:$CLOSED \
                   -down.host 127.0.0.1 -down.port $DB -down.user me";
    site.run(
        arbiter,
        &format!("[down]\npassword = '$SECRET'\n[up.kafka]\n{kafka}"),
        "Connection refused",
    );
    site.run(arbiter, "[down]\npassword = 'wrong-$SECRET'", "Access denied");

    let restore = "reparo restore -before latest -from $OUT/cluster -into mysql://me@127.0.0.1:$DB";
    site.run(restore, "[dest-db]\npassword = 'wrong-$SECRET'", "Access denied");
    for config in ["", "[dest-db]\npassword-file = '$GIVEN/secret'"] {
        let mut reparo = site.start(restore, config);
        reparo.wait(TIMEOUT).unwrap();
        site.search("reparo", &reparo.output());
    }
    site.run("reparo actions -into mysql://me@127.0.0.1:$DB", "", "reparo restore");
    site.run("reparo backup -live mysql://me@127.0.0.1:$DB -out $OUT/backup", "", "Access denied");
    site.run(
        "reparo look -from s3://binlog/p?endpoint=$S3&credentials-file=$GIVEN/credentials",
        "",
        "no permission",
    );
    site.run(&format!("binlogctl doctor {flags}"), "", "pump");
    site.run(&format!("binlogctl skip {flags} -node-id nobody -commit-ts 5"), "", "nobody");
    site.run("binlogctl actions -cluster-dir $OUT/cluster", "", "binlogctl skip");

    site.search_pages(&pump_port);
    site.search(
        "the command line",
        &fs::read_to_string(format!("/proc/{}/cmdline", pump.pid())).unwrap(),
    );
    assert!(pump.stop(TIMEOUT).unwrap().success());
    site.search("the pump", &pump.output());
    site.search_files(site.written.path());
    site.search_files(&s3.dir());
}

#[test]
#[ignore = "needs curl: ./dev test --all"]
fn secrets_in_the_wrong_place_are_not_repeated() {
    let site = Site::new();
    let no_account = "must not contain";
    for (command, config, expected) in [
        ("pump -pd-urls http://me:$SECRET@pd:1", "", no_account),
        ("pump -metrics-addr me:$SECRET@gateway:1", "", no_account),
        ("pump -archive s3://b/p?secret-access-key=$SECRET", "", "credentials in a URL"),
        ("pump -archive s3://me:$SECRET@b/p", "", "credentials in a URL"),
        (
            "pump -archive s3://b/p?key-file=$GIVEN/secret -cluster-dir $OUT/c -addr \
             127.0.0.1:$PORT",
            "",
            "hexadecimal",
        ),
        ("drainer -metrics-addr http://me:$SECRET@gateway:1", "", no_account),
        ("drainer mysql://me:$SECRET@db:1", "", "not a valid flag"),
        ("drainer -password=$SECRET", "", "there is no flag"),
        ("drainer ", "[syncer.to]\nhost = 'me:$SECRET@db'", no_account),
        ("drainer ", "[syncer]\nto = 'mysql://me:$SECRET@db'", "invalid type"),
        ("drainer ", "[syncer.to]\npassword = $SECRET", "line 2"),
        ("drainer ", "[syncer.to]\npasword = '$SECRET'", "unknown configuration"),
        (
            "drainer -dest-db-type mysql",
            "[syncer.to]\nencrypted_password = '$SECRET'",
            "ciphertext not valid",
        ),
        ("drainer ", "[security]\nssl-ca = '$GIVEN/secret'", "contains no certificate"),
        ("arbiter -up.topic t -up.kafka-addrs me:$SECRET@kafka:1", "", no_account),
        ("arbiter -up.topic t", "[up.kafka]\nsasl.jaas.config = 'password=$SECRET'", "JAAS"),
        ("reparo look -from pd://me:$SECRET@pd:1", "", "write pd://HOST:PORT"),
        ("reparo look -from me:$SECRET@pump:1", "", no_account),
        ("reparo actions -into mysql://me:$SECRET@db", "", no_account),
        ("reparo actions -into me:$SECRET@tcp(db:3306)/", "", "-into is not known"),
        ("reparo actions -into mysql://me@db/?password=$SECRET", "", "name only the server"),
        ("binlogctl pumps -pd-urls me:$SECRET@pd:1", "", no_account),
        ("tools stat -from pd://me:$SECRET@pd:1", "", "write pd://HOST:PORT"),
    ] {
        site.run(command, config, expected);
    }
}

#[test]
fn a_crash_leaves_no_memory_in_a_core_dump() {
    let site = Site::new();
    let closed = format!("127.0.0.1:{}", free_port());
    for command in [
        format!("pump -addr 127.0.0.1:{} -pd-urls http://{closed}", free_port()),
        format!("drainer -addr 127.0.0.1:{} -pd-urls http://{closed}", free_port()),
        format!("arbiter -addr 127.0.0.1:0 -up.topic t -up.kafka-addrs {closed} -down.path db"),
        format!("reparo look -from pd://{closed}"),
        format!("binlogctl pumps -from pd://{closed}"),
        format!("tools stat -from pd://{closed}"),
    ] {
        let programs = program("pump").with_file_name("");
        let dir = site.written.path();
        let script =
            format!("cd {dir:?}; ulimit -c $(ulimit -H -c); exec {}{command}", programs.display());
        let mut process = Process::start_with_env("sh", ["-c", &script], &ENVIRONMENT).unwrap();
        // This also applies if the machine sends dumps to another place.
        let filter = PathBuf::from(format!("/proc/{}/coredump_filter", process.pid()));
        let is_empty =
            |_: &Process| fs::read_to_string(&filter).is_ok_and(|mask| mask == "00000000\n");
        process.wait_for(TIMEOUT, "empty filter", is_empty).unwrap();
        process.signal(Signal::ABORT).unwrap();
        assert_eq!(
            process.wait(TIMEOUT).unwrap().signal(),
            Some(Signal::ABORT.as_raw()),
            "{command}"
        );
        site.search_files(dir);
    }
}
