//! Documents must not point to files or headings that are gone.

use std::fs::read_to_string;

use crate::sources::{self, Source};

/// The paths that released programs and alerts print, and the pages that have their content.
const PRINTED_BY_RELEASES: [(&str, &str); 5] = [
    ("docs/configuration.md", "reference/configuration.md"),
    ("docs/monitoring.md", "operate/monitoring.md"),
    ("docs/moving.md", "migrate/moving.md"),
    ("docs/mysql-replicas.md", "replicate/mysql-replicas.md"),
    ("docs/output.md", "reference/output.md"),
];

/// The target of a Markdown link.
struct Link<'a> {
    /// Empty for a link inside the page.
    file: &'a str,
    /// Empty for a link to the whole file.
    anchor: &'a str,
}

/// All links, except those to web addresses.
fn links(text: &str) -> impl Iterator<Item = Link<'_>> {
    text.split("](").skip(1).filter_map(|rest| {
        let target = rest.split(')').next()?;
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        (!target.contains("://")).then_some(Link { file, anchor })
    })
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(text: &str) -> Vec<String> {
    let outside_code = text.split("```").step_by(2).flat_map(str::lines);
    let headings = outside_code.filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    headings.map(anchor).collect()
}

/// All `docs/….md` in a text.
fn page_paths(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"/_-.".contains(c));
    let paths = words.map(|word| word.trim_end_matches('.').trim_start_matches(['.', '/']));
    paths.filter(|path| path.starts_with("docs/") && path.ends_with(".md"))
}

/// All `name.rs` and `folder/name.rs` in backquotes.
fn source_paths(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2).filter(|code| {
        code.ends_with(".rs")
            && code.chars().all(|c| c.is_ascii_alphanumeric() || "/_-.".contains(c))
    })
}

#[test]
fn links_lead_to_files_and_headings() {
    let mut broken = Vec::new();
    for Source { path, text } in sources::with_extension("md") {
        let page = sources::root().join(&path);
        for Link { file, anchor } in links(&text) {
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_heading =
                || anchors(&read_to_string(&target).unwrap()).iter().any(|found| found == anchor);
            if !target.exists() || !(anchor.is_empty() || has_heading()) {
                broken.push(format!("{path} links to {file}#{anchor}"));
            }
        }
    }
    assert!(broken.is_empty(), "these links lead nowhere: {broken:#?}");
}

#[test]
fn programs_and_alerts_name_existing_pages() {
    for Source { path, text } in ["rs", "yml"].into_iter().flat_map(sources::with_extension) {
        for page in page_paths(&text) {
            assert!(sources::root().join(page).exists(), "{path} names {page}, which is gone");
        }
    }
}

#[test]
fn paths_that_releases_print_lead_to_their_pages() {
    for (printed, page) in PRINTED_BY_RELEASES {
        let text = read_to_string(sources::root().join(printed)).expect(printed);
        assert!(links(&text).any(|link| link.file == page), "{printed} must link to {page}");
    }
}

#[test]
fn documents_name_existing_source_files() {
    let sources = sources::with_extension("rs");
    for Source { path, text } in sources::with_extension("md") {
        for named in source_paths(&text) {
            let end = format!("/{named}");
            let found =
                sources.iter().any(|source| source.path == named || source.path.ends_with(&end));
            assert!(found, "{path} names {named}, which does not exist");
        }
    }
}
