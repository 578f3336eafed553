//! An accepted connection, with or without TLS.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

/// An accepted connection after its handshake.
#[derive(Debug)]
pub enum Connection {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    Tls(Box<TlsStream<TcpStream>>),
    /// Over a Unix socket, so from this machine.
    Unix(UnixStream),
}

/// The client of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Whether the client runs on this machine.
    is_local: bool,
    /// Whether the client has sent an allowed certificate.
    has_certificate: bool,
}

impl Caller {
    /// Whether the client may call protected HTTP endpoints without a token.
    pub fn is_trusted(self) -> bool {
        self.is_local || self.has_certificate
    }
}

impl Connected for Connection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        match self {
            Connection::Plain(stream) => {
                Caller { is_local: is_local(stream), has_certificate: false }
            }
            Connection::Tls(stream) => {
                let (stream, session) = stream.get_ref();
                // The server asks for a certificate only if `cert-allowed-cn` is set. The handshake
                // has then checked it.
                let has_certificate =
                    session.peer_certificates().is_some_and(|chain| !chain.is_empty());
                Caller { is_local: is_local(stream), has_certificate }
            }
            Connection::Unix(_) => Caller { is_local: true, has_certificate: false },
        }
    }
}

/// Whether the client runs on this machine: it uses a loopback address, or both ends have the same
/// address.
fn is_local(stream: &TcpStream) -> bool {
    let (Ok(client), Ok(server)) = (stream.peer_addr(), stream.local_addr()) else { return false };
    let client = client.ip().to_canonical();
    let server = server.ip().to_canonical();
    client.is_loopback() || client == server
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Connection::Plain(stream) => Pin::new(stream).poll_read(task, buffer),
            Connection::Tls(stream) => Pin::new(stream).poll_read(task, buffer),
            Connection::Unix(stream) => Pin::new(stream).poll_read(task, buffer),
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Connection::Plain(stream) => Pin::new(stream).poll_write(task, bytes),
            Connection::Tls(stream) => Pin::new(stream).poll_write(task, bytes),
            Connection::Unix(stream) => Pin::new(stream).poll_write(task, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Connection::Plain(stream) => Pin::new(stream).poll_flush(task),
            Connection::Tls(stream) => Pin::new(stream).poll_flush(task),
            Connection::Unix(stream) => Pin::new(stream).poll_flush(task),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Connection::Plain(stream) => Pin::new(stream).poll_shutdown(task),
            Connection::Tls(stream) => Pin::new(stream).poll_shutdown(task),
            Connection::Unix(stream) => Pin::new(stream).poll_shutdown(task),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Connection::Plain(stream) => Pin::new(stream).poll_write_vectored(task, pieces),
            Connection::Tls(stream) => Pin::new(stream).poll_write_vectored(task, pieces),
            Connection::Unix(stream) => Pin::new(stream).poll_write_vectored(task, pieces),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Connection::Plain(stream) => stream.is_write_vectored(),
            Connection::Tls(stream) => stream.is_write_vectored(),
            Connection::Unix(stream) => stream.is_write_vectored(),
        }
    }
}
