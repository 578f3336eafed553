//! Transactions that arrive in chunks.

use binlog_catalog::{Chunk, ColumnType, Event, RowChange, Transaction};
use binlog_sink::Checkpoint;
use binlog_types::{CommitTs, SchemaVersion, StartTs};

use crate::support::{Database, builder, created, delete, in_db, insert, int, txn, update};

/// The changes of one transaction, split at these positions.
pub(crate) fn parts(commit_ts: u64, changes: &[RowChange], cuts: &[usize]) -> Vec<Event> {
    let ends = cuts.iter().copied().chain([changes.len()]);
    let mut before = 0;
    let part = |end: usize| {
        let through = (end < changes.len()).then_some(end as u64);
        let chunk = Chunk { before: before as u64, through };
        let changes = changes[before..end].to_vec();
        before = end;
        Event::Transaction(Transaction {
            start_ts: StartTs::new(commit_ts - 1),
            commit_ts: CommitTs::new(commit_ts),
            schema_version: SchemaVersion(1),
            chunk,
            changes,
        })
    };
    ends.map(part).collect()
}

pub(crate) fn checkpoint(commit_ts: u64) -> Checkpoint {
    Checkpoint {
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(1),
        consistent: false,
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn chunks_are_applied_once_after_a_crash_between_them() {
    for database in Database::all() {
        let keyed = in_db(
            builder(1, "k")
                .column("id", ColumnType::bigint())
                .column("v", ColumnType::int())
                .primary_key(&["id"])
                .build(),
        );
        let bare = in_db(builder(2, "b").column("v", ColumnType::int()).build());
        // All rows of the keyless table are equal, so their number shows whether a change was
        // applied twice.
        let mut changes = Vec::new();
        for n in 0..40 {
            changes.push(insert(&keyed, vec![int(n), int(0)]));
            changes.push(insert(&bare, vec![int(7)]));
            if n % 4 == 3 {
                changes.push(update(&keyed, vec![int(n - 1), int(0)], vec![int(n - 1), int(1)]));
                changes.push(delete(&keyed, vec![int(n), int(0)]));
                changes.push(delete(&bare, vec![int(7)]));
                changes.push(update(&bare, vec![int(7)], vec![int(8)]));
            }
        }
        let cuts = [31, 62, 90];
        let mut sink = database.open().await;
        sink.apply(vec![created(10, &[&keyed, &bare])]).await.unwrap();
        sink.save_checkpoint(checkpoint(10)).await.unwrap();
        for (round, first, again) in [
            // A crash after the second chunk. Then the transaction arrives in the same chunks, in
            // other ones, and as a whole.
            (0, 2, parts(20, &changes, &cuts)),
            (1, 2, parts(40, &changes, &[20, 70])),
            (2, 3, vec![txn(60, changes.clone())]),
        ] {
            let commit_ts = 20 * (round + 1);
            // The file may end with a chunk, too.
            for part in parts(commit_ts, &changes, &cuts).into_iter().take(first) {
                sink.apply(vec![part]).await.unwrap();
            }
            drop(sink);
            sink = database.open().await;
            assert_eq!(
                sink.checkpoint().await.unwrap().map(|c| c.commit_ts.raw()),
                Some(commit_ts - 10)
            );
            sink.apply(again).await.unwrap();
            sink.apply(vec![txn(commit_ts + 5, vec![insert(&bare, vec![int(9)])])]).await.unwrap();
            // Repeat everything after the checkpoint. All of it is already applied.
            drop(sink);
            sink = database.open().await;
            sink.apply(parts(commit_ts, &changes, &cuts)).await.unwrap();
            sink.apply(vec![txn(commit_ts + 5, vec![insert(&bare, vec![int(9)])])]).await.unwrap();

            let rows = database.rows("d", "b").await;
            let count = |value: &str| rows.iter().filter(|row| *row == value).count();
            let rounds = round as usize + 1;
            assert_eq!((count("7"), count("8"), count("9")), (20 * rounds, 10 * rounds, rounds));
            let rows = database.rows("d", "k").await;
            assert_eq!(rows.len(), 30);
            assert_eq!(rows.iter().filter(|row| row.ends_with(",1")).count(), 10);

            // Delete all keyed rows for the next round.
            let present: Vec<RowChange> = (0..40)
                .filter(|n| n % 4 != 3)
                .map(|n| delete(&keyed, vec![int(n), int(i64::from(n % 4 == 2))]))
                .collect();
            sink.apply(vec![txn(commit_ts + 9, present)]).await.unwrap();
            sink.save_checkpoint(checkpoint(commit_ts + 10)).await.unwrap();
        }
    }
}
