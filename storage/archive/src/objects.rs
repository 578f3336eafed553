//! The in-memory listing of an archive's objects in the bucket, of which there may be millions.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use binlog_object_store::{Object, Page};
use binlog_types::Range;

use crate::names::{Kind, Name};

/// Names whose first numbers differ only in this many low bits share a chunk. For TSOs, a chunk
/// spans 70 minutes.
const CHUNK_BITS: u32 = 40;

/// An object, and its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Listed {
    pub(crate) name: Name,
    pub(crate) size: u64,
}

/// A sorted, copy-on-write set of objects. Clones share all unchanged chunks, so it is cheap to
/// publish one after each upload. Empty and non-empty segments are treated as one kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct Objects {
    chunks: BTreeMap<ChunkId, Arc<Vec<Listed>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ChunkId {
    kind: Kind,
    number: u64,
}

impl ChunkId {
    fn new(kind: Kind, first: u64) -> Self {
        let kind = if kind == Kind::NoRecords { Kind::Records } else { kind };
        ChunkId { kind, number: first >> CHUNK_BITS }
    }
}

impl Objects {
    pub(crate) fn insert(&mut self, object: Listed) {
        let id = ChunkId::new(object.name.kind, object.name.first);
        let chunk = Arc::make_mut(self.chunks.entry(id).or_default());
        match chunk.binary_search_by_key(&object.name, |other| other.name) {
            Ok(position) => chunk[position] = object,
            Err(position) => chunk.insert(position, object),
        }
    }

    pub(crate) fn remove(&mut self, name: Name) {
        let id = ChunkId::new(name.kind, name.first);
        let Some(chunk) = self.chunks.get_mut(&id) else { return };
        if let Ok(position) = chunk.binary_search_by_key(&name, |other| other.name) {
            Arc::make_mut(chunk).remove(position);
        }
        if chunk.is_empty() {
            self.chunks.remove(&id);
        }
    }

    pub(crate) fn has(&self, name: Name) -> bool {
        self.beginning_in(name.kind, name.first..=name.first).any(|object| object.name == name)
    }

    /// The objects of a kind, in order.
    pub(crate) fn of_kind(&self, kind: Kind) -> impl DoubleEndedIterator<Item = Listed> {
        self.beginning_in(kind, 0..=u64::MAX)
    }

    /// The objects of a kind whose first number is in `numbers`, in order.
    pub(crate) fn beginning_in(
        &self,
        kind: Kind,
        numbers: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = Listed> {
        let (first, last) = numbers.into_inner();
        let chunks =
            self.chunks.range(ChunkId::new(kind, first)..=ChunkId::new(kind, last.max(first)));
        chunks.flat_map(move |(_, chunk)| {
            let later = &chunk[chunk.partition_point(|object| object.name.first < first)..];
            later[..later.partition_point(|object| object.name.first <= last)].iter().copied()
        })
    }

    /// The ranges of a kind that overlap `range`, in order. Only one may begin before it.
    pub(crate) fn ranges_in(&self, kind: Kind, range: Range) -> Vec<Range> {
        let before = self.beginning_in(kind, 0..=range.after.raw()).next_back();
        let later = self.beginning_in(kind, range.after.raw() + 1..=range.through.raw());
        let ranges = before.into_iter().chain(later).map(|object| object.name.range());
        ranges.filter(|other| other.overlaps(range)).collect()
    }

    /// Adds the objects of a listing.
    pub(crate) fn extend(&mut self, listed: Vec<Object>) {
        for Object { name, size, .. } in listed {
            match Name::parse(&name) {
                Some(name) => self.insert(Listed { name, size }),
                None => tracing::debug!(name, "ignoring an object that is no part of the archive"),
            }
        }
    }

    /// Replaces the objects that `page` covers. The page begins after the name `after`.
    pub(crate) fn refresh(&mut self, after: &str, page: Page) {
        let last = page.last.as_deref();
        // Names sort by their first number, so only a few need a string comparison.
        let number = |name: &str| name.get(..20)?.parse().ok();
        let numbers = number(after).unwrap_or(0)..=last.and_then(number).unwrap_or(u64::MAX);
        for kind in Kind::ALL {
            let names = self.beginning_in(kind, numbers.clone()).map(|object| object.name);
            let is_covered = |name: &Name| {
                let text = name.to_string();
                text.as_str() > after && last.is_none_or(|last| text.as_str() <= last)
            };
            let covered: Vec<Name> = names.filter(is_covered).collect();
            covered.into_iter().rev().for_each(|name| self.remove(name));
        }
        self.extend(page.objects);
    }
}

impl FromIterator<Listed> for Objects {
    fn from_iter<T: IntoIterator<Item = Listed>>(listed: T) -> Self {
        let mut objects = Objects::default();
        listed.into_iter().for_each(|object| objects.insert(object));
        objects
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::CommitTs;

    use super::*;

    #[test]
    fn a_page_replaces_exactly_the_names_that_it_covers() {
        let kinds = [Kind::Records, Kind::Index, Kind::Manifest];
        let names = [1, 2, 3 << CHUNK_BITS]
            .into_iter()
            .flat_map(|first| kinds.map(|kind| Name { first, through: CommitTs::new(9), kind }));
        let known = Vec::from_iter(names.map(|name| Listed { name, size: 1 }));
        let mut bounds = Vec::from_iter(known.iter().map(|object| object.name.to_string()));
        bounds.extend(["", "00", "foreign"].map(str::to_owned));
        for after in &bounds {
            for last in bounds.iter().filter(|last| *last > after).cloned().map(Some).chain([None])
            {
                let mut expected = known.clone();
                expected.retain(|object| {
                    let name = object.name.to_string();
                    name <= *after || last.as_ref().is_some_and(|last| name > *last)
                });
                let mut objects = Objects::from_iter(known.clone());
                objects.refresh(after, Page { objects: Vec::new(), last });
                assert_eq!(objects.chunks, Objects::from_iter(expected).chunks, "after {after}");
            }
        }
    }
}
