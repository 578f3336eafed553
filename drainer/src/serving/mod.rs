//! Serves requests on the drainer's HTTP and gRPC port.
//!
//! `listener` accepts the connections, `http` defines the routes, and `report` collects the data
//! for the drainer's status page.

mod consistency;
pub(crate) mod http;
pub(crate) mod listener;
pub(crate) mod report;
