//! The variables of the environment. Each call fails, or shows something else, if its variables are
//! not read.

use std::fs;
use std::process::Command;

use binlog_e2e::{checkpoint, program};
use binlog_testkit::{Mariadb, Process, S3Server, free_port};

use super::super::frozen::{Folder, PATIENCE, copy_dir};
use crate::support::{output_of, start_pumps};

fn run_with(variables: &[(&str, &str)], name: &str, args: &[&str]) -> Result<String, String> {
    let output =
        Command::new(program(name)).args(args).envs(variables.iter().copied()).output().unwrap();
    output_of(output).map(|(out, err)| out + &err)
}

#[test]
fn each_program_has_its_prefix() {
    let calls: [(&str, &str, &[&str]); 4] = [
        ("pump", "PUMP_LOG_FILE", &[]),
        ("drainer", "BINLOG_SERVER_LOG_FILE", &[]),
        ("arbiter", "BINLOG_SERVER_LOG_FILE", &["-up.topic=t"]),
        ("reparo", "Reparo_LOG_FILE", &[]),
    ];
    for (name, variable, flags) in calls {
        let settings =
            run_with(&[(variable, "marker")], name, &[flags, &["-dump-config"]].concat()).unwrap();
        assert!(settings.contains("log-file = \"marker\""), "{variable}: {settings}");
    }
}

/// `binlogctl encrypt -text secret` of a release printed this, with [`KEY`].
const ENCRYPTED: &str = "ClTx0XUnZl+6iyouCvD4W0Dxgd4ILBA=";
const KEY: (&str, &str) = ("BINLOG_SECRET_KEY", "000102030405060708090a0b0c0d0e0f");

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn accounts_come_from_variables() {
    let server = Mariadb::start().unwrap();
    let folder = Folder::new();
    let account = "CREATE USER anna@'127.0.0.1' IDENTIFIED BY 'secret'; GRANT ALL ON *.* TO \
                   anna@'127.0.0.1';";
    server
        .sql(&format!("{account} CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY)"))
        .unwrap();
    let url = server.url().replace("root", "anna");
    let port = server.port().to_string();
    let actions = ["actions", "-into", &url];
    run_with(&[("Reparo_DEST_DB_PASSWORD", "secret")], "reparo", &actions).unwrap();
    assert!(run_with(&[], "reparo", &actions).unwrap_err().contains("Access denied"));
    // The account is accepted, and then the server is not.
    let backup = ["backup", "-live", &url, "-out", &folder.path("backup")];
    assert!(run_with(&[], "reparo", &backup).unwrap_err().contains("Access denied"));
    let refused = run_with(&[("Reparo_LIVE_DB_PASSWORD", "secret")], "reparo", &backup)
        .err()
        .unwrap_or_default();
    assert!(!refused.contains("Access denied"), "{refused}");

    let _pumps = start_pumps(folder.root(), 1);
    let encrypted = format!("[syncer.to]\nencrypted_password = '{ENCRYPTED}'");
    for (password, config) in [(("MYSQL_PSWD", "secret"), "[syncer.to]"), (KEY, &encrypted)] {
        server.sql("DROP DATABASE IF EXISTS tidb_binlog").unwrap();
        let own = Folder::new();
        fs::write(own.path("drainer.toml"), config).unwrap();
        let config = own.path("drainer.toml");
        let cluster = folder.path("cluster");
        let flags = [
            "-addr=127.0.0.1:0",
            "-node-id",
            password.0,
            "-cluster-dir",
            &cluster,
            "-config",
            &config,
        ];
        let variables =
            [("MYSQL_HOST", "127.0.0.1"), ("MYSQL_PORT", &port), ("MYSQL_USER", "anna"), password];
        let mut drainer = Process::start_with_env(program("drainer"), flags, &variables).unwrap();
        drainer.wait_for(PATIENCE, "checkpoint", |_| checkpoint(&server).is_some()).unwrap();
        let sessions =
            "SELECT DISTINCT user FROM information_schema.processlist WHERE user = 'anna'";
        assert_eq!(server.sql(sessions).unwrap().trim(), "anna");
    }
}

#[test]
fn the_brokers_come_from_a_variable() {
    let folder = Folder::new();
    let broker = format!("127.0.0.1:{}", free_port());
    let _pumps = start_pumps(folder.root(), 1);
    let cluster = folder.path("cluster");
    let flags = ["-addr=127.0.0.1:0", "-dest-db-type=kafka", "-cluster-dir", &cluster];
    let mut drainer =
        Process::start_with_env(program("drainer"), flags, &[("KAFKA_ADDRS", &broker)]).unwrap();
    drainer.wait_for_output(&broker, PATIENCE).unwrap();
}

#[test]
fn the_bucket_and_the_time_zone_come_from_variables() {
    let folder = Folder::of_all_releases("cluster-ddl").next().unwrap();
    let bucket = S3Server::start();
    copy_dir(folder.path("bucket"), bucket.dir());
    let url = bucket.url("archive");
    let (plain_url, options) = url.split_once("?credentials-file=").unwrap();
    let (credentials, endpoint) = options.split_once("&endpoint=").unwrap();
    let window = |more: &[(&str, &str)]| {
        let variables =
            [&[("AWS_ENDPOINT_URL", endpoint), ("AWS_REGION", "eu-west-1")], more].concat();
        run_with(&variables, "reparo", &["restore", "-dry-run", "-from", plain_url])
    };
    let keys = [
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test-secret-key"),
        ("TZ", "XXX-5:45"),
    ];
    assert!(window(&keys).unwrap().contains("+05:45"));
    let file = ("AWS_SHARED_CREDENTIALS_FILE", credentials);
    window(&[file]).unwrap();
    let refused = window(&[file, ("AWS_PROFILE", "wrong")]).unwrap_err();
    assert!(refused.contains("SignatureDoesNotMatch"), "{refused}");
}
