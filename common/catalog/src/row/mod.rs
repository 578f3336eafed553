//! Decodes the rows of binlogs.
//!
//! TiDB writes rows in its old format, as `(column id, value)` pairs. An insert starts with the
//! row's handle. An update has the old row and then the new one. A delete has the old row. Inserts
//! and deletes in row format 2 (first byte 0x80) are supported, too.
//!
//! `plan` maps the column IDs of one table version to the columns of another, and `decode` applies
//! this plan to each row. Values take the fast path in `fast_path`, or else go through `convert`
//! and `format2`. `partitioning` and `partition_loss` find the partition of a decoded row.
//!
//! `converter` turns TiKV's stored rows into binlog rows. `project` converts decoded rows to a
//! later table version, with `cast` for changed types and `text` for defaults.

mod cast;
mod convert;
mod converter;
mod decode;
mod fast_path;
mod format2;
mod image;
mod partition_loss;
mod partitioning;
mod plan;
mod project;
pub(crate) mod stored_rows;
mod text;

pub(crate) use convert::{datum_of, value_of};
pub(crate) use converter::stored_bytes;
pub use converter::{BufferedRow, ConvertedRow, RowBuffer, RowConverter, RowKind};
pub(crate) use decode::row_id_of;
pub(crate) use partition_loss::PartitionLoss;
pub use partitioning::Partitioning;
pub(crate) use plan::Plan;
pub use project::Projection;
pub use stored_rows::StoredRows;

/// The column ID of TiDB's hidden row ID.
pub(crate) const ROW_ID: i64 = -1;
/// The single byte of a row without columns.
pub(crate) const NO_COLUMNS: u8 = 0;

#[cfg(test)]
mod tests;
