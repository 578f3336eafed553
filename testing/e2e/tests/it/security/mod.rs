//! Attacks on the built programs: hostile clients, false servers, and the search for secrets.

mod certificates;
mod http2;
#[path = "../../../../../fuzz/mutator.rs"]
mod mutator;
mod ports;
mod secrets;

use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Sends a request. Returns the status code, which is `000` without an answer, and the body.
fn curl(url: &str, flags: &[&str]) -> (String, String) {
    let fixed =
        ["--silent", "--noproxy", "*", "--max-time", "60", "--write-out", "%{http_code}", url];
    let output = Command::new("curl").args(fixed).args(flags).output().unwrap();
    let mut body = String::from_utf8_lossy(&output.stdout).into_owned();
    (body.split_off(body.len() - 3), body)
}
