//! Runs the doctor on pumps that capture different tables.

use std::process::Command;

use binlog_e2e::{System, program};
use binlog_types::Ts;

use crate::change_feed::{contents, point};
use crate::change_feed_tables::{FIRST, SECOND, look, pumps, sharing};

fn binlogctl(system: &System, words: &[&str]) -> String {
    let mut command = Command::new(program("binlogctl"));
    let output = command.args(words).args(["-from", &pumps(system)]).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// The end of a finding about the tables that the source has in `database`.
fn tables_of(database: &str) -> String {
    let tables =
        contents("seed", "before_drop").tables.into_keys().filter(|(name, _)| name == database);
    let names: Vec<_> = tables.map(|(_, table)| format!("{database}.{table}")).collect();
    format!(": {}.", names.join(", "))
}

#[track_caller]
fn assert_line(report: &str, start: &str, end: &str) {
    let is_found = report.lines().any(|line| line.contains(start) && line.ends_with(end));
    assert!(is_found, "no line with {start:?} and {end:?} in\n{report}");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_doctor_names_the_tables_of_no_pump_and_of_one() {
    let (first, rest) = (format!("-db={FIRST}"), format!("-except={FIRST}.*,{SECOND}.*"));
    let mut system = sharing("seed", &[&[&first], &[&rest]]);
    system.cluster.play_until(point("seed", "before_drop"));
    look(&pumps(&system), point("seed", "full_backup"), &[]).unwrap();
    let listed = binlogctl(&system, &["pumps"]);
    assert!(listed.contains(&format!("all tables, except {FIRST}.*,{SECOND}.*")), "{listed}");

    let report = binlogctl(&system, &["doctor", "-timeout=1m"]);
    assert!(report.contains("The binlogs are complete from"), "{report}");
    assert!(report.contains("Older tables also need a full backup"), "{report}");
    // The fake TiKV reports version 8.5.0.
    assert!(report.contains("can crash while its changes are captured"), "{report}");
    system.wait_for_pump_output(0, "Upgrade TiKV to 8.5.4 or later").unwrap();
    assert_line(&report, "No pump selects", &tables_of(SECOND));
    assert_line(&report, "Only pump", &tables_of(FIRST));

    system.kill_pump(0);
    let report = binlogctl(&system, &["doctor", "-timeout=1m"]);
    assert!(report.starts_with("You can restore only in part."), "{report}");
    assert!(report.contains(&format!("reparo cannot read all tables of {FIRST}.")), "{report}");
    assert_line(&report, "No working pump captures", &tables_of(FIRST));

    // The recording ends with a DROP of both databases.
    system.start_pump_with(0, &[&first]).unwrap();
    system.cluster.play_until(Ts::MAX);
    look(&pumps(&system), point("seed", "end"), &[]).unwrap();
    let report = binlogctl(&system, &["doctor", "-timeout=1m"]);
    assert_line(&report, "Only pump", &tables_of("test234"));
    assert!(!report.contains(FIRST) && !report.contains(SECOND), "{report}");
}
