//! The handshake and authentication of a client:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_connection_phase.html>.
//!
//! The drainer knows the password in plaintext, so `caching_sha2_password` always uses fast
//! authentication, and no client has to send the password itself.

use std::io;
use std::time::Duration;

use binlog_cli::tls::{Connection, Handshake};
use binlog_formats::mysql_binlog::event::SERVER_VERSION;
use binlog_mysql_query::SqlError;
use binlog_mysql_query::charset::Collation;
use bytes::BufMut as _;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::time::timeout;

use super::wire::{CommandError, Fields, Wire, malformed, status};
use crate::clients::OLD_CLIENT_ADVICE;
use crate::context::PortSettings;

const SHA2: &str = "caching_sha2_password";
const NATIVE: &str = "mysql_native_password";
const MAX_PACKET_BYTES: usize = 16 << 10;
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// Clients older than MySQL 8.0 do not know its default collation.
const UTF8MB4_GENERAL_CI: u8 = 45;

// Capability flags.
const WITH_DATABASE: u32 = 0x8;
const PROTOCOL_41: u32 = 0x200;
const TLS: u32 = 0x800;
const SEVERAL_STATEMENTS: u32 = 0x1_0000;
const PLUGINS: u32 = 0x8_0000;
/// Long passwords, found rows, long flags, transactions, scrambles of 20 bytes, and several
/// results, also of prepared statements.
const BASIC_CAPABILITIES: u32 = 0x6_a007;

type Salt = [u8; 20];

/// Whether the MySQL port has TLS.
pub(super) enum Tls {
    Off,
    Offered(Handshake),
    Required(Handshake),
}

/// The client's answer to the greeting, or its COM_CHANGE_USER.
#[derive(Debug)]
pub(super) struct Response<'a> {
    flags: u32,
    collation: u16,
    user: &'a [u8],
    scramble: &'a [u8],
    database: &'a [u8],
    plugin: &'a [u8],
}

impl<'a> Response<'a> {
    pub(super) fn parse(packet: &'a [u8]) -> Result<Self, SqlError> {
        let mut fields = Fields(packet);
        let flags = fields.u32()?;
        if flags & PROTOCOL_41 == 0 {
            return Err(malformed());
        }
        let _max_packet_bytes = fields.u32()?;
        let collation = fields.u8()?.into();
        let _filler = fields.bytes(23)?;
        Ok(Response {
            flags,
            collation,
            user: fields.zero_terminated_string(),
            scramble: fields.short()?,
            database: if flags & WITH_DATABASE == 0 {
                &[]
            } else {
                fields.zero_terminated_string()
            },
            plugin: if flags & PLUGINS == 0 {
                NATIVE.as_bytes()
            } else {
                fields.zero_terminated_string()
            },
        })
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

fn new_salt() -> io::Result<Salt> {
    let mut salt = Salt::default();
    SystemRandom::new()
        .fill(&mut salt)
        .map_err(|_| io::Error::other("the system gives no random numbers"))?;
    // Keep the salt printable, because some clients treat it as a string.
    Ok(salt.map(|byte| b'0' + byte % 64))
}

/// A connection whose client has been greeted, and has begun TLS if it wants to.
pub(super) struct Greeted {
    pub(super) wire: Wire,
    salt: Salt,
}

/// Greets a client. After an error, nothing can be sent to it.
pub(super) async fn greet(mut wire: Wire, id: u32, tls: &Tls) -> Result<Greeted, CommandError> {
    let salt = new_salt()?;
    let flags = BASIC_CAPABILITIES
        | WITH_DATABASE
        | PROTOCOL_41
        | SEVERAL_STATEMENTS
        | PLUGINS
        | if matches!(tls, Tls::Off) { 0 } else { TLS };
    // A HandshakeV10 packet.
    wire.out.add(|out| {
        out.extend(
            [&[10], SERVER_VERSION.as_bytes(), &[0], &id.to_le_bytes(), &salt[..8], &[0]].concat(),
        );
        out.put_u16_le(flags as u16);
        out.push(UTF8MB4_GENERAL_CI);
        out.put_u16_le(status::AUTOCOMMIT);
        out.put_u16_le((flags >> 16) as u16);
        out.extend([&[21], &[0; 10][..], &salt[8..], &[0], SHA2.as_bytes(), &[0]].concat());
    });
    let answer = wire.peek(MAX_PACKET_BYTES).await?.unwrap_or_default();
    if let Tls::Offered(handshake) | Tls::Required(handshake) = tls
        && Fields(answer).u32().is_ok_and(|flags| flags & TLS != 0)
    {
        wire.take_peeked();
        if let Connection::Plain(stream) = wire.stream {
            let advice = if matches!(tls, Tls::Offered(_)) { OLD_CLIENT_ADVICE } else { "" };
            let failed =
                |why| SqlError::new(1043, format!("Bad handshake: TLS has failed: {why}{advice}"));
            wire.stream = handshake.accept(stream).await.map_err(failed)?;
        }
    }
    Ok(Greeted { wire, salt })
}

impl Greeted {
    /// Authenticates the client. The caller sends the final OK packet, or the error.
    pub(super) async fn log_in(
        &mut self,
        account: &PortSettings,
        tls: &Tls,
    ) -> Result<Login, CommandError> {
        let packet = self.wire.exchange(MAX_PACKET_BYTES).await?;
        if matches!((tls, &self.wire.stream), (Tls::Required(_), Connection::Plain(_))) {
            return Err(SqlError::new(3159, "this drainer takes only connections with TLS").into());
        }
        let response =
            Response::parse(&packet).map_err(|_| SqlError::new(1043, "Bad handshake"))?;
        authenticate(&mut self.wire, response, self.salt, account).await
    }
}

/// What a client has chosen when it logged in.
pub(super) struct Login {
    pub(super) collation: Collation,
    pub(super) database: Option<String>,
    pub(super) allows_several_statements: bool,
    flags: u32,
    salt: Salt,
}

impl Login {
    /// Authenticates COM_CHANGE_USER, with which some pools reset a connection.
    pub(super) async fn change_user(
        &mut self,
        wire: &mut Wire,
        mut fields: Fields<'_>,
        account: &PortSettings,
    ) -> Result<(), CommandError> {
        let response = Response {
            flags: self.flags,
            user: fields.zero_terminated_string(),
            scramble: fields.short()?,
            database: fields.zero_terminated_string(),
            collation: fields.u16().unwrap_or(self.collation.id),
            plugin: if self.flags & PLUGINS == 0 {
                NATIVE.as_bytes()
            } else {
                fields.zero_terminated_string()
            },
        };
        let login = timeout(TIMEOUT, authenticate(wire, response, self.salt, account));
        *self = login.await.map_err(io::Error::from)??;
        Ok(())
    }
}

async fn authenticate(
    wire: &mut Wire,
    response: Response<'_>,
    salt: Salt,
    account: &PortSettings,
) -> Result<Login, CommandError> {
    let plugin = if response.plugin == SHA2.as_bytes() { SHA2 } else { NATIVE };
    let mut given = response.scramble.to_vec();
    if plugin == NATIVE && (response.plugin != NATIVE.as_bytes() || given.is_empty()) {
        // An AuthSwitchRequest packet.
        wire.out.add(|out| out.extend([&[0xfe], NATIVE.as_bytes(), &[0], &salt, &[0]].concat()));
        given = wire.exchange(MAX_PACKET_BYTES).await?;
    }
    let collation = Collation::by_id(response.collation).unwrap_or(Collation::DEFAULT);
    let charset = collation.charset;
    if !charset.is_for_clients() {
        let name = charset.name();
        let message =
            format!("Variable 'character_set_client' can't be set to the value of '{name}'");
        return Err(SqlError::new(1231, message).into());
    }
    let is_our_user = response.user == account.user.as_bytes()
        || charset.decode(response.user).is_some_and(|user| user == account.user);
    // Compare hashes, so that the timing does not reveal how much of a guess is right.
    let wanted = digest(&SHA256, &scramble(plugin, &account.password, &salt));
    if digest(&SHA256, &given).as_ref() != wanted.as_ref() || !is_our_user {
        // The message is logged. It lacks the name, which may be a misplaced password.
        let message = "Access denied: use the user and the password of [syncer.to]";
        return Err(SqlError::new(1045, message).into());
    }
    if plugin == SHA2 {
        const FAST_AUTH_SUCCESS: [u8; 2] = [1, 3];
        wire.out.add(|out| out.extend(FAST_AUTH_SUCCESS));
    }
    Ok(Login {
        collation,
        database: Some(charset.decode_name(response.database)?).filter(|name| !name.is_empty()),
        allows_several_statements: response.flags & SEVERAL_STATEMENTS != 0,
        flags: response.flags,
        salt,
    })
}
