//! What every source file must keep to.

use crate::sources;

/// The only places that may name the `rocksdb` crate: the store's own module, a test that damages a
/// store, and the baselines of benchmarks.
const ROCKSDB: &[&str] = &[
    "storage/src/rocks/",
    "storage/tests/it/corruption/",
    "benches/src/benchmarks/age/old_store.rs",
    "benches/src/benchmarks/rawiterate.rs",
    "testing/rules/",
];

#[test]
fn only_the_store_names_the_rocksdb_crate() {
    for source in sources::with_extension("rs") {
        let allowed = ROCKSDB.iter().any(|place| source.path.starts_with(place));
        let names = source.text.lines().any(|line| {
            let code = line.split("//").next().unwrap_or_default();
            code.contains("rocksdb::") || code.contains("use rocksdb")
        });
        assert!(
            allowed || !names,
            "{} names the rocksdb crate: use storage/src/rocks",
            source.path
        );
    }
}

/// A longer file contains more than one thing.
const MAX_LINES: usize = 500;
/// The reference of all settings. Its tables are generated.
const GENERATED: &str = "docs/reference/configuration.md";
/// What earlier releases had.
const FROZEN: &str = "testdata/released/";

#[test]
fn no_file_is_too_long() {
    let sources = ["rs", "proto", "md"].into_iter().flat_map(sources::with_extension);
    let lines = |text: &str| text.lines().count();
    let long = sources.filter(|source| lines(&source.text) > MAX_LINES);
    let long = long.filter(|source| source.path != GENERATED && !source.path.starts_with(FROZEN));
    let long: Vec<String> =
        long.map(|s| format!("{} ({} lines)", s.path, lines(&s.text))).collect();
    assert!(
        long.is_empty(),
        "these files have more than {MAX_LINES} lines; split each by what it contains: {}",
        long.join(", ")
    );
}

/// The folders of the crates whose public items stay compatible.
const LIBRARY: [&str; 7] = [
    "storage",
    "reparo/range",
    "reparo/render",
    "common/catalog",
    "common/types",
    "common/proto",
    "reparo",
];

#[test]
fn all_but_the_library_says_that_it_is_internal() {
    for source in sources::with_extension("rs") {
        let is_internal = match source.path.strip_suffix("/src/lib.rs") {
            Some("fuzz") => continue,
            Some(folder) => !LIBRARY.contains(&folder),
            None if source.path.ends_with("/internals.rs") => true,
            None => continue,
        };
        let mut header = source.text.lines().take_while(|line| line.starts_with("//!"));
        let says_so = header.any(|line| line.contains(" is internal: "));
        assert_eq!(
            says_so, is_internal,
            "the header of {} must say whether it is internal",
            source.path
        );
    }
}
