//! Puts the tables in doubt when the pumps have seen an import that names no table.

use std::collections::HashSet;
use std::sync::Arc;

use binlog_types::{CommitTs, Range};

use crate::context::Context;

/// Runs until the drainer stops. The destination has everything through `after`.
pub(crate) async fn watch(context: Arc<Context>, after: CommitTs) {
    let Some(doubts) = context.doubts.get() else { return };
    // An operator may end a doubt, so each import counts only once.
    let mut doubted = HashSet::new();
    let watch = async {
        loop {
            // The list of pumps comes from the same registry, and its task reports failures.
            for (name, import) in context.cluster.registry.imports().await.unwrap_or_default() {
                if let Some(doubt) = import.doubt_in(Range { after, through: CommitTs::MAX })
                    && doubted.insert(name)
                {
                    doubts.add(doubt);
                }
            }
            tokio::time::sleep(context.settings.detect_interval).await;
        }
    };
    context.stop.run_until_cancelled(watch).await;
}
