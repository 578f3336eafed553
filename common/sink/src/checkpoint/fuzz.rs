//! The fuzz target for savepoint files and the rows of the checkpoint table.

#[path = "../../../../fuzz/drive.rs"]
mod drive;

use super::file::FileCheckpoint;
use super::json::{checkpoint_json, parse_checkpoint};

fn checkpoint(data: &[u8]) {
    drive::with_file("savepoint", data, |dir| {
        drop(FileCheckpoint::new(&dir.join("savepoint")).load())
    });
    if let Ok((Some(checkpoint), ts_map)) = parse_checkpoint(&String::from_utf8_lossy(data)) {
        assert_eq!(
            parse_checkpoint(&checkpoint_json(&checkpoint, &ts_map)).unwrap().0,
            Some(checkpoint)
        );
    }
}

#[test]
fn no_checkpoint_makes_the_sink_panic() {
    let seeds = [
        "consistent = false\ncommitTS = 470641\nschema-version = 58\n\n[ts-map]\n  a = 1\n",
        r#"{"consistent":true,"commitTS":7,"ts-map":{"primary-ts":1},"schema-version":3}"#,
    ];
    drive::drive(&[("checkpoint", checkpoint)], &seeds.map(|text| text.as_bytes().to_vec()));
}
