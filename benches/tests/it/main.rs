//! Runs `binlog-bench` with little work and checks its reports. With `--long`, also checks that the
//! speed is still close to that of the baselines.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// Little work, for tests that do not look at the speed.
const SMALL: &[&str] = &["--num=3000", "--threads=8", "--value-size=512"];

fn program() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_binlog-bench"))
}

/// Another program of the same build.
fn sibling(name: &str) -> PathBuf {
    program().with_file_name(name)
}

/// Runs `binlog-bench --json`, with `dir` given as a relative path. Returns the reports.
fn run(dir: &Path, arguments: &[&str]) -> Vec<Value> {
    let output = Command::new(program())
        .current_dir(dir)
        .args(["--json", "--db=."])
        .args(arguments)
        .output()
        .expect("binlog-bench starts");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    let stdout = String::from_utf8_lossy(&output.stdout);
    stdout
        .lines()
        .map(|line| serde_json::from_str(line).expect("each line is a JSON object"))
        .collect()
}

fn figure(report: &Value, name: &str) -> f64 {
    let value = if report[name].is_null() { &report["figures"][name] } else { &report[name] };
    value.as_f64().unwrap_or_else(|| panic!("{report} has no {name}"))
}

#[test]
fn an_old_store_is_compared_with_a_new_one() {
    let dir = tempfile::tempdir().unwrap();
    let reports = run(dir.path(), &["--benchmarks=age", "--num=600", "--old-files=100"]);
    for name in ["open/bare RocksDB", "counting the new records, old/new"] {
        assert!(figure(&reports[0], name) > 0.0, "{}", reports[0]);
    }
}

#[test]
fn engine_benchmarks_print_a_report_each() {
    let dir = tempfile::tempdir().unwrap();
    let plots = dir.path().join("plots");
    let names = "fillsync,fillbatch,fillrandomcommit,rawappend,readseq,rawiterate,readrange,\
                 readwhilewriting,tail,gc,reopen";
    let plot = format!("--plot={}", plots.display());
    let benchmarks = format!("--benchmarks={names}");
    let reports = run(dir.path(), &[SMALL, &[&benchmarks, &plot]].concat());
    let reported: Vec<_> = reports.iter().map(|report| report["name"].as_str().unwrap()).collect();
    assert_eq!(reported.join(","), names);
    for report in &reports {
        assert!(figure(report, "operations") > 0.0, "{report}");
        assert!(figure(report, "seconds") > 0.0, "{report}");
    }
    // The store has the transactions of three fill benchmarks.
    assert!(figure(&reports[4], "operations") >= 9000.0, "{}", reports[4]);
    assert!(figure(&reports[0], "written_per_payload_byte") > 0.0, "{}", reports[0]);
    assert!(std::fs::read_dir(plots).unwrap().count() > 0);
}

#[test]
fn rounds_end_with_the_median_and_the_range_of_each_figure() {
    let dir = tempfile::tempdir().unwrap();
    let arguments = ["--benchmarks=rawappend,fillsync", "--rounds=3", "--num=200", "--threads=4"];
    let reports = run(dir.path(), &arguments);
    let (rounds, [_, summary]) = reports.split_last_chunk().unwrap();
    let name = "speed/rawappend";
    let mut ratios = Vec::from_iter(rounds.iter().skip(1).step_by(2).map(|it| figure(it, name)));
    ratios.sort_by(f64::total_cmp);
    let spread = ["min", "median", "max"].map(|at| summary["figures"][name][at].as_f64().unwrap());
    assert_eq!(ratios, spread, "{summary}");
}

#[test]
fn only_the_default_payload_compresses_like_recorded_sysbench_binlogs() {
    let dir = tempfile::tempdir().unwrap();
    let fixture = concat!("--fixture=", env!("CARGO_MANIFEST_DIR"), "/../testdata/sysbench");
    for (argument, is_similar) in
        [("--value-size=1024", true), ("--value-size=16384", true), ("--payload=synthetic", false)]
    {
        let reports = run(dir.path(), &["--benchmarks=compress", fixture, argument]);
        let ratio = figure(&reports[0], "compressed size/recorded");
        assert_eq!((0.75..1.25).contains(&ratio), is_similar, "{argument}: {ratio}");
    }
}

#[test]
fn grpc_benchmarks_measure_a_pump_and_a_bare_server() {
    let dir = tempfile::tempdir().unwrap();
    let pump = format!("--pump={}", sibling("pump").display());
    let names = "--benchmarks=grpcbare,grpcwrite,grpcpull,grpcscan";
    let reports = run(dir.path(), &[SMALL, &[names, &pump, "--connections=2"]].concat());
    assert_eq!(reports.len(), 4);
    let [bare, write, pull, scan] = reports.as_slice() else { panic!("{reports:?}") };
    assert_eq!(figure(bare, "operations"), 3000.0);
    // The program stops the pump before it counts the written bytes, so all of them are there.
    assert!(figure(write, "written_per_payload_byte") > 0.5, "{write}");
    for read in [pull, scan] {
        assert_eq!(figure(read, "operations"), 3000.0, "{read}");
    }
}

#[test]
fn a_reader_fails_if_the_pump_has_too_few_transactions() {
    let pump = format!("--pump={}", sibling("pump").display());
    for name in ["grpcscan", "grpcpull"] {
        let arguments = [&format!("--benchmarks={name}"), "--num=5", &pump];
        let output = Command::new(program()).args(arguments).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains("only 0 of 5"), "{name}: {error}");
    }
}

#[test]
fn a_scan_and_its_baseline_count_the_same_uncompressed_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let names = "--benchmarks=fillsync,readseq,rawiterate";
    let reports = run(dir.path(), &[names, "--num=2", "--threads=1", "--value-size=3000000"]);
    for name in ["operations", "payload_bytes"] {
        assert_eq!(figure(&reports[2], name), figure(&reports[1], name), "{name}");
    }
}

#[test]
fn the_watcher_finds_every_accident_of_many_tables_within_its_budgets() {
    let dir = tempfile::tempdir().unwrap();
    // The samples of all their transactions would take 90 MB.
    let reports = run(dir.path(), &["--benchmarks=watcher", "--num=500"]);
    assert!((1.0..20.0).contains(&figure(&reports[0], "watcher MB")), "{}", reports[0]);
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_reader_gets_every_transaction_through_all_phases_of_a_soak() {
    let dir = tempfile::tempdir().unwrap();
    let pump = format!("--pump={}", sibling("pump").display());
    let plot = format!("--plot={}", dir.path().display());
    let reports =
        run(dir.path(), &["--benchmarks=soak", "--duration=15", "--rate=200", &pump, &plot]);
    assert!(figure(&reports[0], "operations") >= 2900.0, "{}", reports[0]);
    for name in ["catch-up: longest 5 MB/before", "memory at the end/at minute 10"] {
        assert!(figure(&reports[0], name) > 0.0, "{}", reports[0]);
    }
    for follower in ["reader", "watcher", "archive"] {
        let lag = figure(&reports[0], &format!("last lag s of {follower}"));
        assert!(lag < 60.0, "{}", reports[0]);
    }
    assert!(dir.path().join("soak-phases.svg").exists());
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_benchmarks_of_growth_measure_two_sizes() {
    let dir = tempfile::tempdir().unwrap();
    let reports = run(
        dir.path(),
        &["--benchmarks=keyless,tables,regions,tenants", "--num=200", "--duration=1"],
    );
    let names = ["MariaDB s", "median look s", "pump MB", "lag max ms"];
    for (report, name) in reports.iter().zip(names) {
        assert!(
            figure(report, name) > 0.0 && figure(report, &format!("{name} at a tenth")) > 0.0,
            "{report}"
        );
    }
    assert_eq!(reports.len(), 4);
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_pump_captures_a_large_transaction_with_little_memory() {
    let dir = tempfile::tempdir().unwrap();
    let small = run(dir.path(), &["--benchmarks=capture", "--num=1000"]);
    assert!(figure(&small[0], "speed/receiver") > 0.0, "{}", small[0]);
    let large =
        run(dir.path(), &["--benchmarks=capture-large", "--num=100000", "--value-size=1000"]);
    assert!(figure(&large[0], "payload_bytes") > 1e9, "{}", large[0]);
    assert!(figure(&large[0], "peak_memory_mb") < 512.0, "{}", large[0]);
}

#[test]
#[ignore = "slow: ./dev test --long"]
fn four_pumps_give_the_rows_of_one() {
    let dir = tempfile::tempdir().unwrap();
    // The benchmark fails if the readers get different rows.
    let reports = run(dir.path(), &["--benchmarks=capture-shared", "--num=500"]);
    for name in ["cpu/one pump", "reader speed/one pump, spanning"] {
        assert!(figure(&reports[0], name) > 0.0, "{reports:?}");
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn mysql_and_the_drainer_serve_the_same_file() {
    let dir = tempfile::tempdir().unwrap();
    // The benchmark fails if a client does not get all of it.
    let reports = run(dir.path(), &["--benchmarks=mysql-binlog", "--num=1000"]);
    assert!(figure(&reports[0], "operations") >= 1000.0, "{reports:?}");
    assert!(figure(&reports[0], "replica/from MySQL") > 0.0, "{reports:?}");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn restores_and_the_undo_give_the_right_rows() {
    let dir = tempfile::tempdir().unwrap();
    // The benchmarks fail if the results differ.
    let reports =
        run(dir.path(), &["--benchmarks=restore-net,restore-net-inserts,undo", "--num=3000"]);
    for report in &reports {
        assert!(figure(report, "operations") > 100.0, "{report}");
        assert!(figure(report, "peak_memory_mb") > 1.0, "{report}");
    }
}

/// The lowest speed in relation to a baseline that this test accepts: about half of what an
/// undisturbed machine with two cores measures. `docs/reference/benchmarks.md` has the figures.
const LOWEST_RATIOS: &[(&str, &str, &str, f64)] = &[
    ("fillsync,rawappend", "rawappend", "speed of fillsync/this", 0.4),
    ("readseq,rawiterate", "rawiterate", "speed of readseq/this", 0.4),
    ("drain-sqlite", "drain-sqlite", "speed/raw loader", 0.3),
];

#[test]
#[ignore = "slow: ./dev test --long"]
fn benchmarks_keep_close_to_their_baselines() {
    let dir = tempfile::tempdir().unwrap();
    let mut too_slow = Vec::new();
    for (benchmarks, report, ratio, lowest) in LOWEST_RATIOS {
        let mut measured: Vec<f64> = (0..3)
            .map(|_| {
                let reports =
                    run(dir.path(), &[&format!("--benchmarks={benchmarks}"), "--num=100000"]);
                let report = reports.iter().find(|found| found["name"] == *report).unwrap();
                figure(report, ratio)
            })
            .collect();
        measured.sort_by(f64::total_cmp);
        println!("{benchmarks}: {measured:.2?}, at least {lowest} expected");
        if measured[1] < *lowest {
            too_slow.push(format!(
                "{benchmarks}: {ratio} is {:.2}, expected at least {lowest}",
                measured[1]
            ));
        }
    }
    assert!(too_slow.is_empty(), "the median of three runs is too slow: {too_slow:#?}");
}
