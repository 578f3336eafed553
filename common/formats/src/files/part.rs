//! A record, or some rows of a large one, with the definitions of its tables.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use binlog_catalog::{Chunk, Ddl, TableRef};
use binlog_proto::pb_binlog;
use binlog_types::{ClusterId, CommitTs, Doubt, SchemaVersion, StartTs};
use bytes::Bytes;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost::{DecodeError, Message as _};

use crate::files::Error;
use crate::files::encode::BINLOG_DML_DATA;
use crate::files::record_details::{RecordDetails, RowDetails};
use crate::files::splitter::Splitter;

/// The latest definition of each table in a file, by its id.
pub(crate) type Definitions = HashMap<i64, TableRef>;

/// Whether a reader decodes the rows of a record, which is most of the work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rows {
    Decode,
    Skip,
}

/// A record, or one part of a large record. Each part is a few MiB.
#[derive(Clone, Debug)]
pub struct Part {
    /// The file.
    pub path: PathBuf,
    /// The record's offset in the uncompressed file.
    pub offset: u64,
    /// The size of the part.
    pub bytes: usize,
    /// The fields that both drainers write.
    pub binlog: pb_binlog::Binlog,
    /// The record's start_ts. The Go drainer does not write one, so its records with the same
    /// commit_ts are numbered 0, 1, 2, … to distinguish them.
    pub start_ts: StartTs,
    /// The early index drops before the record, and then its own DDL. Empty in records written by
    /// the Go drainer.
    pub ddls: Vec<Ddl>,
    /// A table that the drainer flagged as suspect from this record on.
    pub doubt: Option<Doubt>,
    /// The upstream cluster, if the record names it.
    pub cluster: Option<ClusterId>,
    pub(crate) schema_version: SchemaVersion,
    pub(crate) chunk: Chunk,
    /// Whether the next record has the same commit_ts.
    pub(crate) shares_commit_ts: bool,
    /// The definition for each row. `None`: the Go version wrote the row, or the definition was in
    /// a corrupt record.
    pub(crate) tables: Vec<Option<TableRef>>,
}

impl Part {
    /// Decodes the next part of the record at `offset`. Adds its definitions to the file's
    /// definitions.
    pub(crate) fn read(
        path: &Path,
        offset: u64,
        parts: &mut Splitter,
        definitions: &mut Definitions,
        rows: Rows,
    ) -> Result<Option<Self>, Error> {
        let decode = |payload| Part::decode(path, offset, payload, definitions, rows);
        let payload = parts.next_part().map_err(|error| error.to_string());
        payload.and_then(|payload| payload.map(decode).transpose()).map_err(|what| {
            Error::Unreadable { path: path.to_owned(), offset, commit_ts: CommitTs::ZERO, what }
        })
    }

    fn decode(
        path: &Path,
        offset: u64,
        payload: Bytes,
        definitions: &mut Definitions,
        rows: Rows,
    ) -> Result<Self, String> {
        let path = path.to_owned();
        let bytes = payload.len();
        let payload = match rows {
            Rows::Decode => payload,
            Rows::Skip => without_rows(&payload).map_err(|error| error.to_string())?,
        };
        let details = RecordDetails::decode(payload.clone()).map_err(|error| error.to_string())?;
        let binlog = pb_binlog::Binlog::decode(payload).map_err(|error| error.to_string())?;
        for table in details.tables {
            let table = table.into_table()?;
            definitions.insert(table.table.id.0, table);
        }
        let definition = |row: &RowDetails| {
            definitions
                .get(&row.table_id)
                .filter(|known| RowDetails::of(&known.table) == *row)
                .cloned()
        };
        let tables: Vec<_> =
            details.dml_data.unwrap_or_default().events.iter().map(definition).collect();
        let commit_ts = CommitTs::new(binlog.commit_ts as u64);
        let mut ddls: Vec<Ddl> = details
            .ddls
            .into_iter()
            .map(|ddl| ddl.into_ddl(commit_ts))
            .collect::<Result<_, _>>()?;
        // Sinks need each event's identity to be above the last one. An early index drop may come
        // from an earlier record, which the filter has removed. So give it a start_ts just below
        // this record's start_ts.
        for (early, distance) in ddls.iter_mut().rev().filter(|ddl| ddl.early_index_drop).zip(1..) {
            early.start_ts = StartTs::new(details.start_ts.saturating_sub(distance));
        }
        let chunk =
            Chunk { before: 0, through: details.is_continued.then_some(tables.len() as u64) };
        let start_ts = StartTs::new(details.start_ts);
        let schema_version = SchemaVersion(details.schema_version);
        let shares_commit_ts = details.shares_commit_ts;
        let doubt = details.doubt.map(|json| serde_json::from_str(&json)).transpose();
        let doubt = doubt.map_err(|error| error.to_string())?;
        Ok(Part {
            path,
            offset,
            bytes,
            binlog,
            start_ts,
            ddls,
            doubt,
            cluster: (details.cluster != 0).then_some(ClusterId(details.cluster)),
            schema_version,
            chunk,
            shares_commit_ts,
            tables,
        })
    }

    /// The record's commit_ts.
    pub fn commit_ts(&self) -> CommitTs {
        CommitTs::new(self.binlog.commit_ts as u64)
    }
}

/// Copies all fields of a payload except its rows.
fn without_rows(mut payload: &[u8]) -> Result<Bytes, DecodeError> {
    let mut others = Vec::new();
    while !payload.is_empty() {
        let field = payload;
        let (tag, wire_type) = decode_key(&mut payload)?;
        skip_field(wire_type, tag, &mut payload, DecodeContext::default())?;
        if tag != BINLOG_DML_DATA {
            others.extend_from_slice(&field[..field.len() - payload.len()]);
        }
    }
    Ok(others.into())
}
