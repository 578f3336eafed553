//! Tests of the file `pumps.json`.

use binlog_types::{DoubtCause, GapReason};

use super::*;

const CLUSTER: ClusterId = ClusterId(5);

#[test]
fn what_an_earlier_version_may_have_begun_is_never_trimmed() {
    for (is_upgrade, expected) in [(false, 0), (true, 70)] {
        let dir = tempfile::tempdir().unwrap();
        let open =
            || ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default()).unwrap();
        let pump = NodeId::new("pump").unwrap();
        let uuid = StoreUuid([1; 16]);
        let store = LastSeenStore { uuid, incarnation: 1, watermark: CommitTs::new(9) };
        if is_upgrade {
            open().save_store(&pump, store).unwrap();
        }
        for now in [70, 90] {
            let state = open();
            state.start_trimming(CommitTs::new(now)).unwrap();
            assert_eq!(state.trims_after(), CommitTs::new(expected));
            state.save_store(&pump, store).unwrap();
        }
    }
}

#[test]
fn each_cluster_has_its_own_file() {
    let dir = tempfile::tempdir().unwrap();
    let pump = NodeId::new("host:8250").unwrap();
    let open = |cluster| {
        ReaderStateFile::open(dir.path(), ClusterId(cluster), AcceptSettings::default()).unwrap()
    };
    let last_seen =
        |n| LastSeenStore { uuid: StoreUuid([n; 16]), incarnation: 1, watermark: CommitTs::new(9) };
    for cluster in [1, 2] {
        let state_file = open(cluster);
        assert_eq!(state_file.last_seen_store(&pump), None);
        state_file.save_store(&pump, last_seen(cluster as u8)).unwrap();
    }
    for cluster in [1, 2] {
        assert_eq!(open(cluster).last_seen_store(&pump), Some(last_seen(cluster as u8)));
    }
}

#[test]
fn stores_gaps_and_skips_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let pump = NodeId::new("host:8250").unwrap();
    let gap = |through| Gap {
        range: Range { after: CommitTs::new(10), through: CommitTs::new(through) },
        reason: GapReason::Purged,
    };
    let last_seen =
        LastSeenStore { uuid: StoreUuid([7; 16]), incarnation: 3, watermark: CommitTs::new(9) };
    let without_settings =
        ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default()).unwrap();
    assert!(!without_settings.accept_gap(&pump, &gap(20)).unwrap());
    without_settings.save_store(&pump, last_seen).unwrap();
    let other = StoreUuid([8; 16]);
    let accepted =
        AcceptSettings::parse(&[format!("{pump}:10-20")], &[format!("{pump}:{other}")]).unwrap();
    let with_settings = ReaderStateFile::open(dir.path(), CLUSTER, accepted).unwrap();
    assert_eq!(with_settings.last_seen_store(&pump), Some(last_seen));
    assert!(
        with_settings.accepts_store(&pump, other)
            && !with_settings.accepts_store(&pump, last_seen.uuid)
    );
    assert_eq!(with_settings.accepted_stores(), [(pump.clone(), last_seen.watermark)]);
    for watermark in [50, 60].map(CommitTs::new) {
        with_settings
            .save_store(&pump, LastSeenStore { uuid: other, incarnation: 1, watermark })
            .unwrap();
    }
    assert!(with_settings.accept_gap(&pump, &gap(20)).unwrap());
    assert!(!with_settings.accept_gap(&pump, &gap(21)).unwrap(), "more is gone than was accepted");
    let reopened = ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default()).unwrap();
    assert!(reopened.accept_gap(&pump, &gap(20)).unwrap(), "it is on record");
    assert_eq!(reopened.accepted_gaps().len(), 1);
    let lost = Range { after: last_seen.watermark, through: CommitTs::new(50) };
    assert_eq!(reopened.lost_stores(CommitTs::new(49)), [(pump.to_string(), lost)]);
    assert_eq!(reopened.lost_stores(CommitTs::new(50)), []);
    reopened.forget_store(&pump);
    assert_eq!(reopened.last_seen_store(&pump), None);
    for asked_at in [5, 6] {
        reopened.add_skip(CommitTs::new(30), asked_at).unwrap();
    }
    let last = ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default()).unwrap();
    assert_eq!(last.skips(), [SkippedCommit { commit_ts: 30, asked_at: 5 }]);
}

#[test]
fn a_file_of_an_earlier_version_is_read_and_gets_a_checksum() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("pumps.json");
    let text = r#"{
  "cluster": 5,
  "stores": {
    "host:8250": {
      "uuid": "07070707070707070707070707070707",
      "incarnation": 3,
      "watermark": 9
    }
  },
  "accepted": [
    {
      "pump": "host:8250",
      "after": 10,
      "through": 20,
      "reason": "purged"
    }
  ],
  "skips": [
    {
      "commit_ts": 30,
      "asked_at": 5
    }
  ]
}"#;
    fs::write(&path, text).unwrap();
    let state_file = ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default()).unwrap();
    let range = Range { after: CommitTs::new(12), through: CommitTs::new(20) };
    let pump = NodeId::new("host:8250").unwrap();
    assert!(state_file.accept_gap(&pump, &Gap { range, reason: GapReason::Purged }).unwrap());
    state_file.change(|_| {}).unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), binlog_fs::checksum::add_to_json(text));
    // A flipped bit must not skip another transaction, or accept another gap.
    let intact = format!("{:?}", FileContent::read(&path).unwrap());
    for bit in 0..binlog_testdisk::bits(&path) {
        binlog_testdisk::flip_bit(&path, bit);
        match FileContent::read(&path) {
            Ok(found) => assert_eq!(format!("{found:?}"), intact, "bit {bit}"),
            Err(error) => {
                assert!(error.to_string().contains("is unreadable"), "bit {bit}: {error}")
            }
        }
        binlog_testdisk::flip_bit(&path, bit);
    }
}

#[test]
fn a_file_with_an_invalid_uuid_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    for uuid in
        ["", "07", "zz070707070707070707070707070707", "070707070707070707070707070707070707"]
    {
        let store = StoreRecord { uuid: uuid.to_owned(), incarnation: 1, watermark: 9 };
        let stores = BTreeMap::from([("host:8250".to_owned(), store)]);
        let content = FileContent { stores, ..FileContent::default() };
        fs::write(dir.path().join("pumps.json"), serde_json::to_vec(&content).unwrap()).unwrap();
        let refused = ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default())
            .unwrap_err()
            .to_string();
        assert!(refused.contains("host:8250") && refused.contains("pumps.json"), "{refused}");
    }
}

#[test]
fn malformed_settings_are_refused() {
    for gap in ["p:5", "p:9-5", "p:a-5", "5-9"] {
        let error = AcceptSettings::parse(&[gap.to_owned()], &[]).unwrap_err().to_string();
        assert!(error.contains("invalid accept-gap"), "{gap}: {error}");
    }
    let error = AcceptSettings::parse(&[], &["p:77".to_owned()]).unwrap_err().to_string();
    assert!(error.contains("invalid accept-store"), "{error}");
}

#[test]
fn a_new_filter_counts_until_its_transaction_is_applied() {
    let dir = tempfile::tempdir().unwrap();
    let starts = [
        ("a", Some(5), false),
        ("a", Some(5), false),
        ("b", Some(5), true),
        ("b", Some(5), true),
        ("b", Some(9), false),
        ("c", None, false),
    ];
    for (selection, partly_applied, is_miscounted) in starts {
        let state = ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default()).unwrap();
        assert_eq!(
            state.note_selection(selection, partly_applied.map(CommitTs::new)).unwrap(),
            is_miscounted
        );
    }
}

#[test]
fn the_frozen_lost_stores_are_read() {
    let frozen = include_str!("../../../testdata/formats/pumps-lost-stores.json");
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("pumps.json"), frozen).unwrap();
    let file = ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default()).unwrap();
    let lost = Range { after: CommitTs::new(9), through: CommitTs::new(50) };
    assert_eq!(file.lost_stores(CommitTs::new(49)), [("pump".to_owned(), lost)]);
}

#[test]
fn the_frozen_table_moves_are_read() {
    let frozen = include_str!("../../../testdata/formats/pumps-table-moves.json");
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("pumps.json"), frozen).unwrap();
    let file = ReaderStateFile::open(dir.path(), CLUSTER, AcceptSettings::default()).unwrap();
    let moved = [("t", 19), ("u", 9), ("u", 8)].map(|(table, since)| {
        let doubt = Doubt::new(("d", table), CommitTs::new(since), DoubtCause::Import, "why");
        file.may_have_moved(&doubt, CommitTs::MAX)
    });
    assert_eq!(moved, [true, false, true]);
}
