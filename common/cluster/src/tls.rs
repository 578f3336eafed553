//! TLS for gRPC clients: connections to PD, etcd, TiKV, pumps and drainers.

use std::sync::Arc;
use std::time::SystemTime;

use binlog_types::TlsConfig;
use parking_lot::Mutex;
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

use crate::Error;

/// Reads the TLS files for a gRPC client. Returns `None` if TLS is off.
///
/// # Errors
/// When a file cannot be read.
pub fn grpc_client_tls(config: &TlsConfig) -> Result<Option<ClientTlsConfig>, Error> {
    config.is_on().then(|| read_files(config)).transpose()
}

fn read_files(config: &TlsConfig) -> Result<ClientTlsConfig, Error> {
    let read = |path: &str| {
        std::fs::read(path).map_err(|e| Error::Tls { path: path.to_owned(), why: e.to_string() })
    };
    // Some servers speak HTTP/2 without announcing it in the handshake, for example the servers of
    // the Go version of TiDB Binlog.
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(read(&config.ssl_ca)?))
        .assume_http2(true);
    if config.ssl_cert.is_empty() {
        return Ok(tls);
    }
    Ok(tls.identity(Identity::from_pem(read(&config.ssl_cert)?, read(&config.ssl_key)?)))
}

/// The TLS settings for new connections. Reads the files again after one of them has changed, so
/// that certificates can be renewed without a restart.
#[derive(Debug)]
pub(crate) struct Tls {
    config: TlsConfig,
    loaded: Mutex<LoadedFiles>,
}

#[derive(Debug)]
struct LoadedFiles {
    changed_at: [Option<SystemTime>; 3],
    client_tls: ClientTlsConfig,
}

impl LoadedFiles {
    fn read(config: &TlsConfig) -> Result<Self, Error> {
        Ok(LoadedFiles { changed_at: changed_at(config), client_tls: read_files(config)? })
    }
}

impl Tls {
    /// Reads the TLS files. Returns `None` if TLS is off.
    pub(crate) fn load(config: &TlsConfig) -> Result<Option<Arc<Self>>, Error> {
        if !config.is_on() {
            return Ok(None);
        }
        let loaded = Mutex::new(LoadedFiles::read(config)?);
        Ok(Some(Arc::new(Tls { config: config.clone(), loaded })))
    }

    pub(crate) fn client_tls(&self) -> ClientTlsConfig {
        let mut loaded = self.loaded.lock();
        if loaded.changed_at != changed_at(&self.config) {
            match LoadedFiles::read(&self.config) {
                Ok(renewed) => *loaded = renewed,
                // The files may be only partly replaced so far. The next connection retries.
                Err(error) => {
                    tracing::warn!(%error, "cannot use the changed certificates yet; new \
                        connections use the old ones")
                }
            }
        }
        loaded.client_tls.clone()
    }
}

fn changed_at(config: &TlsConfig) -> [Option<SystemTime>; 3] {
    [&config.ssl_ca, &config.ssl_cert, &config.ssl_key]
        .map(|path| std::fs::metadata(path).and_then(|meta| meta.modified()).ok())
}
