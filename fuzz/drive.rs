//! Runs fuzz targets within the normal tests: with real bytes, with mutations of these, and with
//! random bytes.
//!
//! Each target runs in a process of its own, so that its memory can be measured. It fails if it
//! panics or aborts, if one input takes a minute, if it asks for a huge amount of memory, or if its
//! memory grows.

#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "only tests include this file")]

#[path = "mutator.rs"]
mod mutator;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

type Target = fn(&[u8]);

/// In a child process: the name of the target to run.
const TARGET_VARIABLE: &str = "BINLOG_FUZZ_TARGET";
/// How many mutations a target gets in a short run, unless they take longer than
/// [`MAX_SHORT_TIME`].
const SHORT_RUN: u64 = 6000;
const MAX_SHORT_TIME: Duration = Duration::from_secs(10);
const LONG_RUN: Duration = Duration::from_secs(3600);
const MAX_CASE_TIME: Duration = Duration::from_secs(60);
/// The most address space that the inputs may take. The decoders' own limits are lower.
const MAX_ALLOCATED_MIB: u64 = 1024;
/// How much more resident memory the process may have at the end than after the real bytes.
const MAX_GROWTH_MIB: u64 = 64;

/// Runs each target. Call this once in a test, because the child processes run the same test.
pub(crate) fn drive(targets: &[(&str, Target)], seeds: &[Vec<u8>]) {
    if let Ok(wanted) = env::var(TARGET_VARIABLE) {
        let (name, target) = targets.iter().find(|(name, _)| *name == wanted).unwrap();
        return watch(name, *target, seeds.to_vec());
    }
    let test = thread::current().name().unwrap().to_owned();
    let start = |name: &str| {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--exact", &test, "--nocapture"]).env(TARGET_VARIABLE, name);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    };
    let mut failed = Vec::new();
    for group in targets.chunks(thread::available_parallelism().unwrap().get()) {
        let children: Vec<_> = group.iter().map(|(name, _)| (name, start(name))).collect();
        for (name, child) in children {
            let output = child.wait_with_output().unwrap();
            let text =
                String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            match text.find(&format!("fuzzed {name}:")).filter(|_| output.status.success()) {
                Some(start) => println!("{}", text[start..].lines().next().unwrap()),
                None => failed.push(format!("{name} ({}):\n{text}", output.status)),
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

/// The input that the target works on.
#[derive(Clone, Default)]
struct Case {
    number: u64,
    input: Arc<Vec<u8>>,
}

/// Runs the target in a thread, and shows the input at which it fails or hangs.
fn watch(name: &str, target: Target, seeds: Vec<Vec<u8>>) {
    let current = Arc::new(Mutex::new(Case::default()));
    let shared = Arc::clone(&current);
    let worker = thread::spawn(move || run(target, &seeds, &shared));
    let mut case = Case::default();
    let mut since = Instant::now();
    while !worker.is_finished() && since.elapsed() < MAX_CASE_TIME {
        thread::sleep(Duration::from_millis(20));
        let now = current.lock().unwrap().clone();
        if now.number != case.number {
            case = now;
            since = Instant::now();
        }
    }
    let Case { number, input } = current.lock().unwrap().clone();
    match worker.is_finished().then(|| worker.join()) {
        Some(Ok(summary)) => println!("fuzzed {name}: {number} inputs, {summary}"),
        Some(Err(_)) => panic!("it fails at input {number}: b\"{}\"", input.escape_ascii()),
        None => panic!("it hangs at input {number}: b\"{}\"", input.escape_ascii()),
    }
}

fn run(target: Target, seeds: &[Vec<u8>], current: &Mutex<Case>) -> String {
    let seconds =
        env::var("BINLOG_FUZZ_SECONDS").ok().map(|text| Duration::from_secs(text.parse().unwrap()));
    let length = seconds.or_else(|| env::var_os("BINLOG_TEST_LONG").map(|_| LONG_RUN));
    let mut mutator = mutator::Mutator::new();
    let mut number = 0;
    let mut try_input = |input: Vec<u8>| {
        number += 1;
        let input = Arc::new(input);
        *current.lock().unwrap() = Case { number, input: Arc::clone(&input) };
        target(&input);
    };
    seeds.iter().cloned().for_each(&mut try_input);
    let start = Instant::now();
    let resident = memory_mib("VmRSS:");
    let address_space = memory_mib("VmSize:");
    let allocated = || memory_mib("VmPeak:").saturating_sub(address_space);
    let (max_count, max_time) =
        length.map_or((SHORT_RUN, MAX_SHORT_TIME), |length| (u64::MAX, length));
    for count in (0..max_count).take_while(|_| start.elapsed() < max_time) {
        try_input(mutator.next(seeds));
        assert!(
            count % 100 != 0 || allocated() <= MAX_ALLOCATED_MIB,
            "one of the last 100 inputs took {} MiB",
            allocated()
        );
    }
    let allocated = allocated();
    let growth = memory_mib("VmRSS:").saturating_sub(resident);
    let summary =
        format!("{:.1?}, allocated up to {allocated} MiB, grew by {growth} MiB", start.elapsed());
    assert!(allocated <= MAX_ALLOCATED_MIB && growth <= MAX_GROWTH_MIB, "{summary}");
    summary
}

fn memory_mib(field: &str) -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let (_, rest) = status.split_once(field).unwrap();
    rest.split_whitespace().next().unwrap().parse::<u64>().unwrap() >> 10
}

/// Makes `data` the only file of a directory, and calls `read` with the directory.
#[allow(dead_code, reason = "not all targets read files")]
pub(crate) fn with_file(name: &str, data: &[u8], read: impl FnOnce(&Path)) {
    // On a disk, making and removing the file takes much longer than reading it.
    let root = Some(Path::new("/dev/shm"))
        .filter(|root| root.is_dir())
        .map_or_else(env::temp_dir, Path::to_owned);
    let dir = root.join(format!("binlog-fuzz-{}", std::process::id()));
    let path = dir.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, data).unwrap();
    read(&dir);
    fs::remove_dir_all(dir).unwrap();
}
