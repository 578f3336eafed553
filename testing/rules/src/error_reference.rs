//! `docs/operate/errors.md` must name errors that exist.

use crate::sources;

/// The messages of the page: the first cell of each row.
fn messages(page: &str) -> impl Iterator<Item = &str> {
    page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next())
}

/// A source file with every text on one line.
fn joined(text: &str) -> String {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.join("\n").replace("\\\n", "")
}

#[test]
fn documented_errors_exist() {
    let page = std::fs::read_to_string(sources::root().join("docs/operate/errors.md")).unwrap();
    let files = sources::with_extension("rs");
    let code: Vec<String> = files
        .iter()
        .filter(|file| file.path.contains("/src/"))
        .map(|file| joined(&file.text))
        .collect();
    assert!(messages(&page).count() > 10, "the page has tables of messages");
    for message in messages(&page) {
        let parts: Vec<&str> = message.split('…').collect();
        let exists = code.iter().any(|text| parts.iter().all(|part| text.contains(part)));
        assert!(
            exists,
            "docs/operate/errors.md names {message:?}, which no program says: use the new text, or \
             delete the row"
        );
    }
}
