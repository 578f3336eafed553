//! Recognises the statements and transactions of `undo -with-ddl`. To an undo of rows, a DDL that
//! was taken back has never happened.

use binlog_catalog::internals::{DDL_UNDO_PREFIX, UndoMark};
use binlog_catalog::{Ddl, Transaction};
use binlog_types::JobId;

const MARKER_START: &str = "/* reparo undoes job ";

/// Returns the comment in the DDLs that undo `job`. Binlogs keep it, so it must not change.
pub fn marker(job: JobId) -> String {
    format!("{MARKER_START}{} */", job.0)
}

/// Returns the job that the [`marker`] in `ddl` names.
pub fn undone_job(ddl: &Ddl) -> Option<JobId> {
    let (_, rest) =
        ddl.user_query.split_once(MARKER_START).or(ddl.query.split_once(MARKER_START))?;
    rest.split_once(" */")?.0.parse().ok().map(JobId)
}

/// Tells whether the chunks of a stream belong to the undo of a DDL.
#[derive(Debug, Default)]
pub(crate) struct DdlUndoChunks {
    is_inside: bool,
}

impl DdlUndoChunks {
    /// Call this for each chunk.
    pub(crate) fn include(&mut self, txn: &Transaction) -> bool {
        if txn.chunk.before == 0 {
            self.is_inside = UndoMark::of(txn).any(|mark| mark.id.starts_with(DDL_UNDO_PREFIX));
        }
        self.is_inside
    }
}
