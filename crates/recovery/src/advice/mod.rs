//! What reports suggest as the next step: a command of reparo, or a statement for TiDB.

pub(crate) mod flashback;
pub(crate) mod loss;
pub(crate) mod shell;
