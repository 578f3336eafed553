//! Rows in all orders in which TiKV can send them.

use super::*;
use crate::assembly::AssemblyError;

type Row = crate::message::Row<'static>;

fn row(kind: LogType, start_ts: u64, commit_ts: u64, value: Option<&'static str>) -> Row {
    let op = if value.is_some() { OpType::Put } else { OpType::Delete };
    let value = value.unwrap_or_default().as_bytes();
    Row { start_ts, commit_ts, kind, operation: op, key: b"k", value, ..Row::default() }
}

fn prewrite(start_ts: u64, value: Option<&'static str>) -> Row {
    Row { old_value: b"old", ..row(LogType::Prewrite, start_ts, 0, value) }
}

/// Commits do not repeat long values.
fn commit(start_ts: u64, commit_ts: u64) -> Row {
    row(LogType::Commit, start_ts, commit_ts, Some(""))
}

/// Returns the commit_ts and the new value of all changes.
fn changes(mut assembly: Assembly) -> Vec<(u64, String)> {
    let summary = |change: Change| {
        if change.images.old.is_none() && change.images.new.as_deref() == Some(&[]) {
            return (change.transaction.commit_ts.raw(), "an import".to_owned());
        }
        assert_eq!(change.images.old.as_deref(), Some(&b"old"[..]));
        let new = change.images.new.as_deref().unwrap_or(b"deleted");
        (change.transaction.commit_ts.raw(), String::from_utf8_lossy(new).into_owned())
    };
    std::iter::from_fn(|| assembly.next(CommitTs::MAX).unwrap()).map(summary).collect()
}

/// Adds the rows of a scan, and then those of a live subscription.
fn run(scan: &[Row], live: &[Row]) -> Result<Vec<(u64, String)>, Mismatch> {
    run_with_files(scan, live, usize::MAX)
}

/// Moves all prewrites to a file before row `number` and each later one.
fn run_with_files(
    scan: &[Row],
    live: &[Row],
    number: usize,
) -> Result<Vec<(u64, String)>, Mismatch> {
    let mut matching = Matching::new(CommitTs::new(10));
    let mut assembly = Assembly::default();
    let mut file = SpoolFile::create(&std::env::temp_dir()).unwrap();
    for (at, row) in scan.iter().chain(live).enumerate() {
        if at == scan.len() {
            matching.end_scan(&mut assembly)?;
        }
        if at >= number {
            matching.spool_largest(&mut file).unwrap();
        }
        matching.add(row, &mut assembly)?;
    }
    if live.is_empty() {
        matching.end_scan(&mut assembly)?;
    }
    assert!(matching.open.is_empty(), "{matching:?}");
    assert_eq!(matching.memory(), 0);
    matching.resolve(CommitTs::MAX);
    assert!(matching.spooled.is_empty(), "{matching:?}");
    Ok(changes(assembly))
}

#[test]
fn a_commit_gets_the_images_of_its_prewrite() {
    let new = || Ok(vec![(20, "new".to_owned())]);
    let put = prewrite(12, Some("new"));
    let commit = commit(12, 20);
    assert_eq!(run(&[], &[put.clone(), commit.clone()]), new());
    assert_eq!(run(std::slice::from_ref(&put), std::slice::from_ref(&commit)), new());
    assert_eq!(run(&[commit.clone(), put.clone()], &[]), new(), "the scan sends the prewrite last");
    // TiKV repeats the prewrite, first without its value.
    let repeated = [put.clone(), prewrite(12, Some("")), put.clone(), commit.clone()];
    assert_eq!(run(&[], &repeated), new());
    assert_eq!(run(&repeated, &[]), new());
    assert_eq!(run(&[prewrite(12, Some("")), commit, put], &[]), new());

    let deletion = [prewrite(12, None), row(LogType::Commit, 12, 20, None)];
    assert_eq!(run(&[], &deletion), Ok(vec![(20, "deleted".to_owned())]));
    assert_eq!(run(&deletion, &[]), Ok(vec![(20, "deleted".to_owned())]));
}

#[test]
fn imported_rows_do_not_stop_the_capture() {
    let committed = |start_ts, value| Row {
        old_value: b"old",
        ..row(LogType::Committed, start_ts, 20, Some(value))
    };
    let imported = |handle: u8| {
        let key = [&b"t\x80\0\0\0\0\0\0\x0a_r\x80\0\0\0\0\0\0"[..], &[handle]].concat();
        Row { key: key.leak(), ..committed(20, "imported") }
    };
    assert_eq!(
        run(&[imported(1), imported(2), committed(19, "new")], &[]),
        Ok(vec![(20, "new".to_owned()), (20, "an import".to_owned())])
    );
}

#[test]
fn a_rollback_removes_its_prewrite() {
    let put = prewrite(12, Some("new"));
    let rollback = row(LogType::Rollback, 12, 0, None);
    assert_eq!(run(&[], &[put.clone(), rollback.clone(), rollback.clone()]), Ok(Vec::new()));
    assert_eq!(run(&[rollback, put.clone()], &[]), Ok(Vec::new()));
    // Another transaction started at the commit_ts of this one, and was rolled back.
    let other = row(LogType::Rollback, 20, 0, None);
    assert_eq!(run(&[], &[put, other, commit(12, 20)]), Ok(vec![(20, "new".to_owned())]));
}

#[test]
fn known_commits_are_ignored() {
    assert_eq!(run(&[], &[prewrite(8, Some("new")), commit(8, 10)]), Ok(Vec::new()));
    assert_eq!(run(&[commit(8, 10)], &[]), Ok(Vec::new()));
    let finished = Row { old_value: b"old", ..row(LogType::Committed, 12, 20, Some("new")) };
    assert_eq!(run(&[finished, commit(12, 20)], &[]), Ok(vec![(20, "new".to_owned())]));
}

#[test]
fn missing_and_ambiguous_prewrites_are_noticed() {
    assert_eq!(run(&[], &[commit(12, 20)]), Err(Mismatch::MissingPrewrite));
    assert_eq!(run(&[commit(12, 20)], &[]), Err(Mismatch::MissingPrewrite));
    assert_eq!(run(&[], &[prewrite(12, Some("")), commit(12, 20)]), Err(Mismatch::MissingPrewrite));
    let twice = [prewrite(12, Some("1")), prewrite(12, Some("2"))];
    assert_eq!(run(&twice, &[]), Err(Mismatch::AmbiguousPrewrite));
    let deleted = [prewrite(12, None), prewrite(12, Some("2"))];
    assert_eq!(run(&deleted, &[]), Err(Mismatch::AmbiguousPrewrite));
    // After the scan, the last one counts.
    let [first, second] = twice;
    assert_eq!(run(&[], &[first, second, commit(12, 20)]), Ok(vec![(20, "2".to_owned())]));
}

#[test]
fn a_commit_below_the_resolved_timestamp_is_an_error() {
    let mut matching = Matching::new(CommitTs::new(10));
    let mut assembly = Assembly::default();
    matching.end_scan(&mut assembly).unwrap();
    matching.resolve(CommitTs::new(20));
    matching.add(&prewrite(12, Some("new")), &mut assembly).unwrap();
    let late = matching.add(&commit(12, 20), &mut assembly);
    assert!(matches!(late, Err(Mismatch::LateCommit { .. })), "{late:?}");
}

#[test]
fn prewrites_in_files_are_committed_together() {
    let key = |row: &Row, key: &'static str| Row { key: key.as_bytes(), ..row.clone() };
    let put = prewrite(12, Some("new"));
    let commit = commit(12, 20);
    let rows = [
        key(&put, "a"),
        key(&put, "b"),
        key(&put, "c"),
        key(&commit, "b"),
        key(&commit, "a"),
        key(&commit, "c"),
    ];
    for number in 0..rows.len() {
        for scanned in 0..=rows.len() {
            let (scan, live) = rows.split_at(scanned);
            let changes = run_with_files(scan, live, number);
            assert_eq!(
                changes,
                Ok(vec![(20, "new".to_owned()); 3]),
                "spooled from {number}, scanned {scanned}"
            );
        }
    }
    // The scan returns some prewrites after their commits.
    let mixed = [
        key(&put, "a"),
        key(&commit, "b"),
        key(&put, "b"),
        key(&commit, "a"),
        key(&commit, "c"),
        key(&put, "c"),
    ];
    for number in 0..mixed.len() {
        assert_eq!(
            run_with_files(&mixed, &[], number),
            Ok(vec![(20, "new".to_owned()); 3]),
            "from {number}"
        );
    }
    let old =
        [key(&prewrite(8, Some("new")), "a"), key(&row(LogType::Commit, 8, 10, Some("")), "a")];
    assert_eq!(run_with_files(&old, &[], 0), Ok(Vec::new()));
    let rolled_back =
        [key(&put, "a"), key(&put, "b"), key(&row(LogType::Rollback, 12, 0, None), "a")];
    assert_eq!(run_with_files(&rolled_back, &[], 2), Ok(Vec::new()));
}

#[test]
fn the_last_flush_of_pipelined_dml_wins_wherever_the_scan_puts_the_first() {
    let scanned = Row { generation: 1, ..prewrite(12, Some("first")) };
    let deleted = Row { generation: 2, ..prewrite(12, None) };
    let inserted = Row { generation: 3, old_value: b"", ..prewrite(12, Some("last")) };
    for place in 0..=3 {
        let mut rows = vec![deleted.clone(), inserted.clone(), commit(12, 20)];
        rows.insert(place, scanned.clone());
        for scan_length in place + 1..=rows.len() {
            let (scan, live) = rows.split_at(scan_length);
            for number in 0..=rows.len() {
                assert_eq!(
                    run_with_files(scan, live, number),
                    Ok(vec![(20, "last".to_owned())]),
                    "first flush at {place}, scanned {scan_length}, spooled from {number}"
                );
            }
        }
    }
}

/// Returns the changes, or `None` if the capture asks for another scan.
fn run_or_rescan(scan: &[Row], live: &[Row], spill_before: usize) -> Option<Vec<Images>> {
    let mut matching = Matching::new(CommitTs::new(10));
    let mut assembly = Assembly::default();
    let mut file = SpoolFile::create(&std::env::temp_dir()).unwrap();
    let rows = scan.iter().map(Some).chain([None]).chain(live.iter().map(Some));
    for (at, row) in rows.enumerate() {
        if spill_before & (1 << at) != 0 {
            matching.spool_largest(&mut file).unwrap();
        }
        let added = match row {
            Some(row) => matching.add(row, &mut assembly),
            None => matching.end_scan(&mut assembly),
        };
        added.inspect_err(|error| assert_eq!(*error, Mismatch::AmbiguousPrewrite)).ok()?;
    }
    let changes = std::iter::from_fn(|| assembly.next(CommitTs::MAX).transpose());
    let images = changes.map(|change| change.map(|change| change.images));
    let images: Result<_, _> = images.collect();
    images.inspect_err(|error| assert!(matches!(error, AssemblyError::Ambiguous(_)))).ok()
}

/// TiKV 8.5.4 no longer sends generations: <https://github.com/tikv/tikv/pull/19084>.
#[test]
fn pipelined_dml_without_generations_is_exact_or_scanned_again() {
    let inserted = Row { old_value: b"", ..prewrite(12, Some("last")) };
    let histories = [
        (prewrite(12, Some("first")), vec![prewrite(12, Some("last"))]),
        (prewrite(12, None), vec![inserted.clone()]),
        (prewrite(12, Some("first")), vec![prewrite(12, None), inserted]),
    ];
    let exact =
        [Images { new: Some((*b"last").into()), old: Some((*b"old").into()), generation: 0 }];
    for (scanned, later) in histories {
        for place in 0..=later.len() + 1 {
            let mut rows = [&later[..], &[commit(12, 20)]].concat();
            rows.insert(place, scanned.clone());
            for scan_length in place + 1..=rows.len() {
                let (scan, live) = rows.split_at(scan_length);
                for spills in 0..2 << rows.len() {
                    let context = format!("scan {scan:?}, live {live:?}, spills {spills:b}");
                    match run_or_rescan(scan, live, spills) {
                        Some(images) => assert_eq!(images, exact, "{context}"),
                        None => assert!(scan_length > 1, "a needless scan: {context}"),
                    }
                }
            }
        }
    }
}
