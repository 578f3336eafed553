//! Runs `binlogctl console`, and reads its pages with HTTP requests or with a real browser.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod browser;

use std::path::Path;

pub use self::browser::{Browser, LIMIT};
use crate::http;
pub use crate::http::Reply;
use crate::process::Process;

/// Finds the address in the output of a console or a playground. Returns its port and its path with
/// the token.
pub fn address(output: &str) -> Option<(u16, String)> {
    let (port, rest) = output.rsplit_once("http://127.0.0.1:")?.1.split_once("/?token=")?;
    Some((port.parse().ok()?, format!("/?token={}", rest.split_once('\n')?.0)))
}

/// A running console.
#[derive(Debug)]
pub struct Console {
    _process: Process,
    /// Its port on 127.0.0.1.
    pub port: u16,
    /// The path with the token.
    pub entrance: String,
}

impl Console {
    /// Starts it. `tools` is the path of the program of that name.
    pub fn start(tools: &Path, flags: &[&str]) -> Self {
        let mut process =
            Process::start(tools, [&["binlogctl", "console"], flags].concat()).unwrap();
        process
            .wait_for(LIMIT, "its address", |process| address(&process.output()).is_some())
            .unwrap();
        let (port, entrance) = address(&process.output()).unwrap();
        Console { _process: process, port, entrance }
    }

    /// The address of a page.
    pub fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.port)
    }

    /// Sends a request with exactly these headers. HTTP/1.0 spares the test the chunks of a
    /// streamed page.
    pub fn get(&self, path: &str, headers: &[&str]) -> Reply {
        http::request(self.port, &format!("GET {path} HTTP/1.0"), headers, "").unwrap()
    }

    /// Uses the token, and returns the header with the cookie.
    pub fn enter(&self) -> String {
        let reply = self.get(&self.entrance, &["Host: localhost"]);
        format!("Cookie: {}", reply.header("set-cookie").unwrap().split(';').next().unwrap())
    }
}
