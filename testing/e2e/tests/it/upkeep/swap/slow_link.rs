//! A proxy that makes some statements slow.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

/// Longer than a swap's first pause may last.
const DELAY: Duration = Duration::from_millis(450);

/// Returns a port that leads to the local port `server`. Requests with `text` are delayed.
pub(super) fn to(server: u16, text: &'static str) -> io::Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            thread::spawn(move || pass_on(client, server, text));
        }
    });
    Ok(port)
}

fn pass_on(mut client: TcpStream, server: u16, text: &str) -> io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", server))?;
    let mut answers = server.try_clone()?;
    let mut receiver = client.try_clone()?;
    thread::spawn(move || io::copy(&mut answers, &mut receiver));
    let mut request = [0; 4096];
    while let Ok(length @ 1..) = client.read(&mut request) {
        if String::from_utf8_lossy(&request[..length]).contains(text) {
            thread::sleep(DELAY);
        }
        server.write_all(&request[..length])?;
    }
    server.shutdown(Shutdown::Both)
}
