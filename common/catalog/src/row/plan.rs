//! Decoding plans, which map rows written under one table version (the source) to the columns of
//! another (the target).

use std::sync::Arc;

use super::fast_path::UsualForm;
use super::text::{value_of_text, zero_value};
use super::{PartitionLoss, Partitioning};
use crate::codec::CodecError;
use crate::{Column, Error, Table, Value};

/// The value of a column that an inserted row omits.
#[derive(Clone, Debug)]
pub(crate) enum Absent {
    /// No value: the downstream uses its default.
    NoValue,
    Value(Value),
    /// The default is invalid for the column's type. Decoding fails only for rows that need the
    /// default.
    Unreadable(CodecError),
}

/// The handle at the start of an inserted row.
#[derive(Clone, Debug)]
pub(crate) enum Handle {
    /// TiDB's hidden row ID, which belongs to no column.
    RowId,
    /// The integer primary key, as its offset in the target; `None` if the target lacks the column.
    Int(Option<usize>),
    /// The columns of the primary key, as their offsets in the target. `None` if the handle has
    /// only a prefix of the column, or the target lacks it.
    Common(Vec<Option<usize>>),
}

/// Maps rows written under the definition `source` to rows of `target`, the table at this position
/// of the stream.
///
/// Columns are matched by ID. Values for IDs that `target` lacks are dropped. During an ADD COLUMN,
/// TiDB writes values for the new column before it is public in `source`. These values are used if
/// `target` has the column.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) source: Arc<Table>,
    pub(crate) target: Arc<Table>,
    /// For each column that rows may have: its ID and its offset in the target. Sorted by ID.
    slots: Vec<(i64, usize)>,
    /// The expected encoding of each column of the target.
    pub(super) forms: Vec<UsualForm>,
    pub(crate) handle: Handle,
    pub(crate) absent: Vec<Absent>,
    /// The offsets of the target's stored columns that a DDL has added or rewritten after `source`.
    pub(crate) newer_columns: Vec<usize>,
    /// The partitions of `target`, if it has any and they can be computed.
    pub(crate) partitioning: Option<Partitioning>,
    /// The partitions that were removed by the job that created `target`, if any.
    pub(crate) loss: Option<PartitionLoss>,
    /// Whether `source` still has the partitions in `loss`.
    pub(crate) precedes_loss: bool,
    /// Whether a key identifies each row, in `source` and in `target`.
    pub(crate) has_row_key: bool,
}

impl Plan {
    pub(crate) fn new(source: Arc<Table>, target: Arc<Table>) -> Result<Self, Error> {
        let mut slots: Vec<(i64, usize)> = target
            .columns
            .iter()
            .enumerate()
            .filter(|(_, c)| is_in_rows(c))
            .map(|(i, c)| (c.id, i))
            .collect();
        slots.sort_unstable();
        let offset_in_target = |source_offset: usize| {
            let id = source.columns.get(source_offset)?.id;
            target.columns.iter().position(|c| c.id == id && is_in_rows(c))
        };
        let primary = source.indexes.iter().find(|i| i.primary);
        let handle = match (source.pk_is_handle, source.is_common_handle, primary) {
            (true, _, Some(index)) => {
                Handle::Int(index.columns.first().and_then(|c| offset_in_target(c.offset)))
            }
            (false, true, Some(index)) => Handle::Common(
                index
                    .columns
                    .iter()
                    .map(|c| if c.prefix.is_none() { offset_in_target(c.offset) } else { None })
                    .collect(),
            ),
            (false, false, _) => Handle::RowId,
            (_, _, None) => {
                return Err(Error::Schema(format!(
                    "table {} ({}) is clustered, but has no primary key",
                    source.id, source.name
                )));
            }
        };
        let absent = target.columns.iter().map(|c| value_if_absent(c, &source)).collect();
        // `source` can be the newer definition, because a multi-clause ALTER creates its last
        // schema version before it sends its binlog. Columns missing from `source` were then
        // dropped.
        let is_newer = |column: &Column| {
            source.version <= target.version && is_in_rows(column) && !is_public_in(&source, column)
        };
        let newer_columns =
            (0..target.columns.len()).filter(|at| is_newer(&target.columns[*at])).collect();
        let forms = target.columns.iter().map(|column| UsualForm::of(&column.ty)).collect();
        Ok(Plan {
            has_row_key: source.row_key().is_some() && target.row_key().is_some(),
            source,
            target,
            slots,
            forms,
            handle,
            absent,
            newer_columns,
            partitioning: None,
            loss: None,
            precedes_loss: false,
        })
    }

    /// Whether TiDB stores the rows under a hidden row ID, and not under their primary key.
    pub(crate) fn has_row_ids(&self) -> bool {
        matches!(self.handle, Handle::RowId)
    }

    /// Also decodes the values of virtual columns. TiDB writes them only for deleted rows.
    pub(crate) fn with_virtual_values(mut self) -> Self {
        let columns = self.target.columns.iter().enumerate();
        self.slots
            .extend(columns.filter(|(_, c)| c.public && !is_in_rows(c)).map(|(i, c)| (c.id, i)));
        self.slots.sort_unstable();
        self
    }

    /// Finds a column by its ID. Returns its offset in the target, and its position in `slots`.
    /// Tries the position `hint` first, which avoids the search when a row lists its columns in ID
    /// order.
    #[inline]
    pub(crate) fn slot(&self, id: i64, hint: usize) -> Option<(usize, usize)> {
        match self.slots.get(hint) {
            Some((at, offset)) if *at == id => Some((*offset, hint)),
            _ => {
                let at = self.slots.binary_search_by_key(&id, |(id, _)| *id).ok()?;
                self.slots.get(at).map(|(_, offset)| (*offset, at))
            }
        }
    }
}

/// Whether rows have values for this column: it is visible, and not a virtual generated column.
fn is_in_rows(column: &Column) -> bool {
    column.is_visible() && (!column.is_generated() || column.generated_stored)
}

fn is_public_in(table: &Table, column: &Column) -> bool {
    table.columns.iter().any(|c| c.id == column.id && c.public)
}

fn value_if_absent(column: &Column, source: &Table) -> Absent {
    let known = is_public_in(source, column);
    // TiDB reads the original default, even for a column that the writer did not know about,
    // whereas the downstream would fill in the current default.
    let has_other_default = column.default.is_some() && column.default != column.origin_default;
    if !is_in_rows(column) || !known && !has_other_default {
        return Absent::NoValue;
    }
    // TiDB omits NULLs of columns without a default, and generated columns have no default.
    if column.is_generated() {
        return Absent::Value(Value::Null);
    }
    match &column.origin_default {
        Some(raw) if column.time_default(raw).is_some() => Absent::NoValue,
        Some(raw) => value_of_text(column.fitting_default(raw), &column.ty)
            .map_or_else(Absent::Unreadable, Absent::Value),
        None if column.ty.is_not_null() => Absent::Value(zero_value(&column.ty)),
        None => Absent::Value(Value::Null),
    }
}
