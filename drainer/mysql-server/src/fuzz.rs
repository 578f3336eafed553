//! The fuzz target for the packets of a client.

#[path = "../../../fuzz/drive.rs"]
mod drive;

use binlog_mysql_query::charset::Charset;
use binlog_mysql_query::parse;
use binlog_mysql_query::result::Type;

use super::prepared::PreparedStatement;
use super::wire::Fields;
use super::{binary_values, dump, login, processes};

fn packet(data: &[u8]) {
    let _ = login::Response::parse(data);
    let _ = dump::Request::parse(data);
    let _ = processes::parse_registration(Fields(data));
    if let [code, value @ ..] = data {
        let _ = binary_values::put_value(&mut Vec::new(), Type::new(*code, 0), value);
    }
    for charset in [Charset::UTF8MB4, Charset::GBK] {
        let mode = parse::Mode::new("", charset);
        let mut statements = parse::Statements::new(data);
        while statements.next(mode).is_ok() && statements.has_more() {}
        let parsed = parse::Prepared::new(b"SELECT ?, ? LIMIT ?", mode).unwrap();
        let _ = PreparedStatement::new(parsed, 0, String::new()).bind(Fields(data), charset);
    }
}

#[test]
fn no_packet_makes_the_server_panic() {
    let one = 1_u64.to_le_bytes();
    let execute = |types: &[u8], values: &[u8]| [&[0, 1, 0, 0, 0, 0, 1], types, values].concat();
    let seeds = [
        [&[8, 2, 8, 0][..], &[0; 28], b"repl\0\x02abshop\0caching_sha2_password\0"].concat(),
        [&[dump::BY_GTID][..], &[0; 22], &one, &[7; 16], &one, &one, &one].concat(),
        b"\x07\0\0\0\x04host\0\0\xea\x0c".to_vec(),
        execute(&[0xf6, 0, 0xfd, 0, 1, 0x80], b"\x04-1.5\xfc\x02\0\xd6\xd0\x09"),
        execute(&[12, 0, 11, 0, 1, 0], &[&[13][..], &[1; 10], &[0; 3], &[8; 10]].concat()),
        b"\x0c2026-01-02 03:04:05.678".to_vec(),
        b"\x0b-838:59:59.5".to_vec(),
        b"SELECT /*!40001 a, */ `b``` FROM d.t WHERE c IN ('x\\' FROM', \"e\", 1e-3) -- \
          select\n/* from */"
            .to_vec(),
        b"SET @a = @@global.binlog_checksum, time_zone = 'UTC', NAMES utf8; KILL 1".to_vec(),
    ];
    drive::drive(&[("mysql_packet", packet)], &seeds);
}
