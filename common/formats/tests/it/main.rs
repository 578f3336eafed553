//! Tests of binlog files and messages, with those that the Go implementation has written.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[path = "../../../../fuzz/drive.rs"]
mod drive;
mod files;
mod messages;
