//! Describes the rows that an undo has not brought back, with their values.

use binlog_catalog::{Row, TableRef};
use binlog_changes::Image;

use super::changed_rows::DecidedRow;
use super::history::ValueStep;
use super::rows::Action;

/// Why a row is not back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hindrance {
    /// Its own history shows none.
    Unknown,
    /// Others have written its old values again, or deleted the inserted row.
    ResetByOthers,
    /// A conflict, or a later DDL.
    Reason(String),
}

/// A column that the selected updates have changed.
#[derive(Clone, Debug)]
pub struct OpenColumn {
    /// Its position in the table.
    pub offset: usize,
    /// In commit order, and never empty.
    pub steps: Vec<ValueStep>,
    /// Whether others have changed it since.
    pub is_written_later: bool,
}

/// A row with a selected change. Each of its states is `None` if the row did not exist.
#[derive(Clone, Debug)]
pub struct OpenRow {
    /// The definition of the values: the present one, unless a DDL has removed the row.
    pub table: TableRef,
    /// Before the first selected change.
    pub before: Option<Row>,
    /// After the selected changes.
    pub after: Option<Row>,
    /// At the end of the binlogs that were read.
    pub now: Option<Row>,
    /// The definition of `first_image`.
    pub first_table: TableRef,
    /// The row in a binlog, which no later DDL changes. For an update, that of the first one.
    pub first_image: Row,
    /// More than 1 only without a key.
    pub copies: u64,
    /// Empty unless the row was only updated. ON UPDATE columns do not count.
    pub columns: Vec<OpenColumn>,
    /// Another rescue has changed the row, so `columns` no longer tell the damage.
    pub is_partly_back: bool,
    /// Why it is not back.
    pub hindrance: Hindrance,
}

impl OpenRow {
    pub(super) fn of(row: &DecidedRow<'_>) -> Option<Self> {
        let DecidedRow { versions, tables, net, history, .. } = *row;
        let is_changed_later = net.later_unselected.count > 0;
        let hindrance = match &row.action {
            Action::Undo(_) => Hindrance::Unknown,
            Action::Keep | Action::SettledByOthers if is_changed_later => Hindrance::ResetByOthers,
            Action::Keep | Action::SettledByOthers | Action::MovedByOthers => return None,
            Action::Conflict { conflict, .. } => Hindrance::Reason(conflict.history.clone()),
            Action::Impossible { reason, .. } => Hindrance::Reason(reason.clone()),
        };
        let any = net
            .before
            .as_ref()
            .or(net.after.as_ref())
            .or(history.moved.as_ref())
            .or(history.damaged.as_ref())?;
        let version = versions.get(any.version)?;
        let present = tables.present_version(version.table.table.id).ok();
        let present = present.filter(|_| tables.present_row(versions, any, false).is_ok());
        let values = |image: &Option<Image>| {
            let image = image.as_ref()?;
            match present {
                Some(_) => tables.convert_image(versions, image, false).ok(),
                None => (image.version == any.version).then(|| image.row.clone()),
            }
        };
        let table = present.unwrap_or(&version.table);
        let is_written = |offset: usize| {
            table.table.columns.get(offset).is_some_and(|column| !column.updates_itself())
        };
        let columns = history
            .columns
            .iter()
            .flatten()
            .filter(|column| !column.steps.is_empty() && is_written(column.offset));
        let columns = columns.map(|column| OpenColumn {
            offset: column.offset,
            steps: column.steps.clone(),
            is_written_later: !column.later.0.is_empty(),
        });
        let mut open = OpenRow {
            table: table.clone(),
            before: values(&net.before),
            after: values(if is_changed_later { &history.damaged } else { &net.after }),
            now: values(&net.after),
            first_table: version.table.clone(),
            first_image: any.row.clone(),
            copies: 1,
            columns: columns.collect(),
            is_partly_back: history.is_partly_back,
            hindrance,
        };
        if version.key.is_none() {
            open.copies = net.added_copies.unsigned_abs();
            if net.added_copies < 0 {
                open.before = open.now.take();
                open.after = None;
            }
        }
        Some(open)
    }
}
