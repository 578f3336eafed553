//! A hash of an undo's steps and their order. An interrupted undo resumes only if the digest of its
//! recomputed plan matches the stored one.
//!
//! | version | text | order of the rows |
//! |---|---|---|
//! | 1 | 64 hexadecimal digits | as in [`binlog_net_changes::NetChanges`], which depends on `-memory` |
//! | 2 | `2:` and 62 digits | by table and key |
//! | 3 | `3:` and 62 digits | by unit, table and key |
//!
//! A new undo uses version 3. An interrupted one keeps its version.

use binlog_net_changes::codec::put_row;
use binlog_row_changes::guarded_change::GuardedChange;
use sha2::{Digest as _, Sha256};

use super::rules::PlanVersion;
use super::schedule::Placement;
use crate::sql::digest_v1::digest_v1_text;

/// The length of the column that stores a digest.
const LENGTH: usize = 64;

/// Returns the planner version that produced a digest.
pub(crate) fn planner_of(digest: &str) -> PlanVersion {
    match digest.split_once(':') {
        None => PlanVersion::NetChanges,
        Some(("2", _)) => PlanVersion::Rows,
        Some(_) => PlanVersion::Units,
    }
}

#[derive(Debug)]
pub(super) struct PlanDigest {
    planner: PlanVersion,
    hasher: Sha256,
    buffer: Vec<u8>,
}

impl PlanDigest {
    pub(super) fn new(planner: PlanVersion) -> Self {
        PlanDigest { planner, hasher: Sha256::new(), buffer: Vec::new() }
    }

    /// Adds the change of the next row.
    pub(super) fn add(&mut self, change: &GuardedChange, placement: Placement) {
        let out = &mut self.buffer;
        out.clear();
        match self.planner {
            PlanVersion::TableCopy | PlanVersion::NetChanges => {
                out.push(placement.stage(change) as u8);
                out.extend(change.copies.to_be_bytes());
                out.extend(digest_v1_text(change).unwrap_or_default().bytes());
            }
            PlanVersion::Rows => put_change(out, change),
            PlanVersion::Units => {
                out.extend(placement.unit.unwrap_or(u64::MAX).to_be_bytes());
                out.push(placement.is_reinserted.into());
                put_change(out, change);
            }
        }
        self.hasher.update(out);
    }

    pub(super) fn finish(self) -> String {
        let prefix = match self.planner {
            PlanVersion::TableCopy | PlanVersion::NetChanges => "",
            PlanVersion::Rows => "2:",
            PlanVersion::Units => "3:",
        };
        format!("{prefix}{}", hex::encode(self.hasher.finalize()))[..LENGTH].to_owned()
    }
}

fn put_change(out: &mut Vec<u8>, change: &GuardedChange) {
    out.extend(change.table.table.id.0.to_be_bytes());
    out.extend(change.copies.to_be_bytes());
    out.push(change.guard as u8);
    for row in [&change.expected, &change.wanted] {
        put_row(out, row.as_ref().unwrap_or(&Vec::new()));
    }
}
