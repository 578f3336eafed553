//! Transactions as TiDB writes them: the prewrite, its acknowledgement, a commit_ts from the
//! oracle, the commit.

use crate::fill::{fill, write_transactions};
use crate::report::Report;
use crate::session::Session;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    fill("fillsync", session, write_transactions)
}
