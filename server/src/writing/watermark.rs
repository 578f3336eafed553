//! Lets async tasks wait for the watermark to advance. The store is complete up to the watermark.

use binlog_storage::{Store, WatermarkGuard};
use binlog_types::CommitTs;
use tokio::sync::watch;

/// Publishes the store's watermark until this is dropped.
#[derive(Debug)]
pub(crate) struct WatermarkNotifier {
    sender: watch::Sender<CommitTs>,
    _guard: WatermarkGuard,
}

impl WatermarkNotifier {
    pub(crate) fn new(store: &Store) -> Self {
        let sender = watch::Sender::new(store.watermark());
        let callback_sender = sender.clone();
        let guard = store.on_watermark(Box::new(move |watermark| {
            publish(&callback_sender, watermark);
        }));
        // The watermark may have advanced before the callback was registered.
        publish(&sender, store.watermark());
        WatermarkNotifier { sender, _guard: guard }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<CommitTs> {
        self.sender.subscribe()
    }
}

/// Publishes `watermark` and wakes the receivers, if it is above the published one.
fn publish(sender: &watch::Sender<CommitTs>, watermark: CommitTs) {
    sender.send_if_modified(|published| {
        let has_advanced = watermark > *published;
        *published = watermark.max(*published);
        has_advanced
    });
}
