//! Where the servers of the tests are, and which tests may start one.

use std::env;
use std::path::PathBuf;

use anyhow::ensure;

/// The directory in which `./dev` installs programs.
pub(crate) fn cache() -> PathBuf {
    let home = || Some(PathBuf::from(env::var_os("HOME")?).join(".cache"));
    let base = env::var_os("XDG_CACHE_HOME").map(PathBuf::from).or_else(home).unwrap_or_default();
    base.join("tidb-binlog")
}

/// Fails in a test without `#[ignore]`. Such a test would pass for its author, and fail in
/// `cargo test` on a machine without the server.
pub(crate) fn ensure_test_is_marked(server: &str) -> anyhow::Result<()> {
    check_arguments(server, &env::args().collect::<Vec<_>>())
}

/// cargo-nextest starts each test with `--exact`, and adds `--ignored` if the test is marked.
fn check_arguments(server: &str, arguments: &[String]) -> anyhow::Result<()> {
    let has = |flag: &str| arguments.iter().any(|argument| argument == flag);
    ensure!(
        !has("--exact") || has("--ignored") || has("--include-ignored"),
        "this test starts {server}: mark it with #[ignore = \"needs a server: ./dev test --all\"]"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marked_tests_and_benchmarks_may_start_a_server() {
        let check = |line: &str| {
            check_arguments("etcd", &line.split(' ').map(String::from).collect::<Vec<_>>())
        };
        check("it --exact a::b --nocapture --ignored").unwrap();
        check("binlog-bench drain").unwrap();
        let refusal = check("it --exact a::b --nocapture").unwrap_err().to_string();
        assert!(refusal.starts_with("this test starts etcd: mark it"), "{refusal}");
    }
}
