//! Puts the tables in doubt when the pumps have seen an import that names no table.

use std::collections::HashSet;
use std::sync::Arc;

use binlog_types::{CommitTs, Range};

use crate::context::Context;

/// Checks the registry for imports after the position `after`. Then keeps checking in a background
/// task until the drainer stops.
pub(crate) async fn watch(context: Arc<Context>, after: CommitTs) {
    // Raise one doubt for each import, so that it does not return after an operator has ended it.
    let mut seen_imports = HashSet::new();
    doubt_new_imports(&context, after, &mut seen_imports).await;
    tokio::spawn(context.stop.clone().run_until_cancelled_owned(async move {
        loop {
            tokio::time::sleep(context.settings.detect_interval).await;
            doubt_new_imports(&context, after, &mut seen_imports).await;
        }
    }));
}

async fn doubt_new_imports(context: &Context, after: CommitTs, seen_imports: &mut HashSet<String>) {
    let Some(doubts) = context.doubts.get() else { return };
    // Ignore errors. Pump discovery reads the same registry, and reports them.
    for (name, import) in context.cluster.registry.imports().await.unwrap_or_default() {
        if let Some(doubt) = import.doubt_in(Range { after, through: CommitTs::MAX })
            && seen_imports.insert(name)
        {
            context.imports.lock().push(doubt.clone());
            doubts.add(doubt);
        }
    }
}
