//! Raises the limit on open files. A pump needs a file descriptor for each client, and reparo needs
//! one for each relay log file.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises this process's limit of open files to the highest that the system allows, as Go programs
/// do.
pub fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    // macOS reports that there is no maximum, but refuses high limits. Then the limit stays as it
    // is.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}
