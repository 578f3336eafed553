//! Which crate may link which.

use std::collections::{BTreeMap, BTreeSet};

use crate::metadata::{Metadata, packages_with_features};
use crate::sources;

/// A crate, the crates that it must not link (not even through others), and why.
const FORBIDDEN: &[(&str, &[&str], &str)] = &[
    (
        "binlog-drainer",
        &["rocksdb"],
        "the drainer reads pumps over the network; RocksDB would double its size",
    ),
    ("binlog-arbiter", &["rocksdb"], "the arbiter reads only Kafka"),
    (
        "binlog-storage",
        &["tonic", "sqlx", "clap"],
        "the engine knows neither the network, SQL nor flags",
    ),
    ("binlog-types", &["tokio", "prost"], "the types do no I/O"),
    ("binlog-sink", &["rocksdb", "clap"], "the drainer links the sink"),
    ("binlog-snapshot", &["rocksdb"], "the drainer must be able to copy tables"),
    ("binlog-pull", &["rocksdb", "clap"], "the drainer links the reader of pumps"),
];

/// Crates with a program. Only three others may import them: `tools` starts all programs for the
/// playground, the benchmarks measure them, and the console shows the results of reparo's commands.
const PROGRAMS: &[&str] = &[
    "binlog-server",
    "binlog-drainer",
    "binlog-arbiter",
    "binlog-reparo",
    "binlog-tools",
    "binlog-bench",
];
const MAY_IMPORT_PROGRAMS: &[&str] = &["binlog-tools", "binlog-bench", "binlog-console"];

/// Crates that are no part of the product.
const NOT_SHIPPED: &[&str] = &[
    "binlog-all",
    "binlog-bench",
    "binlog-e2e",
    "binlog-rules",
    "binlog-simulation",
    "binlog-testdisk",
    "binlog-testkit",
];

/// Finds the chain of crates through which `from` links `to`.
fn chain(linked: &BTreeMap<String, BTreeSet<String>>, from: &str, to: &str) -> Option<Vec<String>> {
    let mut seen = BTreeSet::new();
    let mut chains = vec![vec![from.to_owned()]];
    while let Some(chain) = chains.pop() {
        let last = chain.last()?;
        if last == to {
            return Some(chain);
        }
        for next in linked.get(last).into_iter().flatten() {
            if seen.insert(next.clone()) {
                chains.push(chain.iter().chain([next]).cloned().collect());
            }
        }
    }
    None
}

#[test]
fn crates_do_not_link_what_they_must_not_know() {
    let linked = Metadata::load().linked;
    for (from, forbidden, reason) in FORBIDDEN {
        assert!(linked.contains_key(*from), "there is no crate {from}");
        for to in *forbidden {
            assert!(linked.contains_key(*to), "there is no crate {to}");
            let chain = chain(&linked, from, to);
            assert!(
                chain.is_none(),
                "{from} links {to}, but {reason}: {}",
                chain.unwrap().join(" → ")
            );
        }
    }
}

#[test]
fn no_crate_imports_a_program() {
    let linked = Metadata::load().linked;
    for (name, dependencies) in
        linked.iter().filter(|(name, _)| !MAY_IMPORT_PROGRAMS.contains(&name.as_str()))
    {
        for program in PROGRAMS {
            assert!(
                !dependencies.contains(*program),
                "{name} imports the program {program}: move the shared code into a crate"
            );
        }
    }
}

/// The crates in the table of ARCHITECTURE.md, from the top to the bottom, as package names.
fn layers() -> Vec<String> {
    let text = std::fs::read_to_string(sources::root().join("ARCHITECTURE.md")).unwrap();
    let section = text.split("## Crates").nth(1).unwrap().split("\n## ").next().unwrap();
    let rows = section
        .lines()
        .filter_map(|line| line.split('|').nth(2)?.trim().strip_prefix('`')?.strip_suffix('`'));
    rows.map(|folder| format!("binlog-{}", folder.trim_start_matches("crates/"))).collect()
}

#[test]
fn crates_use_only_crates_below_them() {
    let linked = Metadata::load().linked;
    let layers = layers();
    let place = |name: &str| layers.iter().position(|layer| layer == name);
    for (name, dependencies) in linked.iter().filter(|(name, _)| name.starts_with("binlog-")) {
        let Some(own) = place(name) else {
            assert!(
                NOT_SHIPPED.contains(&name.as_str()),
                "ARCHITECTURE.md does not list {name} in its table of crates"
            );
            continue;
        };
        for dependency in dependencies.iter().filter(|name| name.starts_with("binlog-")) {
            let below = place(dependency).is_some_and(|other| other > own);
            assert!(
                below,
                "{name} uses {dependency}, which ARCHITECTURE.md does not list below it"
            );
        }
    }
}

#[test]
fn the_tests_of_one_crate_need_no_other_build_of_a_dependency() {
    let of_workspace = packages_with_features(&["--workspace"]);
    let of_all = packages_with_features(&["--package=binlog-all"]);
    let others: Vec<&String> = of_all.difference(&of_workspace).collect();
    assert!(
        others.is_empty(),
        "the workspace has other features of these; add their user to testing/all: {others:?}"
    );
}

#[test]
fn the_tests_use_all_that_the_demo_has_compiled() {
    let of_tests = packages_with_features(&["--workspace"]);
    let of_demo = packages_with_features(&["--workspace", "--edges=no-dev"]);
    let others: Vec<&String> = of_demo.difference(&of_tests).collect();
    assert!(
        others.is_empty(),
        "the tests add features to these; add them to testing/all: {others:?}"
    );
}
