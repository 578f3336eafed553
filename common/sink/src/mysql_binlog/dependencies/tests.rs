//! Compares the dependencies with a model, which checks each pair of transactions.

use std::sync::Arc;

use binlog_catalog::{ColumnType, Row, Table, TableBuilder, TableRef, Value};
use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};
use proptest::prelude::*;

use super::*;
use crate::ddl::shown::Definitions;
use crate::mysql_binlog::virtual_columns::VirtualColumns;

/// Which keys a table with the columns `id`, `text` and the virtual `half` of the id has.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Shape {
    Keyless,
    NullableUnique,
    Primary,
    UniqueText,
    UniquePrefix,
    UniqueVirtual,
}

const SHAPES: [Shape; 6] = [
    Shape::Keyless,
    Shape::NullableUnique,
    Shape::Primary,
    Shape::UniqueText,
    Shape::UniquePrefix,
    Shape::UniqueVirtual,
];

fn table(shape: Shape) -> Table {
    let text = ColumnType { collate: "utf8mb4_general_ci".into(), ..ColumnType::varchar(9) };
    let builder = TableBuilder::new(TableId(shape as i64), format!("{shape:?}"), SchemaVersion(1))
        .column("id", ColumnType::int())
        .column("text", text)
        .column("half", ColumnType::int());
    let mut table = match shape {
        Shape::Keyless => builder,
        Shape::NullableUnique => builder.unique("u", &["text"]),
        Shape::Primary => builder.primary_key(&["id"]),
        Shape::UniqueText | Shape::UniquePrefix => {
            builder.primary_key(&["id"]).unique("u", &["text"])
        }
        Shape::UniqueVirtual => builder.primary_key(&["id"]).unique("u", &["half"]),
    }
    .build();
    table.columns[2].generated_expr = "`id` div 2".into();
    if shape == Shape::UniquePrefix {
        table.indexes[1].columns[0].prefix = Some(1);
    }
    table
}

#[derive(Clone, Copy, Debug)]
struct Image {
    id: i64,
    text: Option<&'static str>,
}

impl Image {
    fn row(self) -> Row {
        let text = self.text.map_or(Value::Null, |text| Value::Text(text.into()));
        vec![Some(Value::Int(self.id)), Some(text), None]
    }

    /// Whether a replica may take both for the same row, or refuses to have both.
    fn collides(self, other: Image, shape: Shape) -> bool {
        let folded = |text: &str| text.trim_end().to_lowercase().replace('é', "e");
        let texts = self.text.map(folded).zip(other.text.map(folded));
        self.id == other.id
            || match shape {
                Shape::Keyless | Shape::NullableUnique => true,
                Shape::Primary => false,
                Shape::UniqueText => texts.is_some_and(|(a, b)| a == b),
                Shape::UniquePrefix => texts.is_some_and(|(a, b)| a[..1] == b[..1]),
                Shape::UniqueVirtual => self.id / 2 == other.id / 2,
            }
    }
}

/// One image is a deleted row, and two are an update.
#[derive(Clone, Debug)]
struct Change {
    shape: Shape,
    images: Vec<Image>,
}

fn conflict(a: &[Change], b: &[Change]) -> bool {
    let collide = |a: &Change, b: &Change| {
        a.shape == b.shape
            && a.images.iter().any(|x| b.images.iter().any(|y| x.collides(*y, a.shape)))
    };
    a.iter().any(|a| b.iter().any(|b| collide(a, b)))
}

fn model(history: &[Vec<Change>], index: usize) -> u64 {
    let earlier = history[..index].iter().rev();
    earlier.take_while(|earlier| !conflict(earlier, &history[index])).count() as u64
}

struct Subject {
    dependencies: Dependencies,
    mapped: MappedTables,
    tables: [TableRef; SHAPES.len()],
}

impl Subject {
    fn new(capacity: usize, virtual_columns: VirtualColumns) -> Self {
        Subject {
            dependencies: Dependencies { capacity, ..Dependencies::new() },
            mapped: MappedTables::new(Definitions::new(false).0, virtual_columns),
            tables: SHAPES.map(|shape| TableRef { schema: "d".into(), table: table(shape).into() }),
        }
    }

    fn add(&mut self, changes: &[Change], chunk: Chunk) -> u64 {
        let changes = changes.iter().map(|change| RowChange {
            table: self.tables[change.shape as usize].clone(),
            kind: match change.images[..] {
                [before, after] => ChangeKind::Update { before: before.row(), after: after.row() },
                _ => ChangeKind::Delete(change.images[0].row()),
            },
        });
        let transaction = Transaction {
            start_ts: StartTs::ZERO,
            commit_ts: CommitTs::ZERO,
            schema_version: SchemaVersion(1),
            chunk,
            changes: changes.collect(),
        };
        self.dependencies.add(&mut self.mapped, &transaction)
    }

    fn delete(&mut self, shape: Shape, id: i64) -> u64 {
        self.add(&[Change { shape, images: vec![Image { id, text: None }] }], Chunk::WHOLE)
    }
}

fn histories(
    shapes: &'static [Shape],
    texts: &'static [&'static str],
) -> impl Strategy<Value = Vec<Vec<Change>>> {
    let image = (0..30_i64, prop::option::of(prop::sample::select(texts)))
        .prop_map(|(id, text)| Image { id, text });
    let change = (prop::sample::select(shapes), prop::collection::vec(image, 1..=2))
        .prop_map(|(shape, images)| Change { shape, images });
    prop::collection::vec(prop::collection::vec(change, 1..=4), 1..50)
}

proptest! {
    #[test]
    fn no_conflict_is_missed_and_the_memory_is_bounded(
        history in histories(&SHAPES, &["e", "E ", "é", "ea", "a", "Ab", "b"]),
        capacity in 2..200_usize,
    ) {
        let mut subject = Subject::new(capacity, VirtualColumns::Shown);
        for (index, changes) in history.iter().enumerate() {
            prop_assert!(subject.add(changes, Chunk::WHOLE) <= model(&history, index));
            let Dependencies { keys, tables, .. } = &subject.dependencies;
            prop_assert!(keys.len() + tables.len() <= capacity);
        }
    }

    #[test]
    fn known_keys_give_no_needless_dependency(
        history in histories(
            &[Shape::Primary, Shape::UniqueText, Shape::UniquePrefix],
            &["e", "E ", "ea", "a", "Ab", "b"],
        ),
    ) {
        let mut subject = Subject::new(CAPACITY, VirtualColumns::Shown);
        for (index, changes) in history.iter().enumerate() {
            prop_assert_eq!(subject.add(changes, Chunk::WHOLE), model(&history, index));
        }
    }
}

#[test]
fn a_keyless_table_holds_up_no_other_table() {
    let mut subject = Subject::new(CAPACITY, VirtualColumns::Shown);
    let deletes = [Shape::Keyless, Shape::Primary, Shape::Keyless, Shape::Primary].into_iter();
    let found = deletes.zip(1..).map(|(shape, id)| subject.delete(shape, id));
    assert_eq!(Vec::from_iter(found), [0, 1, 1, 3]);
}

#[test]
fn an_index_that_replicas_lack_orders_nothing() {
    let mut subject = Subject::new(CAPACITY, VirtualColumns::Hidden);
    assert_eq!([2, 3].map(|id| subject.delete(Shape::UniqueVirtual, id)), [0, 1]);
}

#[test]
fn nothing_passes_a_transaction_in_chunks() {
    let mut subject = Subject::new(CAPACITY, VirtualColumns::Shown);
    subject.delete(Shape::Primary, 1);
    let change = Change { shape: Shape::Keyless, images: vec![Image { id: 1, text: None }] };
    assert_eq!(subject.add(&[change], Chunk { before: 0, through: Some(1) }), 0);
    assert_eq!([2, 3].map(|id| subject.delete(Shape::Primary, id)), [0, 1]);
}

/// A filter can remove the DDL, and some DDLs have no statement.
#[test]
fn nothing_in_a_table_passes_a_change_of_its_definition() {
    let mut subject = Subject::new(CAPACITY, VirtualColumns::Shown);
    subject.delete(Shape::Primary, 1);
    Arc::make_mut(&mut subject.tables[Shape::Primary as usize].table).id = TableId(99);
    assert_eq!([2, 3, 4].map(|id| subject.delete(Shape::Primary, id)), [0, 0, 1]);
}
