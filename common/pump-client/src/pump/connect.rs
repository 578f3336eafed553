//! Settings for connections to pumps.

use binlog_types::TlsConfig;

/// Settings for connections to pumps.
#[derive(Clone, Debug, Default)]
pub struct ConnectOptions {
    /// Each connection reads the TLS files again, so that they can be renewed without a restart.
    pub tls: TlsConfig,
    /// Lets Go pumps compress their binlogs with gzip.
    pub gzip: bool,
}
