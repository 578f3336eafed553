//! How much TLS a connection to a database demands.

/// The values of the `mysql` client's `--ssl-mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SslMode {
    /// No TLS.
    Disabled,
    /// TLS if the server offers it.
    Preferred,
    /// TLS, with any certificate.
    Required,
    /// A known authority must have signed the server's certificate.
    VerifyCa,
    /// The certificate must also name the host.
    VerifyIdentity,
}

impl SslMode {
    /// Reads a name in any letter case.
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
