//! The snapshot timestamps (*moments*) at which clients read, and the related state that all
//! sessions share.
//!
//! A `moment` is a timestamp from PD. Taking one does not wait for the binlog files to catch up,
//! because `positions` resolves it to a binlog position only on demand. `read_lock` pins all
//! sessions to the same timestamp. `expiring` releases GC holds and locks at the maximum snapshot
//! age. `session::holdings` decides which timestamp a statement uses.

pub(super) mod expiring;
pub(super) mod moment;
pub(super) mod positions;
pub(super) mod read_lock;
