//! The moments at which clients read, as far as all sessions share them.
//!
//! A `moment` is a timestamp of PD. It costs no wait, because `positions` finds its place in the
//! files only if somebody asks. `read_lock` gives all sessions the same one. `expiring` ends holds
//! and locks at the maximum age. Which moment a statement gets is decided in `session::holdings`.

pub(super) mod expiring;
pub(super) mod moment;
pub(super) mod positions;
pub(super) mod read_lock;
