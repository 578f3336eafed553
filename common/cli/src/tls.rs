//! TLS for HTTP and gRPC servers, and for HTTP clients. Servers reload renewed certificates, and
//! check the common names of clients.
//!
//! [`Handshake`] turns an accepted socket into a [`Connection`] (`stream.rs`). `allowed.rs` checks
//! the client's chain against `cert-allowed-cn`, with the names that `common_name.rs` extracts.

mod allowed;
mod common_name;
mod stream;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use binlog_types::TlsConfig;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};

use self::allowed::AllowedNames;
pub use self::stream::{Caller, Connection};

/// The algorithms of all TLS connections.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but AWS-LC is slow to build")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Why the TLS settings cannot be used.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("tls config error: {0}")]
pub struct TlsError(String);

/// How long a client may take for the handshake, as in the Go version of TiDB Binlog.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Performs the server side of the TLS handshake, if TLS is enabled. The default has no TLS. Cheap
/// to clone.
#[derive(Clone, Default)]
#[allow(missing_debug_implementations, reason = "rustls' acceptor has none")]
pub struct Handshake {
    tls: Option<TlsAcceptor>,
    /// The names that clients' certificates may have. None: clients need no certificate.
    allowed_names: Option<Arc<AllowedNames>>,
}

impl Handshake {
    /// Reads the files.
    ///
    /// # Errors
    /// When a file cannot be used, or `cert-allowed-cn` is set without `ssl-ca`.
    pub fn new(security: &TlsConfig) -> Result<Self, TlsError> {
        let allowed_names: Vec<String> = security
            .cert_allowed_cn
            .iter()
            .map(|name| name.trim().to_owned())
            .filter(|name| !name.is_empty())
            .collect();
        if !security.is_on() {
            if !allowed_names.is_empty() {
                return Err(tls_error("cert-allowed-cn needs ssl-ca"));
            }
            return Ok(Handshake { tls: None, allowed_names: None });
        }
        let provider = crypto_provider();
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(tls_error)?;
        let authorities = Arc::new(read_authorities(&security.ssl_ca)?);
        let (builder, allowed_names) = if allowed_names.is_empty() {
            (builder.with_no_client_auth(), None)
        } else {
            let verifier = WebPkiClientVerifier::builder_with_provider(
                Arc::clone(&authorities),
                Arc::clone(&provider),
            )
            .build()
            .map_err(tls_error)?;
            let algorithms = provider.signature_verification_algorithms;
            let allowed_names = Arc::new(AllowedNames::new(allowed_names, authorities, algorithms));
            (builder.with_client_cert_verifier(verifier), Some(allowed_names))
        };
        let certificate =
            ServerCertificate::load(security.ssl_cert.clone(), security.ssl_key.clone(), provider)?;
        let mut config = builder.with_cert_resolver(Arc::new(certificate));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Handshake { tls: Some(TlsAcceptor::from(Arc::new(config))), allowed_names })
    }

    /// Performs the handshake, and verifies the client's certificate if one is required. Without
    /// TLS, returns the connection unchanged.
    ///
    /// # Errors
    /// The reason why the client was rejected.
    pub async fn accept(&self, stream: TcpStream) -> Result<Connection, String> {
        let Some(acceptor) = &self.tls else { return Ok(Connection::Plain(stream)) };
        let stream = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream))
            .await
            .map_err(|_| format!("no TLS handshake within {HANDSHAKE_TIMEOUT:?}"))?
            .map_err(|e| e.to_string())?;
        if let Some(allowed_names) = &self.allowed_names {
            let (_, session) = stream.get_ref();
            allowed_names.check(session.peer_certificates().unwrap_or_default())?;
        }
        Ok(Connection::Tls(Box::new(stream)))
    }
}

/// The certificate that the server sends to clients. Reads the files again when they change, so
/// that the certificate can be renewed without a restart.
struct ServerCertificate {
    cert_path: String,
    key_path: String,
    provider: Arc<CryptoProvider>,
    loaded: Mutex<LoadedCertificate>,
}

struct LoadedCertificate {
    /// When the file of the certificate was last changed.
    modified_at: Option<SystemTime>,
    key: Arc<CertifiedKey>,
}

impl std::fmt::Debug for ServerCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServerCertificate")
            .field("cert_path", &self.cert_path)
            .finish_non_exhaustive()
    }
}

impl ServerCertificate {
    fn load(
        cert_path: String,
        key_path: String,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, TlsError> {
        let modified_at = modified_at(&cert_path);
        let key = Arc::new(read_certified_key(&cert_path, &key_path, &provider)?);
        let loaded = Mutex::new(LoadedCertificate { modified_at, key });
        Ok(ServerCertificate { cert_path, key_path, provider, loaded })
    }
}

impl ResolvesServerCert for ServerCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut loaded = self.loaded.lock();
        let modified_at = modified_at(&self.cert_path);
        if modified_at != loaded.modified_at {
            match read_certified_key(&self.cert_path, &self.key_path, &self.provider) {
                Ok(key) => *loaded = LoadedCertificate { modified_at, key: Arc::new(key) },
                // Only one of certificate and key may have been replaced so far. The next handshake
                // retries.
                Err(error) => {
                    tracing::warn!(%error, "cannot use the changed certificate yet; new \
                        connections use the old one")
                }
            }
        }
        Some(Arc::clone(&loaded.key))
    }
}

fn modified_at(path: &str) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|meta| meta.modified()).ok()
}

fn read_certified_key(
    cert_path: &str,
    key_path: &str,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, TlsError> {
    CertifiedKey::from_der(read_certificates(cert_path)?, read_private_key(key_path)?, provider)
        .map_err(unusable_key_pair)
}

fn unusable_key_pair(error: tokio_rustls::rustls::Error) -> TlsError {
    tls_error(format!("could not load client key pair: {error}"))
}

fn read_private_key(path: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(&read_file(path)?).map_err(|e| tls_error(format!("{path}: {e}")))
}

fn read_certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read_file(path)?).collect();
    let chain = chain.map_err(|e| tls_error(format!("{path}: {e}")))?;
    if chain.is_empty() {
        Err(tls_error(format!("{path} contains no certificate")))
    } else {
        Ok(chain)
    }
}

fn read_authorities(path: &str) -> Result<RootCertStore, TlsError> {
    let mut authorities = RootCertStore::empty();
    for certificate in read_certificates(path)? {
        authorities
            .add(certificate)
            .map_err(|e| tls_error(format!("failed to append ca certs: {e}")))?;
    }
    Ok(authorities)
}

fn read_file(path: &str) -> Result<Vec<u8>, TlsError> {
    std::fs::read(path).map_err(|e| tls_error(format!("could not read {path:?}: {e}")))
}

fn tls_error(why: impl std::fmt::Display) -> TlsError {
    TlsError(why.to_string())
}

/// Checks the TLS settings and the files that they name.
pub fn check(security: &TlsConfig) -> Result<(), TlsError> {
    Handshake::new(security).map(|_| ())
}

/// Returns the TLS settings for HTTP requests to servers that have a certificate.
///
/// # Errors
/// When a file cannot be used.
pub fn http_client_config(security: &TlsConfig) -> Result<ClientConfig, TlsError> {
    let builder = ClientConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()
        .map_err(tls_error)?
        .with_root_certificates(read_authorities(&security.ssl_ca)?);
    if security.ssl_cert.is_empty() {
        return Ok(builder.with_no_client_auth());
    }
    builder
        .with_client_auth_cert(
            read_certificates(&security.ssl_cert)?,
            read_private_key(&security.ssl_key)?,
        )
        .map_err(unusable_key_pair)
}
