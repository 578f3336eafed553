//! Determines when certificates expire.

use binlog_types::Ts;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use x509_cert::Certificate;
use x509_cert::der::Decode as _;

/// When a certificate expires. None: it cannot be parsed.
pub(crate) fn expiry(certificate: &CertificateDer<'_>) -> Option<Ts> {
    let end = Certificate::from_der(certificate).ok()?.tbs_certificate().validity().not_after;
    Some(Ts::compose(end.to_unix_duration().as_secs().saturating_mul(1000), 0))
}

/// When each certificate of a PEM file expires.
pub(crate) fn expiries_in_file(path: &str) -> Vec<Ts> {
    let certificates = CertificateDer::pem_file_iter(path).into_iter().flatten();
    certificates.map_while(Result::ok).filter_map(|certificate| expiry(&certificate)).collect()
}
