//! Detects from a client's GTID set whether its history diverges from our files.
//!
//! MySQL ignores GTIDs from servers that it does not know. That is unsafe here, because each
//! drainer assigns its own GTIDs to the same TiDB transactions, so a client that comes from another
//! drainer would miss or repeat transactions.

use std::collections::HashSet;

use super::gtid::{GtidSet, Uuid};

/// Why a client cannot continue.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    /// The client has replicated from a drainer with a different start position or configuration.
    #[error(
        "the client has another history: it has GTIDs of {0}, and none of this drainer. Take a \
         new snapshot"
    )]
    OtherHistory(Uuid),
    /// The client's history is continuous where our files have a skip or a gap.
    #[error("the client has more GTIDs of {0} than this drainer, which has left out changes")]
    OurBreak(Uuid),
    /// The client's history has a skip or a gap where our files are continuous.
    #[error(
        "the client has another history: its GTIDs of {0} follow a skip or a gap that this \
         drainer does not have. Take a new snapshot"
    )]
    ItsBreak(Uuid),
}

/// Builds a version 8 UUID from a hash. Its first half comes from `first`, the first UUID in the
/// files.
pub fn mark(hash: Uuid, first: Uuid) -> Uuid {
    let halves = Uuid::from_u64_pair(first.as_u64_pair().0, hash.as_u64_pair().1);
    uuid::Builder::from_custom_bytes(halves.into_bytes()).into_uuid()
}

/// Whether a drainer may have made this UUID. Before numbering 3, it is a bare hash, so this can
/// only exclude what a hash hardly ever is.
fn may_be_of_a_drainer(uuid: Uuid) -> bool {
    const YEARS_2010_TO_2060: std::ops::Range<u64> = 1_262_304_000..2_840_140_800;
    let is_made_by_mysql = uuid.get_variant() == uuid::Variant::RFC4122
        && uuid.get_version_num() == 1
        && uuid.get_timestamp().is_some_and(|time| YEARS_2010_TO_2060.contains(&time.to_unix().0));
    let digits: HashSet<u8> = uuid.as_bytes().iter().flat_map(|b| [b >> 4, b & 0xf]).collect();
    let is_made_by_hand = digits.len() <= 8;
    !is_made_by_mysql && !is_made_by_hand
}

/// The replication history that a client reports.
#[derive(Debug)]
pub struct ClientHistory {
    /// Its GTID set.
    pub gtids: GtidSet,
    /// The UUID of its own transactions, if it is a server.
    pub own_uuid: Option<Uuid>,
}

impl ClientHistory {
    /// Checks this history against files that contain `written` and continue under the UUID
    /// `current`. The client may come from a drainer that is further ahead, so check again whenever
    /// the files grow.
    pub fn check(&self, written: &GtidSet, current: Uuid) -> Result<(), Mismatch> {
        let is_ours = |uuid: Uuid| uuid == current || written.uuids().any(|ours| ours == uuid);
        let knows_us = self.gtids.uuids().any(is_ours);
        for uuid in self.gtids.subtract(written).uuids().filter(|uuid| *uuid != current) {
            if is_ours(uuid) {
                return Err(Mismatch::OurBreak(uuid));
            }
            // While the client has all our groups, we may yet reach the same break.
            if uuid == mark(uuid, current) && !self.gtids.includes(written) {
                return Err(Mismatch::ItsBreak(uuid));
            }
            if !knows_us && Some(uuid) != self.own_uuid && may_be_of_a_drainer(uuid) {
                return Err(Mismatch::OtherHistory(uuid));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use uuid::uuid;

    use super::*;

    #[test]
    fn only_a_client_of_another_history_is_refused() {
        let released = uuid!("3e1e1fa5-a04a-6fab-12ad-938e52244bef");
        let hash = uuid!("6f55f8b7-358b-21da-ed06-bbb3f3889bae");
        let own = uuid!("9c5b94b1-35ad-49bb-b118-8e8fc24abf80");
        let mysql = "4d154084-043e-11f2-b3ba-02fc00000001";
        let by_hand = "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee";
        let first = mark(hash, hash);
        let second = mark(released, first);
        let other = mark(released, released);
        let check = |client: &str, written: &str, current| {
            let gtids = GtidSet::parse(client).unwrap();
            let client = ClientHistory { gtids, own_uuid: Some(own) };
            client.check(&GtidSet::parse(written).unwrap(), current).err()
        };
        for (client, expected) in [
            (String::new(), None),
            (format!("{own}:1-3,{mysql}:7,{by_hand}:1"), None),
            (format!("{first}:1-99"), None),
            (format!("{first}:1,{other}:1-9,{released}:1"), None),
            (format!("{first}:1-5,{second}:1"), None),
            (format!("{first}:1-4,{second}:1"), Some(Mismatch::ItsBreak(second))),
            (format!("{other}:1"), Some(Mismatch::OtherHistory(other))),
            (format!("{mysql}:1,{released}:1-9"), Some(Mismatch::OtherHistory(released))),
        ] {
            assert_eq!(check(&client, &format!("{first}:1-5"), first), expected, "{client}");
        }
        let after_a_skip = format!("{first}:1-5,{second}:1-2");
        assert_eq!(check(&format!("{first}:1-5,{second}:1"), &after_a_skip, second), None);
        assert_eq!(
            check(&format!("{first}:1-6"), &after_a_skip, second),
            Some(Mismatch::OurBreak(first))
        );
    }
}
