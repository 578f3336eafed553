//! Answers requests on the drainer's HTTP and gRPC port.
//!
//! `listener` accepts the connections, `http` has the routes, and `report` collects what the
//! drainer's page shows.

mod consistency;
pub(crate) mod http;
pub(crate) mod listener;
pub(crate) mod report;
