//! Buffers the row changes that a rescue reads, in order, spilling to disk if necessary. `labels`
//! reads them back once the whole history, and thus each table's final definition, is known.

use binlog_catalog::{ChangeKind, Row};
use binlog_error::{Error, damaged_temporary_file};
use binlog_net_changes::codec::{put_optional_row, put_u64, take_optional_row, take_u64};
use binlog_net_changes::{MemoryLimits, Sorter};
use binlog_types::{CommitTs, RecordId, StartTs};
use bytes::Bytes;

/// The author of a transaction, according to its marker row: the row that reparo updates in its own
/// transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Author {
    #[default]
    Application,
    Undo,
    DdlUndo,
    /// A rescue. Holds the index into [`History::runs`](super::History::runs).
    Run(usize),
}

/// The transaction of a change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Origin {
    /// A sequence number over the transactions and DDLs of the history.
    pub(crate) position: u64,
    pub(crate) record: RecordId,
    pub(crate) author: Author,
}

pub(crate) struct SpooledChange {
    /// The sequence number of the change in the spool.
    pub(crate) number: usize,
    pub(crate) origin: Origin,
    /// The index into [`History::layouts`](super::History::layouts).
    pub(crate) layout: usize,
    pub(crate) kind: ChangeKind,
}

#[derive(Debug)]
pub(crate) struct Spool {
    entries: Sorter,
    buffer: Vec<u8>,
}

/// The row before and after a change.
pub(crate) fn images(kind: &ChangeKind) -> [Option<&Row>; 2] {
    match kind {
        ChangeKind::Insert(row) => [None, Some(row)],
        ChangeKind::Delete(row) => [Some(row), None],
        ChangeKind::Update { before, after } => [Some(before), Some(after)],
    }
}

impl Spool {
    pub(super) fn new(memory: &MemoryLimits) -> Self {
        Spool { entries: Sorter::new(memory), buffer: Vec::new() }
    }

    pub(super) fn add(
        &mut self,
        origin: Origin,
        layout: usize,
        kind: &ChangeKind,
    ) -> Result<(), Error> {
        let author = match origin.author {
            Author::Application => 0,
            Author::Undo => 1,
            Author::DdlUndo => 2,
            Author::Run(run) => 3 + run as u64,
        };
        let RecordId { commit_ts, start_ts } = origin.record;
        let out = &mut self.buffer;
        out.clear();
        for number in [origin.position, commit_ts.raw(), start_ts.raw(), author, layout as u64] {
            put_u64(out, number);
        }
        images(kind).into_iter().for_each(|image| put_optional_row(out, image));
        Ok(self.entries.add(&[], out)?)
    }

    pub(crate) fn for_each(
        &mut self,
        mut each: impl FnMut(SpooledChange) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut count = 0;
        self.entries.for_each(|_, value| {
            count += 1;
            each(
                decode(count - 1, &mut Bytes::copy_from_slice(value))
                    .ok_or_else(damaged_temporary_file)?,
            )
        })
    }
}

fn decode(number: usize, input: &mut Bytes) -> Option<SpooledChange> {
    let position = take_u64(input)?;
    let commit_ts = CommitTs::new(take_u64(input)?);
    let record = RecordId { commit_ts, start_ts: StartTs::new(take_u64(input)?) };
    let author = match take_u64(input)? {
        0 => Author::Application,
        1 => Author::Undo,
        2 => Author::DdlUndo,
        run => Author::Run(run as usize - 3),
    };
    let layout = take_u64(input)? as usize;
    let kind = match (take_optional_row(input)?, take_optional_row(input)?) {
        (Some(before), Some(after)) => ChangeKind::Update { before, after },
        (Some(before), None) => ChangeKind::Delete(before),
        (None, after) => ChangeKind::Insert(after?),
    };
    Some(SpooledChange { number, origin: Origin { position, record, author }, layout, kind })
}
