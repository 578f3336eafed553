//! MySQL's binlog files, in row format with GTIDs and checksums:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_replication_binlog_event.html>.
//!
//! A *group* is the events of one GTID: a transaction or a DDL. The last event of a group carries
//! TiDB's commit_ts, as the XID of a transaction or in a comment after the DDL.
//!
//! [`Writer`] appends groups and assigns their GTIDs (`gtid.rs`). [`FileReader`] reads them back,
//! for clients and for the writer's crash recovery. Both use [`event`] for the layout of single
//! events. [`TableMap`] encodes a table's definition and its rows, and `column.rs` encodes each
//! value.

mod column;
mod describe;
pub mod event;
mod gtid;
pub mod history;
mod reader;
mod table_map;
mod writer;

pub use column::COLLATIONS;
pub use gtid::{Gtid, GtidSet, Uuid};
pub use reader::{FileReader, Point, Position, file_name, file_numbers, find_last};
pub use table_map::TableMap;
pub use writer::Writer;
