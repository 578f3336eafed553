//! Why a request to a server failed.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

/// Why a request to a server failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// The kind of failure, which determines the hint.
    pub cause: Cause,
    /// What happened.
    pub message: String,
}

/// The kinds of a [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The connection could not be opened.
    Unreachable,
    /// The server did not answer before the deadline.
    TimedOut,
    /// The server uses TLS, but this client does not.
    NeedsTls,
    /// This client uses TLS, but the server does not.
    HasNoTls,
    /// The server's certificate has expired, or is not valid yet.
    Expired,
    /// The server's certificate is signed by an untrusted CA, or is for a different name.
    Untrusted,
    /// The server closed a TLS connection without responding, probably because it rejects our
    /// certificate.
    NotAdmitted,
    /// Any other failure, such as a malformed response.
    Other,
}

impl Failure {
    pub(crate) fn new(cause: Cause, message: impl Display) -> Self {
        Failure { cause, message: message.to_string() }
    }

    pub(crate) fn other(message: impl Display) -> Self {
        Self::new(Cause::Other, message)
    }
}

/// A deadline that several requests share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    end: Instant,
    timeout: Duration,
}

impl Deadline {
    pub(crate) fn after(timeout: Duration) -> Self {
        Deadline { end: Instant::now() + timeout, timeout }
    }

    /// Waits for the answer until the deadline.
    pub(crate) fn limit<T>(
        self,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> impl Future<Output = Result<T, Failure>> {
        // Boxed, because the futures of the clients are large.
        let request = Box::pin(request);
        async move {
            let timed_out =
                || Failure::new(Cause::TimedOut, format!("no answer within {:?}", self.timeout));
            timeout_at(self.end, request).await.map_err(|_| timed_out())?
        }
    }
}
