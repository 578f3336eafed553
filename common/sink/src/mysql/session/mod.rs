//! The sink's connections to a server, and its cached view of the server's properties and table
//! definitions.
//!
//! Every statement runs on a `sink_connection`. At startup, `server` detects the dialect and the
//! limits, and `free_connections` caps the number of workers. `columns` caches each table's
//! columns, and warns about the columns that `width` finds too narrow. It also caches the
//! downstream-only unique indexes (`own_indexes`).

pub(crate) mod columns;
pub(crate) mod free_connections;
mod own_indexes;
pub(crate) mod server;
pub(crate) mod sink_connection;
pub(crate) mod width;
