//! Each row of `docs/design/faults.md` must name a test that exists.

use std::fs::read_to_string;

use crate::sources;

/// Each of these headings must have a table.
const HEADLINES: [&str; 6] = [
    "Processes and the network",
    "Rescue",
    "Undo",
    "Undo of a DDL",
    "Copies, comparisons and repairs",
    "The MySQL port",
];

fn page() -> String {
    read_to_string(sources::root().join("docs/design/faults.md")).unwrap()
}

/// The rows of all tables in a text, without their headers.
fn rows(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| fault |"))
}

#[test]
fn each_guarantee_names_a_test() {
    let page = page();
    for row in rows(&page) {
        let mut source = String::new();
        let mut tests = 0;
        for name in row.rsplit('|').nth(1).unwrap().split('`').skip(1).step_by(2) {
            if name.ends_with(".rs") {
                source = read_to_string(sources::root().join(name)).expect(name);
            } else {
                assert!(source.contains(&format!("fn {name}(")), "there is no test {name}: {row}");
                tests += 1;
            }
        }
        assert!(tests > 0, "this row names no test: {row}");
    }
}

#[test]
fn each_headline_has_guarantees() {
    let page = page();
    for headline in HEADLINES {
        let section = page.split("\n## ").find(|text| text.lines().next() == Some(headline));
        assert!(rows(section.unwrap_or_default()).next().is_some(), "{headline} has no rows");
    }
}
