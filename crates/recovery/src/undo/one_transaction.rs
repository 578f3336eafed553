//! Undoes all changes in one transaction. The same transaction marks the undo as finished in the undo table. So after a
//! lost connection, that table shows whether the commit succeeded.

use binlog_sink::render_guarded_change;
use tokio::sync::mpsc;

use super::plan::UndoPlan;
use super::progress::UndoProgress;
use super::row_result::run_statement;
use super::rows::split_copies;
use super::undo_table::UndoTable;
use crate::context::Context;
use crate::error::Error;

const MAX_WAITING_ROWS: usize = 256;

/// Applies all changes, and commits if every row was as expected. On return, `undo` reflects what is committed, even
/// after an error.
pub(super) async fn write(
    plan: UndoPlan,
    table: &mut UndoTable,
    undo: &mut UndoProgress,
    context: &Context,
) -> Result<(), Error> {
    let position = undo.conflicts_through;
    let after = UndoProgress { done: undo.total, ..undo.clone() };
    let (sender, mut changes) = mpsc::channel(MAX_WAITING_ROWS);
    let sender_thread = tokio::task::spawn_blocking(move || {
        let mut plan = plan;
        // If the receiver is closed, the undo has stopped already.
        let sent = plan.for_each_change(|_, change| {
            split_copies(change, u64::MAX, |change| {
                sender.blocking_send(Ok(change)).map_err(|_| Error::ReceiverClosed)
            })
        });
        if let Err(error) = sent {
            let _ = sender.blocking_send(Err(error));
        }
    });
    let written = async {
        table.begin_part(undo, &after).await?;
        while let Some(change) = changes.recv().await {
            let change = change?;
            if let Some(statement) = render_guarded_change(&change) {
                run_statement(&mut table.session, &change, &statement).await?;
            }
        }
        // If the thread panicked, some changes were never sent, so do not commit.
        sender_thread.await.map_err(|_| Error::ReaderPanicked { position })?;
        table.commit_part(undo, &after).await
    };
    let written = tokio::select! {
        biased;
        () = context.stopped() => None,
        written = written => Some(written),
    };
    match written {
        None => table.settle_after_signal(undo).await,
        Some(Err(error)) => {
            // If the database does not answer, `undo.unconfirmed` keeps the number of rows whose commit is uncertain.
            let _ = table.settle(undo).await;
            if undo.is_finished() { Ok(()) } else { Err(error) }
        }
        Some(Ok(())) => Ok(()),
    }
}
