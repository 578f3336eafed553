//! The journal entry for a copy of a single table.

use binlog_catalog::names::QualifiedName;
use binlog_snapshot::{Blueprint, Swap};
use binlog_types::{CommitTs, Doubt};
use serde::{Deserialize, Serialize};

use crate::table_states::CopyRequest;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TableCopy {
    /// A timestamp that no other copy has. In format 1, the snapshot served as such.
    #[serde(default)]
    pub(crate) id: CommitTs,
    pub(crate) snapshot: CommitTs,
    /// The table's name in the source.
    pub(crate) table: QualifiedName,
    /// The table's name in the destination.
    pub(crate) target: QualifiedName,
    #[serde(rename = "order")]
    pub(crate) request: CopyRequest,
    pub(crate) stage: Stage,
    #[serde(default)]
    pub(crate) blueprint: Blueprint,
    /// The suspect flags that the fill has raised. `None` until it has ended, and in format 1.
    #[serde(default)]
    pub(crate) fill_doubts: Option<Vec<Doubt>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Stage {
    Creating,
    Filling,
    CatchingUp,
    /// The replication is paused at `position`, and the tables may have been renamed.
    Swapping {
        position: CommitTs,
        swap: Swap,
        doubts: Vec<Doubt>,
    },
    /// The copy is the table now. [`Swap::finish`] is left to do.
    Swapped {
        position: CommitTs,
        swap: Swap,
        /// The errors of the triggers that are missing.
        problems: Vec<String>,
        /// See [`binlog_snapshot::SwapOutcome::Done`].
        is_confirmed: bool,
        /// Whether the destination has coerced a value of the copy.
        is_lossy: bool,
    },
}

impl TableCopy {
    /// Returns the name of the copy until the swap. The name contains the id, so that a late
    /// statement of a killed run cannot write to a newer copy.
    pub(crate) fn temporary_name(&self) -> QualifiedName {
        QualifiedName::new(&self.target.database, &format!("_binlog_copy_{}", self.id))
    }

    pub(crate) fn at_stage(&self, stage: Stage) -> Self {
        TableCopy { stage, ..self.clone() }
    }

    /// Whether the copy still reads its snapshot.
    pub(crate) fn needs_versions(&self) -> bool {
        self.stage == Stage::Filling
    }

    pub(crate) fn is_swapped(&self) -> bool {
        matches!(self.stage, Stage::Swapped { .. })
    }

    /// Whether the destination says which rows the copy has. Format 1 did not record how far a copy
    /// had caught up.
    pub(crate) fn can_resume(&self) -> bool {
        match self.stage {
            Stage::Filling => true,
            Stage::CatchingUp => self.fill_doubts.is_some(),
            Stage::Creating | Stage::Swapping { .. } | Stage::Swapped { .. } => false,
        }
    }
}
