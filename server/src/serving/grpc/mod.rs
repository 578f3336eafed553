//! The gRPC services: `binlog.Pump`, compatible with the Go version of TiDB Binlog, and our own
//! `Store`.
//!
//! `pump` answers `WriteBinlog`: `mapping` decodes the binlog, and `malformed` explains decoding
//! errors. `pull` answers `PullBinlogs`. `store` implements our own services, with the streams in
//! `scan` and `schema`; `tables` filters a scan. The streams read the disk through `reader`, and
//! `rest` says how long they pause for the writes. `status` builds the gRPC errors. Uncompressed
//! writes reach `pump` through `plain_write`.

mod malformed;
mod mapping;
mod plain_write;
mod pull;
mod pump;
mod reader;
mod rest;
mod saved;
mod scan;
pub(crate) mod schema;
mod status;
mod store;
mod tables;

pub(crate) use plain_write::PlainWriteService;
pub(crate) use pull::PullService;
pub(crate) use pump::PumpService;
pub(crate) use status::use_original_oversize_error;
pub(crate) use store::StoreService;
