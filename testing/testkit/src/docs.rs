//! Pages in `docs/` of which a part is generated.

use std::fs;
use std::path::Path;

/// Checks that `docs/PAGE` has `text` between `<!-- begin NAME -->` and `<!-- end NAME -->`. With
/// `UPDATE_DOCS=1` in the environment, writes it there.
///
/// # Panics
/// If the page is stale or lacks the two marks.
pub fn check_generated(page: &str, name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(page);
    let found =
        fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let begin = format!("<!-- begin {name} -->\n");
    let end = format!("\n<!-- end {name} -->");
    let parts =
        found.split_once(&begin).and_then(|(before, rest)| Some((before, rest.split_once(&end)?)));
    let Some((before, (old, after))) = parts else {
        panic!("docs/{page} lacks {begin:?} or {end:?}")
    };
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, format!("{before}{begin}{text}{end}{after}"))
            .expect("the page can be written");
    } else {
        assert!(old == text, "docs/{page} is stale: run `./dev docs`, and commit the page");
    }
}
