//! The external formats in which TiDB Binlog writes and reads binlogs and rows, one per module.
//! Binlog files, the relay log and Kafka messages must remain compatible with PingCAP's TiDB Binlog
//! (the Go implementation), so our additions go into fields and files that it ignores. The relay
//! log stores [`messages`] in the record framing of [`files`]. All writers buffer and fsync through
//! `append_file.rs`.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`files`]: the binlog files of a drainer, in a directory or in a bucket.
//! - [`messages`]: the messages of Kafka and of the relay log.
//! - [`relay`]: the files of the relay log.
//! - [`mysql_binlog`]: MySQL's binlog files.
//! - [`backup`]: full backups of Dumpling, mydumper, BR and reparo.

mod append_file;
pub mod backup;
pub mod files;
pub mod messages;
pub mod mysql_binlog;
pub mod relay;
