use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, ColumnType, Row, TableBuilder, Value};
use binlog_types::{CommitTs, SchemaVersion, StartTs};
use proptest::prelude::*;

use super::*;

fn table(id: i64, has_key: bool) -> TableRef {
    let builder = TableBuilder::new(TableId(id), format!("t{id}"), SchemaVersion(1))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(100));
    let builder = if has_key { builder.primary_key(&["id"]) } else { builder };
    TableRef { schema: "d".into(), table: Arc::new(builder.build()) }
}

fn row(id: i64, v: u8) -> Row {
    vec![Some(Value::Int(id)), Some(Value::Text(vec![b'a' + v % 26; 50].into()))]
}

fn transaction(commit_ts: u64, changes: Vec<(&TableRef, ChangeKind)>) -> Transaction {
    Transaction {
        start_ts: StartTs::new(commit_ts - 1),
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: changes
            .into_iter()
            .map(|(table, kind)| RowChange { table: table.clone(), kind })
            .collect(),
    }
}

fn images(max_bytes: usize) -> LastImages {
    LastImages::new(MemoryLimits { max_bytes, ..MemoryLimits::default() }, Default::default())
}

/// The changes that `images` writes, in their order.
fn written(images: LastImages) -> Vec<ChangeKind> {
    written_lists(images).concat()
}

/// The changes in each list of [`TableImages::into_ordered`].
fn written_lists(mut images: LastImages) -> Vec<Vec<ChangeKind>> {
    let temp_dir = images.limits().temp_dir.clone();
    let mut lists = Vec::new();
    for mut ordered in
        images.take_tables(|_| true).into_iter().flat_map(|table| table.into_ordered(&temp_dir))
    {
        let mut list = Vec::new();
        while let Some((transaction, _)) = ordered.next_transaction().unwrap() {
            list.extend(transaction.changes.into_iter().map(|change| change.kind));
        }
        lists.push(list);
    }
    assert_eq!(images.row_bytes, 0);
    lists
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// The destination has the rows of `start`. After a random history, all deletes come first,
    /// each row is written once, and the result is that of the history. This is the same if all
    /// rows fit into memory, and if few do.
    #[test]
    fn last_images_give_the_result_of_the_history(
        steps in proptest::collection::vec(any::<(u8, u8, u8)>(), 1..300),
        max_bytes in prop_oneof![Just(1usize << 30), 500usize..10_000],
    ) {
        let table = table(1, true);
        let start: BTreeMap<i64, Row> = (0..10).map(|id| (id, row(id, 0))).collect();
        let mut rows = start.clone();
        let mut images = images(max_bytes);
        for (commit_ts, (id, new_id, v)) in (10u64..).zip(steps) {
            let id = i64::from(id % 20);
            let new_id = i64::from(new_id % 20);
            let kind = match rows.remove(&id) {
                None => ChangeKind::Insert(row(id, v)),
                Some(before) if v % 3 == 0 => ChangeKind::Delete(before),
                Some(before) => {
                    let after = row(if rows.contains_key(&new_id) { id } else { new_id }, v);
                    ChangeKind::Update { before, after }
                }
            };
            if let ChangeKind::Insert(row) | ChangeKind::Update { after: row, .. } = &kind
                && let Some(Some(Value::Int(id))) = row.first()
            {
                rows.insert(*id, row.clone());
            }
            let txn = transaction(commit_ts, vec![(&table, kind)]);
            prop_assert!(images.add_transaction(txn).unwrap().is_empty());
        }
        let mut destination = start;
        let mut seen_ids = Vec::new();
        let mut has_put = false;
        for kind in written(images) {
            let (row, is_deleted) = match kind {
                ChangeKind::Delete(row) => (row, true),
                ChangeKind::Insert(row) | ChangeKind::Update { after: row, .. } => (row, false),
            };
            prop_assert!(!(is_deleted && has_put), "all deletes come first");
            has_put |= !is_deleted;
            let Some(Some(Value::Int(id))) = row.first().cloned() else { panic!("{row:?}") };
            prop_assert!(!seen_ids.contains(&id), "row {} is written twice", id);
            seen_ids.push(id);
            if is_deleted { destination.remove(&id); } else { destination.insert(id, row); }
        }
        prop_assert_eq!(destination, rows);
    }
}

/// How many copies of each row a keyless table has, by the row's id.
type Copies = BTreeMap<i64, u64>;

/// Applies changes to a keyless table in their order. Each must find its row.
fn apply_to(copies: &mut Copies, changes: &[RowChange]) {
    let id = |row: &Row| match row.first() {
        Some(Some(Value::Int(id))) => *id,
        other => panic!("{other:?}"),
    };
    for change in changes {
        let (before, after) = match &change.kind {
            ChangeKind::Insert(row) => (None, Some(row)),
            ChangeKind::Delete(row) => (Some(row), None),
            ChangeKind::Update { before, after } => (Some(before), Some(after)),
        };
        if let Some(before) = before {
            let found = copies.get_mut(&id(before)).filter(|copies| **copies > 0);
            *found.unwrap_or_else(|| panic!("no row for {change:?}")) -= 1;
        }
        if let Some(after) = after {
            *copies.entry(id(after)).or_default() += 1;
        }
    }
    copies.retain(|_, copies| *copies > 0);
}

proptest! {
    /// Net changes of a keyless table are written now and then. The first run is interrupted after
    /// some of them. The second run reads the stream from its start again, and skips them.
    #[test]
    fn changes_of_keyless_tables_have_their_effect_once(
        steps in proptest::collection::vec(any::<(u8, u8, u8)>(), 1..200),
        changes_between_writes in 1usize..50,
        written_before_interruption in 0usize..6,
    ) {
        let table = table(1, false);
        let start = Copies::from([(0, 1), (1, 2), (2, 1)]);
        let mut expected = start.clone();
        let transactions: Vec<Transaction> = (1u64..).zip(steps).map(|(number, (kind, old, new))| {
            let old = expected.keys().copied().nth(usize::from(old) % expected.len().max(1));
            let new = row(i64::from(new % 6), 0);
            let kind = match (kind % 3, old) {
                (0, _) | (_, None) => ChangeKind::Insert(new),
                (1, Some(old)) => ChangeKind::Delete(row(old, 0)),
                (_, Some(old)) => ChangeKind::Update { before: row(old, 0), after: new },
            };
            let transaction = transaction(number / 3 * 10 + 10, vec![(&table, kind)]);
            apply_to(&mut expected, &transaction.changes);
            Transaction { start_ts: StartTs::new(number), ..transaction }
        }).collect();
        let mut destination = start;
        let mut applied = (RecordId::default(), 0);
        for writes in [written_before_interruption, usize::MAX] {
            let mut images = LastImages::new(MemoryLimits::default(), applied);
            let mut written = 0;
            for chunk in transactions.chunks(changes_between_writes) {
                for transaction in chunk {
                    prop_assert!(images.add_transaction(transaction.clone()).unwrap().is_empty());
                }
                if written < writes && let Some(net) = images.take_keyless().unwrap() {
                    apply_to(&mut destination, &net.changes);
                    let record = RecordId { commit_ts: net.commit_ts, start_ts: net.start_ts };
                    applied = (record, net.chunk.through.unwrap());
                    written += 1;
                }
            }
        }
        prop_assert_eq!(destination, expected);
    }
}

#[test]
fn a_keyless_row_that_changes_often_is_written_once() {
    let table = table(1, false);
    let update = |from, to| ChangeKind::Update { before: row(from, 0), after: row(to, 0) };
    let mut images = images(1 << 20);
    let changes = vec![
        update(1, 2),
        update(2, 3),
        update(7, 8),
        update(8, 7),
        ChangeKind::Insert(row(5, 0)),
        update(5, 6),
    ];
    let changes = changes.into_iter().map(|kind| (&table, kind)).collect();
    assert!(images.add_transaction(transaction(10, changes)).unwrap().is_empty());
    let net = images.take_keyless().unwrap().unwrap();
    let kinds: Vec<ChangeKind> = net.changes.into_iter().map(|change| change.kind).collect();
    assert_eq!(kinds, [update(1, 3), ChangeKind::Insert(row(6, 0))]);
    assert_eq!(net.chunk, Chunk { before: 5, through: Some(6) });
}

#[test]
fn changes_that_depend_on_their_order_keep_their_numbers() {
    let keyed = table(1, true);
    // Without a key, but with unique values.
    let keyless = TableBuilder::new(TableId(2), "t2", SchemaVersion(1))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(100))
        .unique("v", &["v"]);
    let keyless = TableRef { schema: "d".into(), table: Arc::new(keyless.build()) };
    let insert = |id| ChangeKind::Insert(row(id, 0));
    let changes = vec![
        (&keyless, insert(1)),
        (&keyless, insert(2)),
        (&keyed, insert(3)),
        (&keyless, insert(4)),
        (&keyed, insert(5)),
    ];
    let mut images = images(1 << 20);
    let steps = images.add_transaction(transaction(10, changes)).unwrap();
    let chunks: Vec<(Chunk, usize)> = steps
        .iter()
        .map(|step| match step {
            Step::Apply(transaction) => (transaction.chunk, transaction.changes.len()),
            Step::Write(_) => panic!("{step:?}"),
        })
        .collect();
    assert_eq!(
        chunks,
        [(Chunk { before: 0, through: Some(2) }, 2), (Chunk { before: 3, through: Some(4) }, 1)]
    );
    assert_eq!(written(images), [insert(3), insert(5)]);
}

#[test]
fn a_change_that_keeps_values_of_the_destination_is_applied_after_the_collected_ones() {
    let table = table(1, true);
    let mut images = images(1 << 20);
    let update = |v: Option<Value>| ChangeKind::Update {
        before: row(1, 0),
        after: vec![Some(Value::Int(1)), v],
    };
    let text = Some(Value::Text("x".into()));
    let changes =
        vec![(&table, update(text.clone())), (&table, update(None)), (&table, update(text))];
    let steps = images.add_transaction(transaction(10, changes)).unwrap();
    let [Step::Write(first), Step::Apply(second)] = &steps[..] else { panic!("{steps:?}") };
    assert_eq!((first.change_count(), second.chunk), (1, Chunk { before: 1, through: Some(2) }));
    assert_eq!(written(images).len(), 1);
}

#[test]
fn rows_stay_in_memory_if_there_is_no_room_for_temporary_files() {
    let table = table(1, true);
    let folder = tempfile::tempdir().unwrap();
    let limits = MemoryLimits { max_bytes: 1000, temp_dir: folder.path().to_owned() };
    let mut images = LastImages::new(limits, Default::default());
    let insert = |images: &mut LastImages, ids: std::ops::Range<i64>, v| {
        let changes = ids.map(|id| (&table, ChangeKind::Insert(row(id, v)))).collect();
        assert!(images.add_transaction(transaction(10, changes)).unwrap().is_empty());
    };
    insert(&mut images, 0..10, 1);
    assert!(images.has_files() && !images.is_full());
    drop(folder);
    insert(&mut images, 5..15, 2);
    assert!(images.is_full());
    let rows = |ids: std::ops::Range<i64>, v| {
        ids.map(|id| ChangeKind::Insert(row(id, v))).collect::<Vec<_>>()
    };
    assert_eq!(written_lists(images), [rows(0..10, 1), rows(5..15, 2)]);
}

#[test]
fn another_copy_of_a_table_definition_is_the_same_table() {
    let copies = [table(1, true), table(1, true)];
    let mut images = images(1 << 20);
    for (copy, id) in copies.iter().zip(1..) {
        let changes = vec![(copy, ChangeKind::Insert(row(id, 0)))];
        assert!(images.add_transaction(transaction(10, changes)).unwrap().is_empty());
        assert!(Arc::ptr_eq(&images.tables[&1].table().table, &copy.table));
    }
    assert_eq!(images.tables.len(), 1);
}
