//! Runs the part of a journaled swap that blocks replication, either during a pause or at startup.

use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_snapshot::{SwapError, SwapOutcome, SwapSession};
use binlog_sql_client::{DbKind, Destination};
use binlog_types::{CommitTs, Doubt, DoubtCause};
use binlog_upstream::Failure;
use tokio::time::sleep;

use crate::context::Context;
use crate::journal::{Journal, Stage, TableCopy};
use crate::table_states::CopyRequest;

/// A RENAME of a killed run may still wait for its lock. It gives up after one second.
const LATE_RENAME_TIME: Duration = Duration::from_secs(2);

/// Decides the swap in which an earlier run has ended. Call this before the sink gets events.
pub(crate) async fn finish_swaps(
    context: &Context,
    journal: &Journal,
    destination: &Destination,
    checkpoint: Option<CommitTs>,
) -> Result<(), Failure> {
    for copy in journal.copies() {
        let Stage::Swapping { position, swap, .. } = &copy.stage else { continue };
        tracing::info!(table = %copy.table, "finishing the swap of a copy");
        sleep(LATE_RENAME_TIME).await;
        let mut session = SwapSession::open(destination).await?;
        // If somebody has moved the checkpoint, the copy no longer fits it, and must not resume.
        let has_moved = Some(*position) != checkpoint;
        let unswapped = copy.at_stage(if has_moved { Stage::Creating } else { Stage::CatchingUp });
        // The table may have got a trigger or a key since the plan, so make a new one. But TiDB may
        // still have the rename in its queue.
        let plans_again = unswapped.can_resume() && session.kind() != DbKind::TiDb;
        if (has_moved || plans_again) && swap.is_untouched(&mut session).await? {
            session.close().await;
            journal.save(&unswapped).await?;
        } else if let Some(why) = run(context, journal, &copy, session).await? {
            tracing::info!(table = %copy.table, %why, "the swap is put off");
        }
    }
    Ok(())
}

/// Takes `copy` out of the stage [`Stage::Swapping`]. Returns `Ok(Some(why))` if the destination
/// has refused the swap, and nothing has changed.
pub(super) async fn run(
    context: &Context,
    journal: &Journal,
    copy: &TableCopy,
    mut session: SwapSession,
) -> Result<Option<SwapError>, Failure> {
    let Stage::Swapping { position, swap, doubts } = &copy.stage else { return Ok(None) };
    let outcome = swap.run(&mut session).await?;
    session.close().await;
    match outcome {
        SwapOutcome::Refused(why) => {
            journal.save(&copy.at_stage(Stage::CatchingUp)).await?;
            Ok(Some(why))
        }
        SwapOutcome::Done { problems, is_confirmed } => {
            replace_doubts(context, copy, *position, doubts).await?;
            let stage = Stage::Swapped {
                position: *position,
                swap: swap.clone(),
                problems,
                is_confirmed,
                is_lossy: doubts.iter().any(|doubt| doubt.cause != DoubtCause::Differs),
            };
            journal.save(&copy.at_stage(stage)).await?;
            Ok(None)
        }
    }
}

/// Ends the suspect flags for the old table, and adds the suspect flags for its copy.
async fn replace_doubts(
    context: &Context,
    copy: &TableCopy,
    position: CommitTs,
    new_doubts: &[Doubt],
) -> Result<(), Failure> {
    let doubts = context.replication.doubts();
    let QualifiedName { database, table } = &copy.target;
    // An import may still be running. Only a later comparison ends its suspect flag.
    let is_resolved = |doubt: &Doubt| {
        copy.request == CopyRequest::Operator
            || !matches!(doubt.cause, DoubtCause::Import | DoubtCause::Other)
    };
    doubts.settle(&copy.target.to_string(), position, is_resolved);
    doubts.take_back(database, table, position);
    for doubt in new_doubts {
        doubts.add(Doubt::new((database, table), position, doubt.cause, &doubt.reason));
    }
    Ok(doubts.save().await?)
}
