//! The TLS requirements of a database connection.

/// The values of the `mysql` client's `--ssl-mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SslMode {
    /// No TLS.
    Disabled,
    /// TLS if the server offers it.
    Preferred,
    /// TLS, without verifying the server's certificate.
    Required,
    /// The server's certificate must be signed by a trusted CA.
    VerifyCa,
    /// The certificate must also match the host name.
    VerifyIdentity,
}

impl SslMode {
    /// Parses a mode name, ignoring case.
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Disabled, Self::Preferred, Self::Required, Self::VerifyCa, Self::VerifyIdentity]
            .into_iter()
            .find(|mode| mode.name().eq_ignore_ascii_case(&name.replace('-', "_")))
    }

    /// The name that the `mysql` client uses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Disabled => "DISABLED",
            Self::Preferred => "PREFERRED",
            Self::Required => "REQUIRED",
            Self::VerifyCa => "VERIFY_CA",
            Self::VerifyIdentity => "VERIFY_IDENTITY",
        }
    }
}
