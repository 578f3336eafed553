//! Opens the sockets on which a pump listens.

use std::net::SocketAddr;
use std::path::Path;

use tokio::net::{TcpSocket, UnixListener};

use crate::error::Error;
use crate::settings::checked::Settings;

/// Reserves the address without listening yet.
pub(crate) async fn bind(settings: &Settings) -> Result<(TcpSocket, SocketAddr), Error> {
    let addr = settings.addr.to_string();
    // An empty host means every address, as in Go.
    let bind_addr =
        if settings.addr.host.is_empty() { format!("0.0.0.0{addr}") } else { addr.clone() };
    let listen_error = |cause| Error::Listen { addr: addr.clone(), cause };
    let mut last_error = std::io::ErrorKind::AddrNotAvailable.into();
    for addr in tokio::net::lookup_host(bind_addr).await.map_err(listen_error)? {
        match bind_to(addr) {
            Ok(bound) => return Ok(bound),
            Err(error) => last_error = error,
        }
    }
    Err(listen_error(last_error))
}

fn bind_to(addr: SocketAddr) -> std::io::Result<(TcpSocket, SocketAddr)> {
    let socket = if addr.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // Connections of the previous process may not be closed yet.
    socket.set_reuseaddr(true)?;
    socket.bind(addr)?;
    let addr = socket.local_addr()?;
    Ok((socket, addr))
}

/// Listens on a unix socket. Replaces the socket file of a process that has ended, but not one that
/// is in use.
pub(crate) fn listen_on_socket(path: &Path) -> Result<UnixListener, Error> {
    let listen_error = |cause| Error::Listen { addr: path.display().to_string(), cause };
    match std::os::unix::net::UnixStream::connect(path) {
        Ok(_) => return Err(listen_error(std::io::ErrorKind::AddrInUse.into())),
        Err(e) if e.kind() == std::io::ErrorKind::ConnectionRefused => {
            std::fs::remove_file(path).map_err(listen_error)?;
        }
        Err(_) => {}
    }
    UnixListener::bind(path).map_err(listen_error)
}
