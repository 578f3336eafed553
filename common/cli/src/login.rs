//! Connection parameters for a database server, merged from a URL, the program's configuration and
//! a `mysql` option file, each of which may supply some of them.

use binlog_types::{SslMode, TlsConfig};

use crate::cluster_flags::tls_files;
use crate::user_file::user_path;

/// The options of the `mysql` client that [`Login::set_tls`] takes.
pub const TLS_OPTIONS: [&str; 4] = ["ssl-mode", "ssl-ca", "ssl-cert", "ssl-key"];

/// The server and account parameters from one source. An empty field is unspecified.
#[derive(Clone, Default)]
pub struct Login {
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The TCP port.
    pub port: Option<u16>,
    /// The account.
    pub user: String,
    /// Its password.
    pub password: String,
    /// The files for TLS.
    pub tls: TlsConfig,
    /// If `None`, the mode depends on which TLS files are set.
    pub ssl_mode: Option<SslMode>,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.user, self.host)
    }
}

impl Login {
    /// Fills in the unspecified fields from `other`.
    #[must_use]
    pub fn or(mut self, other: Login) -> Self {
        // A weaker source must not turn off the check that a CA asks for.
        if !self.tls.is_on() {
            self.ssl_mode = self.ssl_mode.or(other.ssl_mode);
        }
        self.port = self.port.or(other.port);
        for (own, others) in [
            (&mut self.host, other.host),
            (&mut self.user, other.user),
            (&mut self.password, other.password),
            (&mut self.tls.ssl_ca, other.tls.ssl_ca),
            (&mut self.tls.ssl_cert, other.tls.ssl_cert),
            (&mut self.tls.ssl_key, other.tls.ssl_key),
        ] {
            if own.is_empty() {
                *own = others;
            }
        }
        self
    }

    /// Sets one of [`TLS_OPTIONS`].
    ///
    /// # Errors
    /// For any other option, or an unknown mode. The message includes neither the option nor the
    /// value, because they may be part of a password.
    pub fn set_tls(&mut self, option: &str, value: &str) -> Result<(), &'static str> {
        let path = user_path(value).display().to_string();
        match option {
            "ssl-ca" => self.tls.ssl_ca = path,
            "ssl-cert" => self.tls.ssl_cert = path,
            "ssl-key" => self.tls.ssl_key = path,
            "ssl-mode" => {
                let modes = "ssl-mode must be DISABLED, PREFERRED, REQUIRED, VERIFY_CA or \
                             VERIFY_IDENTITY";
                self.ssl_mode = Some(SslMode::parse(value).ok_or(modes)?);
            }
            _ => {
                return Err("name only the server, and after a ? only ssl-mode, ssl-ca, ssl-cert \
                            and ssl-key");
            }
        }
        Ok(())
    }

    /// A connection would retry an unreadable file for minutes, and not name it.
    pub(crate) fn check_tls(&self) -> Result<(), String> {
        if self.tls.ssl_cert.is_empty() != self.tls.ssl_key.is_empty() {
            return Err("ssl-cert and ssl-key belong together: give both".to_owned());
        }
        for (option, path) in tls_files(&self.tls) {
            std::fs::File::open(path).map_err(|e| format!("cannot read {option} {path}: {e}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_weaker_source_does_not_turn_a_ca_off() {
        let file = Login { ssl_mode: Some(SslMode::Disabled), ..Login::default() };
        let mut url = Login::default();
        assert_eq!(url.clone().or(file.clone()).ssl_mode, Some(SslMode::Disabled));
        url.set_tls("ssl-ca", "ca.pem").unwrap();
        assert_eq!(url.or(file).ssl_mode, None);
    }
}
