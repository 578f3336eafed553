//! Restores random rows and DDLs in several parts, and kills the restores again and again. After
//! each part, the destination must have the same rows as the source.
//!
//! `BINLOG_SEED` repeats a run.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use binlog_catalog::{ColumnType, TableBuilder, Value, tp};
use binlog_e2e::{Source, program};
use binlog_testkit::{Comparison, DatabaseContents, Mariadb, assert_same};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::kills::{MAX_ATTEMPTS, is_restoring, is_restoring_file, kill_when};
use crate::sqlite;
use crate::support::{is_restored, last_restore, output_of, start_pumps};

const PARTS: usize = 5;
const MAX_KILLS: usize = 4;

/// Restores up to `stop`, and resumes after each kill. Each run has another limit for its memory.
///
/// With `has_begun`, the first kill waits for it. Returns whether that kill interrupted the work.
async fn restore_with_kills(
    cluster: &Path,
    into: &str,
    stop: u64,
    continues: bool,
    has_begun: Option<&dyn Fn() -> bool>,
    is_complete: &impl AsyncFn() -> bool,
    rng: &mut SmallRng,
) -> bool {
    let mut args = vec![format!("-stop={stop}"), format!("-into={into}")];
    args.extend(continues.then(|| "-continue".to_owned()));
    args.extend(rng.random_bool(0.25).then(|| "-replay".to_owned()));
    println!("{args:?}");
    let command = |rng: &mut SmallRng| {
        let memory = *["4KiB", "100KiB", "512MiB"].choose(rng).unwrap();
        let mut command = Command::new(program("reparo"));
        command
            .arg("restore")
            .arg("-from")
            .arg(cluster)
            .args(&args)
            .arg(format!("-memory={memory}"));
        command
    };
    let mut is_interrupted = false;
    if let Some(has_begun) = has_begun {
        is_interrupted = kill_when(command(rng), has_begun) && !is_complete().await;
        if !is_interrupted {
            return false;
        }
    }
    for _ in 0..rng.random_range(0..=MAX_KILLS) {
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut child =
            command(rng).stdout(Stdio::null()).stderr(log.reopen().unwrap()).spawn().unwrap();
        std::thread::sleep(Duration::from_millis(rng.random_range(20..1500)));
        if let Some(status) = child.try_wait().unwrap() {
            let log = std::fs::read_to_string(log).unwrap();
            assert!(status.success(), "reparo {args:?} ended with {status}:\n{log}");
            return is_interrupted;
        }
        child.kill().unwrap();
        child.wait().unwrap();
        // Without `-continue`, a restore that was killed just after its end would run again.
        if !continues && is_complete().await {
            return is_interrupted;
        }
    }
    output_of(command(rng).output().unwrap()).unwrap();
    is_interrupted
}

async fn check_restores(
    into: &str,
    has_begun: &dyn Fn() -> bool,
    is_complete: impl AsyncFn() -> bool,
    contents: impl AsyncFn() -> DatabaseContents,
) {
    let seed =
        std::env::var("BINLOG_SEED").ok().and_then(|s| s.parse().ok()).unwrap_or_else(rand::random);
    println!("to repeat: BINLOG_SEED={seed}");
    let mut rng = SmallRng::seed_from_u64(seed);
    let folder = tempfile::tempdir().unwrap();
    let _pumps = start_pumps(folder.path(), 2);
    let cluster = folder.path().join("cluster");
    let mut source = Source::connect(&cluster, seed).await.unwrap();
    let mut has_interrupted = false;
    for part in 0..PARTS + MAX_ATTEMPTS {
        if part >= PARTS && has_interrupted {
            break;
        }
        for _ in 0..rng.random_range(1..80) {
            source.step().await.unwrap();
        }
        let trigger = (!has_interrupted).then_some(has_begun);
        let stop = source.last_commit();
        has_interrupted |=
            restore_with_kills(&cluster, into, stop, part > 0, trigger, &is_complete, &mut rng)
                .await;
        assert_same(&source.contents(), &contents().await, &Comparison::exact());
    }
    assert!(has_interrupted, "each restore has ended before its kill");
    // A kill can come after the end of the work.
    restore_with_kills(&cluster, into, source.last_commit(), true, None, &is_complete, &mut rng)
        .await;
    assert_same(&source.contents(), &contents().await, &Comparison::exact());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn killed_restores_into_mariadb_end_with_the_rows_of_the_source() {
    let server = Mariadb::start().unwrap();
    let into = format!("mysql://root@127.0.0.1:{}", server.port());
    let is_complete = async || last_restore(&server, "finished") == "1";
    check_restores(&into, &|| is_restoring(&server), is_complete, async || {
        server.dump_all().unwrap()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_restores_into_a_file_end_with_the_rows_of_the_source() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("restored.db");
    let into = format!("sqlite:{}", file.display());
    check_restores(
        &into,
        &|| is_restoring_file(&file),
        async || is_restored(&file).await,
        async || sqlite::contents(&file).await,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_that_are_longer_than_the_memory_are_restored() {
    const TEXT_BYTES: usize = 4_000_000;
    let folder = tempfile::tempdir().unwrap();
    let _pumps = start_pumps(folder.path(), 1);
    let cluster = folder.path().join("cluster");
    let mut source = Source::connect(&cluster, 1).await.unwrap();
    let long_text = ColumnType { tp: tp::LONG_BLOB, flen: 4_294_967_295, ..ColumnType::text() };
    let build = |id, version| {
        let table = TableBuilder::new(id, "long", version).column("id", ColumnType::bigint());
        table.column("d", long_text).primary_key(&["id"]).build()
    };
    source.create(build).await.unwrap();
    for (ids, letter) in [(1..5, b'a'), (3..8, b'b'), (1..2, b'c')] {
        let row =
            |id| vec![Some(Value::Int(id)), Some(Value::Text(vec![letter; TEXT_BYTES].into()))];
        source.put("long", ids.map(|id| (id, Some(row(id)))).collect()).await.unwrap();
    }
    source.put("long", BTreeMap::from([(4, None)])).await.unwrap();

    let server = Mariadb::start().unwrap();
    let mut restore = Command::new(program("reparo"));
    restore
        .arg("restore")
        .arg("-from")
        .arg(&cluster)
        .arg(format!("-stop={}", source.last_commit()));
    restore.arg(format!("-into=mysql://root@127.0.0.1:{}", server.port())).arg("-memory=1MiB");
    output_of(restore.output().unwrap()).unwrap();
    assert_same(&source.contents(), &server.dump_all().unwrap(), &Comparison::exact());
}
