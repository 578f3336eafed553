//! The version of the program and how it was built.

/// The data that `-V` and the log show.
pub(crate) struct BuildInfo {
    pub(crate) release: &'static str,
    pub(crate) commit: &'static str,
    pub(crate) build_time: &'static str,
    /// Rust's version. Its label is "Go Version", because scripts look for that.
    pub(crate) go_version: &'static str,
    pub(crate) platform: String,
}

static BUILD: std::sync::OnceLock<(&str, &str)> = std::sync::OnceLock::new();

/// Sets the git commit and its time. Only the top-level crate embeds them, so that a new commit
/// does not rebuild the other crates.
pub fn set_build(commit: &'static str, time: &'static str) {
    let _ = BUILD.set((commit, time));
}

pub(crate) fn build_info() -> BuildInfo {
    let (commit, time) = BUILD.get().copied().unwrap_or(("unknown", "unknown"));
    BuildInfo {
        release: concat!("v", env!("CARGO_PKG_VERSION")),
        commit: option_env!("BINLOG_GIT_HASH").unwrap_or(commit),
        build_time: option_env!("BINLOG_BUILD_TS").unwrap_or(time),
        go_version: concat!("none, rust", env!("CARGO_PKG_RUST_VERSION")),
        platform: format!("{}/{}", std::env::consts::OS, architecture()),
    }
}

/// Go's name of the processor architecture.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// The text that `-V` prints, with the same labels as in the Go implementation.
pub fn version_text() -> String {
    let BuildInfo { release, commit, build_time, go_version, platform } = build_info();
    format!(
        "Release Version: {release}\nGit Commit Hash: {commit}\nBuild TS: {build_time}\nGo \
         Version: {go_version}\nGo OS/Arch: {platform}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_labels_are_the_originals() {
        let block = version_text();
        let labels: Vec<_> = block.lines().filter_map(|line| line.split_once(": ")).collect();
        let names: Vec<_> = labels.iter().map(|(name, _)| *name).collect();
        assert_eq!(
            names,
            ["Release Version", "Git Commit Hash", "Build TS", "Go Version", "Go OS/Arch"]
        );
        assert!(labels[0].1.starts_with('v') && !labels[4].1.contains("x86_64"), "{block}");
    }
}
