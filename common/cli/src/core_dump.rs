//! Keeps passwords, keys and rows out of core dumps.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Turns core dumps off for this process. An operator can turn them on again while it runs; see
/// SECURITY.md.
pub fn prevent_core_dumps() {
    // Any process may lower its own limit.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), ..getrlimit(Resource::Core) });
    // Linux ignores the limit if it pipes dumps to a program. An empty filter leaves all memory out
    // of such a dump. Other systems do not have the file.
    let _ = std::fs::write("/proc/self/coredump_filter", "0");
}
