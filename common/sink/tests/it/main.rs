//! Tests the sink with real MariaDB and MySQL servers, and with SQLite files.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod alter;
mod captures;
mod changed_values;
mod chunks;
mod columns;
mod doubts;
mod earlier_runs;
mod early_index_drop;
mod fuzz;
mod incomplete;
mod json_doubles;
mod keys;
mod later_tidb;
mod long_keys;
mod managed;
mod mysql;
mod outages;
mod own_objects;
mod proxy;
mod repeated_events;
mod replay;
mod schema;
mod session;
mod set_aside;
mod sqlite;
mod support;
mod table_features;
mod taken_names;
mod takeover;
mod whole;
