//! Reduces row changes to net changes, and generates the statements for them.
//!
//! `batch` groups the changes by table. `net_changes` merges the changes of tables with a key, and
//! `copy_counts` those of keyless tables. Changes that cannot be merged remain a list of
//! `ordered_change`s. `statement` and `key_list` generate the SQL, `placeholder` fills in missing
//! key values, and `conflict` computes the keys by which the scheduler orders rows. `own_index`
//! distinguishes downstream-only unique indexes from replicated ones, and `json_types` detects
//! updates that the downstream skips.

pub(crate) mod batch;
pub(crate) mod conflict;
pub(crate) mod copy_counts;
pub(crate) mod json_types;
pub(crate) mod key_list;
pub(crate) mod net_changes;
pub(crate) mod ordered_change;
pub(crate) mod own_index;
pub(crate) mod placeholder;
pub(crate) mod statement;
