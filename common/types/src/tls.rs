//! The TLS configuration shared by all programs.

use serde::Deserialize;

/// A `[security]` section, with the paths of the PEM files for connections between components, to
/// PD, or to a database. TLS is enabled if `ssl_ca` is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct TlsConfig {
    /// The CA certificates used to verify the peer.
    pub ssl_ca: String,
    /// Our certificate. A client without one leaves this empty.
    pub ssl_cert: String,
    /// The private key of `ssl_cert`.
    pub ssl_key: String,
    /// For servers: the common names allowed for a client's certificate or one of its issuers. If
    /// empty, clients need no certificate.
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
