//! A group in a plan, with its label and the reason for it.

use std::fmt;

use binlog_accidents::incidents::Run;
use binlog_types::RecordId;
use sha2::{Digest as _, Sha256};

/// Transactions of one shape, with the same evidence.
#[derive(Clone, Debug)]
pub struct Group {
    /// What `-also` and `-except` take. It is a digest of the transactions.
    pub id: String,
    /// Its transactions and rows. The caller adds the samples.
    pub run: Run,
    /// The evidence.
    pub reason: Reason,
    /// How many of its transactions the application would have had anyway.
    pub usual: u64,
    /// Whether the evidence speaks for a mistake.
    pub is_likely: bool,
    /// The user's answer, or else what follows from the evidence.
    pub label: Label,
}

/// What a rescue does with a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Label {
    /// It takes the group back.
    Mistake,
    /// It leaves the group, and reports no success.
    Question,
    /// It leaves the group.
    Kept,
}

/// Why a group has its label.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The user has named it.
    Named,
    /// It has other values than the rest of its shape in the mistake.
    OtherValues,
    /// It has run during a transaction of the mistake, or follows from other work.
    OtherClient,
    /// One of these columns belongs to the group, and the other to the mistake.
    Reference {
        /// `TABLE.COLUMN`.
        child: String,
        /// The key to which it refers.
        parent: String,
    },
    /// The mistake has changed the same rows.
    SameRows,
    /// It only updates rows that the mistake has inserted, and so keeps these from being deleted.
    UsesInserts,
    /// It inserts into a table that the mistake has emptied.
    Refill,
    /// Its rate rises and falls with the mistake.
    InStep,
    /// It begins earlier than the mistake, or ends later.
    GoesOn,
    /// Its shape is rare outside of the period.
    Rare,
    /// It may be the last batch of a loop, or a single row of a dump.
    PossibleEnd,
    /// The timeline had no room for its keys.
    Unchecked,
    /// The rescue of another incident has it. Only the caller knows that.
    Rescued,
    /// It has no tie, and the list has it as an incident of its own. Only the caller knows that.
    OtherIncident,
    /// No tie stands out, and it is as frequent before and after.
    Usual,
}

/// The open groups of one topic form one question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// Their rows tie them to the mistake.
    Ties,
    /// Only their time does.
    Timing,
}

impl Group {
    /// `None`: it is no open question.
    pub fn topic(&self) -> Option<Topic> {
        (self.label == Label::Question).then_some(match self.reason {
            Reason::Reference { .. } | Reason::SameRows | Reason::UsesInserts | Reason::Refill => {
                Topic::Ties
            }
            _ => Topic::Timing,
        })
    }
}

/// Printed commands and stored plans have such digests, so this must not change.
pub(crate) fn digest(records: &[RecordId]) -> String {
    let mut hasher = Sha256::new();
    for record in records {
        hasher.update(record.commit_ts.raw().to_be_bytes());
        hasher.update(record.start_ts.raw().to_be_bytes());
    }
    format!("{:.8x}", hasher.finalize())
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Reason::Named => "you have named it",
            Reason::OtherValues => "other values than the rest of its group",
            Reason::Reference { child, parent } => return write!(f, "{child} refers to {parent}"),
            Reason::OtherClient => "seems to come from another client",
            Reason::SameRows => "the same rows as the mistake",
            Reason::UsesInserts => {
                "updates rows that the mistake has inserted. If you keep it, they stay"
            }
            Reason::OtherIncident => "another incident of the list",
            Reason::Refill => "fills a table that the mistake has emptied",
            Reason::InStep => "in step with the mistake",
            Reason::GoesOn => "a burst just before or after the mistake",
            Reason::Rare => "rare at other times",
            Reason::PossibleEnd => "perhaps the last rows of the loop or the dump",
            Reason::Unchecked => "too many rows to look for ties",
            Reason::Rescued => "another rescue has taken it back",
            Reason::Usual => "usual at other times",
        })
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Topic::Ties => "their rows tie these groups to the mistake",
            Topic::Timing => "only their time ties these groups to the mistake",
        })
    }
}
