//! Reads a range from binlog files, and batches the events.

use binlog_catalog::ddl::{Statement, StatementEffect, Subject, TextSchema};
use binlog_catalog::{Ddl, Event, TableFilter};
use binlog_formats::files::{
    Archive, Decoder, Error as ArchiveError, Part, Records, complete_row, has_definition,
};
use binlog_pump_client::filter_event;
use binlog_types::{ClusterId, CommitTs, Doubt, DoubtCause, Gap, Range, SourceGap};

use crate::error::Error;
use crate::reader::ReaderMessage;
use crate::settings::FileDecoding;

/// The approximate payload size of a batch.
pub(super) const BATCH_BYTES: usize = 4 << 20;
/// How far past the end of its range a reader looks for suspect-table flags (doubts). During a gap,
/// the drainer repeats the flag every 10 seconds, and it writes at most 10 seconds past an import
/// that it does not know about yet.
const DOUBT_LOOKAHEAD_MILLIS: u64 = 30_000;

/// Reads and decodes records, with blocking I/O.
pub(super) struct FileReader {
    archive: Archive,
    pub(super) records: Records,
    decoder: Decoder,
    derives_definitions: bool,
    /// The table definitions derived from DDL statements. They are built lazily, at the first event
    /// without definitions, because that requires reading all earlier files.
    schema: Option<TextSchema>,
    filter: TableFilter,
    allow_corrupt: bool,
    through: CommitTs,
    /// Whether the files continue past the range, and may contain suspect-table flags there.
    pub(super) looks_ahead: bool,
    /// The cluster of the records so far.
    cluster: Option<ClusterId>,
    /// An open gap caused by a corrupt part of a file. It ends before the next record.
    corrupt_gap: Option<SourceGap>,
    /// An error that is deferred until the events before it have been delivered.
    error: Option<Error>,
}

impl FileReader {
    pub(super) fn new(
        archive: Archive,
        range: Range,
        decoding: &FileDecoding,
        filter: TableFilter,
        allow_corrupt: bool,
    ) -> Self {
        FileReader {
            records: archive.records(range),
            archive,
            decoder: decoding.time_zone.clone().map_or_else(Decoder::as_written, Decoder::typed),
            derives_definitions: decoding.derives_definitions,
            schema: None,
            filter,
            allow_corrupt,
            through: range.through,
            looks_ahead: false,
            cluster: None,
            corrupt_gap: None,
            error: None,
        }
    }

    pub(super) fn next_message(&mut self) -> Result<ReaderMessage, Error> {
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        let mut message = ReaderMessage::default();
        if let Err(error) = self.fill(&mut message) {
            if message.batch.events.is_empty() {
                return Err(error);
            }
            self.error = Some(error);
        }
        Ok(message)
    }

    fn fill(&mut self, ReaderMessage { batch, gaps }: &mut ReaderMessage) -> Result<(), Error> {
        let mut bytes = 0;
        while bytes < BATCH_BYTES {
            let Some(part) = self.next_part()? else {
                gaps.extend(self.corrupt_gap.take());
                // Corruption after the range must not prevent a restore up to that point.
                if self.looks_ahead
                    && let Err(error) = self.add_later_doubts(&mut batch.remarks.doubts)
                {
                    tracing::warn!(%error, "cannot check for suspect tables after the end of the \
                        range");
                }
                batch.complete_through = self.through;
                batch.is_last = true;
                break;
            };
            bytes += part.bytes;
            // The next record may have the same commit_ts, so the batch is complete only below it.
            let complete_through: CommitTs = part.commit_ts().ts().prev().into();
            if let Some(mut corrupt) = self.corrupt_gap.take() {
                let range = &mut corrupt.gap.range;
                range.through = range.after.max(complete_through);
                gaps.push(corrupt);
            }
            batch.complete_through = complete_through;
            if let Some(cluster) = part.cluster
                && let Some(earlier) = self.cluster.replace(cluster)
                && earlier != cluster
            {
                let commit_ts = part.commit_ts();
                return Err(Error::ClusterChanges { commit_ts, earlier, cluster });
            }
            if let Some(doubt) = part.doubt {
                batch.remarks.doubts.extend(self.select_doubt(doubt));
                continue;
            }
            for event in self.decoder.events(part)? {
                match self.select(event)? {
                    Some(event) => batch.events.push(event),
                    None => batch.skipped_count += 1,
                }
            }
        }
        Ok(())
    }

    fn select_doubt(&self, mut doubt: Doubt) -> Option<Doubt> {
        // A restore treats a skip as requested by its user, but this one was made by the drainer.
        if doubt.cause == DoubtCause::Skip {
            doubt.cause = DoubtCause::Other;
        }
        (doubt.table == Doubt::ANY || self.filter.allows(&doubt.database, &doubt.table))
            .then_some(doubt)
    }

    /// Adds the suspect-table flags that apply to the range but are recorded after it. The range
    /// may end inside a gap, or before the drainer learned of an import.
    fn add_later_doubts(&self, doubts: &mut Vec<Doubt>) -> Result<(), ArchiveError> {
        let end = self.through;
        let later = Range { after: end, through: CommitTs::MAX };
        let mut records = self.archive.records(later).without_rows();
        while let Some(part) = records.next_intact()? {
            let is_far = part.commit_ts().ts().minus_millis(DOUBT_LOOKAHEAD_MILLIS) > end.ts();
            match part.doubt {
                Some(doubt) if doubt.since <= end => doubts.extend(self.select_doubt(doubt)),
                None if is_far => break,
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns the next record. Skips corrupt parts if that is allowed.
    fn next_part(&mut self) -> Result<Option<Part>, ArchiveError> {
        loop {
            let (path, offset, corruption, last) = match self.records.next() {
                Err(ArchiveError::Corrupt { path, offset, corruption, last })
                    if self.allow_corrupt =>
                {
                    (path, offset, corruption, last)
                }
                other => return other,
            };
            let bytes = self.records.skip_corrupt()?;
            let reason = format!("skipped {bytes} corrupt bytes at offset {offset}: {corruption}");
            tracing::warn!(file = %path.display(), after = last.raw(), "{reason}");
            // Consecutive corrupt parts form a single gap.
            self.corrupt_gap.get_or_insert_with(|| SourceGap {
                holder: path.display().to_string(),
                gap: Gap::new(Range { after: last, through: self.through }, reason),
            });
        }
    }

    /// Applies the table filter to an event, and fills in missing table definitions if they are
    /// needed.
    fn select(&mut self, event: Event) -> Result<Option<Event>, Error> {
        let commit_ts = event.commit_ts();
        let no_definition = |why| Error::NoDefinition { commit_ts, why };
        let lacks_definitions = match &event {
            Event::Ddl(ddl) => ddl.changes.is_empty(),
            Event::Transaction(txn) => !txn.changes.iter().all(has_definition),
        };
        if lacks_definitions && self.derives_definitions && self.schema.is_none() {
            self.schema = Some(self.schema_before(commit_ts)?);
        }
        match (event, &mut self.schema) {
            (Event::Ddl(ddl), None) if lacks_definitions => {
                Ok(selects_text(&self.filter, &ddl).then_some(Event::Ddl(ddl)))
            }
            (event, None) => Ok(filter_event(event, &self.filter)),
            (Event::Ddl(mut ddl), Some(schema)) => match schema.complete_ddl(&mut ddl) {
                Err(why) if selects_text(&self.filter, &ddl) => {
                    Err(no_definition(format!("{} ({why})", Statement::parse(&ddl.query).text)))
                }
                _ => Ok(filter_event(Event::Ddl(ddl), &self.filter)),
            },
            (rows, Some(schema)) => {
                let Some(Event::Transaction(mut txn)) = filter_event(rows, &self.filter) else {
                    return Ok(None);
                };
                txn.changes
                    .iter_mut()
                    .try_for_each(|change| complete_row(schema, change))
                    .map_err(no_definition)?;
                Ok(Some(Event::Transaction(txn)))
            }
        }
    }

    /// Derives the table definitions from all DDLs before `commit_ts`.
    fn schema_before(&self, commit_ts: CommitTs) -> Result<TextSchema, Error> {
        // Missing files at the start are harmless, because a table is only known if the files
        // contain its CREATE TABLE.
        let hides_ddls =
            |gap: &&Gap| gap.range.after > CommitTs::ZERO && gap.range.through < commit_ts;
        if !self.allow_corrupt
            && let Some(gap) = self.archive.gaps().iter().find(hides_ddls)
        {
            let why = format!(
                "an earlier DDL may be lost, because {}; -allow-gaps assumes that none is",
                gap.reason
            );
            return Err(Error::NoDefinition { commit_ts, why });
        }
        let mut schema = TextSchema::default();
        let mut decoder = Decoder::as_written();
        let earlier = Range { after: CommitTs::ZERO, through: commit_ts.ts().prev().into() };
        let mut records = self.archive.records(earlier).without_rows();
        while let Some(part) = read_part(&mut records, self.allow_corrupt)? {
            if part.binlog.ddl_query.is_some()
                && let Some(Event::Ddl(mut ddl)) = decoder.events(part)?.pop()
            {
                // The schema remembers the error, in case the range needs the table.
                let _ = schema.complete_ddl(&mut ddl);
            }
        }
        Ok(schema)
    }
}

/// Reads the next record. With `allow_corrupt`, skips corrupt parts without reporting a gap.
pub(super) fn read_part(
    records: &mut Records,
    allow_corrupt: bool,
) -> Result<Option<Part>, ArchiveError> {
    if allow_corrupt { records.next_intact() } else { records.next() }
}

/// Whether the filter selects a DDL for which only the statement text is known.
pub(super) fn selects_text(filter: &TableFilter, ddl: &Ddl) -> bool {
    let statement = Statement::parse(&ddl.query);
    // Some statements also change rows in tables other than their subject.
    let changes_selected_rows = |effect: &StatementEffect| match effect {
        StatementEffect::FlashbackCluster => true,
        StatementEffect::ChangePartitions((database, table)) => {
            filter.allows(database.as_deref().unwrap_or_default(), table)
        }
        _ => false,
    };
    if statement.effects().iter().any(changes_selected_rows) {
        return true;
    }
    match &statement.subject {
        Subject::Database { name, drop: false } => filter.needs_database(name),
        Subject::Database { name, drop: true } => filter.allows(name, ""),
        Subject::Tables(tables) => tables
            .iter()
            .any(|(database, table)| filter.allows(database.as_deref().unwrap_or_default(), table)),
        Subject::Other => filter.allows(statement.database.as_deref().unwrap_or_default(), ""),
    }
}
