//! Compares the stored history with the whole schema in TiKV, and stores whatever is missing.

use binlog_catalog::history::reload::{Reload, ReloadCause};
use binlog_catalog::packed::unpack;
use binlog_types::{SchemaVersion, Ts};

use super::{FollowError, SchemaFollower, SchemaSnapshot, SchemaStorage};

impl<K: SchemaStorage> SchemaFollower<K> {
    /// Reloads the schema as of each version up to `through` whose diff the follower does not
    /// understand. If TiKV's GC has passed such a version, the current schema is reloaded instead.
    pub(super) async fn reload_unknown_versions(
        &mut self,
        through: SchemaVersion,
    ) -> Result<(), FollowError> {
        while let Some(&version) = self.unknown_versions.first().filter(|first| **first <= through)
        {
            let snapshot = match self.reader.visible_at(version).await? {
                Some(ts) => self.snapshot_if_retained(ts).await?,
                None => None,
            };
            match snapshot {
                Some(snapshot) => self.reload(&snapshot, ReloadCause::UnknownChange).await?,
                None => self.needs_reload = true,
            }
            self.unknown_versions.remove(&version);
        }
        Ok(())
    }

    /// TiKV answers a read below its safe point with whatever versions it still has.
    async fn snapshot_if_retained(&self, ts: Ts) -> Result<Option<SchemaSnapshot>, FollowError> {
        let is_retained = async || Ok::<_, FollowError>(self.pd.gc_safe_point().await? <= ts);
        if !is_retained().await? {
            return Ok(None);
        }
        let snapshot = SchemaSnapshot::read(self.reader.tikv(), ts).await?;
        Ok(is_retained().await?.then_some(snapshot))
    }

    /// Reloads the schema at `read_ts`, if that is due. All versions up to then must be stored.
    pub(super) async fn reload_if_due(&mut self, read_ts: Ts) -> Result<(), FollowError> {
        if self.needs_reload {
            let snapshot = SchemaSnapshot::read(self.reader.tikv(), read_ts).await?;
            self.reload(&snapshot, ReloadCause::Start).await?;
            self.needs_reload = false;
        }
        Ok(())
    }

    async fn reload(
        &self,
        snapshot: &SchemaSnapshot,
        cause: ReloadCause,
    ) -> Result<(), FollowError> {
        let version = snapshot.version;
        let visible_at = self.reader.visible_at(version).await?.unwrap_or(snapshot.ts);
        let running_jobs = self.reader.running_jobs(snapshot.ts).await?;
        let stored = self.storage.newest_objects(version)?;
        let reload = Reload { objects: &snapshot.objects, version, visible_at };
        let objects = reload.corrections(&stored, &running_jobs, cause);
        if !objects.is_empty() {
            let objects = objects.iter().map(unpack).collect();
            self.storage.save(objects, self.tracker.complete_through()).await?;
        }
        Ok(())
    }
}
