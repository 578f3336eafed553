//! Takes a wrong UPDATE back while others change the same rows.

use binlog_catalog::{Chunk, Row, Transaction, flag};
use binlog_render::masks::Masks;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_testkit::FarServer;
use binlog_types::StartTs;
use proptest::prelude::*;

use super::users::count;
use super::*;
use crate::UndoBuilder;
use crate::planning::dependents::DependentSearch;
use crate::planning::selector::Selector;
use crate::tests::sql_of;

const PRODUCTS: i64 = 200;

fn column_options() -> UndoOptions {
    let mut options = UndoOptions::default();
    options.by_column = true;
    options
}

/// The id, the price, the stock, and the day of the last change.
type Product = [i64; 4];

/// The binlogs of `shop.products`. The first transaction is the mistake.
struct Shop {
    table: TableRef,
    events: Vec<Event>,
    planner: PlanVersion,
}

impl Shop {
    fn new(has_key: bool) -> Self {
        let table = TableBuilder::new(TableId(1), "products", SchemaVersion(1));
        let table = ["id", "price", "stock"]
            .into_iter()
            .fold(table, |table, name| table.column(name, ColumnType::int()));
        let table = table.column("at", ColumnType::datetime(0));
        let mut table = if has_key { table.primary_key(&["id"]).build() } else { table.build() };
        table.columns[3].ty.flag |= flag::ON_UPDATE_NOW;
        Shop {
            table: TableRef { schema: "shop".into(), table: Arc::new(table) },
            events: Vec::new(),
            planner: PlanVersion::Units,
        }
    }

    /// The mistake has set all prices to 0.
    fn without_prices(has_key: bool) -> Self {
        let mut shop = Shop::new(has_key);
        shop.commit((1..=PRODUCTS).map(|id| ([id, id, 9, 1], [id, 0, 9, 2])));
        shop
    }

    fn row(&self, [id, price, stock, day]: Product) -> Row {
        let at = self.table.table.columns[3]
            .value_of(format!("2020-01-{day:02} 00:00:00").as_bytes())
            .unwrap();
        [Value::Int(id), Value::Int(price), Value::Int(stock), at].map(Some).into()
    }

    fn commit(&mut self, updates: impl IntoIterator<Item = (Product, Product)>) {
        let ts = 10 * (self.events.len() as u64 + 1);
        let kinds = updates.into_iter().map(|(before, after)| ChangeKind::Update {
            before: self.row(before),
            after: self.row(after),
        });
        let changes = kinds.map(|kind| RowChange { table: self.table.clone(), kind }).collect();
        let start_ts = StartTs::new(ts - 1);
        let commit_ts = CommitTs::new(ts);
        self.events.push(Event::Transaction(Transaction {
            start_ts,
            commit_ts,
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes,
        }));
    }

    fn plan(&self, options: UndoOptions, earlier_runs: Vec<String>, max_bytes: usize) -> UndoPlan {
        let scope = || scope(CommitTs::ZERO, CommitTs::new(10));
        let mut builder = UndoBuilder::with(
            self.planner,
            scope(),
            MemoryLimits { max_bytes, ..MemoryLimits::default() },
        );
        builder.rules.options = options;
        builder.selector.unseen_runs = earlier_runs;
        if options.with_dependents {
            let mut search = DependentSearch::for_units(
                Selector::new(scope(), &[]),
                options.by_column,
                usize::MAX,
            );
            self.events.iter().for_each(|event| search.add_event(event).unwrap());
            builder.selector.dependents = search.finish();
        }
        self.events.iter().for_each(|event| builder.add_event(event).unwrap());
        builder.finish(CommitTs::new(1000), &Masks::default()).unwrap()
    }

    /// Creates the table as the mistake has left it, and runs `later` in its database.
    fn fill(&self, server: &SqlServer, later: &str) {
        let key = if self.table.table.key_columns().is_some() { "PRIMARY KEY" } else { "" };
        let rows: Vec<String> =
            (1..=PRODUCTS).map(|id| format!("({id}, 0, 9, '2020-01-02')")).collect();
        let sql = format!(
            "DROP DATABASE IF EXISTS {SCHEMA}; DROP DATABASE IF EXISTS shop; CREATE DATABASE shop; \
             USE shop; CREATE TABLE products (id INT {key}, price INT, stock INT, at DATETIME ON \
             UPDATE NOW()); INSERT INTO products VALUES {}; {later}",
            rows.join(",")
        );
        server.sql(&sql).unwrap();
    }

    /// Undoes the mistake by column. Returns what the user sees.
    async fn undo(
        &self,
        server: &SqlServer,
        way: Way,
        skip_conflicts: bool,
    ) -> Result<String, String> {
        let Way::Database { batch_rows } = way else {
            let mut plan = self.plan(column_options(), Vec::new(), usize::MAX);
            plan.rules.skip_conflicts = skip_conflicts;
            return server.sql(&sql_of(&mut plan)).map_err(|error| error.to_string());
        };
        let settings = UndoSettings { batch_rows, skip_conflicts, ..settings(server) };
        let undo = open(&settings).await.map_err(|error| error.to_string())?;
        let plan = self.plan(column_options(), undo.earlier_run().earlier_runs, usize::MAX);
        let report = Box::pin(undo.run(plan, &settings, &Context::default()))
            .await
            .map_err(|error| cause(&error).to_string())?;
        Ok(format!("{report}\n{}\n", report.outcome()))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Script,
    Database { batch_rows: Option<usize> },
}

const WAYS: [Way; 3] =
    [Way::Script, Way::Database { batch_rows: None }, Way::Database { batch_rows: Some(100) }];

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn prices_come_back_and_later_changes_stay() {
    let mut shop = Shop::without_prices(true);
    shop.commit([([1, 0, 9, 2], [1, 0, 8, 3])]);
    // No binlog shows the changes of the rows 2 and 70.
    let later = "UPDATE products SET stock = 8, at = '2020-01-03' WHERE id <= 2; UPDATE products \
                 SET price = 5 WHERE id = 70";
    for server in SqlServer::both().unwrap() {
        for way in WAYS {
            shop.fill(&server, later);
            let refused = shop.undo(&server, way, false).await.unwrap_err();
            assert!(refused.contains("shop.products (id = 70) is not as"), "{way:?}: {refused}");
            assert_eq!(count(&server, "shop.products WHERE price = id"), 0);

            let shown = shop.undo(&server, way, true).await.unwrap();
            assert!(shown.ends_with("199 rows came back, 1 are left\n"), "{way:?}: {shown}");
            assert_eq!(
                (shown.matches("(id = ").count(), shown.contains("(id = 70)")),
                (1, true),
                "{shown}"
            );
            assert_eq!(
                count(&server, "shop.products WHERE price = id AND stock = 9 AND DAY(at) = 1"),
                PRODUCTS - 3
            );
            assert_eq!(
                count(&server, "shop.products WHERE price = id AND stock = 8 AND DAY(at) = 3"),
                2
            );

            server.sql("UPDATE shop.products SET price = 0 WHERE id = 70").unwrap();
            let rest = shop.undo(&server, way, way == Way::Script).await.unwrap();
            assert!(rest.ends_with("1 rows came back, 0 are left\n"), "{way:?}: {rest}");
            assert_eq!(count(&server, "shop.products WHERE price = id"), PRODUCTS);
            assert!(
                way == Way::Script
                    || shop.undo(&server, way, true).await.unwrap_err().contains("already run")
            );
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_keyless_table_is_not_read_for_each_row() {
    let shop = Shop::without_prices(false);
    let notes = shop.plan(column_options(), Vec::new(), usize::MAX).report().notes.clone();
    assert_eq!(notes, ["shop.products has no key, so -by-column reverts whole rows there"]);
    // Row 3 has a copy that must stay, and row 4 is gone. Each search for one row passes the other
    // rows first.
    let later = "INSERT INTO products SELECT * FROM products WHERE id = 3; DELETE FROM products \
                 WHERE id = 4; INSERT INTO products SELECT -1, 0, 0, NULL FROM products a, \
                 products b LIMIT 5000; ALTER TABLE products ORDER BY id";
    for server in SqlServer::both().unwrap() {
        let read_rows = || -> u64 {
            let status = server.sql("SHOW GLOBAL STATUS LIKE 'Handler_read_rnd_next'").unwrap();
            status.split_whitespace().last().unwrap().parse().unwrap()
        };
        for way in WAYS {
            shop.fill(&server, later);
            let before = read_rows();
            let shown = shop.undo(&server, way, true).await.unwrap();
            // Each of up to four parts locks, counts and deletes. Row by row, it would be 200.
            assert!(
                read_rows() - before < 16 * 5200,
                "{way:?} has read {} rows",
                read_rows() - before
            );
            assert!(
                shown.contains("(id = 4,") && shown.ends_with("398 rows came back, 2 are left\n"),
                "{way:?}: {shown}"
            );
            if way != Way::Script {
                let again = shop.undo(&server, way, true).await.unwrap();
                assert!(again.ends_with("0 rows came back, 2 are left\n"), "{way:?}: {again}");
            }
            assert_eq!(count(&server, "shop.products WHERE price = id"), PRODUCTS - 1);
            assert_eq!(
                server.sql("SELECT id FROM shop.products WHERE price = 0 AND id > 0").unwrap(),
                "3\n"
            );
        }
    }
}

#[test]
fn the_report_names_what_depends_on_the_mistake() {
    let mut shop = Shop::without_prices(true);
    shop.commit([([1, 0, 9, 2], [1, 0, 8, 3])]);
    shop.commit([([2, 0, 9, 2], [2, 5, 9, 3])]);
    let report = |options| shop.plan(options, Vec::new(), usize::MAX).report().to_string();
    let whole = report(UndoOptions::default());
    let by_column = report(column_options());
    assert!(
        whole.contains("in 1 of these rows, only other columns have changed since; -by-column"),
        "{whole}"
    );
    assert_eq!(
        (whole.matches("DEPENDENT").count(), by_column.matches("DEPENDENT").count()),
        (2, 1)
    );
    assert!(
        by_column.contains("(id = 2): price changed")
            && by_column.contains("commit_ts 30  start_ts 29"),
        "{by_column}"
    );
}

/// An interrupted undo has saved such a digest. If this fails, the next release could not resume
/// it.
#[test]
fn the_digests_are_frozen() {
    let digests = [
        (PlanVersion::Rows, "2:3d36d1d847d77de37965fb96981503388d6df305313e6d8fc33f504af57295"),
        (PlanVersion::Units, "3:a598943e682d81f3d813469e139cf243cca96c10237de2c22cfc91547dc4b0"),
    ];
    for (planner, digest) in digests {
        for max_bytes in [usize::MAX, 1000] {
            let shop = Shop { planner, ..Shop::without_prices(true) };
            assert_eq!(shop.plan(column_options(), Vec::new(), max_bytes).digest, digest);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// With its dependents, an undo gives the table that the other transactions would have made
    /// alone.
    #[test]
    fn dependents_are_taken_back_as_a_whole(
        transactions in prop::collection::vec(prop::collection::vec((0..6_usize, 1..3_usize), 1..4), 1..9),
        by_column: bool,
        max_bytes in prop_oneof![Just(300), Just(usize::MAX)],
    ) {
        let first: Vec<Product> = (0..6).map(|id| [id, 0, 0, 1]).collect();
        let (mut shop, mut present, mut wanted, mut tainted) = (Shop::new(true), first.clone(), first, Vec::new());
        for (number, writes) in (1..).zip(&transactions) {
            let values = || writes.iter().map(|(row, column)| (*row, by_column.then_some(*column)));
            if number == 1 || values().any(|value| tainted.contains(&value)) {
                tainted.extend(values());
            } else {
                writes.iter().for_each(|(row, column)| wanted[*row][*column] = number);
            }
            shop.commit(writes.iter().map(|(row, column)| {
                let before = present[*row];
                (present[*row][*column], present[*row][3]) = (number, number + 1);
                (before, present[*row])
            }));
        }
        let mut options = UndoOptions::default();
        options.by_column = by_column;
        options.with_dependents = true;
        let mut plan = shop.plan(options, Vec::new(), max_bytes);
        prop_assert!(plan.report().is_complete(), "{}", plan.report());
        let mut rows: Vec<Row> = present.into_iter().map(|product| shop.row(product)).collect();
        plan.for_each_change(|_, change| {
            *rows.iter_mut().find(|row| Some(&**row) == change.expected.as_ref()).unwrap() = change.wanted.unwrap();
            Ok(())
        }).unwrap();
        for (row, product) in rows.iter().zip(wanted) {
            prop_assert_eq!(&row[..3], &shop.row(product)[..3]);
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn the_statements_of_a_part_share_their_round_trips() {
    let server = Mariadb::start().unwrap();
    let far = FarServer::before(*server, Duration::ZERO).unwrap();
    let settings = UndoSettings {
        database: Some(destination(&far.client())),
        batch_rows: Some(1000),
        skip_conflicts: true,
        ..settings(&server)
    };
    let undo = async |products: i64, later: &str| {
        let mut shop = Shop::new(true);
        shop.commit((1..=products).map(|id| ([id, id, 9, 1], [id, 0, 9, 2])));
        shop.fill(&server, later);
        let before = far.round_trips();
        let report =
            run(&settings, shop.plan(column_options(), Vec::new(), 1 << 20)).await.unwrap();
        (report.outcome(), far.round_trips() - before)
    };
    let (_, for_few_rows) = undo(10, "DO 0").await;
    // One by one, the three further statements would take at least six more. The goodbye of the
    // first run may count for either.
    let (_, for_all_rows) = undo(PRODUCTS, "DO 0").await;
    assert!(for_all_rows <= for_few_rows + 2, "{for_all_rows} instead of {for_few_rows}");

    // The first statement misses a row, and the server refuses the second one.
    let later = "UPDATE products SET price = 7000 WHERE id = 5;
         ALTER TABLE products ADD rare INT AS (NULLIF(price, 0)) STORED UNIQUE;
         INSERT products (id, price) VALUES (999, 100)";
    assert_eq!(undo(PRODUCTS, later).await.0, "198 rows came back, 2 are left");
    assert_eq!(server.sql("SELECT SUM(price = id) FROM shop.products").unwrap(), "198\n");
}
