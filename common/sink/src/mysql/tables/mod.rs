//! The sink's state tables in the downstream: checkpoint, progress, DDL intents and loopback marks.
//!
//! `state` loads and saves the state needed for a restart. It uses `checkpoint` for the checkpoint
//! table, `checkpoint_copy` if that table is on another server, and `sink_tables` for progress and
//! intents. `topic_row` implements the arbiter's checkpoint format. `loopback` and `recycle_bin`
//! are independent of the others. `fence` fences off earlier runs in a clustered downstream.

pub(crate) mod checkpoint;
mod checkpoint_copy;
mod fence;
pub(crate) mod loopback;
pub(crate) mod recycle_bin;
pub(crate) mod sink_tables;
pub(crate) mod state;
mod topic_row;

/// How a server's errors name the sink's tables that any change may need, or their databases: a new
/// session reads the writer's id, and a transaction updates its fence row and the loopback mark.
pub(crate) fn used_with_each_change(options: &crate::SinkOptions) -> Vec<String> {
    let names = |schema, table| [format!("'{schema}.{table}"), format!("database '{schema}'")];
    let mut all = names(options.checkpoint_schema.as_str(), "writer").to_vec();
    all.extend(names(options.checkpoint_schema.as_str(), "fence_1"));
    if options.loopback_marks.is_some() {
        all.extend(names(loopback::LOOPBACK_MARK_SCHEMA, loopback::LOOPBACK_MARK_TABLE));
    }
    all
}
