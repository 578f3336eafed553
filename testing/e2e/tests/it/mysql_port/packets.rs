//! Commands of MySQL's protocol, for tests that send them without a driver.

use anyhow::Result;
use binlog_e2e::raw_client::{RawClient, Refusal};

pub(super) const PING: &[u8] = b"\x0e";
pub(super) const EOF: u8 = 0xfe;

pub(super) fn query(sql: impl AsRef<[u8]>) -> Vec<u8> {
    [b"\x03", sql.as_ref()].concat()
}

pub(super) fn prepare(sql: &str) -> Vec<u8> {
    [b"\x16", sql.as_bytes()].concat()
}

fn for_statement(code: u8, id: u32, rest: &[&[u8]]) -> Vec<u8> {
    [&[code][..], &id.to_le_bytes(), &rest.concat()].concat()
}

/// `parameters` has the bitmap of NULLs, whether types follow, the types, and the values.
pub(super) fn execute(id: u32, parameters: &[u8]) -> Vec<u8> {
    for_statement(0x17, id, &[&[0, 1, 0, 0, 0], parameters])
}

pub(super) fn open_cursor(id: u32) -> Vec<u8> {
    for_statement(0x17, id, &[&[1, 1, 0, 0, 0]])
}

pub(super) fn long_data(id: u32, parameter: u16, part: &[u8]) -> Vec<u8> {
    for_statement(0x18, id, &[&parameter.to_le_bytes(), part])
}

pub(super) fn close(id: u32) -> Vec<u8> {
    for_statement(0x19, id, &[])
}

pub(super) fn reset(id: u32) -> Vec<u8> {
    for_statement(0x1a, id, &[])
}

pub(super) fn fetch(id: u32, rows: u32) -> Vec<u8> {
    for_statement(0x1c, id, &[&rows.to_le_bytes()])
}

/// Asks for the binlog from its start.
pub(super) fn dump(server_id: u32) -> Vec<u8> {
    [&b"\x12\x04\0\0\0\0\0"[..], &server_id.to_le_bytes()].concat()
}

/// Reads packets up to an EOF, which is the last of the result.
pub(super) fn read_through_eof(client: &mut RawClient) -> Result<Vec<Vec<u8>>> {
    let mut packets = Vec::<Vec<u8>>::new();
    while packets.last().is_none_or(|packet| packet[0] != EOF) {
        packets.push(client.read_packet()?);
    }
    Ok(packets)
}

/// Reads packets up to an error.
pub(super) fn read_refusal(client: &mut RawClient) -> Result<Refusal> {
    loop {
        if let Err(error) = client.read_packet() {
            return error.downcast();
        }
    }
}
