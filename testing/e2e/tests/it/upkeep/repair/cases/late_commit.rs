//! A proxy that can deliver the COMMIT of a repair long after its client has lost the connection.
//! It can also delay the reads of one table.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

const DELAY: Duration = Duration::from_secs(6);
/// Two such reads do not fit the usual pause of a repair.
const READ_DELAY: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Passing,
    DelayingReads,
    AwaitingCommit,
    HoldingCommit,
}

pub(super) struct LateCommit {
    pub(super) port: u16,
    pub(super) stage: Arc<Mutex<Stage>>,
}

impl LateCommit {
    pub(super) fn start(server_port: u16) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let stage = Arc::new(Mutex::new(Stage::Passing));
        let proxy = LateCommit { port: listener.local_addr()?.port(), stage: Arc::clone(&stage) };
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let stage = Arc::clone(&stage);
                thread::spawn(move || serve(client, server_port, &stage));
            }
        });
        Ok(proxy)
    }
}

fn serve(mut client: TcpStream, server_port: u16, stage: &Mutex<Stage>) -> io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", server_port))?;
    server.set_nodelay(true)?;
    client.set_nodelay(true)?;
    let mut answers = server.try_clone()?;
    let mut receiver = client.try_clone()?;
    thread::spawn(move || {
        drop(io::copy(&mut answers, &mut receiver));
        receiver.shutdown(Shutdown::Both)
    });
    let mut has_saved_rows = false;
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = client.read(&mut buffer) {
        let packet = &buffer[..length];
        let text = String::from_utf8_lossy(packet);
        if text.contains("FROM `shop`.`beats`") && *stage.lock() == Stage::DelayingReads {
            thread::sleep(READ_DELAY);
        }
        has_saved_rows |= text.contains("saved1_");
        if has_saved_rows && packet.ends_with(b"COMMIT") && *stage.lock() == Stage::AwaitingCommit {
            *stage.lock() = Stage::HoldingCommit;
            client.shutdown(Shutdown::Both)?;
            thread::sleep(DELAY);
            // The drainer may have killed the session.
            drop(server.write_all(packet));
            thread::sleep(Duration::from_millis(300));
            *stage.lock() = Stage::Passing;
            break;
        }
        server.write_all(packet)?;
    }
    server.shutdown(Shutdown::Both)
}
