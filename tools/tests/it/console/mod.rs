//! `binlogctl console`, with HTTP requests and with a real browser.

mod access;
mod browser;
mod http;
mod walk;

use std::time::Duration;

use binlog_testkit::Process;

use http::Reply;

/// How long anything may take on a busy machine.
const LIMIT: Duration = Duration::from_secs(60);

/// Finds the address in the output of a console or a playground. Returns its port and its path with
/// the token.
fn address(output: &str) -> Option<(u16, String)> {
    let (port, rest) = output.rsplit_once("http://127.0.0.1:")?.1.split_once("/?token=")?;
    Some((port.parse().ok()?, format!("/?token={}", rest.split_once('\n')?.0)))
}

/// A running console.
struct Console {
    _process: Process,
    port: u16,
    /// The path with the token.
    entrance: String,
}

impl Console {
    fn start(flags: &[&str]) -> Self {
        let mut process = Process::start(
            env!("CARGO_BIN_EXE_tools"),
            [&["binlogctl", "console"], flags].concat(),
        )
        .unwrap();
        process
            .wait_for(LIMIT, "its address", |process| address(&process.output()).is_some())
            .unwrap();
        let (port, entrance) = address(&process.output()).unwrap();
        Console { _process: process, port, entrance }
    }

    /// Sends a request with exactly these headers. HTTP/1.0 spares the test the chunks of a
    /// streamed page.
    fn get(&self, path: &str, headers: &[&str]) -> Reply {
        http::request(self.port, &format!("GET {path} HTTP/1.0"), headers, "").unwrap()
    }

    /// Uses the token, and returns the header with the cookie.
    fn enter(&self) -> String {
        let reply = self.get(&self.entrance, &["Host: localhost"]);
        format!("Cookie: {}", reply.header("set-cookie").unwrap().split(';').next().unwrap())
    }
}
