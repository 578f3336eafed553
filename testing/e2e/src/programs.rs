//! Finds the built programs.

use std::path::{Path, PathBuf};

/// Returns the path of a program in the same build directory as the test. `BINLOG_PROGRAMS` names
/// another directory, for example that of a release.
///
/// # Panics
/// When the program is missing. `./dev test` builds it.
pub fn program(name: &str) -> PathBuf {
    program_in(&programs_dir(), name)
}

/// The directory in which [`program`] looks.
pub(crate) fn programs_dir() -> PathBuf {
    if let Some(dir) = std::env::var_os("BINLOG_PROGRAMS") {
        return dir.into();
    }
    let test = std::env::current_exe().expect("a test knows its own path");
    // target/PROFILE/build/PACKAGE/HASH/out/it-… → target/PROFILE
    let build = test.ancestors().find(|dir| dir.ends_with("build"));
    build.and_then(Path::parent).expect("a test is below target/PROFILE/build").to_owned()
}

pub(crate) fn program_in(dir: &Path, name: &str) -> PathBuf {
    let path = dir.join(name);
    assert!(path.is_file(), "{} is not built: run the tests with ./dev test", path.display());
    path
}
