//! Turns events into statements, and runs them.

pub(crate) mod apply;
pub(crate) mod bulk_delete;
pub(crate) mod ddl;
mod ddl_history;
mod ddl_result;
pub(crate) mod job;
pub(crate) mod mass_delete;
pub(crate) mod pipeline;
pub(crate) mod progress_transaction;
pub(crate) mod row_statement;
pub(crate) mod transactions;
