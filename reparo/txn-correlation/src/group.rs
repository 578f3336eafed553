//! A group of similar transactions in a rescue's plan, with its *label* (revert, keep or ask the
//! user) and the evidence for it. A transaction's *shape* is the set of operations that it performs
//! on each table, including the changed columns.

use std::fmt;

use binlog_anomaly::incidents::Run;
use binlog_types::RecordId;
use sha2::{Digest as _, Sha256};

/// Transactions of one shape, with the same evidence.
#[derive(Clone, Debug)]
pub struct Group {
    /// The ID that `-also` and `-except` accept: a digest of the transactions.
    pub id: String,
    /// Its transactions and rows. The caller adds the samples.
    pub run: Run,
    /// The evidence.
    pub reason: Reason,
    /// How many of its transactions the application's normal workload is expected to account for.
    pub usual: u64,
    /// The tentative answer: whether the survey counted it as part of the mistake. This alone does
    /// not amount to a proposal.
    pub is_likely: bool,
    /// Whether reverting it is proposed, or `None` if there is not enough evidence either way.
    pub proposal: Option<bool>,
    /// For a [`Reason::Reference`], how the reference is known.
    pub reference: Option<ReferenceSource>,
    /// Why it counts as a mistake, if it does.
    pub basis: Basis,
    /// The user's answer if there is one, and otherwise the label that the evidence implies.
    pub label: Label,
}

/// How certain it is that a reverted group was a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Basis {
    /// The user has selected it.
    Selected,
    /// It deletes the children of selected deletes, by a foreign key.
    Declared,
    /// It was inferred by heuristics.
    Inferred,
}

/// How a reference between two columns is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReferenceSource {
    /// The schema declares it.
    ForeignKey,
    /// The column is named after the parent table.
    ColumnName,
    /// The values match more closely than chance explains.
    Values,
    /// The values match, but small or consecutive IDs often match by chance.
    ChanceValues,
}

/// What a rescue does with a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Label {
    /// The rescue reverts the group.
    Mistake,
    /// The rescue leaves the group in place, and does not report success.
    Question,
    /// The rescue leaves the group in place.
    Kept,
}

/// Why a group has its label.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The user selected it.
    Named,
    /// It writes different values than the other transactions of its shape in the mistake.
    OtherValues,
    /// It ran concurrently with a transaction of the mistake, or was caused by unrelated work.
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
    /// It only updates rows that the mistake inserted, which prevents them from being deleted.
    UsesInserts,
    /// It inserts into a table that the mistake has emptied.
    Refill,
    /// Its rate rises and falls with the mistake.
    InStep,
    /// It is a burst that begins before the mistake, or ends after it.
    GoesOn,
    /// Its shape is rare outside of the period.
    Rare,
    /// It has the shape and cadence of a selected loop, and occurs at no other time.
    LoopBatch,
    /// It may be the last batch of a loop, or a single row of a dump.
    PossibleEnd,
    /// The timeline had reached its limit, so its keys were not recorded.
    Unchecked,
    /// The rescue of another incident includes it. Only the caller can set this reason.
    Rescued,
    /// It has no link to the mistake, and is listed as a separate incident. Only the caller can set
    /// this reason.
    OtherIncident,
    /// The user chose to keep it, by its commit_ts.
    Excepted,
    /// It has no significant link, and is equally frequent before and after the mistake.
    Usual,
}

/// The unanswered groups of one topic are presented as a single question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// Their rows link them to the mistake.
    Ties,
    /// Only their timing links them to the mistake.
    Timing,
    /// They have no proposal.
    Undecided,
}

impl Group {
    /// The topic of its question, or `None` if it is not an open question.
    pub fn topic(&self) -> Option<Topic> {
        (self.label == Label::Question).then_some(match self.reason {
            _ if self.proposal.is_none() => Topic::Undecided,
            _ if self.reference == Some(ReferenceSource::ChanceValues) => Topic::Timing,
            Reason::Reference { .. } | Reason::SameRows | Reason::UsesInserts => Topic::Ties,
            _ => Topic::Timing,
        })
    }

    /// Whether it is an open question without a proposal.
    pub fn is_undecided(&self) -> bool {
        self.topic() == Some(Topic::Undecided)
    }

    /// Describes the evidence.
    pub fn evidence(&self) -> String {
        let reason = &self.reason;
        let mut text = match (reason, self.reference) {
            (Reason::Reference { child, parent }, Some(ReferenceSource::ChanceValues)) => {
                format!("timing only: {child} may match {parent} by chance")
            }
            (_, Some(ReferenceSource::ForeignKey)) => format!("declared foreign key: {reason}"),
            (_, Some(ReferenceSource::ColumnName)) => format!("inferred from the name: {reason}"),
            (_, Some(_)) => format!("inferred from matching values: {reason}"),
            (Reason::Rare | Reason::InStep, _) if self.proposal.is_none() && self.is_likely => {
                "timing only: there is too little history to tell whether it is unusual".to_owned()
            }
            (Reason::Rare, _) if self.proposal.is_none() => {
                "timing only: it ran near the incident, and is not known from other times"
                    .to_owned()
            }
            (Reason::Rare, _) if self.proposal == Some(false) => {
                "timing only: it ran near the incident, but also runs at other times".to_owned()
            }
            _ => reason.to_string(),
        };
        if self.usual > 0 {
            text += &format!(", but about {} would be usual", self.usual);
        }
        text
    }
}

/// Printed commands and stored plans contain these digests, so the computation must not change.
pub(crate) fn digest(records: &[RecordId]) -> String {
    let mut hasher = Sha256::new();
    for record in records {
        hasher.update(record.commit_ts.raw().to_be_bytes());
        hasher.update(record.start_ts.raw().to_be_bytes());
    }
    hex::encode(&hasher.finalize()[..4])
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Reason::Named => "selected by you",
            Reason::OtherValues => "writes other values than the rest of its group",
            Reason::Reference { child, parent } => return write!(f, "{child} refers to {parent}"),
            Reason::OtherClient => "seems to come from another client",
            Reason::SameRows => "changes the same rows as the incident",
            Reason::UsesInserts => {
                "updates rows that the mistake has inserted. If you keep it, they stay"
            }
            Reason::OtherIncident => "listed as another incident",
            Reason::Refill => "inserts into a table after the incident emptied it",
            Reason::InStep => "timing only: more frequent during the incident",
            Reason::GoesOn => "timing only: a burst just before or after the incident",
            Reason::Rare => "timing only: rare at other times",
            Reason::LoopBatch => "has the shape and the rhythm of the selected loop",
            Reason::PossibleEnd => "perhaps the last rows of the loop or the dump",
            Reason::Unchecked => "too many rows to search for references",
            Reason::Rescued => "already reverted by another rescue",
            Reason::Excepted => "kept by you",
            Reason::Usual => "no link to the incident",
        })
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Topic::Ties => "these transactions change related rows",
            Topic::Timing => "these transactions ran at the same time",
            Topic::Undecided => "these transactions are undecided, and need your answer",
        })
    }
}

impl fmt::Display for Basis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Basis::Selected => "selected",
            Basis::Declared => "declared",
            Basis::Inferred => "inferred",
        })
    }
}
