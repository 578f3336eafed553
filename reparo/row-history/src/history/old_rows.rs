//! Collects the rows that DDLs removed. A DDL undo copies these rows into a side table, which puts
//! them into the binlogs, where they are retained as long as the rest of the history.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::SCRATCH_PREFIX;
use binlog_catalog::{Ddl, Row, RowChange, SchemaChange, TableRef};
use binlog_error::{Error, damaged_temporary_file};
use binlog_net_changes::Sorter;
use binlog_net_changes::codec::{put_optional_row, take_optional_row};
use binlog_row_changes::side_table::SideRow;
use binlog_types::TableId;
use bytes::Bytes;

use super::spool::images;
use crate::inputs::Inputs;
use crate::target::OldRow;

/// The writer of a change to a side table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Writer {
    #[default]
    User,
    /// Reparo, while it fills the table.
    Copier,
    /// Reparo, after it has filled the table.
    Mover,
}

/// What has happened to a row of a side table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Event {
    Copied,
    Tried,
    Moved,
    /// The row's state can only be determined from the side table itself, or the user has dealt
    /// with it.
    Forgotten,
}

/// The most recent load of a side table.
#[derive(Debug)]
pub(crate) struct Filling {
    /// Its columns at that time.
    pub(crate) table: TableRef,
    rows: u64,
    /// The table was dropped, which implies that the user has dealt with any remaining rows.
    is_given_up: bool,
    /// The table was removed by a DROP DATABASE.
    is_lost: bool,
}

#[derive(Debug)]
pub(crate) struct OldRows {
    /// Keyed by the index into [`Inputs::copies`].
    pub(crate) fillings: HashMap<usize, Filling>,
    copies: HashMap<TableId, Option<usize>>,
    /// Keyed by side table ID and row number.
    events: Sorter,
    foreseen_rows: u64,
    inputs: Arc<Inputs>,
}

/// A row as it was just before a DDL.
pub(crate) struct CopiedRow {
    pub(crate) values: Row,
    pub(crate) place: OldRow,
    pub(crate) is_waiting: bool,
}

impl OldRows {
    pub(super) fn new(inputs: &Arc<Inputs>) -> Self {
        OldRows {
            fillings: HashMap::new(),
            copies: HashMap::new(),
            events: Sorter::new(&inputs.memory),
            foreseen_rows: 0,
            inputs: Arc::clone(inputs),
        }
    }

    pub(super) fn is_side_table(table: &TableRef) -> bool {
        table.table.name.starts_with(SCRATCH_PREFIX)
    }

    /// False if no pump captures the side table, or if release 0.3.0 filled it.
    pub(crate) fn has_all_of(&self, copy: usize) -> bool {
        self.fillings.get(&copy).map_or(0, |filling| filling.rows) == self.inputs.copies[copy].rows
    }

    pub(super) fn add_ddl(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            let is_by_accident = matches!(change, SchemaChange::DropDatabase { .. });
            for table in change.tables() {
                let copy = self.copies.get(&table.table.id).copied().flatten();
                if let Some(filling) = copy.and_then(|copy| self.fillings.get_mut(&copy)) {
                    filling.is_lost |= is_by_accident;
                    filling.is_given_up |= !is_by_accident && !only_alters(change);
                }
            }
        }
    }

    pub(super) fn add(&mut self, change: &RowChange, writer: Writer) -> Result<(), Error> {
        let table = &change.table;
        let id = table.table.id;
        let find =
            || self.inputs.copies.iter().position(|one| one.side == QualifiedName::of(table));
        let Some(copy) = *self.copies.entry(id).or_insert_with(find) else { return Ok(()) };
        let [before, after] = images(&change.kind);
        let Some(side) = after.or(before).and_then(|row| SideRow::of(&table.table, row)) else {
            return Ok(());
        };
        if writer == Writer::Copier {
            let new =
                || Filling { table: table.clone(), rows: 0, is_given_up: false, is_lost: false };
            let filling = self.fillings.entry(copy).or_insert_with(new);
            if filling.table.table.id != id {
                *filling = new();
            }
            filling.rows += u64::from(before.is_none());
            filling.rows = filling.rows.saturating_sub(u64::from(after.is_none()));
        }
        let event = match (writer, after) {
            (Writer::Copier, Some(_)) if side.is_plain => Event::Copied,
            (Writer::Mover, Some(_)) => Event::Tried,
            (Writer::Mover, None) => Event::Moved,
            _ => Event::Forgotten,
        };
        self.add_event(id, side.number, event, after)
    }

    /// Adds a row of a foreseen copy. Its side table gets a negative ID, which TiDB never assigns.
    pub(super) fn foresee(
        &mut self,
        copy: usize,
        table: &TableRef,
        row: &Row,
    ) -> Result<(), Error> {
        let id = TableId(-1 - copy as i64);
        if self.copies.insert(id, Some(copy)).is_none() {
            let mut table = table.clone();
            Arc::make_mut(&mut table.table).id = id;
            self.fillings
                .insert(copy, Filling { table, rows: 0, is_given_up: false, is_lost: false });
        }
        self.foreseen_rows += 1;
        self.add_event(id, self.foreseen_rows, Event::Copied, Some(row))
    }

    fn add_event(
        &mut self,
        side: TableId,
        number: u64,
        event: Event,
        row: Option<&Row>,
    ) -> Result<(), Error> {
        let mut value = vec![event as u8];
        put_optional_row(&mut value, row.filter(|_| event == Event::Copied));
        Ok(self.events.add([side.0.to_be_bytes(), number.to_be_bytes()].as_flattened(), &value)?)
    }

    pub(crate) fn for_each(
        &mut self,
        mut each: impl FnMut(CopiedRow) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let OldRows { fillings, copies, events, .. } = self;
        let mut end_row = |row: Option<CopiedRow>| {
            let Some(mut row) = row else { return Ok(()) };
            let filling = &fillings[&row.place.copy];
            row.is_waiting &= !filling.is_lost;
            if row.is_waiting && filling.is_given_up { Ok(()) } else { each(row) }
        };
        let mut open: Option<CopiedRow> = None;
        let mut open_key = Vec::new();
        events.for_each::<Error>(|key, value| {
            if key != open_key {
                key.clone_into(&mut open_key);
                end_row(open.take())?;
            }
            let (id, number, event, values) =
                decode(key, value).ok_or_else(damaged_temporary_file)?;
            let is_last =
                |copy: &usize| fillings.get(copy).is_some_and(|one| one.table.table.id == id);
            let Some(copy) = copies[&id].filter(is_last) else { return Ok(()) };
            let place = OldRow { copy, number, is_whole: true, is_untried: true };
            match (event, &mut open) {
                (Event::Tried, Some(row)) => row.place.is_untried = false,
                (Event::Moved, Some(row)) => row.is_waiting = false,
                _ => open = values.map(|values| CopiedRow { values, place, is_waiting: true }),
            }
            Ok(())
        })?;
        end_row(open)
    }
}

fn only_alters(change: &SchemaChange) -> bool {
    matches!(change, SchemaChange::AlterTable { .. })
}

fn decode(key: &[u8], value: &[u8]) -> Option<(TableId, u64, Event, Option<Row>)> {
    let (id, number) = key.split_first_chunk()?;
    let (event, row) = value.split_first()?;
    Some((
        TableId(i64::from_be_bytes(*id)),
        u64::from_be_bytes(number.try_into().ok()?),
        *[Event::Copied, Event::Tried, Event::Moved, Event::Forgotten].get(usize::from(*event))?,
        take_optional_row(&mut Bytes::copy_from_slice(row))?,
    ))
}
