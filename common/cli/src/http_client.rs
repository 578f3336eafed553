//! Sends one HTTP request over a connection that the caller has opened, with or without TLS.

use std::error::Error;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// The size limit for a response body. The largest one that we expect is TiDB's metrics page.
const MAX_BODY_BYTES: usize = 16 << 20;

/// Why a request did not get a complete response. The message includes all causes.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct HttpError(String);

impl HttpError {
    fn of(error: &(dyn Error + 'static)) -> Self {
        let chain = std::iter::successors(Some(error), |error| (*error).source());
        HttpError(chain.map(ToString::to_string).collect::<Vec<_>>().join(": "))
    }
}

impl From<hyper::Error> for HttpError {
    fn from(error: hyper::Error) -> Self {
        HttpError::of(&error)
    }
}

/// Sends `request`, reads the whole response, and closes the connection. The caller must set a
/// timeout.
///
/// # Errors
/// If the connection breaks, or if the response is not HTTP or is too long. The caller checks the
/// status code.
pub async fn send_http<S>(stream: S, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake::<_, Full<Bytes>>(TokioIo::new(stream)).await?;
    let read_response = async {
        let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
        let body = Limited::new(body, MAX_BODY_BYTES).collect().await;
        let body = body.map_err(|error| HttpError::of(&*error))?;
        Ok::<_, HttpError>(Response::from_parts(head, body.to_bytes()))
    };
    // The connection must be polled, too: it does the reading and writing. It may end before the
    // body is read.
    let mut connection = std::pin::pin!(connection);
    let mut read_response = std::pin::pin!(read_response);
    tokio::select! {
        response = &mut read_response => response,
        ended = &mut connection => {
            ended?;
            read_response.await
        }
    }
}
