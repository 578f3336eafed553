//! Fabricates an archive: a real manifest, and the names of all other objects.

use binlog_storage::Store;
use binlog_testkit::S3Server;
use binlog_types::{CommitTs, Range};
use serde_json::json;

use crate::store::FIRST_TS;

/// Gives the store an archive with two index files for each segment. It ends at [`FIRST_TS`].
pub(super) fn fabricate(
    server: &S3Server,
    store: &Store,
    segments: u64,
    file_span: u64,
) -> anyhow::Result<()> {
    let start = FIRST_TS - segments * 2 * file_span;
    let manifest = json!({
        "format": 1,
        "number": 1,
        "cluster_id": store.cluster_id(),
        "node_id": store.node_id(),
        "range": Range { after: CommitTs::new(start), through: CommitTs::new(FIRST_TS) },
        "begins_after": CommitTs::ZERO,
        "is_final": false,
        "gaps": [],
        "peers": {},
        "peers_polled_at": CommitTs::ZERO,
        "schema": { "name": "", "version": store.schema_version(), "sha256": "" },
    });
    let manifest = binlog_fs::checksum::add_to_json(&format!("{manifest:#}"));
    let folder = format!("store-{}", store.uuid());
    let dir = server.dir().join(&folder);
    std::fs::create_dir(&dir)?;
    std::fs::write(dir.join(format!("{:020}-{FIRST_TS:020}.json", 1)), manifest)?;
    server.add_phantoms(3 * segments, move |number| {
        let after = start + number / 3 * 2 * file_span;
        let middle = after + file_span;
        let through = middle + file_span;
        match number % 3 {
            0 => format!("{folder}/{after:020}-{middle:020}.index"),
            1 => format!("{folder}/{after:020}-{through:020}.sst"),
            _ => format!("{folder}/{middle:020}-{through:020}.index"),
        }
    });
    Ok(())
}
