//! Queries one server. Its first response also reveals its clock and its certificate.

use std::ops::Range;

use binlog_types::ClockHandle;
use hyper::Method;
use tokio::sync::Semaphore;

use crate::health::failure::{Deadline, Failure};
use crate::health::http::{HttpClient, Reply};
use crate::health::metrics::Metrics;
use crate::health::state::{Answer, ClockOffset, Server};

/// The HTTP client and the limits that the requests of one step share.
pub(super) struct Asker {
    /// A client that sends no token.
    pub(super) http: HttpClient,
    pub(super) clock: ClockHandle,
    pub(super) deadline: Deadline,
    /// Limits the number of open connections.
    pub(super) permits: Semaphore,
}

impl Asker {
    /// Sends `GET path` to `host`. The callback `ask_more` parses the reply, and may send further
    /// requests. The deadline covers both.
    pub(super) async fn ask<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        host: &str,
        path: &str,
        ask_more: impl FnOnce(Reply) -> F,
    ) -> Server<T> {
        let mut server = Server::new(host, Answer::NotAsked);
        let question = async {
            let _permit = self.permits.acquire().await;
            let sent = self.clock.unix_millis();
            let reply = self.get(host, path).await?;
            let asked = sent..self.clock.unix_millis();
            server.clock = reply.date_millis.map(|date| clock_offset(date..date + 1000, asked));
            server.certificate_expiry = reply.certificate_expiry;
            ask_more(reply).await
        };
        let answer = self.deadline.limit(question).await.into();
        Server { answer, ..server }
    }

    pub(super) async fn get(&self, host: &str, path: &str) -> Result<Reply, Failure> {
        self.http.send(Method::GET, host, path).await
    }
}

pub(super) fn read_metrics(reply: &Reply) -> Result<Metrics, Failure> {
    Ok(Metrics(String::from_utf8_lossy(reply.body_if_ok("/metrics")?).into_owned()))
}

/// Estimates the offset of a remote clock. Its reading lies within `theirs`, and was taken during
/// `ours` by the local clock. Both are in milliseconds since 1970.
pub(super) fn clock_offset(theirs: Range<i64>, ours: Range<u64>) -> ClockOffset {
    let least = theirs.start - ours.end.cast_signed();
    let most = theirs.end - ours.start.cast_signed();
    ClockOffset { ahead_millis: least.midpoint(most), error_millis: (most - least).abs() / 2 }
}
