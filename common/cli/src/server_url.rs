//! Parses `[mysql://][USER@]HOST[:PORT][/DATABASE][?OPTIONS]`.

use std::fmt;

use crate::address::HostPort;
use crate::cluster_flags::tls_files;
use crate::login::Login;

/// The connection URL of a database server, as given in a flag.
#[derive(Clone, Debug, Default)]
pub struct ServerUrl {
    /// The server, the account and the TLS options. It never contains a password.
    pub login: Login,
    /// The database, or an empty string if the URL names none.
    pub database: String,
}

/// Why a connection URL is invalid. The calling program supplies the message and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerUrlError {
    /// The URL has a scheme other than `mysql://`, or has no scheme and is not a server address.
    Scheme,
    /// It has a password, which other users of the machine could see.
    Password,
    /// The host or the port is invalid.
    Address,
    /// An option is invalid, for the given reason.
    Option(String),
}

impl ServerUrl {
    /// Parses a URL.
    ///
    /// # Errors
    /// If it is malformed, or names a file that cannot be read.
    pub fn parse(url: &str) -> Result<Self, ServerUrlError> {
        let after_scheme = url.strip_prefix("mysql://");
        let (server, options) = split_options(after_scheme.unwrap_or(url));
        let (user, place) = server.rsplit_once('@').unwrap_or(("", server));
        let (address, database) = place.split_once('/').unwrap_or((place, ""));
        let is_address = address.chars().all(|c| c.is_alphanumeric() || "-_.:[]".contains(c));
        let address = host_and_port(address);
        if after_scheme.is_none() && (server.contains("://") || !is_address || address.is_none()) {
            return Err(ServerUrlError::Scheme);
        }
        if user.contains(':') {
            return Err(ServerUrlError::Password);
        }
        let (host, port) = address.ok_or(ServerUrlError::Address)?;
        let mut login = Login { host, port, user: user.to_owned(), ..Login::default() };
        for option in options.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            let name = name.to_lowercase().replace('_', "-");
            login
                .set_tls(&name, &decode(value))
                .map_err(|reason| ServerUrlError::Option(reason.to_owned()))?;
            // An unset variable of the shell must not turn TLS off.
            if value.is_empty() {
                return Err(ServerUrlError::Option(format!("{name} needs a file")));
            }
        }
        login.check_tls().map_err(ServerUrlError::Option)?;
        Ok(ServerUrl { login, database: decode(database.trim_end_matches('/')) })
    }

    /// Returns the query string including its `?`, or an empty string. Its paths are absolute, so
    /// it works from any working directory.
    pub fn options(&self) -> String {
        let mode = self.login.ssl_mode.map(|mode| format!("ssl-mode={}", mode.name()));
        let files =
            tls_files(&self.login.tls).map(|(name, path)| format!("{name}={}", encode(path)));
        let options = Vec::from_iter(mode.into_iter().chain(files)).join("&");
        if options.is_empty() { options } else { format!("?{options}") }
    }
}

impl fmt::Display for ServerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Login { host, port, user, .. } = &self.login;
        let at = if user.is_empty() { "" } else { "@" };
        let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        let port = port.map(|port| format!(":{port}")).unwrap_or_default();
        let slash = if self.database.is_empty() { "" } else { "/" };
        let database = encode(&self.database);
        write!(f, "mysql://{user}{at}{host}{port}{slash}{database}{}", self.options())
    }
}

/// A user may have a `?`, and a file in the options an `@`.
fn split_options(text: &str) -> (&str, &str) {
    let mut splits = text.match_indices('?').map(|(at, _)| (&text[..at], &text[at + 1..]));
    splits
        .find(|(_, options)| !options.split('=').next().unwrap_or_default().contains('@'))
        .unwrap_or((text, ""))
}

fn host_and_port(address: &str) -> Option<(String, Option<u16>)> {
    let has_port = !address.ends_with(']') && address.contains(':');
    let with_port = if has_port { address.to_owned() } else { format!("{address}:0") };
    let HostPort { host, port } = HostPort::parse(&with_port)?;
    (!host.is_empty()).then_some((host, has_port.then_some(port)))
}

fn encode(text: &str) -> String {
    text.replace('%', "%25").replace('&', "%26").replace('?', "%3F").replace('@', "%40")
}

fn decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let escape = part
            .split_at_checked(2)
            .and_then(|(hex, rest)| Some((u8::from_str_radix(hex, 16).ok()?, rest)));
        let (byte, rest) = escape.unwrap_or((b'%', part));
        bytes.push(byte);
        bytes.extend(rest.bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_read_as_people_type_it() {
        for text in ["root@tidb:4000", "tidb:4000", "tidb", "[::1]", "a?b@c@h:1", "u@h/shop"] {
            let url = format!("mysql://{text}");
            for typed in [text, &url] {
                assert_eq!(ServerUrl::parse(typed).unwrap().to_string(), url);
            }
        }
        let file = tempfile::NamedTempFile::with_suffix("a@b&c").unwrap();
        let path = file.path().display().to_string();
        let typed = format!("u@h?SSL_MODE=verify_ca&ssl-ca={}", path.replace('&', "%26"));
        let printed = ServerUrl::parse(&typed).unwrap().to_string();
        assert!(printed.starts_with("mysql://u@h?ssl-mode=VERIFY_CA&"), "{printed}");
        assert_eq!(ServerUrl::parse(&printed).unwrap().login.tls.ssl_ca, path);
    }

    #[test]
    fn a_wrong_url_is_refused() {
        for (text, reason) in [
            ("", "Scheme"),
            ("sqlite:a.db", "Scheme"),
            ("postgres://u@h", "Scheme"),
            ("root:secret@h", "Password"),
            ("mysql://h:x", "Address"),
            ("h?password=secret", "only ssl-mode"),
            ("h?ssl-mode=on", "must be DISABLED"),
            ("h?ssl-ca=", "needs a file"),
            ("h?ssl-ca=/missing.pem", "cannot read ssl-ca /missing.pem"),
            ("h?ssl-cert=a", "give both"),
        ] {
            let error = format!("{:?}", ServerUrl::parse(text).unwrap_err());
            assert!(error.contains(reason) && !error.contains("secret"), "{text}: {error}");
        }
    }
}
