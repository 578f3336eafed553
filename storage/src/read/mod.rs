//! Reads the store: ranges of records (`scan`), single timestamps (`lookup`), ranges with missing
//! records (`gaps`), and everything, to find corrupt data (`verify`).

pub(crate) mod arena;
pub(crate) mod gaps;
pub(crate) mod lookup;
pub(crate) mod prewrite_reader;
pub(crate) mod recovered_records;
pub(crate) mod scan;
pub(crate) mod verify;
