//! Adapts the errors about missing binlogs to `reparo rescue`, by replacing their advice to use
//! `-allow-gaps` with remedies that apply to a rescue.

use binlog_hints::missing_binlogs::without_allow_gaps;
use binlog_range::Error as RangeError;
use binlog_types::SourceGap;

/// Adapts the hint in `error` to a rescue.
pub(crate) fn explained(error: RangeError) -> anyhow::Error {
    match (without_allow_gaps(&error), error) {
        (Some(text), RangeError::Gap(gap)) => anyhow::Error::msg(gap).context(text),
        (Some(text), _) => anyhow::Error::msg(text),
        (None, error) => error.into(),
    }
}

/// Whether an [`explained`] error is about a gap that a pump has recorded.
pub(crate) fn is_gap(error: &anyhow::Error) -> bool {
    error.is::<SourceGap>()
}
