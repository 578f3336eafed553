//! Puts the tables in doubt when the pumps have seen an import that names no table.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_types::{CommitTs, Range};

use crate::context::Context;
use crate::settings::destination::Output;

/// The time that a pump may take to note an import, and the registry to answer.
const REGISTRY_DELAY_MILLIS: u64 = 10_000;

/// Checks the registry for imports after the position `after`. Then keeps checking in a background
/// task until the drainer stops.
pub(crate) async fn watch(context: Arc<Context>, after: CommitTs) {
    // Raise one doubt for each import, so that it does not return after an operator has ended it.
    let mut seen_imports = HashMap::new();
    doubt_new_imports(&context, after, &mut seen_imports).await;
    tokio::spawn(context.stop.clone().run_until_cancelled_owned(async move {
        loop {
            tokio::time::sleep(context.settings.detect_interval).await;
            doubt_new_imports(&context, after, &mut seen_imports).await;
        }
    }));
}

/// `seen_imports` has the last known end of each import.
async fn doubt_new_imports(
    context: &Context,
    mut after: CommitTs,
    seen_imports: &mut HashMap<String, CommitTs>,
) {
    let Some(doubts) = context.doubts.get() else { return };
    let settings = &context.settings;
    let writes_files =
        matches!(settings.destination, Output::Files(_)) && settings.binlog.is_none();
    if writes_files {
        // The last run may have passed a short import, and ended before the files had its doubt.
        let interval_millis = settings.detect_interval.as_millis() as u64;
        after = after.ts().minus_millis(interval_millis + REGISTRY_DELAY_MILLIS).into();
    }
    // Ignore errors. Pump discovery reads the same registry, and reports them.
    for (name, import) in context.cluster.registry.imports().await.unwrap_or_default() {
        let Some(doubt) = import.doubt_in(Range { after, through: CommitTs::MAX }) else {
            continue;
        };
        let known_end = seen_imports.insert(name, import.last_seen());
        if writes_files && known_end != Some(import.last_seen()) {
            doubts.add_period(doubt.clone(), import.last_seen());
        }
        if known_end.is_none() {
            context.imports.lock().push(doubt.clone());
            doubts.add(doubt);
        }
    }
}
