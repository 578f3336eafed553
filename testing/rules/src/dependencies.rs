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
    ("binlog-pump-client", &["rocksdb", "clap"], "the drainer links the reader of pumps"),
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

/// Each component, and the other components that its crates may use.
const COMPONENTS: [(&str, &[&str]); 6] = [
    ("tools", &["server", "drainer", "reparo", "storage", "common"]),
    ("server", &["storage", "common"]),
    ("reparo", &["storage", "common"]),
    ("drainer", &["common"]),
    ("storage", &["common"]),
    ("common", &[]),
];

/// The folders of the crates in the table of ARCHITECTURE.md, from the top to the bottom.
fn folders() -> Vec<String> {
    let text = std::fs::read_to_string(sources::root().join("ARCHITECTURE.md")).unwrap();
    let section = text.split("## Crates").nth(1).unwrap().split("\n## ").next().unwrap();
    let rows = section
        .lines()
        .filter_map(|line| line.split('|').nth(1)?.trim().strip_prefix('`')?.strip_suffix('`'));
    rows.map(str::to_owned).collect()
}

/// The name of the package in a folder.
fn package(folder: &str) -> String {
    let name = format!("binlog-{}", folder.rsplit('/').next().unwrap());
    let manifest = std::fs::read_to_string(sources::root().join(folder).join("Cargo.toml"));
    assert!(manifest.expect(folder).contains(&format!("name = \"{name}\"")), "{folder}: {name}");
    name
}

#[test]
fn components_depend_on_each_other_only_along_the_arrows() {
    let linked = Metadata::load().linked;
    let folders = folders();
    let component_of: BTreeMap<String, &str> =
        folders.iter().map(|folder| (package(folder), folder.split('/').next().unwrap())).collect();
    for (name, own) in &component_of {
        let (_, allowed) = COMPONENTS.iter().find(|(known, _)| known == own).expect(own);
        for dependency in &linked[name] {
            let Some(other) = component_of.get(dependency) else { continue };
            assert!(
                other == own || allowed.contains(other),
                "{name} in {own}/ uses {dependency} in {other}/: move the shared code to common/"
            );
        }
    }
}

/// A stale override would only cause a warning, and build a hot crate for size.
#[test]
fn profile_overrides_name_existing_crates() {
    let linked = Metadata::load().linked;
    let manifest = std::fs::read_to_string(sources::root().join("Cargo.toml")).unwrap();
    let profiles = manifest.split_once("[profile.dev]").unwrap().1;
    let names = profiles.lines().filter_map(|line| Some(line.split_once(" = {")?.0));
    for name in names.filter(|name| name.starts_with("binlog-")) {
        assert!(linked.contains_key(name), "Cargo.toml overrides the profile of {name}");
    }
}

#[test]
fn crates_use_only_crates_below_them() {
    let linked = Metadata::load().linked;
    let layers = Vec::from_iter(folders().iter().map(|folder| package(folder)));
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
