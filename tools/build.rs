//! Embeds the git commit in a release build, for `-V`. Other profiles omit it, so that a new commit
//! causes no rebuild.

use std::process::Command;

fn git(args: &[&str]) -> Option<String> {
    let output =
        Command::new("git").args(args).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "release")
        && let Some(commit) = git(&["log", "-1", "--no-show-signature", "--format=%H %ci"])
        && let Some(moves_of_head) = git(&["rev-parse", "--git-path", "logs/HEAD"])
    {
        println!("cargo:rerun-if-changed={moves_of_head}");
        println!("cargo:rustc-env=BINLOG_COMMIT={commit}");
    }
}
