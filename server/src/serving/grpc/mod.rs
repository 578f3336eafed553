//! The gRPC services: `binlog.Pump`, compatible with the Go version of TiDB Binlog, and our own
//! `Store`.
//!
//! `pump` answers `WriteBinlog`: `mapping` decodes the binlog, and `malformed` explains decoding
//! errors. `pull` answers `PullBinlogs`. `store` implements our own services, with the streams in
//! `scan` and `schema`; `tables` filters a scan. The streams read the disk through `reader`, and
//! `status` builds the gRPC errors.

mod malformed;
mod mapping;
mod pull;
mod pump;
mod reader;
mod scan;
pub(crate) mod schema;
mod status;
mod store;
mod tables;

pub(crate) use pull::PullService;
pub(crate) use pump::PumpService;
pub(crate) use status::use_original_oversize_error;
pub(crate) use store::StoreService;
