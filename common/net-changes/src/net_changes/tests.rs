use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, ColumnType, TableBuilder, TableRef, Value};
use binlog_types::{SchemaVersion, TableId};
use proptest::prelude::*;

use super::*;

fn table(keyed: bool) -> TableRef {
    let builder = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(100));
    let builder = if keyed { builder.primary_key(&["id"]) } else { builder };
    TableRef { schema: "d".into(), table: Arc::new(builder.build()) }
}

fn row(id: i64, v: u8) -> Row {
    vec![Some(Value::Int(id)), Some(Value::Text(vec![b'a' + v % 26; 50].into()))]
}

/// The images of each row, its added copies, and the number of later unselected changes.
type Contents = BTreeMap<String, (Option<Row>, Option<Row>, i64, u64)>;

fn contents(mut net_changes: NetChanges) -> Contents {
    let mut out = BTreeMap::new();
    net_changes
        .for_each::<Error>(|versions, net| {
            // A row that came and went again is nowhere.
            let Some(image) = net.after.as_ref().or(net.before.as_ref()) else { return Ok(()) };
            let version = versions.get(image.version).expect("a version");
            let key = format!("{:?}", version.row_key(&image.row));
            let part = |i: &Option<Image>| i.as_ref().map(|i| i.row.clone());
            out.insert(
                key,
                (part(&net.before), part(&net.after), net.added_copies, net.later_unselected.count),
            );
            Ok(())
        })
        .unwrap();
    out
}

fn combine(changes: &[(ChangeKind, bool)], table: &TableRef, memory: usize) -> (Contents, bool) {
    let mut builder =
        NetChangeBuilder::new(MemoryLimits { max_bytes: memory, ..MemoryLimits::default() });
    for (at, (kind, selected)) in (1u64..).zip(changes) {
        let change = RowChange { table: table.clone(), kind: kind.clone() };
        builder.add_change(CommitTs::new(at), &change, *selected).unwrap();
    }
    let net_changes = builder.finish().unwrap();
    let spilled = net_changes.has_temporary_files();
    (contents(net_changes), spilled)
}

/// Changes that a table could see: rows come, move, change and go.
fn history(steps: &[(u8, u8, u8, bool)]) -> Vec<(ChangeKind, bool)> {
    let mut rows: BTreeMap<i64, Row> = BTreeMap::new();
    let mut out = Vec::new();
    for (id, to, v, selected) in steps {
        let id = i64::from(id % 20);
        let to = i64::from(to % 20);
        let kind = match rows.remove(&id) {
            None => ChangeKind::Insert(row(id, *v)),
            Some(before) if v % 3 == 0 => ChangeKind::Delete(before),
            Some(before) if !rows.contains_key(&to) => {
                let after = row(to, *v);
                rows.insert(to, after.clone());
                ChangeKind::Update { before, after }
            }
            Some(before) => {
                let after = row(id, *v);
                rows.insert(id, after.clone());
                ChangeKind::Update { before, after }
            }
        };
        if let ChangeKind::Insert(row) = &kind {
            rows.insert(id, row.clone());
        }
        out.push((kind, *selected));
    }
    out
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    /// With memory for a few rows, the outcome is that with memory for all.
    #[test]
    fn temporary_files_change_nothing(
        steps in proptest::collection::vec(any::<(u8, u8, u8, bool)>(), 1..200),
        keyed in any::<bool>(),
        memory in 0..12_000_usize,
    ) {
        let changes = history(&steps);
        let table = table(keyed);
        let (roomy, spilled) = combine(&changes, &table, 1 << 30);
        prop_assert!(!spilled);
        let (tight, _) = combine(&changes, &table, memory);
        prop_assert_eq!(tight, roomy);
    }
}

#[test]
fn a_changed_key_is_a_delete_and_an_insert() {
    let changes = [(ChangeKind::Update { before: row(1, 0), after: row(2, 1) }, true)];
    let (contents, _) = combine(&changes, &table(true), 1 << 20);
    let images: Vec<_> = contents.into_values().collect();
    assert_eq!(images, [(Some(row(1, 0)), None, -1, 0), (None, Some(row(2, 1)), 1, 0)]);
}

#[test]
fn rows_may_take_a_thousand_times_the_memory() {
    let changes: Vec<_> =
        (0..10_000).map(|id| (ChangeKind::Insert(row(id % 5000, id as u8)), true)).collect();
    let (tight, spilled) = combine(&changes, &table(true), 2_000);
    assert!(spilled && tight.len() == 5000);
    assert_eq!(tight, combine(&changes, &table(true), 1 << 30).0);
}

/// The order of 75773d9e, in which an interrupted undo has counted its rows.
#[test]
fn rows_from_temporary_files_keep_their_released_order() {
    let table = table(true);
    let mut ids = Vec::new();
    let mut builder =
        NetChangeBuilder::new(MemoryLimits { max_bytes: 3_000, ..MemoryLimits::default() });
    for id in 0..16 {
        let change = RowChange { table: table.clone(), kind: ChangeKind::Insert(row(id, 1)) };
        builder.add_change(CommitTs::new(id as u64 + 1), &change, true).unwrap();
    }
    let mut net_changes = builder.finish().unwrap();
    assert!(net_changes.has_temporary_files());
    let note = |_: &TableVersions, net: &NetChange| {
        ids.push(net.last_commit_ts.raw() - 1);
        Ok::<_, Error>(())
    };
    net_changes.for_each(note).unwrap();
    assert_eq!(ids, [8, 0, 6, 15, 10, 7, 11, 13, 1, 5, 9, 4, 3, 12, 2, 14]);
}
