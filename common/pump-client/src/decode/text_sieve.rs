//! Skips the transactions that do not contain a search string, without decoding their rows.

use std::fmt;

use binlog_catalog::packed::unpack;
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
        objects.iter().any(|object| self.0(&unpack(object).json))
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

#[cfg(test)]
mod tests {
    use binlog_catalog::packed::pack;
    use binlog_proto::store::ObjectKind;
    use binlog_types::{CommitTs, StartTs};

    use super::*;
    use crate::record::Record;

    #[test]
    fn only_rows_of_a_known_schema_that_lack_the_text_are_skipped() {
        let sieve = TextSieve(Box::new(|bytes| bytes.contains(&b'x')));
        let records =
            [(5, "a"), (5, "ax"), (6, "a"), (0, "a"), (5, "")].map(|(version, text)| Record {
                start_ts: StartTs::new(1),
                commit_ts: CommitTs::new(2),
                schema_version: SchemaVersion(version),
                extra: Default::default(),
                payload: text.into(),
            });
        let mut batch = RecordBatch { records: records.into(), ..RecordBatch::default() };
        sieve.apply(&mut batch, SchemaVersion(5));
        assert_eq!(
            Vec::from_iter(batch.records.iter().map(Record::is_fake)),
            [true, false, false, false, false]
        );
    }

    #[test]
    fn a_member_of_an_enum_is_found_in_a_packed_definition() {
        let json = format!("{{\"Elems\":[\"{}\"]}}", "gold".repeat(500)).into();
        let table =
            pack(SchemaObject { kind: ObjectKind::Table as i32, json, ..Default::default() });
        let sieve =
            TextSieve(Box::new(|bytes| bytes.windows(12).any(|some| some == b"goldgoldgold")));
        assert!(!sieve.0(&table.json));
        assert!(sieve.is_defeated_by(&[table]));
    }
}
