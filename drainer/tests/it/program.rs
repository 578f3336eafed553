//! The command line of `drainer`: help, checks and exit codes.

use std::process::{Command, Output};
use std::time::Duration;

use binlog_testkit::Launch;

use crate::site::Site;

fn drainer(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_drainer")).args(args).output().unwrap()
}

fn text(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

#[test]
fn version_and_help_succeed() {
    let version = drainer(&["-V"]);
    assert_eq!(version.status.code(), Some(0));
    assert!(text(&version).starts_with("Release Version: "));
    assert_eq!(drainer(&["-h"]).status.code(), Some(0));
}

#[test]
fn exit_codes_tell_syntax_from_settings_and_failures() {
    let site = Site::new();
    let dir = site.path("cluster");
    let data = site.path("data");
    let dir = dir.to_str().unwrap();
    let data = data.to_str().unwrap();
    assert_eq!(drainer(&["-nonsense"]).status.code(), Some(2));
    let base = ["-addr", "127.0.0.1:0", "-cluster-dir", dir, "-data-dir", data];
    for (args, expected) in [
        (&["-dest-db-type", "oracle"][..], "oracle is not supported yet"),
        (&["-dest-db-type", "sqlite"], "-dest-path"),
        (&["-c", "0", "-dest-db-type", "sqlite", "-dest-path", "x"], "worker-count"),
        (
            &["-dest-db-type", "sqlite", "-dest-path", "/no/such/folder/x.db"],
            "cannot open the downstream",
        ),
    ] {
        let output = drainer(&[&base[..], args].concat());
        assert_eq!(output.status.code(), Some(1), "{args:?}: {}", text(&output));
        assert!(text(&output).contains(expected), "{args:?}: {}", text(&output));
    }
    // A check finds all errors that need no other program.
    let base =
        [&base[..], &["-config-check", "-dest-db-type", "sqlite", "-dest-path", "x"]].concat();
    assert_eq!(drainer(&base).status.code(), Some(0));
    for (args, expected) in [(["-c", "0"], "worker-count"), (["-addr", "nowhere"], "bad addr")] {
        let output = drainer(&[&base[..], &args].concat());
        assert_eq!(output.status.code(), Some(1), "{args:?}: {}", text(&output));
        let said = text(&output);
        assert!(
            said.contains("[FATAL]")
                && said.contains("verifying flags failed. See 'drainer --help'."),
            "{said}"
        );
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn a_source_section_without_a_url_is_reported_and_the_drainer_starts() {
    for (section, warns) in [
        ("", false),
        ("[source]\npassword = 'secret'", true),
        ("[source]\nencrypted_password = 'secret'", true),
        ("[source.security]\nssl-ca = 'ca.pem'", true),
    ] {
        let site = Site::new();
        site.cluster();
        std::fs::write(site.path("drainer.toml"), section).unwrap();
        let program = env!("CARGO_BIN_EXE_drainer");
        let mut drainer = Launch::embedded(program, &site.path("cluster"), site.path("data"))
            .path("-config", &site.path("drainer.toml"))
            .path("-dest-path", &site.path("down.db"))
            .flags(&["-dest-db-type=sqlite"])
            .start(&[])
            .unwrap();
        drainer.wait_for_output("drainer starts", Duration::from_secs(60)).unwrap();
        let log = drainer.output();
        assert_eq!(log.contains("[source] is ignored"), warns, "{section}: {log}");
        assert!(!log.contains("secret"), "{log}");
    }
}

/// Two drainers with one name would overwrite each other's position in the registry.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_marked_as_long_as_its_drainer_lives() {
    use binlog_cluster::{Error as ClusterError, LeaseHolder, NodeKind};

    let site = Site::new();
    let running = site.drainer().await;
    let registry = site.cluster().registry();
    let lives = registry.live_nodes(NodeKind::Drainer).await.unwrap();
    assert_eq!(lives.len(), 1);
    assert_eq!((lives[0].node_id.as_str(), &lives[0].host), ("drainer-1", &running.addr));
    let other = LeaseHolder { owner: "other".to_owned(), ..lives[0].clone() };
    let taken = registry.acquire_name(NodeKind::Drainer, other, Duration::from_secs(10)).await;
    assert!(matches!(taken, Err(ClusterError::NameInUse { .. })), "{taken:?}");
    // The lease is not where the original's programs would list it.
    assert_eq!(registry.list_readable(NodeKind::Drainer).await.unwrap().len(), 1);
    // The stopping drainer waits for the registry. It has its name until it has written its last
    // entry.
    let registry_lock = std::fs::File::open(site.path("cluster/lock")).unwrap();
    registry_lock.lock().unwrap();
    let stopping = tokio::spawn(running.stop());
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(registry.live_nodes(NodeKind::Drainer).await.unwrap(), lives);
    drop(registry_lock);
    stopping.await.unwrap();
    assert_eq!(registry.live_nodes(NodeKind::Drainer).await.unwrap(), []);
}
