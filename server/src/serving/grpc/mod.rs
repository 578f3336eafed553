//! The gRPC services: `binlog.Pump`, which is compatible with the Go implementation, and our own
//! `Store`.
//!
//! `pump` handles `WriteBinlog`: `mapping` decodes the binlog, and `malformed` explains decoding
//! errors. `pull` handles `PullBinlogs`. `store` implements our own services, with the streams in
//! `scan` and `schema`; `tables` filters a scan. The streams read from disk through `reader`, and
//! `scan_throttle` throttles them in favor of writes. `status` builds the gRPC errors. Uncompressed writes
//! reach `pump` through the fast path in `plain_write`.

mod malformed;
mod mapping;
mod plain_write;
mod pull;
mod pump;
mod reader;
mod saved;
mod scan;
mod scan_throttle;
pub(crate) mod schema;
mod status;
mod store;
mod tables;

pub(crate) use plain_write::PlainWriteService;
pub(crate) use pull::PullService;
pub(crate) use pump::PumpService;
pub(crate) use status::use_original_oversize_error;
pub(crate) use store::StoreService;
