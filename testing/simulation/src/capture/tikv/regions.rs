//! Regions, and what PD knows of them.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use binlog_capture::KeyRange;
use binlog_catalog::codec::encode_bytes_key;
use binlog_proto::metapb;
use bytes::Bytes;

/// Above every key. PD shows an empty key instead.
const END: &[u8] = &[0xff; 20];

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Region {
    pub(crate) id: u64,
    pub(crate) version: u64,
    pub(crate) range: KeyRange,
    /// The store of the leader.
    pub(crate) store: u64,
}

impl Region {
    fn overlaps(&self, other: &Region) -> bool {
        self.range.start < other.range.end && other.range.start < self.range.end
    }
}

#[derive(Debug)]
pub(crate) struct Regions {
    by_start: BTreeMap<Bytes, Region>,
    known_to_pd: Vec<Region>,
    last_id: u64,
}

impl Regions {
    pub(crate) fn new() -> Self {
        let range = KeyRange { start: Bytes::new(), end: Bytes::from_static(END) };
        let region = Region { id: 1, version: 1, range, store: 1 };
        let by_start = BTreeMap::from([(Bytes::new(), region.clone())]);
        Regions { by_start, known_to_pd: vec![region], last_id: 1 }
    }

    pub(crate) fn all(&self) -> impl ExactSizeIterator<Item = &Region> {
        self.by_start.values()
    }

    pub(crate) fn get(&self, id: u64) -> Option<&Region> {
        self.all().find(|region| region.id == id)
    }

    pub(crate) fn of_key(&self, encoded: &[u8]) -> &Region {
        self.by_start.range::<[u8], _>((Unbounded, Included(encoded))).next_back().unwrap().1
    }

    /// Splits the region of a key. Returns the old region's id. The new region gets the upper or
    /// the lower half.
    pub(crate) fn split(&mut self, at: Bytes, new_is_upper: bool) -> Option<u64> {
        let region = self.of_key(&at).clone();
        if region.range.start == at {
            return None;
        }
        self.last_id += 1;
        let ids = if new_is_upper { (region.id, self.last_id) } else { (self.last_id, region.id) };
        let version = region.version + 1;
        let KeyRange { start, end } = region.range;
        let lower = KeyRange { start, end: at.clone() };
        let upper = KeyRange { start: at, end };
        for (id, range) in [(ids.0, lower), (ids.1, upper)] {
            self.by_start
                .insert(range.start.clone(), Region { id, version, range, store: region.store });
        }
        Some(region.id)
    }

    /// Merges the region of a key with the next one. Returns the ids of both.
    pub(crate) fn merge(&mut self, key: &[u8], keep_first: bool) -> Option<[u64; 2]> {
        let first = self.of_key(key).clone();
        let second = self.by_start.get(&first.range.end)?.clone();
        let kept = if keep_first { &first } else { &second };
        let range = KeyRange { start: first.range.start.clone(), end: second.range.end.clone() };
        let version = first.version.max(second.version) + 1;
        self.by_start.remove(&second.range.start);
        self.by_start.insert(range.start.clone(), Region { version, range, ..*kept });
        Some([first.id, second.id])
    }

    /// Moves the leader to another store.
    pub(crate) fn transfer(&mut self, id: u64, store: u64) {
        let region = self.by_start.values_mut().find(|region| region.id == id);
        region.unwrap().store = store;
    }

    /// Tells PD about a region. PD then forgets older regions with the same keys.
    pub(crate) fn heartbeat(&mut self, id: u64) {
        let Some(region) = self.get(id).cloned() else { return };
        if self
            .known_to_pd
            .iter()
            .any(|known| known.overlaps(&region) && known.version > region.version)
        {
            return;
        }
        self.known_to_pd.retain(|known| !known.overlaps(&region) && known.id != id);
        self.known_to_pd.push(region);
        self.known_to_pd.sort_by(|a, b| a.range.start.cmp(&b.range.start));
    }

    /// Returns PD's answer: the first regions of a range.
    pub(crate) fn scan(&self, range: &KeyRange, limit: usize) -> Vec<binlog_capture::Region> {
        let wanted = self
            .known_to_pd
            .iter()
            .filter(|region| region.range.start < range.end && range.start < region.range.end);
        let described = wanted.take(limit).map(|region| {
            let leader =
                metapb::Peer { id: region.id * 100 + region.store, store_id: region.store };
            let end = &region.range.end;
            let described = metapb::Region {
                id: region.id,
                start_key: region.range.start.clone(),
                end_key: if end == END { Bytes::new() } else { end.clone() },
                region_epoch: Some(metapb::RegionEpoch { conf_ver: 1, version: region.version }),
                peers: vec![leader],
            };
            binlog_capture::Region::new(&described, Some(leader)).unwrap()
        });
        described.collect()
    }
}

/// Encodes a key as in region boundaries.
pub(crate) fn encode(key: &[u8]) -> Bytes {
    let mut encoded = Vec::new();
    encode_bytes_key(&mut encoded, key);
    encoded.into()
}
