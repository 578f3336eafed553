//! The formats in which binlogs and rows leave TiDB Binlog, and come back. Each module is one
//! format. The relay log stores [`messages`] in the record framing of [`files`]. All writers buffer
//! and sync through `append_file.rs`.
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
