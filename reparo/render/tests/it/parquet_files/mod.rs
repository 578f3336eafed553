//! Writes Parquet files, and reads them back.

mod captures;
mod files;
mod reader;
mod runs;
mod support;
