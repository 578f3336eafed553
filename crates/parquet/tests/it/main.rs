//! Writes Parquet files, and reads them back.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod captures;
mod files;
mod reader;
mod runs;
mod support;
