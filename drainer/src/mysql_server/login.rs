//! Greets a client, and checks its password:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_connection_phase.html>.
//!
//! The drainer knows the password in plain text. So `caching_sha2_password` always uses fast
//! authentication, and no client has to send the password itself.

use std::io;

use binlog_cli::tls::{Connection, Handshake};
use binlog_formats::mysql_binlog::event::SERVER_VERSION;
use bytes::{Buf as _, BufMut as _};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use ring::rand::{SecureRandom as _, SystemRandom};

use super::wire::{AUTOCOMMIT, UTF8MB4, Wire};
use crate::settings::mysql_binlog::BinlogSettings;

const SHA2: &str = "caching_sha2_password";
const NATIVE: &str = "mysql_native_password";
const MAX_PACKET_BYTES: usize = 16 << 10;

// Capability flags.
const WITH_DATABASE: u32 = 0x8;
const PROTOCOL_41: u32 = 0x200;
const TLS: u32 = 0x800;
const PLUGINS: u32 = 0x8_0000;
/// Long passwords, found rows, long flags, transactions, scrambles of 20 bytes, and several
/// results.
const BASIC_CAPABILITIES: u32 = 0x2_a007;

/// The client's answer to the greeting.
#[derive(Debug)]
pub(super) struct Response {
    user: String,
    scramble: Vec<u8>,
    database: String,
    plugin: String,
}

impl Response {
    pub(super) fn parse(mut packet: &[u8]) -> Option<Self> {
        let take_text = |packet: &mut &[u8]| {
            let text = packet.split(|byte| *byte == 0).next().unwrap_or_default();
            *packet = packet.get(text.len() + 1..).unwrap_or_default();
            String::from_utf8_lossy(text).into_owned()
        };
        let flags = packet.try_get_u32_le().ok().filter(|flags| flags & PROTOCOL_41 != 0)?;
        // Skip the maximum packet size, the character set and the filler.
        packet = packet.get(28..)?;
        let user = take_text(&mut packet);
        let len = packet.try_get_u8().ok()?;
        let scramble = packet.split_off(..usize::from(len))?.to_vec();
        let database =
            if flags & WITH_DATABASE == 0 { String::new() } else { take_text(&mut packet) };
        let plugin = if flags & PLUGINS == 0 { NATIVE.to_owned() } else { take_text(&mut packet) };
        Some(Response { user, scramble, database, plugin })
    }
}

/// Computes the response by which a client proves that it knows `password`.
fn scramble(plugin: &str, password: &str, salt: &[u8]) -> Vec<u8> {
    let algorithm = if plugin == SHA2 { &SHA256 } else { &SHA1_FOR_LEGACY_USE_ONLY };
    let hash = |bytes: &[u8]| digest(algorithm, bytes).as_ref().to_vec();
    let once = hash(password.as_bytes());
    let twice = hash(&once);
    let salted = if plugin == SHA2 { [twice.as_slice(), salt] } else { [salt, twice.as_slice()] };
    let mask = hash(&salted.concat());
    once.iter().zip(mask).map(|(a, b)| a ^ b).collect()
}

/// Authenticates a client. Returns the connection, and the database that the client has chosen. The
/// caller sends the final OK packet.
pub(super) async fn login(
    mut wire: Wire,
    id: u32,
    account: &BinlogSettings,
    tls: &Handshake,
) -> io::Result<(Wire, String)> {
    let mut salt = [0; 20];
    SystemRandom::new()
        .fill(&mut salt)
        .map_err(|_| io::Error::other("the system gives no random numbers"))?;
    // Keep the salt printable, because some clients treat it as a string.
    let salt = salt.map(|byte| b'0' + byte % 64);
    let flags = BASIC_CAPABILITIES
        | WITH_DATABASE
        | PROTOCOL_41
        | PLUGINS
        | if account.tls.is_on() { TLS } else { 0 };
    // The greeting: a HandshakeV10 packet.
    wire.out.add(|out| {
        out.extend(
            [&[10], SERVER_VERSION.as_bytes(), &[0], &id.to_le_bytes(), &salt[..8], &[0]].concat(),
        );
        out.put_u16_le(flags as u16);
        out.push(UTF8MB4);
        out.put_u16_le(AUTOCOMMIT);
        out.put_u16_le((flags >> 16) as u16);
        out.extend([&[21], &[0; 10][..], &salt[8..], &[0], SHA2.as_bytes(), &[0]].concat());
    });
    let mut packet = wire.exchange(MAX_PACKET_BYTES).await?;
    if account.tls.is_on() {
        wire.stream = match wire.stream {
            Connection::Plain(stream)
                if packet.as_slice().try_get_u32_le().is_ok_and(|flags| flags & TLS != 0) =>
            {
                tls.accept(stream).await.map_err(io::Error::other)?
            }
            _ => {
                return Err(wire
                    .send_fatal_error(3159, "this drainer takes only connections with TLS")
                    .await);
            }
        };
        packet = wire.exchange(MAX_PACKET_BYTES).await?;
    }
    let Some(mut response) = Response::parse(&packet) else {
        return Err(wire.send_fatal_error(1043, "Bad handshake").await);
    };
    let plugin = if response.plugin == SHA2 { SHA2 } else { NATIVE };
    if plugin == NATIVE && (response.plugin != NATIVE || response.scramble.is_empty()) {
        // An AuthSwitchRequest packet.
        wire.out.add(|out| out.extend([&[0xfe], NATIVE.as_bytes(), &[0], &salt, &[0]].concat()));
        response.scramble = wire.exchange(MAX_PACKET_BYTES).await?;
    }
    // Compare hashes, so that the timing does not reveal how much of a guess is right.
    let given = digest(&SHA256, &response.scramble);
    let wanted = digest(&SHA256, &scramble(plugin, &account.password, &salt));
    if given.as_ref() != wanted.as_ref() || response.user != account.user {
        return Err(wire
            .send_fatal_error(1045, "Access denied: use the user and the password of [syncer.to]")
            .await);
    }
    if plugin == SHA2 {
        const FAST_AUTH_SUCCESS: [u8; 2] = [1, 3];
        wire.out.add(|out| out.extend(FAST_AUTH_SUCCESS));
    }
    Ok((wire, response.database))
}
