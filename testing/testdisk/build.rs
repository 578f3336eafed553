//! Compiles the library that `Disk` loads into a process.

use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=src/syncs.c");
    let library = format!("{}/syncs.so", std::env::var("OUT_DIR").expect("cargo sets OUT_DIR"));
    let mut cc = Command::new("cc");
    cc.args([
        "-std=c23",
        "-shared",
        "-fPIC",
        "-O1",
        "-Wall",
        "-Werror",
        "-pthread",
        "-o",
        &library,
        "src/syncs.c",
    ]);
    assert!(cc.status().is_ok_and(|status| status.success()), "{cc:?}");
}
