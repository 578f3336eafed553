//! A change of one row, with its *role*: how the replay treats it when it computes the row's
//! *target*, the state without the mistakes. The changes are sorted by row, and then by time.

use binlog_catalog::Row;
use binlog_error::{Error, damaged_temporary_file};
use binlog_net_changes::codec::{
    put_optional_row, put_u8, put_u32, put_u64, take_optional_row, take_u8, take_u32, take_u64,
};
use binlog_net_changes::{MemoryLimits, Sorter};
use binlog_row_changes::split_updates::Link;
use binlog_types::{CommitTs, RecordId, StartTs};
use bytes::Bytes;

use crate::inputs::PlanSet;
use crate::target::OldRow;

/// What a change means for the target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Role {
    /// Not a mistake, so it also applies to the target.
    #[default]
    Kept,
    /// Kept, and made by a plain undo.
    Repair,
    Mistake,
    /// A mistake that refills a dropped table, as when a dump is replayed. Unrelated to LOAD DATA.
    Load,
    /// The effect of a mistaken DDL on the row.
    Loss,
    /// Written by a rescue.
    Rescue,
    /// Written by a rescue whose inputs are no longer fully known.
    SettledRescue,
    /// Moved out of a side table by a DDL undo.
    Return,
    /// A kept DROP or TRUNCATE. It has no images.
    Removal,
    /// A labeled DDL damaged the columns that have a value in `before`, or the whole row if there
    /// is no `before`. This only propagates the labels, including to a row that was deleted at the
    /// time.
    Harm,
    /// A mistake that cannot be traced to the current table.
    Untraceable,
}

const ROLES: [Role; 11] = [
    Role::Kept,
    Role::Repair,
    Role::Mistake,
    Role::Load,
    Role::Loss,
    Role::Rescue,
    Role::SettledRescue,
    Role::Return,
    Role::Removal,
    Role::Harm,
    Role::Untraceable,
];

#[derive(Clone, Debug, Default)]
pub(crate) struct Change {
    /// The index of its table, which is tracked across DDLs.
    pub(crate) lineage: usize,
    /// The sequence number of its transaction or DDL in the history.
    pub(crate) position: u64,
    pub(crate) record: RecordId,
    pub(crate) role: Role,
    /// The plans that label it, including reverted ones. For a settled rescue, the plans that the
    /// rescue knew about.
    pub(crate) plans: PlanSet,
    /// See [`Halves`](super::halves::Halves). For an untraceable change, the index of the reason.
    pub(crate) link: Link,
    /// Whether the row was copied to a side table. `waiting` is its location, if it is still there.
    pub(crate) is_copied: bool,
    pub(crate) waiting: Option<OldRow>,
    pub(crate) before: Option<Row>,
    pub(crate) after: Option<Row>,
}

impl Change {
    pub(crate) fn time(&self) -> u64 {
        self.record.commit_ts.raw()
    }
}

#[derive(Debug)]
pub(crate) struct SortedChanges {
    entries: Sorter,
    buffer: Vec<u8>,
}

impl SortedChanges {
    pub(super) fn new(memory: &MemoryLimits) -> Self {
        SortedChanges { entries: Sorter::new(memory), buffer: Vec::new() }
    }

    /// Adds `change`, with `images` instead of its own images.
    pub(super) fn add(
        &mut self,
        key: &[u8],
        change: &Change,
        images: [Option<&Row>; 2],
    ) -> Result<(), Error> {
        let out = &mut self.buffer;
        out.clear();
        out.extend((change.lineage as u32).to_be_bytes());
        out.extend(key);
        out.extend(change.position.to_be_bytes());
        let key_length = out.len();
        put_u64(out, change.record.commit_ts.raw());
        put_u64(out, change.record.start_ts.raw());
        put_u8(out, change.role as u8);
        put_u32(out, change.plans.len() as u32);
        change.plans.iter().for_each(|plan| put_u32(out, *plan as u32));
        put_u64(out, change.link);
        put_u8(out, change.is_copied.into());
        put_u8(out, change.waiting.is_some().into());
        if let Some(OldRow { copy, number, is_whole, is_untried }) = change.waiting {
            put_u32(out, copy as u32);
            put_u64(out, number);
            out.extend([is_whole, is_untried].map(u8::from));
        }
        images.into_iter().for_each(|image| put_optional_row(out, image));
        let (key, value) = out.split_at(key_length);
        Ok(self.entries.add(key, value)?)
    }

    /// `each` is also told whether the change is the first of its row.
    pub(crate) fn for_each(
        &mut self,
        mut each: impl FnMut(Change, bool) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut last_row = Vec::new();
        self.entries.for_each(|key, value| {
            let (row, change) = decode(key, &mut Bytes::copy_from_slice(value))
                .ok_or_else(damaged_temporary_file)?;
            let is_first = row != last_row;
            row.clone_into(&mut last_row);
            each(change, is_first)
        })
    }
}

fn decode<'a>(key: &'a [u8], input: &mut Bytes) -> Option<(&'a [u8], Change)> {
    let (row, position) = key.split_last_chunk()?;
    let commit_ts = CommitTs::new(take_u64(input)?);
    let change = Change {
        lineage: u32::from_be_bytes(*row.first_chunk()?) as usize,
        position: u64::from_be_bytes(*position),
        record: RecordId { commit_ts, start_ts: StartTs::new(take_u64(input)?) },
        role: *ROLES.get(usize::from(take_u8(input)?))?,
        plans: (0..take_u32(input)?)
            .map(|_| Some(take_u32(input)? as usize))
            .collect::<Option<_>>()?,
        link: take_u64(input)?,
        is_copied: take_u8(input)? == 1,
        waiting: match take_u8(input)? {
            0 => None,
            _ => Some(OldRow {
                copy: take_u32(input)? as usize,
                number: take_u64(input)?,
                is_whole: take_u8(input)? == 1,
                is_untried: take_u8(input)? == 1,
            }),
        },
        before: take_optional_row(input)?,
        after: take_optional_row(input)?,
    };
    Some((row, change))
}
