//! What a program that was written against a release can use: flags, keys, routes, metrics, exit
//! codes and fields.
//!
//! Each part observes the programs, and returns *facts*: lines such as `pump -gc`. `freeze` saves
//! them. Each saved fact must be observed again; new ones may appear. `environment` has its facts
//! as tests.

mod command_line;
mod environment;
mod messages;
mod running;
mod with_source;

use std::collections::BTreeSet;
use std::fs;

use binlog_testkit::wait_until;
use serde_json::Value;

use super::frozen::{PATIENCE, of_all_releases, save};

pub(super) type Facts = BTreeSet<String>;

fn frozen(name: &str) -> Facts {
    let texts = of_all_releases(&format!("surface/{name}.txt"))
        .into_iter()
        .map(|file| fs::read_to_string(file).unwrap());
    texts.flat_map(|text| text.lines().map(str::to_owned).collect::<Vec<_>>()).collect()
}

pub(super) fn freeze_facts(name: &str, facts: &Facts) {
    assert!(!facts.is_empty(), "no facts about {name}");
    save(
        &format!("surface/{name}.txt"),
        facts.iter().map(|fact| format!("{fact}\n")).collect::<String>().as_bytes(),
    );
}

#[track_caller]
pub(super) fn assert_kept(name: &str, facts: &Facts) {
    let lost: Vec<String> = frozen(name).difference(facts).cloned().collect();
    assert!(lost.is_empty(), "a release had these {name}, and they are gone:\n{}", lost.join("\n"));
}

/// Like [`assert_kept`], for facts that appear only when a program has worked for a while.
#[track_caller]
fn assert_kept_soon(name: &str, observe: impl Fn() -> Facts) {
    let wanted = frozen(name);
    let mut seen = Facts::new();
    wait_until(PATIENCE / 2, || {
        seen.extend(observe());
        seen.is_superset(&wanted)
    });
    assert_kept(name, &seen);
}

/// The path and the type of each field in lines of JSON, or in one document. Each fact begins with
/// `origin`.
pub(super) fn json_fields(origin: &str, text: &str) -> Facts {
    fn add(path: &str, value: &Value, facts: &mut Facts) {
        let kind = match value {
            Value::Object(fields) => {
                return fields
                    .iter()
                    .for_each(|(name, field)| add(&format!("{path}.{name}"), field, facts));
            }
            Value::Array(items) if !items.is_empty() => {
                items.iter().for_each(|item| add(&format!("{path}[]"), item, facts));
                ""
            }
            // Whether these have content depends on the moment.
            Value::Array(_) | Value::Null => "",
            Value::Bool(_) => ": bool",
            Value::Number(_) => ": number",
            Value::String(_) => ": string",
        };
        facts.extend([path.to_owned(), format!("{path}{kind}")]);
    }
    let mut facts = Facts::new();
    for value in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
        add(
            &format!("{origin} "),
            &value.unwrap_or_else(|error| panic!("{origin}: {error}:\n{text}")),
            &mut facts,
        );
    }
    facts
}
