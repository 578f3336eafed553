//! Reads recordings of the change feed of a real TiKV. `testdata/README.md` describes them.

use binlog_capture::{Action, ChangeFeed, Images, Region, everything};
use binlog_proto::cdcpb::ChangeDataRequest;
use binlog_proto::cdcpb::event::LogType;
use binlog_testkit::change_feed::{
    Delivery, Frame, Player, changes_with_values, first_checkpoint, read,
};
use binlog_types::{CommitTs, RecordId, StartTs};
use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::support::{Transactions, limit, take};
use crate::with_seeds;

/// Plays a frame to the client, and executes what the client then asks for.
fn play_frame(player: &mut Player, frame: &Frame, client: &mut ChangeFeed) {
    let now = frame.time;
    for delivery in player.play(frame) {
        match delivery {
            Delivery::Message { store, message, .. } => {
                client.receive(store, message, now).unwrap()
            }
            Delivery::StreamsEnd(store) => client.store_failed(store, now),
        }
    }
    while let Some(action) = client.next_action(now) {
        match action {
            Action::FindRegions(range) => {
                let regions = player.regions(&range.start, &range.end);
                client.regions_found(
                    regions.iter().map(|region| Region::new(region, None).unwrap()).collect(),
                    now,
                );
            }
            Action::Subscribe(request) => {
                let sent = ChangeDataRequest {
                    region_id: request.region,
                    region_epoch: Some(request.epoch),
                    checkpoint_ts: request.after.raw(),
                    start_key: request.range.start,
                    end_key: request.range.end,
                    request_id: request.request_id,
                    ..ChangeDataRequest::default()
                };
                for message in player.subscribe(0, request.store, &sent) {
                    client.receive(request.store, message, now).unwrap();
                }
            }
            Action::Unsubscribe { store, region, .. } => {
                panic!("the client has ended its subscription of region {region} on store {store}");
            }
            // The recorded client did not resolve locks.
            Action::ResolveLocks { region, .. } => client.locks_resolved(region, true, now),
        }
    }
}

/// Finds all transactions of a recording, without regard for regions and the order of messages.
fn all_transactions(frames: &[Frame]) -> Transactions {
    let values = changes_with_values(frames);
    let image = |value: &Bytes| (!value.is_empty()).then(|| value.as_ref().into());
    let mut transactions = Transactions::new();
    for row in frames.iter().flat_map(Frame::rows) {
        let is_committed = matches!(row.r#type(), LogType::Commit | LogType::Committed);
        let is_schema_or_row = row.key.starts_with(b"m") || row.key.get(9..11) == Some(b"_r");
        let with_values = values.get(&(row.start_ts, row.key.clone()));
        let images = with_values.map(|row| Images {
            new: image(&row.value),
            old: image(&row.old_value),
            generation: 0,
        });
        if let Some(images) = images.filter(|images| images.new.is_some() || images.old.is_some())
            && is_committed
            && is_schema_or_row
        {
            let id = RecordId {
                commit_ts: CommitTs::new(row.commit_ts),
                start_ts: StartTs::new(row.start_ts),
            };
            transactions.entry(id).or_default().insert(row.key.as_ref().into(), images);
        }
    }
    transactions
}

/// Plays a recording, and compares all transactions. Starts a new client before each of the frames
/// in `restarts`. Returns the transactions, and the commit_ts up to which the clients have read.
fn play(frames: &[Frame], max_memory: usize, restarts: &[usize]) -> (Transactions, CommitTs) {
    let mut resolved = first_checkpoint(frames);
    let mut expected = all_transactions(frames);
    expected.retain(|id, _| id.commit_ts > resolved);
    let mut player = Player::new(frames);
    let mut client = ChangeFeed::new(everything(), resolved, limit(max_memory));
    let mut returned = Transactions::new();
    for (number, frame) in frames.iter().enumerate() {
        if restarts.contains(&number) {
            player.disconnect(0);
            client = ChangeFeed::new(everything(), resolved, limit(max_memory));
        }
        play_frame(&mut player, frame, &mut client);
        assert!(client.resolved() >= resolved, "frame {number}: the resolved timestamp has fallen");
        resolved = client.resolved();
        let mut next = take(&mut client, resolved);
        let later = expected.split_off(&RecordId::last_at(resolved));
        assert!(next == expected, "frame {number}: {next:#?} differs from {expected:#?}");
        expected = later;
        returned.append(&mut next);
    }
    (returned, resolved)
}

#[test]
fn live_changes_and_scans_return_the_same_transactions() {
    for name in ["ddl", "txn"] {
        let live = read(name, "feed").unwrap();
        let later = read(name, "late").unwrap();
        let (mut from_live, live_through) = play(&live, 64 << 20, &[]);
        let (mut from_scan, scanned_through) = play(&later, 1 << 20, &[]);
        let after = first_checkpoint(&live);
        let through = live_through.min(scanned_through);
        from_live.retain(|id, _| id.commit_ts <= through);
        from_scan.retain(|id, _| after < id.commit_ts && id.commit_ts <= through);
        assert!(from_live.len() > 500, "{name}: {}", from_live.len());
        assert!(from_live == from_scan, "{name}: the transactions differ");
    }
}

#[test]
fn a_client_can_start_again_at_any_moment() {
    let frames = read("regions", "feed").unwrap();
    assert_eq!(play(&frames, 64 << 20, &[]).0.len(), 1283);
    with_seeds(5, |seed| {
        let mut rng = SmallRng::seed_from_u64(seed);
        let restarts: Vec<usize> = (0..5).map(|_| rng.random_range(0..frames.len())).collect();
        let (transactions, _) = play(&frames, rng.random_range(100_000..10_000_000), &restarts);
        assert!(transactions.len() > 1000, "{}", transactions.len());
    });
}
