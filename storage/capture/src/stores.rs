//! Checks that a cluster has TiKV stores whose change feed the capture can read.

use std::ops::Range;
use std::sync::Once;

use binlog_cluster::PdClient;
use binlog_proto::metapb::Store;

use crate::error::Error;

type Version = (u32, u32, u32);

/// The oldest supported version. Since this version, TiDB keeps its DDL jobs in a table.
const OLDEST_VERSION: Version = (6, 5, 0);
/// The GA releases that <https://github.com/tikv/tikv/issues/18498> affects. 8.3.0 panics in
/// `sink_delete`, and the others in `push_lock`.
const CRASHING_VERSIONS: Range<Version> = (8, 3, 0)..(8, 5, 4);

/// A TiKV store that can crash while any client reads its change feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashRisk {
    address: String,
    version: String,
}

impl CrashRisk {
    /// How to avoid the crash.
    pub const ADVICE: &str = "Upgrade TiKV to 8.5.4 or later. Until then, turn off the global \
                              variables tidb_enable_async_commit and tidb_enable_1pc, and \
                              reconnect your applications.";

    /// Returns the first affected store of the cluster.
    ///
    /// # Errors
    /// When PD does not answer.
    pub async fn of_cluster(pd: &PdClient) -> Result<Option<Self>, Error> {
        Ok(Self::among(pd.stores().await?))
    }

    /// Logs a warning, once per process, if the cluster has an affected store. The caller's next
    /// request reports a PD that does not answer.
    pub async fn warn(pd: &PdClient) {
        static WARNING: Once = Once::new();
        if let Ok(Some(risk)) = Self::of_cluster(pd).await {
            WARNING.call_once(|| tracing::warn!("{risk} {}", Self::ADVICE));
        }
    }

    fn among(stores: Vec<Store>) -> Option<Self> {
        let is_affected =
            |store: &Store| version_of(store).is_some_and(|own| CRASHING_VERSIONS.contains(&own));
        let Store { address, version, .. } =
            stores.into_iter().filter(is_tikv).find(is_affected)?;
        Some(CrashRisk { address, version })
    }
}

impl std::fmt::Display for CrashRisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let CrashRisk { address, version } = self;
        write!(
            f,
            "TiKV {version} at {address} can crash while its changes are captured (tikv#18498)."
        )
    }
}

/// Checks that the cluster has TiKV stores, and that they are new enough.
///
/// # Errors
/// [`Error::NoTikv`], [`Error::OldTikv`], or when PD does not answer.
pub async fn check_stores(pd: &PdClient) -> Result<(), Error> {
    check(pd.stores().await?)
}

fn check(mut stores: Vec<Store>) -> Result<(), Error> {
    stores.retain(is_tikv);
    if stores.is_empty() {
        return Err(Error::NoTikv);
    }
    let is_old = |store: &Store| version_of(store).is_some_and(|version| version < OLDEST_VERSION);
    match stores.into_iter().find(is_old) {
        Some(Store { address, version, .. }) => Err(Error::OldTikv { address, version }),
        None => Ok(()),
    }
}

/// PD also lists TiFlash as a store, but it has no change feed.
fn is_tikv(store: &Store) -> bool {
    !store.labels.iter().any(|label| label.key == "engine" && label.value.starts_with("tiflash"))
}

fn version_of(store: &Store) -> Option<Version> {
    let mut numbers = store.version.trim_start_matches('v').split(['.', '-']).map(str::parse);
    let (major, minor) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some((major, minor, numbers.next().and_then(Result::ok).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use binlog_proto::metapb::StoreLabel;

    use super::*;

    #[test]
    fn only_tikv_counts_and_it_must_be_new_enough() {
        let tikv = |version: &str| Store { version: version.to_owned(), ..Store::default() };
        let labels = vec![StoreLabel { key: "engine".to_owned(), value: "tiflash".to_owned() }];
        let tiflash = Store { labels, ..tikv("v5.0.0") };
        assert!(
            check(vec![tiflash.clone(), tikv("6.5.0"), tikv("9.0.0-beta.1"), tikv("10.1.0")])
                .is_ok()
        );
        assert!(matches!(check(vec![tiflash]), Err(Error::NoTikv)));
        assert!(matches!(check(vec![tikv("8.5.1"), tikv("6.1.7")]), Err(Error::OldTikv { .. })));
    }

    #[test]
    fn tikv_can_crash_from_8_3_0_to_8_5_3() {
        let is_affected = |version: &&str| {
            CrashRisk::among(vec![Store { version: (*version).to_owned(), ..Store::default() }])
                .is_some()
        };
        let versions = ["8.2.9", "8.3.0", "v8.5.3", "8.5.3-20250912", "8.5.4", "8.5.10", "unknown"];
        let affected = Vec::from_iter(versions.into_iter().filter(is_affected));
        assert_eq!(affected, ["8.3.0", "v8.5.3", "8.5.3-20250912"]);
    }
}
