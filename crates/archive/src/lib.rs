//! Reads and writes the binlog files of the drainer's destination `file`. The format is that of the original, the Go
//! version.
//!
//! This crate is internal: its items may change in any release.
//!
//! ```text
//! DIR/binlog-0000000000000000-20190101010101      record record record …
//!     binlog-0000000000000001-20190101020202
//!
//! record = magic u32 │ length u64 │ payload │ CRC-32C u32      (little-endian)
//! ```
//!
//! A payload is a `pb_binlog.Binlog`: the row changes of a transaction, or the text of a DDL. Each row has
//! its column names and types. The files have no cluster id. Only those of our drainer have table definitions.
//!
//! - [`Writer`] appends events to the files of a directory, [`BucketWriter`] to those in a bucket.
//! - [`Archive`] lists the files of a directory, [`FileName`] parses their names.
//! - [`Records`] reads the records of a range in order, as [`Part`]s.
//! - [`Decoder`] converts records to events.
//! - [`TableDetails`] and [`DdlDetails`] are what our drainer adds to the records.
//! - [`Statement`] and [`StatementEffect`] infer from a DDL's text what it does.
//! - [`TextSchema`] derives table definitions from these texts.
//! - [`framing`] and [`conventions`] are the parts that the relay log uses, too.
//! - [`rename_databases`] changes database names in a DDL.

mod bucket_writer;
mod byte_stream;
mod checked_records;
mod column;
mod databases;
mod ddl_query;
mod decode;
mod directory;
mod effect;
mod encode;
mod error;
mod file_name;
mod json;
mod part;
mod record;
mod record_details;
mod record_file;
mod records;
mod rewrite;
mod schema_details;
mod splitter;
mod spool;
mod spooled_bytes;
mod statement;
mod tail;
mod text_column;
mod text_schema;
mod text_table;
mod uploader;
mod writer;

/// Files and records, whatever their payloads.
pub mod framing {
    pub use crate::checked_records::{CheckedRecord, CheckedRecords};
    pub use crate::directory::list_files;
    pub use crate::record::MAX_PAYLOAD;
    pub use crate::record_file::RecordFile;
    pub use crate::writer::{new_path, open_file};
}

/// How the Go version writes columns, values and DDL, in all its formats.
pub mod conventions {
    pub use crate::column::{column_of_type, typed_value};
    pub use crate::ddl_query::{DdlText, ddl_query, ddl_text};
    pub use crate::encode::in_zone;
    pub use crate::statement::unquoted_text;
}

pub use bucket_writer::{BucketWriter, UploadOptions};
pub use databases::rename_databases;
pub use decode::{Decoder, has_definition};
pub use directory::{Archive, FileInfo};
pub use effect::StatementEffect;
pub use error::{CorruptRecord, Error};
pub use file_name::{FileName, InvalidFileName};
pub use part::Part;
pub use record::MAGIC;
pub use records::{EarlyEnd, Records};
pub use rewrite::AddedPrimaryKey;
pub use schema_details::{DdlDetails, TableDetails};
pub use statement::{Name, Statement, Subject};
pub use text_schema::TextSchema;
pub use writer::{Writer, WriterOptions};
