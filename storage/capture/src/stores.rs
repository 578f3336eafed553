//! Checks that a cluster has TiKV stores whose change feed the capture can read.

use binlog_cluster::PdClient;
use binlog_proto::metapb::Store;

use crate::error::Error;

/// The oldest supported version. Since this version, TiDB keeps its DDL jobs in a table.
const OLDEST_VERSION: (u32, u32) = (6, 5);

/// Checks that the cluster has TiKV stores, and that they are new enough. Ignores TiFlash, which
/// has no change feed.
///
/// # Errors
/// [`Error::NoTikv`], [`Error::OldTikv`], or when PD does not answer.
pub async fn check_stores(pd: &PdClient) -> Result<(), Error> {
    check(pd.stores().await?)
}

fn check(mut stores: Vec<Store>) -> Result<(), Error> {
    stores.retain(|store| {
        !store
            .labels
            .iter()
            .any(|label| label.key == "engine" && label.value.starts_with("tiflash"))
    });
    if stores.is_empty() {
        return Err(Error::NoTikv);
    }
    let is_old = |store: &Store| {
        major_and_minor(&store.version).is_some_and(|version| version < OLDEST_VERSION)
    };
    match stores.into_iter().find(is_old) {
        Some(Store { address, version, .. }) => Err(Error::OldTikv { address, version }),
        None => Ok(()),
    }
}

fn major_and_minor(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.trim_start_matches('v').split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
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
}
