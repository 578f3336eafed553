//! Computes the *targets* that `binlog_rescue` previews and writes: the states that the rows would
//! have without the mistakes. Runs `labels`, `replay` and `constraints` on a collected history.

use std::sync::Arc;

use binlog_error::Error;
use binlog_render::masks::Masks;

use crate::constraints::Decisions;
use crate::history::History;
use crate::inputs::Inputs;
use crate::labels::{LabelledChanges, Remarks};
use crate::target::Target;
use crate::{constraints, labels, replay};

/// The targets of the rows of this command's plans, and of other plans' rows that were blocked only
/// by these.
#[derive(Debug)]
pub struct Targets {
    /// Table-level notes and warnings for the user.
    pub remarks: Remarks,
    labelled: LabelledChanges,
    decisions: Decisions,
}

impl Targets {
    /// Computes the targets. `masks` apply to the rows named in obstacles.
    ///
    /// # Errors
    /// If temporary files cannot be written or read, or if the condition of a part is invalid for
    /// its table.
    pub fn of(mut history: History, masks: &Masks) -> Result<Self, Error> {
        history.foresee_definitions();
        let (mut labelled, remarks) = labels::label(history)?;
        let decisions = constraints::decide(&mut labelled, masks)?;
        Ok(Targets { remarks, labelled, decisions })
    }

    /// The inputs that the history was created with.
    pub fn inputs(&self) -> Arc<Inputs> {
        Arc::clone(&self.labelled.inputs)
    }

    /// Whether some rows may have to change in one transaction.
    pub fn may_have_units(&self) -> bool {
        constraints::may_have_units(&self.labelled)
    }

    /// Calls `each` for every row, by table and key. This can be repeated.
    ///
    /// # Errors
    /// The errors of `each`, and if temporary files cannot be read.
    pub fn for_each(
        &mut self,
        mut each: impl FnMut(Target) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let inputs = self.inputs();
        let mut count = 0;
        replay::for_each_target(&mut self.labelled, |target| {
            count += 1;
            self.decisions.apply(count - 1, target, &inputs).map_or(Ok(()), &mut each)
        })
    }
}
