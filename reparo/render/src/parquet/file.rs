//! Writes rows of cells as one Parquet file.

use std::io::{self, Write};
use std::sync::Arc;

use binlog_catalog::codec::Reader;
use bytes::Bytes;
use parquet::basic::{Compression, ZstdLevel};
use parquet::column::writer::{ColumnWriter, ColumnWriterImpl};
use parquet::data_type::{ByteArray, DataType};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type;

use crate::parquet::cell;
use crate::parquet::error::Error;
use crate::parquet::layout::Layout;

/// How many values of a column are decoded at once.
const BATCH_ROWS: usize = 1024;

/// Writes the rows in `parts` as one file. Parts are added to a row group until it has at least
/// `group_bytes`.
pub(crate) fn write(
    out: &mut (dyn Write + Send),
    layout: &Layout,
    parts: impl Iterator<Item = Result<Bytes, Error>>,
    group_bytes: usize,
) -> io::Result<()> {
    let columns = layout.file_columns().map(|(name, kind)| kind.column(&name).map(Arc::new));
    let schema = Type::group_type_builder("changes")
        .with_fields(columns.collect::<Result<_, _>>()?)
        .build()?;
    let properties = WriterProperties::builder()
        .set_compression(Compression::ZSTD(ZstdLevel::default()))
        .build();
    let mut file = SerializedFileWriter::new(out, Arc::new(schema), Arc::new(properties))?;
    let mut rows = Vec::new();
    let mut bytes = 0;
    for part in parts {
        let mut part = Reader::new(part.map_err(io::Error::other)?);
        bytes += part.rest().len();
        while !part.is_empty() {
            rows.extend(cell::read(&mut part).map_err(io::Error::other)?.map(Reader::new));
        }
        if bytes >= group_bytes {
            write_group(&mut file, &mut rows)?;
            bytes = 0;
        }
    }
    if !rows.is_empty() {
        write_group(&mut file, &mut rows)?;
    }
    file.close()?;
    Ok(())
}

/// Writes a row group, and leaves `rows` empty.
fn write_group<W: Write + Send>(
    file: &mut SerializedFileWriter<W>,
    rows: &mut Vec<Reader>,
) -> Result<(), ParquetError> {
    let mut group = file.next_row_group()?;
    while let Some(mut column) = group.next_column()? {
        match column.untyped() {
            ColumnWriter::Int32ColumnWriter(to) => {
                write_column(to, rows, number_decoder(i32::from_be_bytes))
            }
            ColumnWriter::Int64ColumnWriter(to) => {
                write_column(to, rows, number_decoder(i64::from_be_bytes))
            }
            ColumnWriter::FloatColumnWriter(to) => {
                write_column(to, rows, number_decoder(f32::from_be_bytes))
            }
            ColumnWriter::DoubleColumnWriter(to) => {
                write_column(to, rows, number_decoder(f64::from_be_bytes))
            }
            ColumnWriter::ByteArrayColumnWriter(to) => {
                write_column(to, rows, |bytes| Some(bytes.into()))
            }
            ColumnWriter::FixedLenByteArrayColumnWriter(to) => {
                write_column(to, rows, |bytes| Some(ByteArray::from(bytes).into()))
            }
            ColumnWriter::BoolColumnWriter(_) | ColumnWriter::Int96ColumnWriter(_) => {
                Err(cell_type_error())
            }
        }?;
        column.close()?;
    }
    group.close()?;
    rows.clear();
    Ok(())
}

/// Writes the next cell of each row.
fn write_column<T: DataType>(
    column: &mut ColumnWriterImpl<'_, T>,
    rows: &mut [Reader],
    decode: impl Fn(Bytes) -> Option<T::T>,
) -> Result<(), ParquetError> {
    for batch in rows.chunks_mut(BATCH_ROWS) {
        let mut values = Vec::with_capacity(batch.len());
        let mut levels = Vec::with_capacity(batch.len());
        for row in batch {
            let cell = cell::read(row).map_err(|_| cell_type_error())?;
            // Parquet's definition level: 0 is NULL.
            levels.push(i16::from(cell.is_some()));
            if let Some(bytes) = cell {
                values.push(decode(bytes).ok_or_else(cell_type_error)?);
            }
        }
        column.write_batch(&values, Some(&levels), None)?;
    }
    Ok(())
}

fn number_decoder<const N: usize, T>(from_bytes: fn([u8; N]) -> T) -> impl Fn(Bytes) -> Option<T> {
    move |bytes| bytes[..].try_into().ok().map(from_bytes)
}

fn cell_type_error() -> ParquetError {
    ParquetError::General(
        "a value does not have the type of its column. This is a bug: please report it".to_owned(),
    )
}
