//! Discards or holds back side table rows, so that the DDL undo moves only the old rows that can be
//! restored unchanged.

use std::collections::BTreeMap;

use anyhow::Result;
use binlog_row_history::{Conflict, Fate, Obstacle, OldRow, Target, Targets};
use binlog_runner::producer::Producer;
use binlog_sql_client::Session;
use binlog_types::CommitTs;
use binlog_undo_ddl::{discard_side_rows, hold_side_rows};

use crate::verdict::tally::why_not_restored;

const ROWS_PER_STATEMENT: usize = 2000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Treatment {
    Discard,
    Hold,
    /// `-new-ids` may still restore it.
    Release,
}

fn treatment(target: &Target, row: &OldRow, has_failed: bool) -> Option<Treatment> {
    match (&target.fate, &target.conflict) {
        (Fate::Move, _) => None,
        _ if why_not_restored(target, has_failed).is_none() => Some(Treatment::Discard),
        _ if !row.is_whole => None,
        (Fate::Stays, Some(Conflict::KeyTaken)) | (Fate::Left(Obstacle::IdTaken { .. }), _) => {
            Some(Treatment::Release)
        }
        _ => Some(Treatment::Hold),
    }
}

/// Also returns whether any row was removed from its side table.
pub(super) async fn settle(
    session: &mut Session,
    mut targets: Targets,
    has_failed: bool,
) -> Result<(Targets, bool)> {
    let inputs = targets.inputs();
    let mut batches = Producer::start(CommitTs::ZERO, move |send| {
        let mut open = BTreeMap::<_, Vec<u64>>::new();
        targets.for_each(|target| {
            for row in &target.old_rows {
                let Some(treatment) = treatment(&target, row, has_failed) else { continue };
                let numbers = open.entry((row.copy, treatment)).or_default();
                numbers.push(row.number);
                if numbers.len() == ROWS_PER_STATEMENT {
                    send(((row.copy, treatment), std::mem::take(numbers)))?;
                }
            }
            Ok(())
        })?;
        open.into_iter().try_for_each(send).map(|()| targets)
    });
    let mut has_discarded = false;
    while let Some(((copy, treatment), mut numbers)) = batches.next().await {
        numbers.sort_unstable();
        let copy = &inputs.copies[copy];
        match treatment {
            Treatment::Discard => discard_side_rows(session, copy, &numbers).await?,
            _ => hold_side_rows(session, copy, &numbers, treatment == Treatment::Hold).await?,
        }
        has_discarded |= treatment == Treatment::Discard;
    }
    Ok((batches.finish().await?, has_discarded))
}
