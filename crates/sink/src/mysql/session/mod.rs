//! The sink's connections to a server, and what it knows of the server's properties and table
//! definitions.

pub(crate) mod columns;
pub(crate) mod free_connections;
pub(crate) mod server;
pub(crate) mod sink_connection;
pub(crate) mod width;
