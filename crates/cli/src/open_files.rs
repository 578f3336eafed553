//! Raises the limit of open files. A pump needs one for each client, and reparo one for each file
//! of a relay log.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises this process's limit of open files to the highest that the system allows, as Go programs
/// do.
pub fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    // macOS reports that there is no maximum, but refuses high limits. Then the limit stays as it
    // is.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}
