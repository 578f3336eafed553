//! The formats in which binlogs and rows leave TiDB Binlog, and come back.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`files`]: the binlog files of a drainer, in a directory or in a bucket.
//! - [`messages`]: the messages of Kafka and of the relay log.
//! - [`relay`]: the files of the relay log.
//! - [`backup`]: full backups of Dumpling, mydumper, BR and reparo.

mod append_file;
pub mod backup;
pub mod files;
pub mod messages;
pub mod mysql_binlog;
pub mod relay;
