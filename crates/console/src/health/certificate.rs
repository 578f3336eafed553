//! Finds out when certificates expire.

use std::time::Duration;

use binlog_types::Ts;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

/// When a certificate expires. None: it cannot be parsed.
pub(crate) fn expiry(certificate: &CertificateDer<'_>) -> Option<Ts> {
    // The verifier names the end of a certificate only in an error. It checks the time before everything else.
    let end_of_time = UnixTime::since_unix_epoch(Duration::MAX);
    let certificate = EndEntityCert::try_from(certificate).ok()?;
    match certificate.verify_for_usage(&[], &[], &[], end_of_time, KeyUsage::server_auth(), None, None) {
        Err(webpki::Error::CertExpired { not_after, .. }) => {
            Some(Ts::compose(not_after.as_secs().saturating_mul(1000), 0))
        }
        _ => None,
    }
}

/// When each certificate of a PEM file expires.
pub(crate) fn expiries_in_file(path: &str) -> Vec<Ts> {
    let certificates = CertificateDer::pem_file_iter(path).into_iter().flatten();
    certificates.map_while(Result::ok).filter_map(|certificate| expiry(&certificate)).collect()
}
