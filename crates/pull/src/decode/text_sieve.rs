//! Skips the transactions that lack a text, without decoding their rows.

use std::fmt;

use binlog_proto::store::SchemaObject;
use binlog_types::SchemaVersion;

use crate::mutations::{Content, split};
use crate::pump::spool::Payload;
use crate::record::RecordBatch;

type HasText = Box<dyn Fn(&[u8]) -> bool + Send + Sync>;

pub(super) struct TextSieve(pub(super) HasText);

impl TextSieve {
    /// Rows may have the text without storing it: as a member of an ENUM or a SET, or as the default
    /// of an added column.
    pub(super) fn is_defeated_by(&self, objects: &[SchemaObject]) -> bool {
        objects.iter().any(|object| self.0(&object.json))
    }

    /// Turns the records without the text into fake binlogs. The sieve has seen the schema up to
    /// `known`.
    pub(super) fn apply(&self, batch: &mut RecordBatch, known: SchemaVersion) {
        for record in &mut batch.records {
            let is_notice = || {
                let content = split(Payload::Memory(&record.payload), &mut Vec::new());
                !matches!(content, Ok(Content::Rows(_)))
            };
            // A DDL has no version, and a large payload is in a file.
            let has_rows = (1..=known.0).contains(&record.schema_version.0)
                && !record.payload.is_empty()
                && !(batch.is_captured && is_notice());
            if has_rows && !self.0(&record.payload) {
                record.start_ts = record.commit_ts.ts().into();
                record.payload.clear();
            }
        }
    }
}

impl fmt::Debug for TextSieve {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TextSieve(…)")
    }
}
