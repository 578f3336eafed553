//! Reparo and the console read from pumps that share a cluster. The oracle is a pump that captures
//! all tables of the same recording.

use std::process::Command;

use binlog_e2e::{System, program};
use binlog_testkit::console::Console;
use binlog_testkit::{S3Server, wait_until};
use binlog_types::Ts;
use serde_json::Value;
use sqlx::{Connection as _, SqliteConnection};

use crate::change_feed::{LIMIT, assert_restored, point};
use crate::change_feed_tables::{FIRST, SECOND, pumps, sharing};
use crate::support::output_of;

/// How a run of reparo has ended.
#[derive(Debug)]
struct Run {
    code: Option<i32>,
    out: String,
    log: String,
}

impl Run {
    #[track_caller]
    fn expect(self, code: i32, texts: &[&str]) -> Self {
        let has = |text: &&str| self.out.contains(text) || self.log.contains(text);
        assert!(self.code == Some(code) && texts.iter().all(has), "{texts:?} in {self:#?}");
        self
    }

    /// The output without the lines that name the source.
    fn result(&self) -> Vec<&str> {
        let names_source =
            |line: &&str| ["-from ", "read ", "note: "].iter().any(|text| line.contains(text));
        self.out.lines().filter(|line| !names_source(line)).collect()
    }
}

/// `from` has the values of `-from`, with commas, or is the address of one pump.
fn source_flag(from: &str) -> String {
    if from.contains('/') { format!("-from={from}") } else { format!("-from-pump={from}") }
}

fn reparo(from: &str, words: &str) -> Run {
    let mut command = Command::new(program("reparo"));
    let output = command.args(words.split_whitespace()).arg(source_flag(from)).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Run { code: output.status.code(), out: text(&output.stdout), log: text(&output.stderr) }
}

/// Expects the oracle's output and exit code, and returns the run from `from`.
#[track_caller]
fn same(oracle: &System, from: &str, words: &str) -> Run {
    let expected = reparo(&pumps(oracle), words);
    let run = reparo(from, words);
    assert!(!expected.result().is_empty(), "{words}: {expected:#?}");
    assert_eq!(run.code, expected.code, "{words} from {from}: {}", run.log);
    assert_eq!(run.result(), expected.result(), "{words} from {from}: {}", run.log);
    run
}

/// Plays a recording with one region, and waits until each pump has it.
fn play(system: &System, to: Ts) {
    system.cluster.play_until(to);
    wait_for_pumps(system, to);
}

fn wait_for_pumps(system: &System, to: Ts) {
    for host in system.hosts() {
        reparo(&host, &format!("look -start-tso={to} -stop-tso={to}")).expect(0, &[]);
    }
}

fn oracle(name: &str, to: Ts) -> System {
    let system = sharing(name, &[&[]]);
    play(&system, to);
    system
}

fn directory(system: &System, pump: usize) -> String {
    system.pump_dir(pump).display().to_string()
}

fn page(from: &str, path: &str) -> String {
    let console = Console::start(&program("tools"), &[&source_flag(from)]);
    console.get(path, &["Host: localhost", &console.enter()]).body
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn every_kind_of_source_has_whole_transactions_while_a_table_moves() {
    let start = point("regions", "loaded");
    let later = |seconds: u64| Ts::compose(start.physical() + seconds * 1000, 0);
    let stop = later(3);
    let oracle = sharing("regions", &[&[]]);
    let bucket = S3Server::start();
    let archives = bucket.url("pumps");
    let mut system = sharing("regions", &[]);
    system.pump_flags = vec![format!("-archive={archives}"), "-archive-interval=1s".to_owned()];
    system.add_pump_with(&["-table=r.acc,r.log"]).unwrap();
    system.add_pump_with(&["-except=r.acc,r.log"]).unwrap();
    for (seconds, pump, tables) in [(0, 1, "-except=r.acc"), (1, 0, "-table=r.acc")] {
        system.cluster.play_until(later(seconds));
        assert!(system.cluster.now() < stop);
        system.kill_pump(pump);
        system.start_pump_with(pump, &[tables]).unwrap();
    }
    for system in [&oracle, &system] {
        // The regions do not advance together, and an archive stays a second behind.
        system.cluster.play_until(later(6));
        wait_for_pumps(system, stop);
    }

    let range = format!("-after-tso={start} -stop-tso={stop}");
    let look = format!("look -format=json {range}");
    let undo = format!("undo {range} -seen-tso={stop}");
    let running = pumps(&system);
    let changes = same(&oracle, &running, &look).out;
    let changes: Vec<Value> = changes.lines().map(|line| line.parse().unwrap()).collect();
    let is_shared = |pair: &&[Value]| {
        pair[0]["start_ts"] == pair[1]["start_ts"] && pair[0]["table"] != pair[1]["table"]
    };
    assert!(changes.windows(2).rfind(is_shared).is_some(), "no transaction has two tables");
    same(&oracle, &running, &format!("activity {range}")).expect(0, &["no gaps"]);
    for words in [
        format!("activity -table=r.log {range}"),
        format!("diff {range}"),
        undo.clone(),
        format!("{undo} -table=r.acc -with-dependents"),
    ] {
        same(&oracle, &running, &words);
    }
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let parquet = |from: &str, name: &str| {
        reparo(from, &format!("look -table=r.log -format=parquet {range} -out={}", path(name)))
            .expect(0, &[]);
    };
    parquet(&running, "shared");
    parquet(&pumps(&oracle), "whole");
    output_of(Command::new("diff").args(["-r", &path("shared"), &path("whole")]).output().unwrap())
        .unwrap();
    let window = reparo(&running, "window").expect(0, &[]).out;
    assert!(window.trim_end().ends_with("a restore up to the present is possible"), "{window}");

    assert!(wait_until(LIMIT, || reparo(&archives, &undo).code == Some(0)));
    system.pause_pump(0).unwrap();
    same(&oracle, &format!("{running},{}", directory(&system, 0)), &undo);
    same(&oracle, &format!("{running},{archives}"), &look);
    system.pause_pump(1).unwrap();
    same(&oracle, &format!("{},{}", directory(&system, 0), directory(&system, 1)), &look);
    let into = format!("-stop-tso={stop} -into=sqlite:{}", path("restored.db"));
    reparo(&archives, &format!("restore {into}")).expect(0, &["no gaps"]);
    reparo(&pumps(&oracle), &format!("check {into}")).expect(0, &[]);
    reparo(&archives, &format!("check {into}")).expect(0, &[]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_that_is_down_holds_up_only_its_tables() {
    let [start, stop] = ["before_delete", "before_drop"].map(|name| point("seed", name));
    let oracle = oracle("seed", stop);
    let mut system = sharing("seed", &[&["-db", FIRST], &[&format!("-except={FIRST}.*")]]);
    play(&system, stop);
    assert_restored(&system, "seed", "before_drop").await;
    let running = pumps(&system);

    system.kill_pump(0);
    let undo = format!("undo -after-tso={start} -stop-tso={stop} -seen-tso={stop}");
    let of_others = format!("undo -db={SECOND} -stop-tso={stop} -seen-tso={stop}");
    same(&oracle, &running, &of_others).expect(0, &["DELETE FROM"]);
    let lacks = format!("no pump that is read has all tables of {FIRST}");
    let interval = [start, stop].map(|ts| format!("(TSO {ts})"));
    reparo(&running, &undo).expect(1, &[&lacks, &interval[0], &interval[1], "pump pump0 at"]);
    let gap = format!("({start}, {stop}] {lacks}");
    reparo(&running, &format!("{undo} -allow-gaps")).expect(1, &[&gap, "the undo is incomplete"]);
    let activity = reparo(&running, &format!("activity -after-tso={start} -stop-tso={stop}"));
    assert!(!activity.expect(0, &[&gap]).out.contains("no gaps"));
    reparo(&running, "window").expect(1, &["BINLOGS ARE MISSING"]);

    // Without the registry, nothing tells of the first pump.
    let alone = &system.hosts()[1];
    reparo(alone, "window").expect(0, &["but only of the captured tables"]);
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_console_offers_no_undo_of_half_a_cluster_in_silence() {
    let [start, stop] = ["before_delete", "before_drop"].map(|name| point("seed", name));
    let mut system = sharing("seed", &[&["-db", FIRST], &[&format!("-except={FIRST}.*")]]);
    play(&system, stop);
    let running = pumps(&system);
    let undo_page = format!("/undo?start={start}&stop={stop}&seen-tso={stop}");
    let whole = page(&running, &undo_page);
    assert!(whole.contains("undo all of it") && !whole.contains("capture only"), "{whole}");

    system.kill_pump(0);
    let refused = page(&running, &undo_page);
    assert!(refused.contains(&format!("is read has all tables of {FIRST}")), "{refused}");
    let partial = page(&system.hosts()[1], &undo_page);
    assert!(partial.contains(&format!("capture only <code>{SECOND}.*")), "{partial}");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_range_without_bounds_is_the_time_in_which_all_pumps_ran() {
    let mut system = sharing("seed", &[&["-db", FIRST]]);
    play(&system, point("seed", "full_backup"));
    system.add_pump_with(&[&format!("-except={FIRST}.*")]).unwrap();
    play(&system, point("seed", "before_drop"));
    system.pause_pump(0).unwrap();
    let end = point("seed", "end");
    system.cluster.play_until(end);
    reparo(&system.hosts()[1], &format!("look -stop-tso={end}")).expect(0, &[]);
    let both = format!("{},{}", pumps(&system), directory(&system, 0));
    let notes = ["the range starts where pump pump1 began", "pump0 is complete only through"];
    reparo(&both, "activity").expect(0, &notes).expect(0, &["no gaps"]);
    reparo(&both, &format!("undo -stop-tso={end}")).expect(1, &["End the range there"]);
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_move_in_the_wrong_order_leaves_a_gap_of_that_table() {
    let stop = point("seed", "end");
    let mut system = sharing("seed", &[&[]]);
    play(&system, point("seed", "full_backup"));
    system.pause_pump(0).unwrap();
    system.start_pump_with(0, &[&format!("-except={FIRST}.*")]).unwrap();
    play(&system, point("seed", "before_delete"));
    system.add_pump_with(&["-db", FIRST]).unwrap();
    play(&system, stop);
    let running = pumps(&system);
    let folder = tempfile::tempdir().unwrap();
    let restore = |file: &str, flags: &str| {
        let file = folder.path().join(file).display().to_string();
        reparo(&running, &format!("restore -stop-tso={stop} -into=sqlite:{file} {flags}"))
    };
    let lacks = format!("no pump that is read has all tables of {FIRST}");
    restore("refused.db", "").expect(1, &[&lacks, "pump pump1 began at"]);
    restore("accepted.db", "-allow-gaps").expect(0, &[&lacks, "1 gap\n"]);
    let search = reparo(&running, &format!("activity -start=2015-01-01T00:00:00Z -stop={stop}"));
    let search = search.expect(0, &["GAP: ", "the range starts before your pumps did"]);
    assert!(!search.log.contains("this gap was accepted"), "{}", search.log);
    reparo(&running, &format!("look -start=2015-01-01T00:00:00Z -stop={stop} -allow-gaps"))
        .expect(0, &["continuing without missing binlogs"]);
    restore("other.db", &format!("-db={SECOND}")).expect(0, &["no gaps"]);
    let window: Value = reparo(&running, "window -format=json").out.parse().unwrap();
    assert_eq!(window["complete"].as_array().unwrap().len(), 2, "{window}");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_undo_follows_renames_and_cascades_into_other_pumps() {
    let stop = point("ddl", "s160");
    let oracle = sharing("ddl", &[&[]]);
    let mut system = sharing("ddl", &[&["-table=d1.b,d1.fkp"], &["-except=d1.b,d1.fkp"]]);
    for system in [&oracle, &system] {
        system.cluster.play_until(Ts::MAX);
        wait_for_pumps(system, stop);
    }
    let running = pumps(&system);
    same(&oracle, &running, &format!("look -stop-tso={stop}"));
    let start = point("ddl", "s040");
    let undo = |table: &str| {
        format!("undo -table={table} -after-tso={start} -stop-tso={stop} -seen-tso={stop}")
    };
    same(&oracle, &running, &undo("d1.b")).expect(0, &["b3"]);
    same(&oracle, &running, &undo("d1.fkp")).expect(1, &["rows of d1.fkc"]);

    system.kill_pump(1);
    reparo(&running, &undo("d1.b")).expect(1, &["no pump that is read has d1.b2"]);
    reparo(&running, &undo("d1.fkp")).expect(1, &["d1.fkc", "does not capture"]);
    reparo(&system.hosts()[0], &undo("d1.b")).expect(0, &["its later changes are not read"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_interrupted_restore_keeps_its_way_to_count_rows() {
    let stop = point("seed", "before_delete");
    let system = oracle("seed", stop);
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite:{}", folder.path().join("restored.db").display());
    let restore = || reparo(&pumps(&system), &format!("restore -stop-tso={stop} -into={url}"));
    restore().expect(0, &[]);
    let execute = async |sql: &'static str| {
        let mut connection = SqliteConnection::connect(&url).await.unwrap();
        let result = sqlx::raw_sql(sql).execute(&mut connection).await.unwrap();
        connection.close().await.unwrap();
        result.rows_affected()
    };
    let as_of_earlier_version = "UPDATE `tidb_binlog_reparo.restore` SET finished = 0, identity = \
        replace(identity, 'the capture of ', '') WHERE identity LIKE 'the capture of cluster%'";
    assert_eq!(execute(as_of_earlier_version).await, 1);
    restore().expect(0, &["was restored by an earlier run"]);
    assert_eq!(execute(as_of_earlier_version).await, 0);
}
