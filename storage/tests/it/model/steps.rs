//! The steps of a random sequence, and how often each is chosen.

use proptest::prelude::*;
use proptest::sample::Index;

#[derive(Clone, Debug)]
pub(super) enum Step {
    /// A transaction begins and sends its prewrite.
    Prewrite,
    /// One batch has several prewrites, rollbacks of some, and repeated prewrites of some of those.
    Together(u8),
    /// The prewrite of a rolled-back transaction is sent again.
    PrewriteAgain(Index),
    /// Some transactions get the same commit_ts. Their commits are sent later.
    TakeCommitTs(Index, u8),
    Commit(Index),
    Rollback(Index),
    /// All binlogs of a transaction are repeated.
    Repeat(Index),
    /// A commit is repeated without its prewrite.
    RepeatCommit(Index),
    /// A commit arrives without its prewrite.
    CommitAlone,
    /// The missing prewrite arrives after its commit.
    PrewriteAfterAll(Index),
    /// A faulty client fetches both timestamps before it sends the prewrite.
    Reserve,
    /// The faulty client sends both binlogs, maybe too late.
    SendReserved(Index),
    /// Several threads write transactions at once.
    Many,
    Fake,
    /// A commit without a prewrite, or a fake binlog, has a commit_ts above the oracle.
    Ahead(u16),
    /// The time of the oracle advances.
    TimePasses(u16),
    Offer,
    Gc(Index),
    Flush,
    Reopen,
    Crash,
    /// Another process reads what a crash would leave.
    OpenReadOnly,
}

pub(super) fn step() -> impl Strategy<Value = Step> {
    let at = any::<Index>;
    prop_oneof![
        8 => Just(Step::Prewrite),
        4 => (2..9_u8).prop_map(Step::Together),
        1 => at().prop_map(Step::PrewriteAgain),
        8 => (at(), prop_oneof![Just(1), 1..5_u8])
            .prop_map(|(at, count)| Step::TakeCommitTs(at, count)),
        8 => at().prop_map(Step::Commit),
        2 => at().prop_map(Step::Rollback),
        3 => at().prop_map(Step::Repeat),
        3 => at().prop_map(Step::RepeatCommit),
        1 => Just(Step::CommitAlone),
        1 => at().prop_map(Step::PrewriteAfterAll),
        2 => Just(Step::Reserve),
        2 => at().prop_map(Step::SendReserved),
        1 => Just(Step::Many),
        1 => Just(Step::Fake),
        1 => (1..2000_u16).prop_map(Step::Ahead),
        1 => (1..2000_u16).prop_map(Step::TimePasses),
        1 => Just(Step::Offer),
        1 => at().prop_map(Step::Gc),
        1 => Just(Step::Flush),
        1 => Just(Step::Reopen),
        1 => Just(Step::Crash),
        1 => Just(Step::OpenReadOnly),
    ]
}
