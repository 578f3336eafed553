//! Reads and writes the binlog files of the drainer's `file` downstream. The format is that of
//! PingCAP's TiDB Binlog (the Go implementation).
//!
//! ```text
//! DIR/binlog-0000000000000000-20190101010101      record record record …
//!     binlog-0000000000000001-20190101020202
//!
//! record = magic u32 │ length u64 │ payload │ CRC-32C u32      (little-endian)
//! ```
//!
//! A payload is a `pb_binlog.Binlog`: the row changes of a transaction, or the text of a DDL. Each
//! row has its column names and types. Only the files of our drainer have table definitions and a
//! cluster id.
//!
//! To write, `encode.rs` turns events into payloads, and `record_file.rs` frames them. `tail.rs`
//! finds where to resume after a crash, and `uploader.rs` moves closed files to a bucket. To read,
//! `byte_stream.rs` decompresses a file, `record.rs` verifies its records, `splitter.rs` splits
//! large ones into parts, and `decode.rs` turns the parts into events.
//!
//! - [`Writer`] appends events to the files of a directory, [`BucketWriter`] to the files in a
//!   bucket.
//! - [`Archive`] lists the files of a directory, [`FileName`] parses their names.
//! - [`Records`] reads the records of a range in order, as [`Part`]s.
//! - [`Decoder`] converts records to events.
//! - [`TableDetails`] and [`DdlDetails`] are what our drainer adds to the records.
//! - [`complete_row`] attaches a table definition derived from DDL text to a row.
//! - [`framing`] and [`conventions`] are the parts shared with the relay log.

mod bucket_writer;
mod byte_stream;
mod checked_records;
mod column;
mod ddl_query;
mod decode;
mod directory;
mod encode;
mod error;
mod file_name;
mod json;
mod part;
mod record;
mod record_details;
mod record_file;
mod records;
mod schema_details;
mod splitter;
pub(crate) mod tail;
mod text_rows;
mod upload_dir;
mod uploader;
mod writer;

/// File naming and record framing, independent of the payload.
pub mod framing {
    pub use crate::files::checked_records::{CheckedRecord, CheckedRecords};
    pub use crate::files::directory::list_files;
    pub use crate::files::record::MAX_PAYLOAD;
    pub use crate::files::record_file::RecordFile;
    pub use crate::files::writer::{new_path, open_file};
}

/// How the Go implementation encodes columns, values and DDL in all of its formats.
pub mod conventions {
    pub use crate::files::column::{column_of_type, typed_value};
    pub use crate::files::ddl_query::{DdlText, ddl_query, ddl_text};
    pub use crate::files::encode::in_zone;
}

pub use bucket_writer::{BucketWriter, UploadOptions};
pub use decode::{Decoder, has_definition};
pub use directory::{Archive, FileInfo};
pub use error::{CorruptRecord, Error};
pub use file_name::{FileName, InvalidFileName};
pub use part::Part;
pub use record::MAGIC;
pub use records::{EarlyEnd, Records};
pub use schema_details::{DdlDetails, TableDetails};
pub use text_rows::complete_row;
pub use writer::{Writer, WriterOptions};
