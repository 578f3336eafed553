//! Each row of `docs/reference/guarantees.md` must name a test that exists.

use std::fs::read_to_string;

use crate::sources;

#[test]
fn each_guarantee_names_a_test() {
    let page = read_to_string(sources::root().join("docs/reference/guarantees.md")).unwrap();
    let table = page.lines().skip_while(|line| !line.starts_with("| fault |")).skip(2);
    let rows: Vec<&str> = table.take_while(|line| line.starts_with('|')).collect();
    assert!(!rows.is_empty());
    // A row in bold is a heading.
    for row in rows.iter().filter(|row| !row.starts_with("| **")) {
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
