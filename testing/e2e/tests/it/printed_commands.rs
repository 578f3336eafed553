//! The commands that reparo, `hold`, the doctor and the accident alert print run as printed.

use std::fs;

use anyhow::Result;
use binlog_e2e::{Shell, System, printed_command, program};
use binlog_testkit::{Authority, Etcd, FakeCluster, Mariadb, Process, free_port, wait_until};

use crate::change_feed::{LIMIT, point};
use crate::change_feed_tables::{FIRST, capturing_with, look};
use crate::monitoring::make_accident;
use crate::support::start_pumps_with;

/// The last line of the undo of the recorded DELETE.
const ONE_ROW_PLANNED: &str = "1 rows can come back, 0 are left\n";

/// Starts a pump that captures one database, and plays a DELETE of one row there.
fn pump_after_a_delete() -> (System, String) {
    let system = capturing_with("seed", &[&format!("-db={FIRST}")]);
    let end = point("seed", "before_drop");
    system.cluster.play_until(end);
    let from = system.cluster.url().replace("http://", "pd://");
    look(&from, end, &[]).unwrap();
    (system, from)
}

/// Writes the files `ca.pem`, `own.pem` and `own.key` into the shell's directory.
fn write_certificates(shell: &Shell) -> Result<Authority> {
    let authority = Authority::new("ca")?;
    let own = authority.issue("own", "own")?;
    fs::copy(authority.ca(), shell.path("ca.pem"))?;
    fs::copy(own.cert, shell.path("own.pem"))?;
    fs::copy(own.key, shell.path("own.key"))?;
    Ok(authority)
}

/// The flags that name these files, for our programs and for MariaDB.
fn tls_flags(shell: &Shell) -> [String; 3] {
    let files = [("ca", "ca.pem"), ("cert", "own.pem"), ("key", "own.key")];
    files.map(|(flag, file)| format!("--ssl-{flag}={}", shell.path(file).display()))
}

/// Returns the flag that makes a pump use these files.
fn pump_config(shell: &Shell) -> Result<String> {
    let [ca, cert, key] = ["ca.pem", "own.pem", "own.key"].map(|file| shell.path(file));
    let security = format!("[security]\nssl-ca = {ca:?}\nssl-cert = {cert:?}\nssl-key = {key:?}");
    fs::write(shell.path("pump.toml"), security)?;
    Ok(format!("-config={}", shell.path("pump.toml").display()))
}

/// Waits until the pump's metrics have a dry run for a table that begins with `table`. The alerts of
/// several accidents appear one by one.
fn command_in_alert(shell: &Shell, curl_arguments: &str, table: &str) -> Result<String> {
    let label = format!("table=\"{table}");
    let mut alerts = String::new();
    wait_until(LIMIT, || {
        let metrics =
            shell.run(&format!("curl -sS --noproxy '*' {curl_arguments}/metrics"), 0).unwrap();
        alerts = metrics.split_inclusive('\n').filter(|line| line.contains(&label)).collect();
        printed_command(&alerts, "reparo undo", "-dry-run").is_ok()
    });
    printed_command(&alerts, "reparo undo", "-dry-run").map(str::to_owned)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn commands_select_what_the_pump_captures() -> Result<()> {
    let (system, from) = pump_after_a_delete();
    let shell = Shell::new()?;
    let held = shell.run(&format!("binlogctl hold -from {from}"), 0)?;
    let pd = system.cluster.url();
    for activity in [
        printed_command(&held, "reparo activity", "")?.to_owned(),
        format!("reparo activity -from-pump -pd-urls {pd} -table '{FIRST}.jan_*'"),
        format!("reparo activity -from-pump={} -pd-urls {pd} -db {FIRST}", system.hosts()[0]),
    ] {
        let report = shell.run(&activity, 0)?;
        let undone = shell.run(printed_command(&report, "reparo undo", "")?, 0)?;
        assert!(undone.ends_with(ONE_ROW_PLANNED), "{undone}");
        assert!(!undone.contains("FLASHBACK"), "{undone}");
    }

    system.cluster.play_until(binlog_types::Ts::MAX);
    let alert = command_in_alert(&shell, &format!("http://{}", system.hosts()[0]), FIRST)?;
    let report = shell.run(&alert, 1)?;
    let undo_ddl = printed_command(&report, "reparo undo", "-with-ddl")?;
    assert!(undo_ddl.contains(&format!("-table '{FIRST}.*'")), "{undo_ddl}");
    assert!(shell.run(undo_ddl, 1)?.contains("replace USER, HOST and PORT"));
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn commands_keep_the_configuration_file_but_not_its_task() -> Result<()> {
    let (system, _) = pump_after_a_delete();
    let shell = Shell::new()?;
    write_certificates(&shell)?;
    let server = Mariadb::start_with(&tls_flags(&shell).each_ref().map(String::as_str))?;
    server.sql(
        "CREATE USER anna@'127.0.0.1' IDENTIFIED BY 'hunter2' REQUIRE X509;
         GRANT ALL ON *.* TO anna@'127.0.0.1'",
    )?;
    let pd = system.cluster.url();
    let port = server.port();
    let stop = point("seed", "before_drop");
    let config = format!(
        "from-pump = 'registry'
         pd-urls = '{pd}'
         stop-tso = {stop}
         replicate-do-db = ['{FIRST}']
         mask = ['*.*.name']
         dest-type = 'mysql'
         [dest-db]
         host = '127.0.0.1'
         port = {port}
         user = 'anna'
         password = 'hunter2'
         security = {{ ssl-ca = 'ca.pem', ssl-cert = 'own.pem', ssl-key = 'own.key' }}"
    );
    fs::write(shell.path("anna's file.toml"), config)?;
    let config = r#"-config "anna's file.toml""#;
    shell.run(&format!("reparo restore {config}"), 0)?;
    let deleted_rows = || {
        server.sql(&format!("SELECT COUNT(*) FROM {FIRST}.jan_test_1 WHERE name = 'jan_test_1'"))
    };

    // This command writes a script, although the configuration names a database.
    let report = shell.run(&format!("reparo activity {config}"), 0)?;
    let undone = shell.run(printed_command(&report, "reparo undo", "> undo-")?, 0)?;
    assert!(undone.ends_with(ONE_ROW_PLANNED), "{undone}");
    assert_eq!(deleted_rows()?, "0\n");

    let live = format!("-live mysql://anna@127.0.0.1:{port}");
    let report = shell.run(&format!("reparo activity {config} {live}"), 0)?;
    assert!(!report.contains("hunter2"), "{report}");
    shell.run(printed_command(&report, "reparo undo", "-into mysql://anna@")?, 0)?;
    assert_eq!(deleted_rows()?, "1\n");
    Ok(())
}

#[test]
#[ignore = "needs curl: ./dev test --all"]
fn the_command_of_an_alert_reaches_a_pump_with_tls() -> Result<()> {
    let shell = Shell::new()?;
    let elsewhere = Shell::new()?;
    let folder = shell.path("");
    let mut pumps = start_pumps_with(&folder, 1, &[]);
    make_accident(&shell.path("cluster"));
    pumps[0].stop(LIMIT)?;

    write_certificates(&shell)?;
    let config = pump_config(&shell)?;
    let address = format!("127.0.0.1:{}", free_port());
    let _pumps = start_pumps_with(&folder, 1, &[&config, "-addr", &address]);

    let metrics = format!("--cacert ca.pem --cert own.pem --key own.key https://{address}");
    let report = elsewhere.run(&command_in_alert(&shell, &metrics, "")?, 1)?;
    assert!(printed_command(&report, "reparo undo", "-with-ddl")?.contains(" -ssl-key "));
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_commands_of_hold_and_doctor_reach_a_cluster_with_tls_from_any_directory() -> Result<()> {
    let shell = Shell::new()?;
    let elsewhere = Shell::new()?;
    let cluster = FakeCluster::start_tls(&write_certificates(&shell)?)?;
    let pd = format!("-pd-urls={}", cluster.url());
    let address = format!("-addr=127.0.0.1:{}", free_port());
    let data = format!("-data-dir={}", shell.path("pump").display());
    let mut pump = Process::start(program("pump"), [&pd, &address, &data, &pump_config(&shell)?])?;
    pump.wait_for_output("pump is online", LIMIT)?;

    let flags = format!("{pd} -ssl-ca ca.pem -ssl-cert own.pem -ssl-key own.key");
    let held = shell.run(&format!("binlogctl hold {flags}"), 0)?;
    elsewhere.run(printed_command(&held, "reparo activity", "")?, 0)?;

    // The doctor's exit code depends on this machine's disk.
    let doctor = || shell.try_run(&format!("binlogctl doctor {flags}")).map(|(_, text)| text);
    let findings = doctor()?;
    elsewhere.run(printed_command(&findings, "binlogctl release", " -ssl-key ")?, 0)?;
    assert!(!doctor()?.contains("A hold stops GC"));
    Ok(())
}

#[test]
#[ignore = "the clients try for ten seconds and more"]
fn a_command_without_certificates_learns_that_pd_speaks_tls() -> Result<()> {
    let authority = Authority::new("ca")?;
    // PD's port is that of its etcd.
    let etcd = Etcd::start_tls(&authority)?;
    let address = etcd.url().replace("https://", "");
    let shell = Shell::new()?;
    for command in
        ["reparo activity -from tikv", "reparo activity -from pd", "binlogctl hold -from pd"]
    {
        let error = shell.run(&format!("{command}://{address}"), 1)?;
        assert!(error.contains("it speaks TLS") && error.contains("-ssl-ca"), "{error}");
    }
    Ok(())
}
