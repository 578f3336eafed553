//! Reference-counts the entries of each bundle, and deletes a bundle once all are obsolete.
//!
//! A bundle holds the small prewrites and the commits of a batch. Until it is deleted, each
//! obsolete prewrite in it is marked by a *tombstone*, a separate entry that follows the bundle.
//! Recovery treats such a prewrite as deleted. Commits need no tombstones: if a commit has no
//! prewrite after a restart, the writer checks whether its record is already in `log`.
//!
//! A tombstone applies to one bundle only. If a client resends the prewrite of a resolved
//! transaction, the duplicate goes into a later bundle, where the tombstone does not affect it.

use std::collections::BTreeMap;

use binlog_types::StartTs;

use crate::format::checked;
use crate::format::keys::{BundleId, PendingKey, bundle_key, commit_key, tombstone_key};
use crate::format::location::{MarkerLocation, PrewriteLocation};
use crate::rocks::{Batch, Cf};

#[derive(Debug, Default)]
struct Bundle {
    /// The number of prewrites and commits that are still needed.
    needed: usize,
    /// Prewrites with a tombstone, ascending.
    tombstones: Vec<StartTs>,
    /// Obsolete commits, ascending.
    obsolete_commits: Vec<StartTs>,
    /// Whether the writer is still adding entries.
    is_open: bool,
}

/// Obsolete entries of one bundle.
#[derive(Debug, Default)]
pub(crate) struct ObsoleteInBundle {
    prewrites: Vec<StartTs>,
    commits: Vec<StartTs>,
}

/// Obsolete entries, by bundle.
#[derive(Debug, Default)]
pub(crate) struct ObsoleteEntries(BTreeMap<BundleId, ObsoleteInBundle>);

impl ObsoleteEntries {
    /// Adds a prewrite, if it is in a bundle.
    pub(crate) fn add_prewrite(&mut self, start_ts: StartTs, location: PrewriteLocation) {
        if let PrewriteLocation::Bundle(id) = location {
            self.0.entry(id).or_default().prewrites.push(start_ts);
        }
    }

    /// Adds a commit, if it is in a bundle.
    pub(crate) fn add_commit(&mut self, start_ts: StartTs, marker_location: MarkerLocation) {
        if let MarkerLocation::Bundle(id) = marker_location {
            self.0.entry(id).or_default().commits.push(start_ts);
        }
    }

    /// The entries for [`Bundles::mark_obsolete`].
    pub(crate) fn by_bundle(self) -> impl Iterator<Item = (BundleId, ObsoleteInBundle)> {
        self.0.into_iter()
    }
}

/// Merges `starts` into the sorted list `known`. Returns the elements that are new.
fn merge_new(mut starts: Vec<StartTs>, known: &mut Vec<StartTs>) -> Vec<StartTs> {
    starts.sort_unstable();
    starts.dedup();
    starts.retain(|start_ts| known.binary_search(start_ts).is_err());
    known.extend(&starts);
    known.sort_unstable();
    starts
}

/// Tracks the live entries of all bundles. This state is not persisted; recovery rebuilds it.
#[derive(Debug, Default)]
pub(crate) struct Bundles {
    bundles: BTreeMap<BundleId, Bundle>,
    next_id: BundleId,
}

impl Bundles {
    /// Starts a bundle, and returns its id.
    pub(crate) fn begin(&mut self) -> BundleId {
        let id = self.next_id;
        self.next_id = id.next();
        self.bundles.insert(id, Bundle { is_open: true, ..Bundle::default() });
        id
    }

    /// Counts a new prewrite or commit of a bundle.
    pub(crate) fn count_entry(&mut self, id: BundleId) {
        self.bundles.entry(id).or_default().needed += 1;
    }

    /// Whether a prewrite of the bundle has a tombstone.
    pub(crate) fn has_tombstone(&self, id: BundleId, start_ts: StartTs) -> bool {
        self.bundles
            .get(&id)
            .is_some_and(|bundle| bundle.tombstones.binary_search(&start_ts).is_ok())
    }

    /// Closes a bundle. Returns `false` if all its entries are already obsolete, so that it need
    /// not be stored.
    pub(crate) fn finish(&mut self, id: BundleId, batch: &mut Batch<'_>) -> bool {
        let Some(bundle) = self.bundles.get_mut(&id) else { return false };
        bundle.is_open = false;
        if bundle.needed > 0 {
            return true;
        }
        self.delete_tombstones(id, batch);
        false
    }

    /// Adds a bundle that recovery has found, or deletes it if `needed`, the number of needed
    /// entries, is 0. `tombstones` are the prewrites with a tombstone.
    pub(crate) fn recover(
        &mut self,
        id: BundleId,
        needed: usize,
        mut tombstones: Vec<StartTs>,
        batch: &mut Batch<'_>,
    ) {
        self.reserve_ids_through(id);
        tombstones.sort_unstable();
        self.bundles.insert(id, Bundle { needed, tombstones, ..Bundle::default() });
        if needed == 0 {
            self.delete_bundle(id, batch);
        }
    }

    /// Makes sure that all new bundles get ids above `id`.
    pub(crate) fn reserve_ids_through(&mut self, id: BundleId) {
        self.next_id = self.next_id.max(id.next());
    }

    /// Marks entries of a bundle as obsolete: puts a tombstone for each prewrite into `batch`. If
    /// no entry of the bundle is needed any more, deletes the bundle instead. The caller must write
    /// the batch.
    pub(crate) fn mark_obsolete(
        &mut self,
        id: BundleId,
        entries: ObsoleteInBundle,
        batch: &mut Batch<'_>,
    ) {
        let ObsoleteInBundle { prewrites, commits } = entries;
        let Some(bundle) = self.bundles.get_mut(&id) else {
            tracing::error!(
                bundle = id.0,
                ?prewrites,
                ?commits,
                "obsolete entries are in an unknown bundle"
            );
            return;
        };
        // Count each entry once. Otherwise the bundle would be deleted while other entries are
        // still needed.
        let given = prewrites.len() + commits.len();
        let prewrites = merge_new(prewrites, &mut bundle.tombstones);
        let newly_obsolete =
            prewrites.len() + merge_new(commits, &mut bundle.obsolete_commits).len();
        if newly_obsolete < given {
            tracing::error!(
                bundle = id.0,
                entries = given - newly_obsolete,
                "entries became obsolete twice"
            );
        }
        bundle.needed = bundle.needed.saturating_sub(newly_obsolete);
        if bundle.needed == 0 && !bundle.is_open {
            return self.delete_bundle(id, batch);
        }
        for start_ts in &prewrites {
            batch.put(Cf::Bundle, &tombstone_key(id, *start_ts), &checked::encode(&[]));
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.bundles.len()
    }

    fn delete_bundle(&mut self, id: BundleId, batch: &mut Batch<'_>) {
        batch.delete(Cf::Bundle, &bundle_key(id));
        self.delete_tombstones(id, batch);
    }

    fn delete_tombstones(&mut self, id: BundleId, batch: &mut Batch<'_>) {
        for start_ts in self.bundles.remove(&id).into_iter().flat_map(|bundle| bundle.tombstones) {
            batch.delete(Cf::Bundle, &tombstone_key(id, start_ts));
        }
    }
}

/// Deletes the first `fragments` fragments of a large prewrite.
pub(crate) fn delete_fragments(start_ts: StartTs, fragments: u32, batch: &mut Batch<'_>) {
    for fragment in 0..fragments {
        batch.delete(Cf::Pending, &PendingKey { start_ts, fragment }.encode());
    }
}

pub(crate) fn delete_prewrite(
    bundles: &mut Bundles,
    start_ts: StartTs,
    location: PrewriteLocation,
    batch: &mut Batch<'_>,
) {
    match location {
        PrewriteLocation::Fragments(fragments) => delete_fragments(start_ts, fragments, batch),
        PrewriteLocation::Bundle(id) => {
            let entries =
                ObsoleteInBundle { prewrites: vec![start_ts], ..ObsoleteInBundle::default() };
            bundles.mark_obsolete(id, entries, batch);
        }
    }
}

pub(crate) fn delete_marker(
    bundles: &mut Bundles,
    start_ts: StartTs,
    marker_location: MarkerLocation,
    batch: &mut Batch<'_>,
) {
    match marker_location {
        MarkerLocation::OwnKey => batch.delete(Cf::Commit, &commit_key(start_ts)),
        MarkerLocation::Bundle(id) => {
            let entries =
                ObsoleteInBundle { commits: vec![start_ts], ..ObsoleteInBundle::default() };
            bundles.mark_obsolete(id, entries, batch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rocks::{Db, DbSettings, Durability, ReadPattern};

    fn keys(db: &Db) -> Vec<usize> {
        let mut cursor = db.cursor(Cf::Bundle, &[], None, ReadPattern::Everything);
        let mut lengths = Vec::new();
        while let Some((key, _)) = cursor.entry().unwrap() {
            lengths.push(key.len());
            cursor.advance();
        }
        lengths
    }

    fn database() -> (tempfile::TempDir, Db) {
        let dir = tempfile::tempdir().unwrap();
        let db = Db::open(dir.path(), &DbSettings::small()).unwrap();
        (dir, db)
    }

    fn starts(starts: &[u64]) -> Vec<StartTs> {
        starts.iter().map(|start| StartTs::new(*start)).collect()
    }

    fn prewrites(list: &[u64]) -> ObsoleteInBundle {
        ObsoleteInBundle { prewrites: starts(list), ..ObsoleteInBundle::default() }
    }

    fn commits(list: &[u64]) -> ObsoleteInBundle {
        ObsoleteInBundle { commits: starts(list), ..ObsoleteInBundle::default() }
    }

    #[test]
    fn a_bundle_is_deleted_with_its_last_prewrite_and_its_tombstones() {
        let (_dir, db) = database();
        let mut bundles = Bundles::default();
        let mut batch = db.batch(64);
        let id = bundles.begin();
        (0..4).for_each(|_| bundles.count_entry(id));
        // This prewrite is rolled back in the batch that added it.
        bundles.mark_obsolete(id, prewrites(&[1]), &mut batch);
        assert!(bundles.finish(id, &mut batch));
        batch.put(Cf::Bundle, &bundle_key(id), b"value");
        db.write(batch, Durability::Memory).unwrap();
        assert_eq!(keys(&db), [8, 16]);

        let mut batch = db.batch(64);
        bundles.mark_obsolete(id, prewrites(&[2, 3]), &mut batch);
        db.write(batch, Durability::Memory).unwrap();
        assert_eq!((keys(&db), bundles.len()), (vec![8, 16, 16, 16], 1));

        let mut batch = db.batch(64);
        bundles.mark_obsolete(id, prewrites(&[4]), &mut batch);
        db.write(batch, Durability::Memory).unwrap();
        assert_eq!((keys(&db), bundles.len()), (vec![], 0));
    }

    #[test]
    fn an_entry_that_is_released_twice_counts_once() {
        let (_dir, db) = database();
        let mut bundles = Bundles::default();
        let mut batch = db.batch(64);
        let id = bundles.begin();
        (0..2).for_each(|_| bundles.count_entry(id));
        assert!(bundles.finish(id, &mut batch));
        for _ in 0..2 {
            bundles.mark_obsolete(id, prewrites(&[1, 1]), &mut batch);
        }
        assert_eq!(bundles.len(), 1, "the other one is in use");
        bundles.mark_obsolete(id, prewrites(&[2]), &mut batch);
        bundles.mark_obsolete(id, prewrites(&[2]), &mut batch);
        assert_eq!(bundles.len(), 0);
    }

    #[test]
    fn a_bundle_is_deleted_with_its_last_commit_and_commits_need_no_tombstone() {
        let (_dir, db) = database();
        let mut bundles = Bundles::default();
        let mut batch = db.batch(64);
        let id = bundles.begin();
        // The bundle holds the commits of transactions 1, 2 and 3, and the prewrite of
        // transaction 1.
        (0..4).for_each(|_| bundles.count_entry(id));
        assert!(bundles.finish(id, &mut batch));
        batch.put(Cf::Bundle, &bundle_key(id), b"value");
        bundles.mark_obsolete(id, commits(&[3, 1]), &mut batch);
        bundles.mark_obsolete(id, commits(&[1, 3]), &mut batch);
        bundles.mark_obsolete(id, prewrites(&[1]), &mut batch);
        db.write(batch, Durability::Memory).unwrap();
        assert_eq!((keys(&db), bundles.len()), (vec![8, 16], 1));
        let mut batch = db.batch(64);
        bundles.mark_obsolete(id, commits(&[2]), &mut batch);
        db.write(batch, Durability::Memory).unwrap();
        assert_eq!((keys(&db), bundles.len()), (vec![], 0));
    }

    #[test]
    fn an_empty_bundle_is_not_stored_and_no_id_is_used_twice() {
        let (_dir, db) = database();
        let mut bundles = Bundles::default();
        let mut batch = db.batch(64);
        let first = bundles.begin();
        bundles.count_entry(first);
        bundles.mark_obsolete(first, prewrites(&[1]), &mut batch);
        assert!(!bundles.finish(first, &mut batch));
        db.write(batch, Durability::Memory).unwrap();
        assert_eq!((keys(&db), bundles.len()), (vec![], 0));
        bundles.reserve_ids_through(BundleId(7));
        assert_eq!(bundles.begin(), BundleId(8));
        bundles.recover(BundleId(20), 1, Vec::new(), &mut db.batch(64));
        assert_eq!(bundles.begin(), BundleId(21));
    }
}
