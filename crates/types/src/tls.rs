//! The TLS settings that all programs share.

use serde::Deserialize;

/// A `[security]` section: paths of PEM files. It is for connections between the programs, to PD,
/// or to a database. TLS is on if `ssl_ca` is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct TlsConfig {
    /// Certificates of the authorities that signed the other side's certificates.
    pub ssl_ca: String,
    /// Our certificate. A client without one leaves this empty.
    pub ssl_cert: String,
    /// The private key of `ssl_cert`.
    pub ssl_key: String,
    /// For servers: a client's certificate, or one of its authorities, must have one of these
    /// common names. Empty: clients need no certificate.
    pub cert_allowed_cn: Vec<String>,
}

impl TlsConfig {
    /// Whether TLS is on.
    pub fn is_on(&self) -> bool {
        !self.ssl_ca.is_empty()
    }

    /// The scheme of URLs: `https` or `http`.
    pub fn scheme(&self) -> &'static str {
        if self.is_on() { "https" } else { "http" }
    }
}
