//! The gRPC methods and the fields of our messages. The tests of the pump show that it serves what
//! these files declare.

use std::fs;

use binlog_testkit::fixtures::testdata_dir;

use super::{Facts, assert_kept, freeze_facts};

/// The other files describe PD and TiKV.
const OURS: [&str; 5] = ["binlog", "cistern", "pb_binlog", "pump", "store"];
/// The pump's further services. Their facts have a file of their own.
const FURTHER: [&str; 2] = ["saved", "tables"];

/// Each declaration, with the names of the blocks around it.
fn declarations(files: &[&str]) -> Facts {
    let mut facts = Facts::new();
    for name in files {
        let text =
            fs::read_to_string(testdata_dir().join(format!("../common/proto/proto/{name}.proto")))
                .unwrap();
        let code: Vec<&str> = text.lines().flat_map(|line| line.split("//").next()).collect();
        let mut blocks = vec![format!("{name}.proto")];
        for part in code.join(" ").split_inclusive([';', '{', '}']) {
            let words = part
                .trim_end_matches([';', '{', '}'])
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ");
            match part.chars().last() {
                Some('{') => blocks.push(words),
                Some('}') => _ = blocks.pop(),
                _ if words.is_empty()
                    || words.starts_with("reserved")
                    || words.starts_with("import") => {}
                _ => _ = facts.insert(format!("{}: {words}", blocks.join(", "))),
            }
        }
    }
    facts
}

#[test]
#[ignore = "./dev freeze"]
fn freeze() {
    freeze_facts("grpc", &declarations(&OURS));
    freeze_facts("further-grpc", &declarations(&FURTHER));
}

#[test]
fn methods_and_fields_stay() {
    assert_kept("grpc", &declarations(&OURS));
    assert_kept("further-grpc", &declarations(&FURTHER));
}
