//! Generates guarded statements, which modify a row only if it has its expected values.
//!
//! `guarded_group` combines guarded changes into statements, using the CASE expressions of
//! `row_values`. `guarded_checks` and `server_zone` generate the SQL that runs before and after
//! them.

pub(crate) mod digest_v1;
mod guarded_checks;
pub(crate) mod guarded_group;
pub(crate) mod row_values;
mod server_zone;
pub(crate) mod write_zone;
