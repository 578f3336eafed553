//! How clients reach the pump: sockets, limits on connections and memory, and the gRPC and HTTP
//! services.
//!
//! `sockets` opens the sockets. `serve` accepts connections within the limit of `connection_slots`,
//! and distributes them over threads. `request_dispatcher` routes each request to `grpc` or `http`.
//! Before a large gRPC request is read, `request_body` reserves memory from the `budget`.

pub(crate) mod budget;
pub(crate) mod connection_slots;
pub(crate) mod grpc;
pub(crate) mod http;
pub(crate) mod request_body;
pub(crate) mod request_dispatcher;
pub(crate) mod serve;
pub(crate) mod sockets;
