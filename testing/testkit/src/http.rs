//! An HTTP client that sends exactly the headers that it is given.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(120);

/// The answer to a request.
#[derive(Debug)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    head: String,
    /// The page.
    pub body: String,
}

impl Reply {
    /// The value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }
}

/// Sends a request without a body to a port of this machine. Returns the body of the answer.
///
/// # Errors
/// Unless the status is 200.
pub fn fetch(port: u16, method: &str, path: &str) -> anyhow::Result<String> {
    let reply = request(port, &format!("{method} {path} HTTP/1.0"), &["Host: 127.0.0.1"], "")?;
    anyhow::ensure!(reply.status == 200, "{method} {path}: {reply:?}");
    Ok(reply.body)
}

/// Sends one request to a port of this machine. `line` is its first line.
pub(crate) fn request(port: u16, line: &str, headers: &[&str], body: &str) -> io::Result<Reply> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let length = format!("Content-Length: {}", body.len());
    stream.write_all([&[line], headers, &[&length, "", body]].concat().join("\r\n").as_bytes())?;

    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head)? > 0 {}
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0);
    let mut reply = Reply { status, head, body: String::new() };
    let length = reply.header("content-length").and_then(|length| length.parse().ok());
    reader.take(length.unwrap_or(u64::MAX)).read_to_string(&mut reply.body)?;
    Ok(reply)
}
