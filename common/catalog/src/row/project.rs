//! Converts decoded rows to a later version of their table, so that `reparo undo` can restore rows
//! that were changed before a DDL.

use std::sync::Arc;

use binlog_types::Zone;

use super::cast::{cast, is_compatible};
use super::text::{value_of_text, zero_value};
use crate::column_pairs::new_column_ids;
use crate::{Column, Error, Row, Table, Value, tp};

/// Where a column of the new version gets its value.
#[derive(Debug)]
enum Origin {
    /// From the old column at this offset, unchanged.
    Same(usize),
    /// From the old column at this offset, converted to another type.
    Converted(usize),
    /// The column was added later. Holds the value that the DDL gave to existing rows.
    Added(Value),
    /// No value is available: the column is virtual, hidden or not public yet, or existing rows
    /// were filled with the time at which the DDL ran.
    NoValue,
}

/// Converts rows from one version of a table to a later one, using only the two definitions. Values
/// that the database computed between the two versions cannot be reproduced.
///
/// Columns are matched by ID, because they may be renamed. If the ID no longer exists, they are
/// matched by name: TiDB gives a column a new ID when a type change rewrites its values.
#[derive(Debug)]
pub struct Projection {
    from: Arc<Table>,
    to: Arc<Table>,
    columns: Vec<Origin>,
    dropped: Vec<usize>,
    zone: Option<Zone>,
}

impl Projection {
    /// Prepares the conversion between two versions of a table.
    ///
    /// # Errors
    /// When the default of an added column does not fit its type.
    pub fn new(from: Arc<Table>, to: Arc<Table>) -> Result<Self, Error> {
        let new_ids = new_column_ids(&from, &to, None);
        let old_offset = |column: &Column| {
            let by_id = from.columns.iter().position(|old| old.id == column.id);
            by_id.or_else(|| {
                from.columns.iter().position(|old| new_ids.get(&old.id) == Some(&column.id))
            })
        };
        let mut columns = Vec::with_capacity(to.columns.len());
        let mut kept = vec![false; from.columns.len()];
        for column in &to.columns {
            columns.push(match old_offset(column) {
                Some(at) => {
                    if let Some(kept) = kept.get_mut(at) {
                        *kept = true;
                    }
                    let same = from.columns.get(at).is_some_and(|c| c.is_compatible_with(column));
                    if same { Origin::Same(at) } else { Origin::Converted(at) }
                }
                None if !column.is_visible() || column.is_generated() => Origin::NoValue,
                None => column.origin_value()?.map_or(Origin::NoValue, Origin::Added),
            });
        }
        let dropped = (0..from.columns.len())
            .filter(|at| !kept[*at] && from.columns.get(*at).is_some_and(Column::is_writable))
            .collect();
        Ok(Projection { from, to, columns, dropped, zone: None })
    }

    /// Sets the time zone in which type changes convert TIMESTAMPs; `None` is UTC.
    #[must_use]
    pub fn in_zone(self, zone: Option<Zone>) -> Self {
        Projection { zone, ..self }
    }

    /// Whether a type change converts from or to TIMESTAMP, so that the time zone matters.
    pub fn converts_timestamps(&self) -> bool {
        let is_timestamp =
            |column: Option<&Column>| column.is_some_and(|c| c.ty.tp == tp::TIMESTAMP);
        self.columns.iter().enumerate().any(|(at, origin)| {
            let Origin::Converted(from) = origin else { return false };
            is_timestamp(self.from.columns.get(*from)) != is_timestamp(self.to.columns.get(at))
        })
    }

    /// The old version of the table.
    pub fn source(&self) -> &Arc<Table> {
        &self.from
    }

    /// Whether rows stay unchanged.
    pub fn is_identity(&self) -> bool {
        Arc::ptr_eq(&self.from, &self.to)
            || self.from.columns.len() == self.columns.len()
                && self
                    .columns
                    .iter()
                    .enumerate()
                    .all(|(at, c)| matches!(c, Origin::Same(from) if *from == at))
    }

    /// The old columns that the new version no longer has.
    pub fn dropped(&self) -> impl Iterator<Item = &Column> {
        self.dropped.iter().filter_map(|at| self.from.columns.get(*at))
    }

    /// The columns that were added since the old version.
    pub fn added(&self) -> impl Iterator<Item = &Column> {
        let is_added = |at: &usize| matches!(self.columns.get(*at), Some(Origin::Added(_)));
        (0..self.columns.len()).filter(is_added).filter_map(|at| self.to.columns.get(at))
    }

    /// Converts a row. With `fill`, added columns get the value that existing rows received
    /// upstream. Without `fill`, they have no value.
    ///
    /// # Errors
    /// When a value does not fit its column's new type.
    pub fn row(&self, row: &Row, fill: bool) -> Result<Row, Error> {
        let value = |(origin, column): (&Origin, &Column)| match origin {
            Origin::Same(at) => Ok(row.get(*at).cloned().flatten()),
            Origin::Converted(at) => match (row.get(*at), self.from.columns.get(*at)) {
                (Some(Some(value)), Some(old)) => {
                    old.cast(value, column, self.zone.as_ref()).map(Some)
                }
                _ => Ok(None),
            },
            Origin::Added(value) => Ok(fill.then(|| value.clone())),
            Origin::NoValue => Ok(None),
        };
        self.columns.iter().zip(&self.to.columns).map(value).collect()
    }
}

impl Column {
    /// The column's value in rows written before it was added; `None` if that value is the time at
    /// which the DDL ran.
    ///
    /// # Errors
    /// When the default does not fit the column's type.
    pub fn origin_value(&self) -> Result<Option<Value>, Error> {
        match &self.origin_default {
            Some(raw) if self.time_default(raw).is_some() => Ok(None),
            Some(raw) => self.value_of(self.fitting_default(raw)).map(Some),
            None if self.ty.is_not_null() => Ok(Some(self.zero())),
            None => Ok(Some(Value::Null)),
        }
    }

    /// Truncates a binary default to the column's length. TiDB stores each invalid UTF-8 byte of a
    /// default as three bytes, and reads back only what fits.
    pub(super) fn fitting_default<'a>(&self, raw: &'a [u8]) -> &'a [u8] {
        let is_cut = self.ty.is_bytes() && matches!(self.ty.tp, tp::STRING | tp::VARCHAR);
        let length = usize::try_from(self.ty.flen).ok().filter(|_| is_cut);
        length.and_then(|length| raw.get(..length)).unwrap_or(raw)
    }

    /// Parses the text of a DEFAULT. For BIT, the bytes are big-endian.
    ///
    /// # Errors
    /// When the text does not fit the column's type.
    pub fn value_of(&self, text: &[u8]) -> Result<Value, Error> {
        value_of_text(text, &self.ty)
            .map_err(|source| Error::Column { column: self.name.clone(), source })
    }

    /// The value that a NOT NULL column without a default gets if an insert omits it.
    pub fn zero(&self) -> Value {
        zero_value(&self.ty)
    }

    /// Whether values of this column are also valid for `new`, without conversion.
    pub fn is_compatible_with(&self, new: &Column) -> bool {
        is_compatible(&self.ty, &new.ty)
    }

    /// Converts a value of this column to the type of `new`, as MODIFY COLUMN does. TIMESTAMPs are
    /// converted in the time zone `zone`; `None` is UTC.
    ///
    /// # Errors
    /// When the value does not fit the new type.
    pub fn cast(&self, value: &Value, new: &Column, zone: Option<&Zone>) -> Result<Value, Error> {
        if self.is_compatible_with(new) {
            return Ok(value.clone());
        }
        cast(value, self, new, zone)
            .map_err(|source| Error::Column { column: new.name.clone(), source })
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::{SchemaVersion, TableId};

    use super::*;
    use crate::{ColumnType, TableBuilder};

    fn table(columns: &[(i64, &str, ColumnType)]) -> Arc<Table> {
        let mut builder = TableBuilder::new(TableId(1), "t", SchemaVersion(1));
        for (_, name, ty) in columns {
            builder = builder.column(*name, ty.clone());
        }
        let mut table = builder.build();
        for (column, (id, ..)) in table.columns.iter_mut().zip(columns) {
            column.id = *id;
        }
        Arc::new(table)
    }

    fn text(t: &'static str) -> Option<Value> {
        Some(Value::Text(t.into()))
    }

    #[test]
    fn columns_match_by_id_and_else_by_name() {
        let old = table(&[
            (1, "id", ColumnType::int()),
            (2, "name", ColumnType::varchar(10)),
            (3, "n", ColumnType::varchar(10)),
            (4, "gone", ColumnType::int()),
        ]);
        // `name` was renamed. `n` has a new type, and therefore a new id. `gone` was dropped, and
        // `fresh` is new.
        let new = table(&[
            (1, "id", ColumnType::bigint()),
            (6, "n", ColumnType::decimal(6, 2)),
            (2, "title", ColumnType::varchar(10)),
            (7, "fresh", ColumnType::int().not_null()),
        ]);
        let projection = Projection::new(old, new).unwrap();
        let row = vec![Some(Value::Int(5)), text("a"), text("1.5"), Some(Value::Int(9))];
        let decimal = Some(Value::Decimal("1.50".into()));
        let projected = vec![Some(Value::Int(5)), decimal.clone(), text("a"), None];
        assert_eq!(projection.row(&row, false).unwrap(), projected);
        let filled = vec![Some(Value::Int(5)), decimal, text("a"), Some(Value::Int(0))];
        assert_eq!(projection.row(&row, true).unwrap(), filled);
        let names =
            |columns: Vec<&Column>| columns.iter().map(|c| c.name.clone()).collect::<Vec<_>>();
        assert_eq!(names(projection.dropped().collect()), ["gone"]);
        assert_eq!(names(projection.added().collect()), ["fresh"]);
        assert!(!projection.is_identity());
        let bad = vec![Some(Value::Int(5)), text("a"), text("no number"), None];
        let error = projection.row(&bad, false).unwrap_err().to_string();
        assert!(error.contains(r#"column n: "no number" does not fit"#), "{error}");
    }

    #[test]
    fn enum_values_follow_their_names_to_new_positions() {
        let old = table(&[(1, "e", ColumnType::enumeration(["a", "b"]))]);
        let new = table(&[(1, "e", ColumnType::enumeration(["b", "a", "c"]))]);
        let projection = Projection::new(old, Arc::clone(&new)).unwrap();
        assert_eq!(
            projection.row(&vec![Some(Value::Enum(1))], false).unwrap(),
            [Some(Value::Enum(2))]
        );
        assert!(Projection::new(Arc::clone(&new), new).unwrap().is_identity());
    }
}
