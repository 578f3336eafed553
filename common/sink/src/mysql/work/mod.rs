//! Turns events into statements, and runs them.
//!
//! `pipeline` runs each `job` on one of the connections. For tables with a key, `apply` plans
//! `row_statement`s. For keyless tables, `transactions` plans `progress_transaction`s, which delete
//! rows through `mass_delete` and `bulk_delete`. `ddl` runs a DDL. For TiDB, `ddl_history`
//! determines whether a DDL has already run, and `ddl_result` checks its result.
//!
//! When transactions are applied atomically, `serial` sends them in few round trips, and `large`
//! keeps one open across many jobs.

pub(crate) mod apply;
pub(crate) mod bulk_delete;
pub(crate) mod ddl;
mod ddl_history;
mod ddl_result;
mod earlier_rows;
mod guard;
pub(crate) mod job;
pub(crate) mod large;
pub(crate) mod mass_delete;
pub(crate) mod pipeline;
pub(crate) mod progress_transaction;
pub(crate) mod row_statement;
mod serial;
pub(crate) mod transactions;
