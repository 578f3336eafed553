//! The read path: range scans (`scan`), point lookups by timestamp (`lookup`), ranges with missing
//! records (`gaps`), and a full scan that detects corruption (`verify`).
//!
//! Most records come from the column family `log`. A read-only store cannot write recovered records
//! there, so it lists them in `recovered_records`, and `prewrite_reader` fetches their payloads. A
//! scan allocates its payloads from an `arena`.

pub(crate) mod arena;
pub(crate) mod gaps;
pub(crate) mod lookup;
pub(crate) mod prewrite_reader;
pub(crate) mod recovered_records;
pub(crate) mod scan;
pub(crate) mod verify;
