//! Decodes rows with a [`Plan`].

use bytes::Bytes;

use super::format2::{self, value_of_data};
use super::plan::{Absent, Handle, Plan};
use super::{NO_COLUMNS, ROW_ID, value_of};
use crate::codec::{CodecError, Datum, Reader};
use crate::{ChangeKind, Error, Row, Value};

impl Plan {
    /// Decodes an inserted row: its handle, then its columns, in TiDB's old row format or in
    /// format 2.
    pub(crate) fn insert(&self, bytes: &Bytes) -> Result<ChangeKind, Error> {
        let mut reader = Reader::new(bytes.clone());
        let mut row = match &self.handle {
            Handle::RowId | Handle::Int(None) => {
                Datum::decode(&mut reader)?;
                self.read_row(&mut reader)?
            }
            Handle::Int(Some(offset)) => {
                let handle = Datum::decode(&mut reader)?;
                let mut row = self.read_row(&mut reader)?;
                self.fill_from_handle(&mut row, *offset, handle)?;
                row
            }
            Handle::Common(offsets) => {
                let handle: Result<Vec<Datum>, _> =
                    offsets.iter().map(|_| Datum::decode(&mut reader)).collect();
                let handle = handle?;
                let mut row = self.read_row(&mut reader)?;
                for (offset, datum) in offsets.iter().zip(handle) {
                    if let Some(offset) = offset {
                        self.fill_from_handle(&mut row, *offset, datum)?;
                    }
                }
                row
            }
        };
        for (offset, (value, absent)) in row.iter_mut().zip(&self.absent).enumerate() {
            match absent {
                Absent::Value(default) if value.is_none() => *value = Some(default.clone()),
                Absent::Unreadable(source) if value.is_none() => {
                    return Err(Error::Column {
                        column: self.column_name(offset).to_owned(),
                        source: source.clone(),
                    });
                }
                Absent::NoValue | Absent::Value(_) | Absent::Unreadable(_) => {}
            }
        }
        Ok(ChangeKind::Insert(row))
    }

    /// Decodes an updated row. Each column appears twice: first with its old value, then with its
    /// new one.
    pub(crate) fn update(&self, bytes: &Bytes) -> Result<ChangeKind, Error> {
        let mut reader = Reader::new(bytes.clone());
        let mut before = self.empty_row();
        let mut after = self.empty_row();
        let mut hint = 0;
        while let Some(id) = next_id(&mut reader)? {
            let Some((offset, at)) = self.slot(id, hint) else {
                Datum::skip(&mut reader)?;
                continue;
            };
            hint = at + 1;

            let half = match before.get(offset) {
                Some(None) => &mut before,
                _ => &mut after,
            };
            match half.get_mut(offset) {
                Some(free @ None) => self.read_value(&mut reader, offset, free)?,
                _ => {
                    return Err(Error::row(format!(
                        "column {} appears more than twice",
                        self.column_name(offset)
                    )));
                }
            }
        }
        if let Some(offset) =
            (0..before.len()).find(|i| before[*i].is_some() != after[*i].is_some())
        {
            return Err(Error::row(format!(
                "column {} has no new value",
                self.column_name(offset)
            )));
        }
        Ok(ChangeKind::Update { before, after })
    }

    /// Decodes a deleted row, in TiDB's old row format or in format 2.
    pub(crate) fn delete(&self, bytes: &Bytes) -> Result<ChangeKind, Error> {
        let row = self.read_row(&mut Reader::new(bytes.clone()))?;
        Ok(ChangeKind::Delete(row))
    }

    fn empty_row(&self) -> Row {
        self.target.columns.iter().map(|_| None).collect()
    }

    fn column_name(&self, offset: usize) -> &str {
        self.target.columns.get(offset).map_or("?", |c| c.name.as_str())
    }

    #[inline(always)]
    fn read_value(
        &self,
        reader: &mut Reader,
        offset: usize,
        out: &mut Option<Value>,
    ) -> Result<(), Error> {
        let start = reader.position();
        if self.forms[offset].read(reader, out).is_none() {
            reader.rewind(start);
            let datum = Datum::decode(reader)?;
            *out = Some(self.convert(offset, |ty| value_of(datum, ty))?);
        }
        Ok(())
    }

    fn convert(
        &self,
        offset: usize,
        convert: impl FnOnce(&crate::ColumnType) -> Result<Value, CodecError>,
    ) -> Result<Value, Error> {
        let column = self.target.columns.get(offset).ok_or_else(|| Error::row("no such column"))?;
        convert(&column.ty).map_err(|source| Error::Column { column: column.name.clone(), source })
    }

    /// Fills an omitted column from the handle. A value in the row takes precedence, because the
    /// handle may hold only a sort key.
    fn fill_from_handle(&self, row: &mut Row, offset: usize, datum: Datum) -> Result<(), Error> {
        if let Some(free @ None) = row.get_mut(offset) {
            *free = Some(self.convert(offset, |ty| value_of(datum, ty))?);
        }
        Ok(())
    }

    pub(super) fn read_row(&self, reader: &mut Reader) -> Result<Row, Error> {
        let mut row = self.empty_row();
        if reader.peek() == Some(format2::FORMAT_BYTE) {
            let rest = reader.take(reader.rest().len())?;
            let mut hint = 0;
            format2::for_each_column(&rest, |id, data| {
                let Some((offset, at)) = self.slot(id, hint) else { return Ok(()) };
                hint = at + 1;
                let value = match data {
                    None => Value::Null,
                    Some(data) => self.convert(offset, |ty| value_of_data(data, ty))?,
                };
                row[offset] = Some(value);
                Ok::<(), Error>(())
            })?;
            return Ok(row);
        }
        let mut hint = 0;
        while let Some(id) = next_id(reader)? {
            let Some((offset, at)) = self.slot(id, hint) else {
                Datum::skip(reader)?;
                continue;
            };
            hint = at + 1;
            if row[offset].is_some() {
                return Err(Error::row(format!(
                    "column {} appears twice",
                    self.column_name(offset)
                )));
            }
            self.read_value(reader, offset, &mut row[offset])?;
        }
        Ok(row)
    }
}

/// The hidden row ID in an updated or deleted row of a binlog, if it has one.
pub(crate) fn row_id_of(bytes: &Bytes) -> Option<i64> {
    let mut reader = Reader::new(bytes.clone());
    while next_id(&mut reader).ok()?? != ROW_ID {
        Datum::skip(&mut reader).ok()?;
    }
    match Datum::decode(&mut reader).ok()? {
        Datum::Int(id) => Some(id),
        _ => None,
    }
}

/// The next column's ID; `None` at the end of the row.
#[inline(always)]
pub(super) fn next_id(reader: &mut Reader) -> Result<Option<i64>, Error> {
    match reader.peek() {
        None => Ok(None),
        Some(crate::codec::datum::VARINT) => {
            reader.byte()?;
            Ok(Some(reader.varint()?))
        }
        Some(NO_COLUMNS) => {
            reader.byte()?;
            if reader.is_empty() {
                return Ok(None);
            }
            Err(Error::row("expected a column id, found NULL"))
        }
        Some(_) => match Datum::decode(reader)? {
            Datum::Int(id) => Ok(Some(id)),
            other => Err(Error::row(format!("expected a column id, found {other:?}"))),
        },
    }
}
