//! Documents must not point to files that are gone.

use std::path::Path;

use crate::sources::{self, Source};

/// The targets of all Markdown links to files, without web addresses and anchors.
fn links(text: &str) -> impl Iterator<Item = &str> {
    text.split("](").skip(1).filter_map(|rest| {
        let target = rest.split(')').next()?.split('#').next()?;
        (!target.is_empty() && !target.contains("://")).then_some(target)
    })
}

/// All `name.rs` and `folder/name.rs` in backquotes.
fn source_paths(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2).filter(|code| {
        code.ends_with(".rs")
            && code.chars().all(|c| c.is_ascii_alphanumeric() || "/_-.".contains(c))
    })
}

#[test]
fn links_lead_to_files() {
    for Source { path, text } in sources::with_extension("md") {
        let folder = sources::root().join(Path::new(&path).parent().unwrap());
        for link in links(&text) {
            assert!(folder.join(link).exists(), "{path} links to {link}, which does not exist");
        }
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
