//! What reparo writes about itself into a destination. `own_tables` lists all such tables;
//! `action_log` is one of them.

pub(crate) mod action_log;
pub(crate) mod own_tables;
