//! The tables that the sink keeps for itself in the destination: checkpoint, progress, DDL intents,
//! loopback marks.
//!
//! `state` loads and saves what a restart needs. It uses `checkpoint` for the checkpoint table,
//! `checkpoint_copy` if that table is on another server, and `sink_tables` for progress and
//! intents. `topic_row` has the arbiter's format of the checkpoint. `loopback` and `recycle_bin`
//! are independent of the others. `fence` locks earlier runs out of a cluster.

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
