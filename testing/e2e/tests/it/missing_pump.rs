//! The directory of one pump has only a part of the binlogs, also in the last minutes before the
//! pump stopped.

use std::process::Command;

use anyhow::Result;
use binlog_e2e::{System, program};
use binlog_testkit::Replayer;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restore_from_one_of_two_directories_is_refused() -> Result<()> {
    let mut system = System::start("seed", 2)?;
    Replayer::fixture("seed", &system.hosts())?.run_all(Some(&system.cluster)).await?;
    // The pumps have last noted each other at the start of the second one.
    let start = system.cluster.now();
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    let range = [format!("-after-tso={start}"), format!("-stop={}", system.cluster.now())];
    assert!(system.reparo(Some("restore"), &range)?.status.success());
    system.pause_pump(0)?;
    system.pause_pump(1)?;

    let restore = |pumps: &[usize]| {
        let from = pumps.iter().map(|pump| format!("-from={}", system.pump_dir(*pump).display()));
        Command::new(program("reparo")).arg("restore").args(from).args(&range).output()
    };
    for pump in [0, 1] {
        let output = restore(&[pump])?;
        let error = String::from_utf8(output.stderr)?;
        assert!(!output.status.success() && error.contains("but is not read"), "{error}");
    }
    let output = restore(&[0, 1])?;
    assert!(output.status.success() && String::from_utf8(output.stderr)?.contains("no gaps"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_that_is_killed_just_after_another_has_joined_knows_it() -> Result<()> {
    let mut system = System::start("seed", 1)?;
    Replayer::fixture("seed", &system.hosts())?.run_all(Some(&system.cluster)).await?;
    let stop = format!("-stop={}", system.cluster.now());
    // This waits until the pump has its records.
    assert!(system.reparo(Some("restore"), &[stop])?.status.success());
    system.add_pump()?;
    system.wait_for_pump_output(1, "pump is online")?;
    system.kill_pump(0);
    let from = format!("-from={}", system.pump_dir(0).display());
    let output = Command::new(program("reparo")).args(["restore", &from]).output()?;
    let error = String::from_utf8(output.stderr)?;
    assert!(!output.status.success() && error.contains("but is not read"), "{error}");
    Ok(())
}
