//! TiDB's schema objects as they are stored in TiKV: their keys, and their JSON.
//!
//! `keys` locates the objects in TiKV. `parse`, `job` and `diff` parse their JSON with the help of
//! `json_keys` and `json_types`, and `write` generates such JSON. `job_row` and `running_ddl`
//! inspect unfinished DDLs. `enforced_indexes`, `early_job`, `marker` and `notice` define what pumps
//! add for their readers. `foreign_keys` reads the actions of foreign keys.

pub(crate) mod diff;
mod early_job;
mod enforced_indexes;
mod foreign_keys;
mod job;
mod job_row;
pub mod job_type;
mod json_keys;
mod json_types;
pub(crate) mod keys;
pub(crate) mod marker;
mod notice;
mod parse;
mod running_ddl;
mod write;

#[doc(hidden)]
pub use diff::requires_reload;
pub use diff::{SchemaDiff, parse_diff};
pub(crate) use early_job::job_in_effect;
pub use early_job::may_be_in_effect;
pub(crate) use enforced_indexes::EnforcedIndexes;
pub use enforced_indexes::{enforced_indexes_object, may_drop_unique_index};
pub(crate) use foreign_keys::{ForeignKey, cascading_keys};
pub use job::{Job, objects_of_job, unreadable_job};
pub use job_row::{JobStep, with_finished_ts};
pub use keys::JOB_TABLE_ID;
#[doc(hidden)]
pub use keys::counter_key;
pub use keys::{
    MetaKey, database_key, databases_range, diff_key, job_history_range, job_key, job_of_key,
    running_jobs_range, schema_version_key, sequence_of_key, table_key, tables_range,
};
#[doc(hidden)]
pub use marker::SchemaMarker;
pub use notice::Notice;
pub use parse::{
    database_object, parse_database, parse_table, partial_unique_indexes, partition_ids,
    table_object,
};
pub use running_ddl::{has_no_running_ddl, is_being_imported, reorganised_partition_ids};
pub use write::{JobSpec, database_json, job_json, table_json};

/// Table IDs above this belong to tables that TiDB uses internally for DDL.
pub const MAX_GLOBAL_ID: i64 = (1 << 48) - 1 - 1000;
