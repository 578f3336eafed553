//! The fuzz targets for manifests, the names of objects, and the schema history.

#[path = "../../../fuzz/drive.rs"]
mod drive;

use binlog_proto::store::{SchemaObject, SchemaResponse};
use binlog_types::{ClusterId, CommitTs, Gap, NodeId, Range, Ts};
use prost::Message as _;

use crate::catalog::Catalog;
use crate::manifest::{FORMAT, Manifest, SchemaFile};
use crate::names::{Kind, Name, parse_folder};
use crate::objects::Listed;

fn range(after: u64, through: u64) -> Range {
    Range { after: CommitTs::new(after), through: CommitTs::new(through) }
}

fn manifest(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let _ = (Name::parse(&text), parse_folder(&text));
    let Ok(mut manifest) = serde_json::from_slice::<Manifest>(data) else { return };
    let segments = [range(10, 20), range(30, 40)]
        .map(|range| Listed { name: Name::of_range(Kind::Records, range), size: 1 });
    let catalog = Catalog::new(manifest.clone(), segments.into_iter().collect(), CommitTs::ZERO);
    catalog.segment_after(manifest.range.after);
    manifest.add_gaps(catalog.gaps);
    manifest.to_bytes();
}

#[test]
fn no_manifest_makes_a_reader_panic() {
    let node_id = NodeId::new("pump").unwrap();
    let real = Manifest {
        format: FORMAT,
        number: 3,
        cluster_id: ClusterId(1),
        node_id: node_id.clone(),
        captured_after: Some(CommitTs::new(2)),
        captured_tables: Default::default(),
        range: range(10, 50),
        begins_after: CommitTs::new(5),
        is_final: false,
        gaps: vec![Gap::new(range(20, 25), "lost")],
        peers: [(node_id, Ts::new(7))].into(),
        peers_polled_at: CommitTs::new(45),
        schema: SchemaFile::default(),
    };
    let name = Name::of_range(Kind::Manifest, real.range).to_string();
    drive::drive(
        &[("manifest", manifest)],
        &[serde_json::to_vec(&real).unwrap(), name.into_bytes()],
    );
}

fn schema_history(data: &[u8]) {
    let _ = crate::schema::decode(data);
}

#[test]
fn no_schema_history_makes_a_reader_panic() {
    let object = |id| SchemaObject { kind: 1, id, schema_version: id, ..SchemaObject::default() };
    let real =
        SchemaResponse { objects: (1..4).map(object).collect(), ..SchemaResponse::default() };
    drive::drive(&[("schema_history", schema_history)], &[real.encode_to_vec()]);
}
