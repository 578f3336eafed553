//! The write path.
//!
//! In binlog mode, every TiDB commit waits for one thread, the `writer`. So that thread does group
//! commit and little else. Work that grows with a payload or with a backlog runs on other threads.
//!
//! ```text
//!  caller ──► queue ──► writer ──► WAL, fsync ──► acknowledgement
//!                        │  ▲
//!                        ├──┼─► packer    compresses and writes a large prewrite
//!                        ├──┼─► copier    copies committed records into `log`
//!                        └──┴─► flusher   flushes `log`, then deletes prewrites and commits
//! ```
//!
//! 1. The caller compresses a medium-sized prewrite (`fragments`), and puts it into the `queue`.
//! 2. The writer takes all queued writes. `batch_builder` checks them against the pairing state,
//!    and packs the small prewrites and the commits into a bundle (`bundles`).
//! 3. `committer` syncs the batch and acknowledges the writes (`acks`).
//! 4. `pipeline` hands the records that the watermark can now cover to the `copier`, and starts the
//!    `flusher` when the memtables are full.
//!
//! The packer, the copier and the flusher are each a `worker`. Only the writer changes the pairing
//! state or gives them jobs, so they need no coordination among themselves.

pub(crate) mod acks;
mod batch_builder;
pub(crate) mod bundles;
mod committer;
mod copier;
mod flusher;
mod fragments;
mod pipeline;
pub(crate) mod queue;
mod worker;
pub(crate) mod writer;
