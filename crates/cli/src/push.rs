//! Pushes metrics to a Prometheus pushgateway.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const PUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Pushes the output of `gather` every `interval`, until the future is dropped. Consecutive identical failures are
/// logged only once.
pub async fn push_metrics(
    address: &str,
    instance: &str,
    interval: Duration,
    gather: impl Fn() -> String + Clone + Send + 'static,
) {
    let mut last_failure = String::new();
    loop {
        tokio::time::sleep(interval).await;
        let result = match timeout(PUSH_TIMEOUT, push(address, instance, gather.clone())).await {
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
    let mut stream = TcpStream::connect(host_of(address)).await.map_err(|e| e.to_string())?;
    let head = format!(
        "POST /metrics/job/binlog/instance/{} HTTP/1.0\r\nHost: {}\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: {}\r\n\r\n",
        instance,
        host_of(address),
        body.len()
    );
    stream.write_all(head.as_bytes()).await.map_err(|e| e.to_string())?;
    stream.write_all(body.as_bytes()).await.map_err(|e| e.to_string())?;
    let mut reply = Vec::new();
    // Only the status line is needed.
    stream.take(4096).read_to_end(&mut reply).await.map_err(|e| e.to_string())?;
    let reply = String::from_utf8_lossy(&reply);
    let status_line = reply.lines().next().unwrap_or_default();
    let status = status_line.split_whitespace().nth(1).unwrap_or_default();
    if status.starts_with('2') { Ok(()) } else { Err(format!("unexpected answer {status_line:?}")) }
}

/// Returns an address without its scheme.
fn host_of(address: &str) -> &str {
    address.strip_prefix("http://").unwrap_or(address).trim_end_matches('/')
}
