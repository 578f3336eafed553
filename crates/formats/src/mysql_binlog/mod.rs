//! MySQL's binlog files, in row format with GTIDs and checksums:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_replication_binlog_event.html>.
//!
//! A *group* is the events of one GTID. Its last event has the commit_ts: as the XID, or in a
//! comment of its DDL.

mod column;
pub mod event;
mod gtid;
mod reader;
mod table_map;
mod writer;

pub use column::COLLATIONS;
pub use gtid::{Gtid, GtidSet, Uuid};
pub use reader::{FileReader, Point, Position, file_name, file_numbers, find_last};
pub use table_map::TableMap;
pub use writer::Writer;
