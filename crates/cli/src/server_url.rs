//! Parses `mysql://USER@HOST:PORT`.

use crate::address::HostPort;

/// A database server, as a flag names it.
#[derive(Debug)]
pub struct ServerUrl {
    /// The account. Empty: the URL names none.
    pub user: String,
    /// The server.
    pub address: HostPort,
}

/// What is wrong with the URL of a server. The program says what to write instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerUrlError {
    /// It does not begin with `mysql://`.
    Scheme,
    /// It has a password, which other users of the machine could see.
    Password,
    /// It names a database.
    Database,
    /// The host or the port is invalid.
    Address,
}

impl ServerUrl {
    /// Parses a URL.
    ///
    /// # Errors
    /// If it has another form.
    pub fn parse(url: &str, default_port: u16) -> Result<Self, ServerUrlError> {
        let server = url.strip_prefix("mysql://").ok_or(ServerUrlError::Scheme)?;
        let (user, address) = server.rsplit_once('@').unwrap_or(("", server));
        if user.contains(':') {
            return Err(ServerUrlError::Password);
        }
        let address = address.strip_suffix('/').unwrap_or(address);
        if address.contains('/') {
            return Err(ServerUrlError::Database);
        }
        let has_port = !address.ends_with(']') && address.contains(':');
        let address =
            if has_port { address.to_owned() } else { format!("{address}:{default_port}") };
        let address = HostPort::parse(&address).filter(|server| !server.host.is_empty());
        Ok(ServerUrl { user: user.to_owned(), address: address.ok_or(ServerUrlError::Address)? })
    }
}
