//! Commands, flags, keys of the configuration files, and exit codes.

use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Stdio};

use binlog_e2e::program;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::free_port;

use super::super::frozen::{Folder, run};
use super::{Facts, assert_kept, freeze_facts, frozen};

const COMMANDS: [(&str, &str); 6] = [
    ("pump", ""),
    ("drainer", ""),
    ("arbiter", ""),
    (
        "reparo",
        " restore undo look activity diff check actions window drill backup plan prove rescue",
    ),
    (
        "binlogctl",
        " console pumps drainers pause-pump pause-drainer offline-pump offline-drainer update-pump \
         update-drainer doctor skip hold release actions generate_meta encrypt trust compare \
         copy-table locate cancel",
    ),
    ("tools", "dump-range stat verify playground workload pump drainer reparo binlogctl arbiter"),
];
const COMMON_FLAGS: [&str; 4] = ["-config", "-config-check", "-dump-config", "-V"];

/// The cells of the tables in the reference of all settings, with their program. Each program has a
/// test that its part is current.
fn reference() -> Vec<(String, Vec<String>)> {
    let text =
        fs::read_to_string(testdata_dir().join("../docs/reference/configuration.md")).unwrap();
    let mut name = String::new();
    let mut rows = Vec::new();
    for line in text.lines() {
        if let Some(heading) = line.strip_prefix("## ") {
            heading.clone_into(&mut name);
        } else if line.starts_with("| `") || line.starts_with("|  | `") {
            let cells = line.replace("\\|", "/");
            rows.push((
                name.clone(),
                cells.split('|').skip(1).map(|cell| cell.trim().replace('`', "")).collect(),
            ));
        }
    }
    rows
}

/// Each key with its flag, its default, and its kind of value.
fn keys() -> Facts {
    let with_key = reference().into_iter().filter(|(_, cells)| !cells[1].is_empty());
    let facts = with_key.flat_map(|(name, cells)| {
        let key = format!("{name}: {}", cells[1]);
        let details = [("has the flag", &cells[0]), ("has the default", &cells[3])];
        let details = details.into_iter().filter(|(_, detail)| !detail.is_empty());
        details
            .map(|(what, detail)| format!("{key} {what} {detail}"))
            .chain([key.clone()])
            .collect::<Vec<_>>()
    });
    facts.collect()
}

/// Gives a command these flags. `-help` ends it after it has read them.
fn accepts(command: &str, flags: &[&str]) -> Result<(), String> {
    let mut words: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
    words.extend(flags.iter().map(|flag| format!("{flag}=true")).chain(["-help".to_owned()]));
    run(&words[0], &words[1..].iter().map(String::as_str).collect::<Vec<_>>()).map(drop)
}

/// Tries every documented flag with every command.
fn flags() -> Facts {
    let documented =
        reference().into_iter().map(|(_, cells)| cells[0].clone()).filter(|flag| !flag.is_empty());
    let candidates: Facts = documented.chain(COMMON_FLAGS.map(str::to_owned)).collect();
    let mut facts = Facts::new();
    for (name, words) in COMMANDS {
        for command in words.split(' ').map(|word| format!("{name} {word}").trim().to_owned()) {
            let accepted = candidates.iter().filter(|flag| accepts(&command, &[flag]).is_ok());
            facts.extend(accepted.map(|flag| format!("{command} {flag}")));
        }
    }
    facts
}

/// `NOWHERE` is a port without a server, and `DIR` an empty directory.
const CALLS: [&str; 24] = [
    "pump -V",
    "pump -no-such-flag",
    "pump -gc=soon",
    "pump -config-check -addr=127.0.0.1:0",
    "pump -addr=127.0.0.1:0 -cluster-dir=DIR/cluster -data-dir=/dev/null/data",
    "drainer -no-such-flag",
    "drainer -dest-db-type=none",
    "drainer -config=DIR/missing.toml",
    "drainer -config-check -addr=127.0.0.1:0 -dest-db-type=file",
    "arbiter -no-such-flag",
    "arbiter -config-check",
    "arbiter -config-check -up.topic=t -up.kafka-addrs=127.0.0.1:NOWHERE",
    "reparo",
    "reparo help",
    "reparo no-such-command",
    "reparo restore -no-such-flag",
    "reparo restore -from=DIR/missing",
    "reparo actions -into=sqlite:DIR/missing/a.db",
    "binlogctl -no-such-flag",
    "binlogctl pumps -from=DIR/missing",
    "binlogctl encrypt -text=secret",
    "binlogctl doctor -from=pd://127.0.0.1:NOWHERE -timeout=1s",
    "tools no-such-command",
    "tools verify -store=DIR/missing",
];

fn exit_codes() -> Facts {
    let fact = |call: &str| {
        let folder = Folder::new();
        let line =
            call.replace("NOWHERE", &free_port().to_string()).replace("DIR/", &folder.path(""));
        let words: Vec<&str> = line.split(' ').collect();
        let mut command = Command::new(program(words[0]));
        let output = command
            .args(&words[1..])
            .current_dir(folder.root())
            .stdin(Stdio::null())
            .output()
            .unwrap();
        format!("{call} exits with {}", output.status.code().unwrap())
    };
    CALLS.map(fact).into()
}

#[test]
#[ignore = "./dev freeze"]
fn freeze() {
    freeze_facts("flags", &flags());
    freeze_facts("keys", &keys());
    freeze_facts("exit-codes", &exit_codes());
}

#[test]
fn each_command_accepts_its_flags() {
    let facts = frozen("flags");
    let mut commands: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (command, flag) in facts.iter().map(|fact| fact.rsplit_once(' ').unwrap()) {
        commands.entry(command).or_default().push(flag);
    }
    for (command, flags) in commands {
        accepts(command, &flags).unwrap();
        // Otherwise the command would accept anything before -help.
        let refused = accepts(command, &["-no-such-flag"]).expect_err(command);
        assert!(refused.contains("there is no flag"), "{command}: {refused}");
    }
}

#[test]
fn keys_keep_their_flags_and_defaults() {
    assert_kept("keys", &keys());
}

#[test]
fn exit_codes_stay() {
    assert_kept("exit-codes", &exit_codes());
}
