//! How clients reach the pump: sockets, limits on connections and memory, and the gRPC and HTTP
//! services.

pub(crate) mod budget;
pub(crate) mod connection_slots;
pub(crate) mod grpc;
pub(crate) mod http;
pub(crate) mod request_body;
pub(crate) mod request_dispatcher;
pub(crate) mod serve;
pub(crate) mod sockets;
