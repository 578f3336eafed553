//! Physical imports, which leave only keys in PD's etcd while they run, and tables that are older
//! than the binlogs.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_catalog::codec::encode_bytes_key;
use binlog_cluster::{ImportTask, Registry};
use binlog_e2e::{StandIn, program};
use binlog_formats::files::Archive;
use binlog_proto::binlog::PrewriteValue;
use binlog_testkit::{BinlogServer, Mariadb, Replica};
use binlog_types::{CommitTs, Range, TlsConfig};
use prost::Message as _;
use rustix::process::Signal;

use crate::full_backup::{replayed, tso};
use crate::support::run_reparo;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn readers_learn_of_an_import_by_lightning_after_its_end() {
    let mut system = replayed().await;
    let server = Mariadb::start().unwrap();
    let mut etcd = etcd_client::Client::connect([system.cluster.url()], None).await.unwrap();
    let task = "/tidb/brie/import/lightning/lightning-5c2f";
    etcd.put(task, "", None).await.unwrap();
    let registry = Registry::etcd(&[system.cluster.url()], &TlsConfig::default()).await.unwrap();
    let noted = async {
        while registry.imports().await.unwrap().is_empty() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), noted).await.unwrap();
    etcd.delete(task, None).await.unwrap();

    system.restore(&server, tso("full_backup")).unwrap();
    let stop = system.cluster.now().raw();
    let late = system.reparo(Some("restore"), &[format!("-stop={stop}")]).unwrap();
    let summary = String::from_utf8_lossy(&late.stderr);
    assert!(late.status.code() == Some(1) && summary.contains("IN DOUBT: *.*"), "{summary}");
    let allowed =
        system.reparo(Some("restore"), &[format!("-stop={stop}"), "-allow-doubts".to_owned()]);
    assert!(allowed.unwrap().status.success());

    let folder = tempfile::tempdir().unwrap();
    system.start_drainer_to_files(folder.path()).unwrap();
    system.drainer().wait_for_output("a table is in doubt: *.*", Duration::from_secs(60)).unwrap();

    // The checkpoint passes a second import, and the drainer dies before it learns of that one.
    let passed = system.cluster.now();
    system.wait_for_savepoint(passed.raw(), Duration::from_secs(60)).unwrap();
    system.kill_drainer();
    let task = Vec::from_iter(ImportTask::registered("lightning/lightning-short"));
    let imported_at = CommitTs::new(system.savepoint().unwrap());
    registry.note_imports(task, imported_at, imported_at).await.unwrap();
    system.start_drainer_to_files(folder.path()).unwrap();
    let has_doubt = || {
        let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
        let mut records = Archive::open(folder.path()).unwrap().records(all);
        let parts = std::iter::from_fn(|| records.next().unwrap());
        parts.filter_map(|part| part.doubt).any(|doubt| doubt.since >= imported_at)
    };
    system.drainer().wait_for(Duration::from_secs(60), "the doubt", |_| has_doubt()).unwrap();
}

/// The rule that names the table is gone by then.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_import_into_that_spans_a_restart_of_the_pump_flags_all_tables() -> Result<()> {
    let mut system = replayed().await;
    let mut etcd = etcd_client::Client::connect([system.cluster.url()], None).await?;
    etcd.put("/tidb/brie/import/import-into/1", "", None).await?;
    let registry = Registry::etcd(&[system.cluster.url()], &TlsConfig::default()).await?;
    let seen = async {
        while registry.import_last_seen().await?.is_none() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(Duration::from_secs(60), seen).await??;
    system.kill_pump(0);
    system.start_pump(0)?;
    let noted = async {
        while registry.imports().await?.is_empty() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        registry.imports().await
    };
    let imports = tokio::time::timeout(Duration::from_secs(60), noted).await??;
    let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let doubts = imports.values().flat_map(|import| import.doubts_in(all, &Default::default()));
    assert_eq!(Vec::from_iter(doubts.map(|doubt| doubt.name())), ["*.*"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_import_during_a_stall_of_the_pump_is_dated_before_its_end() -> Result<()> {
    let system = replayed().await;
    let mut etcd = etcd_client::Client::connect([system.cluster.url()], None).await?;
    system.signal_pump(0, Signal::STOP)?;
    let task = "/tidb/brie/import/lightning/lightning-5c2f";
    etcd.put(task, "", None).await?;
    etcd.delete(task, None).await?;
    let ended = system.cluster.now();
    tokio::time::sleep(Duration::from_secs(4)).await;
    system.signal_pump(0, Signal::CONT)?;
    let registry = Registry::etcd(&[system.cluster.url()], &TlsConfig::default()).await?;
    let noted = async {
        loop {
            if let Some((_, import)) = registry.imports().await?.pop_first() {
                return anyhow::Ok(import);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let import = tokio::time::timeout(Duration::from_secs(60), noted).await??;
    assert!(import.first_seen() <= ended.into(), "{import:?}");
    Ok(())
}

/// Runs reparo, expects its exit code, and returns its output.
fn reparo(tidb: &StandIn, words: &str, code: i32) -> Result<String> {
    let from = format!("-from={}", tidb.pd_url().replace("http://", "pd://"));
    let output = Command::new(program("reparo")).args(words.split(' ')).arg(from).output()?;
    let text = String::from_utf8([output.stderr, output.stdout].concat())?;
    ensure!(output.status.code() == Some(code), "{words}: {}\n{text}", output.status);
    Ok(text)
}

/// Creates a table with a row, and returns its id.
fn create(tidb: &StandIn, name: &str) -> Result<i64> {
    tidb.sql(&format!("CREATE TABLE {name} (id INT PRIMARY KEY); INSERT INTO {name} VALUES (1)"))?;
    let value = tidb.committed().pop().and_then(|last| last.binlog.prewrite_value);
    Ok(PrewriteValue::decode(value.context("no rows")?)?.mutations[0].table_id)
}

/// Puts a key into PD's etcd while `import` runs.
fn with_key(
    tidb: &StandIn,
    key: &str,
    value: &str,
    import: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let mut etcd = runtime.block_on(etcd_client::Client::connect([tidb.pd_url()], None))?;
    runtime.block_on(etcd.put(key, value, None))?;
    import()?;
    runtime.block_on(etcd.delete(key, None))?;
    Ok(())
}

/// Sets and removes at once the rule with which TiDB 8.5 pauses PD's schedulers for an ingestion.
fn ingest(tidb: &StandIn, table: i64, rest_of_key: &[u8]) -> Result<()> {
    let mut key = Vec::new();
    let id = (table as u64 ^ 1 << 63).to_be_bytes();
    encode_bytes_key(&mut key, &[b"t", &id[..], rest_of_key].concat());
    let key: String = key.iter().map(|byte| format!("{byte:02x}")).collect();
    let rule = serde_json::json!({
        "labels": [{"key": "schedule", "value": "deny", "ttl": "5m0s"}],
        "rule_type": "key-range",
        "data": [{"start_key": key, "end_key": format!("{key}ff")}],
    });
    let name = format!("/pd/{}/region_label/5c2f-{table}", tidb.cluster().cluster_id());
    with_key(tidb, &name, &rule.to_string(), || Ok(()))
}

/// Waits until the pump has recorded the end of all ingestions. A restore must be running.
///
/// The pump dates an event when it processes it, which can be late on a busy machine. It refreshes
/// the restore in each step, and only two steps can be caused by the restore itself: its first
/// listing and its event. So a third step after the last ingestion's has found no event.
fn wait_for_end_of_ingestions(tidb: &StandIn) -> Result<()> {
    let idle = async {
        let registry = Registry::etcd(&[tidb.pd_url()], &TlsConfig::default()).await?;
        let mut steps = BTreeSet::new();
        loop {
            let imports = registry.imports().await?;
            let last_seen = |is_restore| {
                let some = imports.iter().filter(|(task, _)| task.is_restore() == is_restore);
                some.map(|(_, import)| import.last_seen()).max()
            };
            steps.extend(last_seen(true));
            if last_seen(false)
                .is_some_and(|ingested| steps.iter().filter(|at| **at > ingested).count() >= 3)
            {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::runtime::Runtime::new()?
        .block_on(async { tokio::time::timeout(Duration::from_secs(60), idle).await? })
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_import_flags_only_its_own_tables() -> Result<()> {
    const CHECKPOINT: &str = "__TiDB_BR_Temporary_Snapshot_Restore_Checkpoint";
    let tidb = StandIn::start()?;
    let start = tidb.now();
    let mut port = BinlogServer::new(&program("drainer"), &tidb.pd_url(), "")?;
    port.drainer.syncer += "replicate-do-db = ['crm']\n";
    port.start(&["-detect-interval=1"])?;
    // It would look for imports too late, if the rename did not make it.
    let mut replica = tidb.replica(None)?;
    replica.start(&["-detect-interval=3600", &format!("-initial-commit-ts={start}")])?;
    tidb.sql("CREATE DATABASE shop; CREATE DATABASE crm")?;
    let indexed = create(&tidb, "crm.users")?;
    let imported = create(&tidb, "shop.new")?;
    let backups = tempfile::tempdir()?;
    let back_up = |name: &str| -> Result<String> {
        let dir = backups.path().join(name);
        std::fs::create_dir(&dir)?;
        std::fs::write(dir.join("metadata"), format!("Pos: {}\n", tidb.now()))?;
        Ok(format!("window -full-backup={}", dir.display()))
    };
    let older = back_up("older")?;

    ingest(&tidb, indexed, b"_i\x80\0\0\0\0\0\0\x01")?;
    ingest(&tidb, imported, b"_r\x80\0\0\0\0\0\0\x01")?;
    let mut during_restore = start;
    with_key(&tidb, "/tidb/brie/import/restore/restore-5c2f", "", || {
        wait_for_end_of_ingestions(&tidb)?;
        tidb.sql(&format!("CREATE DATABASE {CHECKPOINT}"))?;
        tidb.sql("USE shop; CREATE TABLE `restored` (\n  `id` INT PRIMARY KEY\n)")?;
        during_restore = tidb.now();
        tidb.sql(&format!("DROP DATABASE {CHECKPOINT}; RENAME TABLE shop.new TO shop.items"))
            .map(drop)
    })?;
    let flagged = |text: &str| {
        let names =
            text.lines().filter_map(|line| line.trim().strip_prefix("IN DOUBT: ")?.split_once(','));
        let mut names = Vec::from_iter(names.map(|(name, _)| name.to_owned()));
        names.sort();
        names
    };
    tidb.sql("INSERT INTO crm.users VALUES (2)")?;
    let stop = tidb.last_commit();
    let both = ["shop.items", "shop.restored"];
    reparo(&tidb, &format!("drill -db=crm -after-tso={start} -stop={stop}"), 0)?;
    assert_eq!(flagged(&reparo(&tidb, &format!("restore -stop={stop}"), 1)?), both);
    let later = format!("restore -after-tso={during_restore} -stop={stop}");
    assert_eq!(flagged(&reparo(&tidb, &later, 1)?), ["shop.restored"]);

    assert_eq!(flagged(&reparo(&tidb, &older, 1)?), both);
    let text = reparo(&tidb, "window", 0)?;
    ensure!(text.ends_with("newer than their import or gap\n"), "{text}");
    let newer = back_up("newer")?;
    tidb.sql("INSERT INTO crm.users VALUES (3)")?;
    port.gtids_after(tidb.last_commit())?;
    ensure!(!port.drainer.log().contains("in doubt"), "{}", port.drainer.log());
    let text = reparo(&tidb, &newer, 0)?;
    ensure!(text.ends_with("a restore up to the present is possible\n"), "{text}");
    replica.wait_for_status(|status| {
        let doubts = status["TablesInDoubt"].as_array().into_iter().flatten();
        let mut names = Vec::from_iter(doubts.filter_map(|doubt| doubt["table"].as_str()));
        names.sort_unstable();
        names == both
    })
}

/// The pump names the table as it was during the import.
#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_import_that_is_noted_after_a_rename_flags_all_tables() -> Result<()> {
    note_import_after_rename("-detect-interval=1", false)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_import_that_is_noted_after_a_rename_and_a_crash_flags_all_tables() -> Result<()> {
    // With this interval, a restarted drainer looks back for an hour.
    note_import_after_rename("-detect-interval=3600", true)
}

fn note_import_after_rename(interval_flag: &str, crashes: bool) -> Result<()> {
    let tidb = StandIn::start()?;
    let mut replica = tidb.replica(None)?;
    let flags = [interval_flag, &format!("-initial-commit-ts={}", tidb.now())];
    replica.start(&flags)?;
    tidb.sql("CREATE DATABASE shop")?;
    let table = create(&tidb, "shop.staging")?;
    let imported_at = CommitTs::from(tidb.now());
    tidb.sql("RENAME TABLE shop.staging TO shop.live")?;
    let renamed_at = tidb.last_commit();
    replica.wait_for_status(|status| status["LastTS"].as_u64() >= Some(renamed_at.raw()))?;
    if crashes {
        replica.kill9();
    }

    let task = serde_json::from_value(format!("ingestion/{table}/5c2f").into())?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let registry = Registry::etcd(&[tidb.pd_url()], &TlsConfig::default()).await?;
        registry.note_imports(vec![task], imported_at, imported_at).await
    })?;
    if crashes {
        replica.start(&flags)?;
    }
    replica.wait_for_status(|status| status["TablesInDoubt"][0]["table"] == "*.*")
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_restart_does_not_raise_the_cleared_flag_of_an_import_again() -> Result<()> {
    let tidb = StandIn::start()?;
    let mut replica = tidb.replica(None)?;
    // With this interval, a restarted drainer looks back for an hour.
    let flags = ["-detect-interval=3600", &format!("-initial-commit-ts={}", tidb.now())];
    replica.start(&flags)?;
    tidb.sql("CREATE DATABASE shop")?;
    let cleared = create(&tidb, "shop.staging")?;
    let missed = create(&tidb, "shop.other")?;
    let imported_at = CommitTs::from(tidb.now());
    let note_import = |table: i64| {
        let task = serde_json::from_value(format!("ingestion/{table}/5c2f").into())?;
        tokio::runtime::Runtime::new()?.block_on(async {
            let registry = Registry::etcd(&[tidb.pd_url()], &TlsConfig::default()).await?;
            registry.note_imports(vec![task], imported_at, imported_at).await?;
            anyhow::Ok(())
        })
    };
    // The rename makes the drainer read the registry, and saves a checkpoint.
    let expect_after_rename = |replica: &Replica, names: &str, flagged: &str| {
        tidb.sql(&format!("RENAME TABLE {names}"))?;
        let renamed_at = tidb.last_commit().raw();
        replica.wait_for_status(|status| status["LastTS"].as_u64() >= Some(renamed_at))?;
        let status: serde_json::Value = serde_json::from_str(&replica.http("GET", "/status")?)?;
        let doubts = status["TablesInDoubt"].as_array().into_iter().flatten();
        let tables = Vec::from_iter(doubts.filter_map(|doubt| doubt["table"].as_str()));
        ensure!(tables == [flagged], "{status}");
        Ok(())
    };
    note_import(cleared)?;
    expect_after_rename(&replica, "shop.staging TO shop.live", "shop.live")?;
    replica.ctl("trust -table shop.live", 0)?;
    replica.kill9();

    note_import(missed)?;
    replica.start(&flags)?;
    expect_after_rename(&replica, "shop.live TO shop.items", "shop.other")
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_restore_writes_nothing_if_a_table_is_older_than_its_range() -> Result<()> {
    let tidb = StandIn::start()?;
    tidb.sql("CREATE DATABASE shop")?;
    for table in ["shop.written", "shop.altered", "shop.dropped", "shop.idle"] {
        create(&tidb, table)?;
    }
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("backup").display().to_string();
    run_reparo(&["backup", "-live", &tidb.url(), "-table=shop.idle", "-out", &backup])
        .map_err(anyhow::Error::msg)?;
    let start = tidb.now();
    create(&tidb, "shop.new")?;
    tidb.sql("INSERT INTO shop.dropped VALUES (2); DROP TABLE shop.dropped")?;
    let harmless = tidb.last_commit();
    tidb.sql("ALTER TABLE shop.altered ADD note INT; INSERT INTO shop.written VALUES (2)")?;
    let stop = tidb.last_commit();

    let server = Mariadb::start()?;
    let file =
        format!("-after-tso={start} -into=sqlite:{}", folder.path().join("shop.db").display());
    let loading = format!("-full-backup={backup} -into={}", server.url());
    for flags in [&file, &loading] {
        let text = reparo(&tidb, &format!("restore {flags} -stop={stop}"), 1)?;
        let last = text.lines().last().unwrap_or_default();
        let advises = last.contains("-full-backup") && last.contains("-live");
        ensure!(
            advises && last.contains("shop.altered") && text.contains("shop.written"),
            "{text}"
        );
    }
    let new = format!("restore -after-tso={start} -stop={harmless} -into={}", server.url());
    ensure!(reparo(&tidb, &new, 1)?.contains("database shop does not exist"));
    ensure!(!server.databases()?.contains(&"shop".to_owned()), "the backup was loaded");
    // Nothing of the refused run is in the way.
    reparo(&tidb, &format!("restore {file} -stop={harmless}"), 0)?;
    let flags = format!("{loading} -backup-time-zone=+00:00 -stop={harmless}");
    reparo(&tidb, &format!("restore {flags}"), 0)?;
    reparo(&tidb, &format!("check {flags}"), 0).map(drop)
}
