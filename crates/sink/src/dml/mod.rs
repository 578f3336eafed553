//! Reduces row changes to net changes, and writes the statements for them.
//!
//! `batch` groups the changes by table. `net_changes` reduces the changes of tables with a key, and
//! `copy_counts` the changes of keyless tables. Changes that cannot be reduced stay a list of
//! `ordered_change`s. `statement` and `key_list` write the SQL, `placeholder` fills in missing key
//! values, and `conflict` computes the keys by which the scheduler orders rows. `own_index` tells
//! the unique indexes of the user from the indexes of the source, and `json_types` detects updates
//! that the downstream skips.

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
