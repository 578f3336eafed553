//! The fuzz target for a Go pump's value log.

use binlog_proto::binlog::BinlogType;

use super::value_log::tests::{record, torn};
use super::value_log::{self, ReadPositions, ValueLogFile};
use crate::fuzz::drive;

/// Reads the bytes as a finished file, and as the newest one.
fn files(data: &[u8]) {
    drive::with_file("value/000000.vlog", data, |dir| {
        std::fs::write(dir.join("value/000001.vlog"), data).unwrap();
        let positions = ReadPositions { read_by_all: 15, resolved_at: 20 };
        let _ = value_log::read(&ValueLogFile::list(dir).unwrap(), positions);
    });
}

#[test]
fn no_value_log_makes_the_pump_panic() {
    let outcomes =
        [record(BinlogType::Commit, 10, 20), record(BinlogType::Rollback, 30, 0)].concat();
    drive::drive(
        &[("value_log", files)],
        &[[&outcomes[..], &torn(), &outcomes].concat(), outcomes],
    );
}
