//! Checks clients by their common name: one certificate in the client's chain must have an allowed
//! name.

use std::sync::Arc;

use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::crypto::WebPkiSupportedAlgorithms;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

use super::common_name;

/// The names in `cert-allowed-cn`, and the authorities that verify clients.
#[derive(Debug)]
pub(super) struct AllowedNames {
    names: Vec<String>,
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl AllowedNames {
    pub(super) fn new(
        names: Vec<String>,
        roots: Arc<RootCertStore>,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Self {
        AllowedNames { names, roots, algorithms }
    }

    /// Checks that a certificate in the client's chain has an allowed name. As in the Go version of
    /// TiDB Binlog, the CA's name counts too. `sent` may include unrelated certificates, so this
    /// verifies the chain again and considers only certificates on the verified path.
    pub(super) fn check(&self, sent: &[CertificateDer<'_>]) -> Result<(), String> {
        let (client_cert, others) = sent.split_first().ok_or("the client sent no certificate")?;
        let auth_error =
            |e: webpki::Error| format!("client certificate authentication failed: {e}");
        let client_cert = EndEntityCert::try_from(client_cert).map_err(auth_error)?;
        let chain = client_cert
            .verify_for_usage(
                self.algorithms.all,
                &self.roots.roots,
                others,
                UnixTime::now(),
                KeyUsage::client_auth(),
                None,
                None,
            )
            .map_err(auth_error)?;
        let issuers = chain.intermediate_certificates().map(|cert| cert.subject());
        let subjects = [client_cert.subject()]
            .into_iter()
            .chain(issuers)
            .chain([chain.anchor().subject.as_ref()]);
        if subjects.filter_map(common_name::find).any(|name| self.names.contains(&name)) {
            return Ok(());
        }
        Err(format!(
            "client certificate authentication failed. The Common Name from the client certificate \
             {} was not found in the configuration cluster-verify-cn with value: {}",
            common_name::find(client_cert.subject()).unwrap_or_default(),
            self.names.join(",")
        ))
    }
}
