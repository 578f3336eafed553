//! Pushes metrics to a Prometheus pushgateway.

use std::time::Duration;

use hyper::body::Bytes;
use hyper::{Request, Version, header};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::http_client::send_http;

const PUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Pushes the output of `gather` every `interval`, until the future is dropped. Consecutive
/// identical failures are logged only once.
pub async fn push_metrics(
    address: &str,
    instance: &str,
    interval: Duration,
    gather: impl Fn() -> String + Clone + Send + 'static,
) {
    let mut last_failure = String::new();
    loop {
        tokio::time::sleep(interval).await;
        let pushing = Box::pin(push(address, instance, gather.clone()));
        let result = match timeout(PUSH_TIMEOUT, pushing).await {
            Ok(result) => result,
            Err(_) => Err(format!("no answer within {PUSH_TIMEOUT:?}")),
        };
        match result {
            Ok(()) => last_failure.clear(),
            Err(error) if error == last_failure => {}
            Err(error) => {
                tracing::error!(address, error, "could not push metrics to Prometheus Pushgateway");
                last_failure = error;
            }
        }
    }
}

async fn push(
    address: &str,
    instance: &str,
    gather: impl FnOnce() -> String + Send + 'static,
) -> Result<(), String> {
    let body = tokio::task::spawn_blocking(gather).await.map_err(|e| e.to_string())?;
    let host = host_of(address);
    let stream = TcpStream::connect(host).await.map_err(|e| e.to_string())?;
    let request = Request::post(path_of(instance))
        .version(Version::HTTP_10)
        .header(header::HOST, host)
        .header(header::CONTENT_TYPE, "text/plain; version=0.0.4")
        .body(Bytes::from(body))
        .map_err(|e| e.to_string())?;
    let response = send_http(stream, request).await.map_err(|e| e.to_string())?;
    if response.status().is_success() {
        return Ok(());
    }
    Err(format!("unexpected answer \"{:?} {}\"", response.version(), response.status()))
}

/// Returns the path for a node's metrics. Escapes the characters that a node id may have, but a URL
/// may not.
fn path_of(instance: &str) -> String {
    let mut path = "/metrics/job/binlog/instance/".to_owned();
    for byte in instance.bytes() {
        if byte.is_ascii_graphic() && !b"\"#<>`".contains(&byte) {
            path.push(char::from(byte));
        } else {
            path.push_str(&format!("%{byte:02X}"));
        }
    }
    path
}

/// Returns an address without its scheme.
fn host_of(address: &str) -> &str {
    address.strip_prefix("http://").unwrap_or(address).trim_end_matches('/')
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    const METRICS: &str = "up 1\n";

    /// Pushes to a gateway that gives `answer`. Returns the request that it got, and the result of
    /// the push.
    async fn push_to_gateway(instance: &str, answer: &str) -> (String, Result<(), String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}/", listener.local_addr().unwrap());
        let gateway = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = String::new();
            while !request.ends_with(METRICS) {
                request.push(char::from(stream.read_u8().await.unwrap()));
            }
            stream.write_all(answer.as_bytes()).await.unwrap();
            request
        };
        tokio::join!(gateway, push(&address, instance, || METRICS.to_owned()))
    }

    #[tokio::test]
    async fn metrics_are_posted_under_the_node_id() {
        let (request, result) =
            push_to_gateway("pümp#1:8250", "HTTP/1.0 202 Accepted\r\n\r\n").await;
        assert_eq!(result, Ok(()));
        assert!(
            request.starts_with("POST /metrics/job/binlog/instance/p%C3%BCmp%231:8250 "),
            "{request}"
        );
        assert!(request.contains("content-type: text/plain; version=0.0.4\r\n"), "{request}");
        assert!(request.contains("content-length: 5\r\n"), "{request}");
    }

    #[tokio::test]
    async fn a_refusal_names_the_status() {
        let (_, result) =
            push_to_gateway("pump", "HTTP/1.0 400 Bad Request\r\n\r\nbad metrics").await;
        assert_eq!(result.unwrap_err(), "unexpected answer \"HTTP/1.0 400 Bad Request\"");
    }
}
