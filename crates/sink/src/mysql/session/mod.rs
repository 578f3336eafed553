//! Opens connections to a server, and reads the server's properties and table definitions.

pub(crate) mod changed_values;
pub(crate) mod columns;
pub(crate) mod connection;
pub(crate) mod describe;
pub(crate) mod free_connections;
pub(crate) mod opening;
pub(crate) mod server;
pub(crate) mod server_identity;
mod views;
pub(crate) mod width;
pub(crate) mod writer;
