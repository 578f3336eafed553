//! The peers that a pump has seen in the registry. Each pump persists this list in its store, so
//! that a consumer that reads only some of the cluster's stores can detect which ones are missing.

use std::collections::BTreeMap;

use crate::{NodeId, Ts};

/// The store key that holds the time at which the pump last registered as a new node. The value is
/// a big-endian TSO.
pub const REGISTRATION_TS_KEY: &str = "registration-ts";

/// The other pumps of the cluster, and when each was last seen in the registry in a state other
/// than offline.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownPumps {
    last_seen: BTreeMap<NodeId, Ts>,
}

impl KnownPumps {
    /// The key in a pump's store for this list.
    pub const STORE_KEY: &'static str = "peers";

    /// Records that a pump was in the registry at `seen_at`.
    pub fn mark_seen(&mut self, pump: NodeId, seen_at: Ts) {
        let last_seen = self.last_seen.entry(pump).or_insert(seen_at);
        *last_seen = seen_at.max(*last_seen);
    }

    /// The pumps, and when each was last seen.
    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, Ts)> {
        self.last_seen.iter().map(|(pump, last_seen)| (pump, *last_seen))
    }

    /// Encodes the list for the store, with one line `TSO name` for each pump.
    pub fn to_bytes(&self) -> Vec<u8> {
        let line = |(pump, last_seen)| format!("{last_seen} {pump}\n").into_bytes();
        self.last_seen.iter().flat_map(line).collect()
    }

    /// Parses the output of [`KnownPumps::to_bytes`]. Returns `None` if the input is malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(bytes).ok()?;
        let parse_line = |line: &str| {
            let (last_seen, pump) = line.split_once(' ')?;
            Some((NodeId::new(pump).ok()?, Ts::new(last_seen.parse().ok()?)))
        };
        Some(KnownPumps { last_seen: text.lines().map(parse_line).collect::<Option<_>>()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_pumps_survive_as_bytes() {
        let mut known_pumps = KnownPumps::default();
        assert_eq!(KnownPumps::from_bytes(b""), Some(known_pumps.clone()));
        let node = |name: &str| NodeId::new(name).unwrap();
        known_pumps.mark_seen(node("b:8250"), Ts::new(7));
        known_pumps.mark_seen(node("a"), Ts::new(9));
        known_pumps.mark_seen(node("b:8250"), Ts::new(5));
        assert_eq!(
            known_pumps.iter().map(|(p, at)| (p.as_str(), at.raw())).collect::<Vec<_>>(),
            [("a", 9), ("b:8250", 7)]
        );
        assert_eq!(KnownPumps::from_bytes(&known_pumps.to_bytes()), Some(known_pumps));
        assert_eq!(KnownPumps::from_bytes(b"x a\n"), None);
        assert_eq!(KnownPumps::from_bytes(&[0xff]), None);
    }
}
