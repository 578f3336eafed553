//! Opens the store when the pump starts.

use binlog_storage::{Options, Store};

use super::backdated_renames;
use crate::data_dir::DataDir;
use crate::error::Error;
use crate::membership::cluster_access::ClusterAccess;
use crate::settings::checked::Settings;
use crate::writing::capture;

/// Opens the store and checks that it matches the `capture` option. In capture mode, initializes a
/// new store for captured records.
pub(super) async fn open_store_for_source(
    data_dir: &DataDir,
    settings: &Settings,
    options: Options,
    cluster_access: &ClusterAccess,
) -> Result<Store, Error> {
    let store = open_store(data_dir, settings, options.clone()).await?;
    capture::start::check_source(settings.capture.is_some(), &store, &cluster_access.registry)
        .await?;
    if store.captured_after().is_none() {
        backdated_renames::correct(&store).map_err(Error::store("correct the schema history"))?;
    }
    let (Some(capture), Some(pd), None) =
        (settings.capture, &cluster_access.pd, store.captured_after())
    else {
        return Ok(store);
    };
    let after = capture::start::first_position(
        capture,
        settings.rollback_after,
        &store,
        &cluster_access.registry,
        pd,
    )
    .await?;
    store.switch_to_capture(after).map_err(Error::store("prepare the store for the capture"))?;
    drop(store);
    open_store(data_dir, settings, options).await
}

async fn open_store(
    data_dir: &DataDir,
    settings: &Settings,
    mut options: Options,
) -> Result<Store, Error> {
    let dir = data_dir.store_path();
    options.retention = settings.retention;
    options.sync = settings.sync_writes;
    options.oracle_ts = settings.oracle_ts;
    if !settings.sync_writes {
        tracing::warn!("storage.sync-log is false: a power failure loses acknowledged binlogs");
    }
    let opened = {
        let dir = dir.clone();
        tokio::task::spawn_blocking(move || Store::open(&dir, options)).await
    };
    match opened {
        Ok(Ok(store)) => Ok(store),
        Ok(Err(binlog_storage::Error::WrongCluster { stored, given })) => {
            Err(Error::WrongCluster { dir: data_dir.path().to_owned(), stored, configured: given })
        }
        Ok(Err(cause)) => Err(Error::Store { action: "open the store", cause }),
        Err(panic) => Err(Error::system("open the store")(std::io::Error::other(panic))),
    }
}
