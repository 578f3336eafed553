//! Relays connections, so that they seem to come from another machine.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use anyhow::{Context as _, ensure};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// Starts a relay to `target` (`127.0.0.1:port`) and returns its address. `target` sees connections
/// from another address of this machine. The relay runs until the process ends. `target` may start
/// later.
///
/// # Errors
/// When this machine has no address besides the loopback address.
pub fn relay_from_outside(target: &str) -> anyhow::Result<SocketAddr> {
    let target: SocketAddr = target.parse()?;
    // A UDP socket sends nothing when it connects. It only shows the address that it would use.
    let probe = UdpSocket::bind("0.0.0.0:0")?;
    probe
        .connect("192.0.2.1:9")
        .context("this machine needs another address than the loopback address")?;
    let from = probe.local_addr()?.ip();
    ensure!(!from.is_loopback() && from != target.ip(), "this machine has only the address {from}");
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    let addr = listener.local_addr()?;
    std::thread::Builder::new().name("relay".to_owned()).spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime for the relay").block_on(async move {
            let listener = TcpListener::from_std(listener).expect("a listener for the relay");
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(pass_on(stream, from, target));
            }
        });
    })?;
    Ok(addr)
}

/// If a connection fails, it is closed, and the client notices that.
async fn pass_on(mut stream: TcpStream, from: IpAddr, target: SocketAddr) -> std::io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((from, 0).into())?;
    let mut other = socket.connect(target).await?;
    copy_bidirectional(&mut stream, &mut other).await.map(drop)
}
