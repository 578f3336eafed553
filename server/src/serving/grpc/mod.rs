//! The gRPC services: `binlog.Pump`, compatible with the Go version of TiDB Binlog, and our own
//! `Store`.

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
