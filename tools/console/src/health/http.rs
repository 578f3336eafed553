//! Sends an HTTP request to a node, with TLS if a CA is set.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::{HostPort, send_http, tls};
use binlog_types::{TlsConfig, Ts};
use hyper::body::Bytes;
use hyper::{Method, Request, Response, StatusCode, header};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, CertificateError, ClientConfig, RootCertStore};

use crate::health::certificate;
use crate::health::failure::{Cause, Failure};

/// The timeout of a probe. After a failed request, the probe tests whether the server expects TLS
/// instead of plain HTTP, or the reverse.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends each request on a new connection. The caller must apply a timeout.
#[derive(Clone, Debug, Default)]
pub struct HttpClient {
    /// The certificate files. Each request reads them again, so that they can be renewed.
    pub tls: TlsConfig,
    /// The token in the nodes' `http-token-file`.
    pub token: Option<String>,
}

/// The response to a request.
#[derive(Clone, Debug)]
pub struct Reply {
    /// The status code.
    pub status: StatusCode,
    /// The body.
    pub body: Bytes,
    /// The server's clock in milliseconds since 1970, rounded down to a second.
    pub(crate) date_millis: Option<i64>,
    /// When the server's certificate expires.
    pub(crate) certificate_expiry: Option<Ts>,
}

impl Reply {
    fn of(response: Response<Bytes>) -> Self {
        let (head, body) = response.into_parts();
        let date = head.headers.get(header::DATE);
        let parser = jiff::fmt::rfc2822::DateTimeParser::new();
        let date = date.and_then(|date| parser.parse_timestamp(date.as_bytes()).ok());
        let date_millis = date.map(|date| date.as_millisecond());
        Reply { status: head.status, body, date_millis, certificate_expiry: None }
    }

    /// The body, if the request for `path` has succeeded.
    pub(crate) fn body_if_ok(&self, path: &str) -> Result<&[u8], Failure> {
        if self.status.is_success() {
            Ok(&self.body)
        } else {
            Err(Failure::other(format!("GET {path} returns {}", self.status)))
        }
    }
}

impl HttpClient {
    /// Sends a request without a body to `host:port`.
    ///
    /// # Errors
    /// If no reply arrives. The [`Cause`] distinguishes the kinds of TLS misconfiguration.
    pub async fn send(&self, method: Method, host: &str, path: &str) -> Result<Reply, Failure> {
        let mut request = Request::builder().method(method).uri(path).header(header::HOST, host);
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        let request = request.body(Bytes::new()).map_err(|_| bad_address(host))?;
        let tcp = connect(host).await?;
        if !self.tls.is_on() {
            let result = send_http(tcp, request).await.map(Reply::of);
            // A TLS server in Go answers plain HTTP with 400 Bad Request.
            let may_need_tls =
                result.as_ref().map_or(true, |reply| reply.status == StatusCode::BAD_REQUEST);
            if may_need_tls && probe(speaks_tls(host)).await {
                return Err(Failure::new(
                    Cause::NeedsTls,
                    "it speaks TLS, but no -ssl-ca is given",
                ));
            }
            return result.map_err(Failure::other);
        }
        let config = tls::http_client_config(&self.tls).map_err(Failure::other)?;
        let stream = match handshake(config, host, tcp).await {
            Ok(stream) => stream,
            Err(error) => return Err(handshake_failure(host, &error).await),
        };
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let certificate_expiry = chain.first().and_then(certificate::expiry);
        // With TLS 1.3, a server refuses the client's certificate after the client has finished the
        // handshake.
        let response = send_http(stream, request).await.map_err(|error| {
            Failure::new(
                Cause::NotAdmitted,
                format!("it gives no answer after the TLS handshake: {error}"),
            )
        })?;
        Ok(Reply { certificate_expiry, ..Reply::of(response) })
    }
}

fn bad_address(host: &str) -> Failure {
    Failure::new(Cause::Unreachable, format!("{host:?} is not an address"))
}

async fn connect(host: &str) -> Result<TcpStream, Failure> {
    let address = HostPort::parse(host).ok_or_else(|| bad_address(host))?;
    let connected = TcpStream::connect((address.host.as_str(), address.port)).await;
    connected.map_err(|error| Failure::new(Cause::Unreachable, format!("cannot connect: {error}")))
}

async fn handshake(
    config: ClientConfig,
    host: &str,
    tcp: TcpStream,
) -> io::Result<TlsStream<TcpStream>> {
    let name = HostPort::parse(host).map(|address| address.host).unwrap_or_default();
    let name = ServerName::try_from(name).map_err(io::Error::other)?;
    TlsConnector::from(Arc::new(config)).connect(name, tcp).await
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

async fn handshake_failure(host: &str, error: &io::Error) -> Failure {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    let cause = match tls_error(error) {
        Some(rustls::Error::InvalidCertificate(Expired | ExpiredContext { .. })) => {
            return Failure::new(Cause::Expired, "its certificate has expired");
        }
        Some(rustls::Error::InvalidCertificate(NotValidYet | NotValidYetContext { .. })) => {
            return Failure::new(Cause::Expired, "its certificate is not valid yet");
        }
        Some(rustls::Error::InvalidCertificate(_)) => Cause::Untrusted,
        Some(rustls::Error::AlertReceived(_)) => Cause::NotAdmitted,
        _ if probe(speaks_plain_http(host)).await => {
            return Failure::new(Cause::HasNoTls, "it does not speak TLS, but -ssl-ca is given");
        }
        _ => Cause::Other,
    };
    Failure::new(cause, format!("the TLS handshake failed: {error}"))
}

async fn probe(attempt: impl Future<Output = Option<()>>) -> bool {
    matches!(tokio::time::timeout(PROBE_TIMEOUT, attempt).await, Ok(Some(())))
}

/// Returns `Some` if the server speaks TLS. The probe trusts no CA, so the handshake with such a
/// server fails with a certificate error or an alert.
async fn speaks_tls(host: &str) -> Option<()> {
    let builder = ClientConfig::builder_with_provider(tls::crypto_provider());
    let builder = builder.with_safe_default_protocol_versions().ok()?;
    let config = builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    let error = handshake(config, host, connect(host).await.ok()?).await.err()?;
    matches!(
        tls_error(&error)?,
        rustls::Error::InvalidCertificate(_) | rustls::Error::AlertReceived(_)
    )
    .then_some(())
}

/// Returns `Some` if the server answers plain HTTP. The probe is unencrypted, so it has no token.
async fn speaks_plain_http(host: &str) -> Option<()> {
    let request = Request::get("/version").header(header::HOST, host).body(Bytes::new()).ok()?;
    send_http(connect(host).await.ok()?, request).await.ok().map(|_| ())
}
