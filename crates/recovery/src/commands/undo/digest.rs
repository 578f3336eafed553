//! Identifies the changes of an undo and their order. An interrupted undo resumes only if its
//! digest is the same.
//!
//! | version | text | order of the rows |
//! |---|---|---|
//! | 1 | 64 hexadecimal digits | that of [`binlog_changes::NetChanges`], which depends on `-memory` |
//! | 2 | `2:` and 62 digits | by table and key |
//!
//! A new undo has version 2. An interrupted one keeps its version.

use binlog_changes::codec::put_row;
use binlog_sink::{GuardedChange, first_digest_text};
use sha2::{Digest as _, Sha256};

const PREFIX: &str = "2:";
/// The length of the column that stores a digest.
const LENGTH: usize = 64;

pub(super) fn is_version_1(digest: &str) -> bool {
    !digest.starts_with(PREFIX)
}

#[derive(Debug, Default)]
pub(super) struct PlanDigest {
    hasher: Sha256,
    buffer: Vec<u8>,
}

impl PlanDigest {
    pub(super) fn add(&mut self, change: &GuardedChange) {
        let out = &mut self.buffer;
        out.clear();
        out.extend(change.table.table.id.0.to_be_bytes());
        out.extend(change.copies.to_be_bytes());
        out.push(change.guard as u8);
        for row in [&change.expected, &change.wanted] {
            put_row(out, row.as_ref().unwrap_or(&Vec::new()));
        }
        self.hasher.update(out);
    }

    pub(super) fn finish(self) -> String {
        format!("{PREFIX}{:x}", self.hasher.finalize())[..LENGTH].to_owned()
    }
}

/// Version 1.
#[derive(Debug, Default)]
pub(super) struct FirstDigest(Sha256);

impl FirstDigest {
    pub(super) fn add(&mut self, step: u8, change: &GuardedChange) {
        self.0.update([step]);
        self.0.update(change.copies.to_be_bytes());
        self.0.update(first_digest_text(change).unwrap_or_default());
    }

    pub(super) fn finish(self) -> String {
        format!("{:x}", self.0.finalize())
    }
}
