//! Finds the built programs.

use std::path::PathBuf;

/// Returns the path of a program in the same build directory as the test. `BINLOG_PROGRAMS` names
/// another directory, for example that of a release.
///
/// # Panics
/// When the program is missing. `./dev test` builds it.
pub fn program(name: &str) -> PathBuf {
    let test = std::env::current_exe().expect("a test knows its own path");
    // target/PROFILE/deps/it-… → target/PROFILE/NAME
    let profile =
        test.parent().and_then(|deps| deps.parent()).expect("a test lies in target/PROFILE/deps");
    let path =
        std::env::var_os("BINLOG_PROGRAMS").map_or(profile.to_owned(), PathBuf::from).join(name);
    assert!(path.is_file(), "{} is not built: run the tests with ./dev test", path.display());
    path
}
