use binlog_catalog::meta::job_type;
use binlog_catalog::{ColumnType, SchemaChange, TableBuilder, TableRef};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId};

use super::*;

fn table(id: i64, name: &str) -> TableRef {
    let table = TableBuilder::new(TableId(id), name, SchemaVersion(1))
        .column("id", ColumnType::int())
        .build();
    TableRef { schema: "d".into(), table: Arc::new(table) }
}

/// A DDL whose job has its commit_ts as its id.
fn ddl(commit_ts: u64, changes: Vec<SchemaChange>) -> Ddl {
    Ddl {
        start_ts: StartTs::new(commit_ts - 1),
        commit_ts: CommitTs::new(commit_ts),
        job_id: JobId(commit_ts as i64),
        job_type: 0,
        schema: "d".into(),
        schema_version: SchemaVersion(1),
        query: String::new(),
        user_query: String::new(),
        zone: None,
        changes,
        early_index_drop: false,
    }
}

fn doubt(name: &str, cause: DoubtCause) -> Doubt {
    Doubt::new(("d", name), CommitTs::new(10), cause, "why")
}

fn doubting(name: &str, cause: DoubtCause) -> Doubts {
    let doubts = Doubts::default();
    doubts.add(doubt(name, cause));
    doubts
}

fn names(doubts: &Doubts) -> Vec<String> {
    doubts.list().iter().map(Doubt::name).collect()
}

fn rename(id: i64, from: &str, to: &str) -> SchemaChange {
    SchemaChange::RenameTable { before: table(id, from), after: table(id, to) }
}

#[test]
fn a_doubt_follows_a_swap_of_names_once() {
    let doubts = doubting("a", DoubtCause::Import);
    let swap = ddl(20, vec![rename(1, "a", "b"), rename(2, "b", "a")]);
    doubts.follow(&swap);
    assert_eq!(names(&doubts), ["d.b"]);
    // After a crash, the DDL comes again.
    doubts.follow(&swap);
    assert_eq!(names(&doubts), ["d.b"]);
}

#[test]
fn a_doubt_ends_with_its_rows_and_returns_with_them() {
    let truncate = SchemaChange::TruncateTable { before: table(1, "a"), after: table(2, "a") };
    for loss in [SchemaChange::DropTable(table(1, "a")), truncate.clone()] {
        let doubts = doubting("a", DoubtCause::Import);
        doubts.follow(&ddl(20, vec![loss]));
        assert_eq!(names(&doubts), [""; 0]);
        doubts.follow(&ddl(30, vec![SchemaChange::RecoverTable(table(1, "back"))]));
        assert_eq!(names(&doubts), ["d.back"]);
    }
    let doubts = doubting("a", DoubtCause::Definition);
    doubts.follow(&ddl(20, vec![truncate]));
    assert_eq!(names(&doubts), ["d.a"], "the empty table has the wrong definition, too");
}

#[test]
fn an_exchange_spreads_a_doubt() {
    let doubts = doubting("a", DoubtCause::Value);
    let exchange =
        SchemaChange::ExchangePartition { partitioned: table(2, "p"), plain: table(1, "a") };
    doubts.follow(&ddl(20, vec![exchange]));
    assert_eq!(names(&doubts), ["d.a", "d.p"]);
    assert!(doubts.trust("D.P") && !doubts.trust("d.p"));
    assert_eq!(names(&doubts), ["d.a"]);
}

#[test]
fn a_rename_that_arrives_as_a_creation_is_a_doubt() {
    let doubts = Doubts::default();
    let create = ddl(20, vec![SchemaChange::CreateTable(table(1, "a"))]);
    doubts.follow(&create);
    assert_eq!(names(&doubts), [""; 0]);
    doubts.follow(&Ddl { job_type: job_type::RENAME_TABLE, ..create });
    assert_eq!(names(&doubts), ["d.a"]);
}

#[test]
fn beyond_the_limit_one_doubt_stands_for_the_rest() {
    let doubts = Doubts::default();
    (0..list::MAX_ENTRIES + 3)
        .for_each(|number| doubts.add(doubt(&number.to_string(), DoubtCause::Import)));
    assert_eq!((doubts.list().len(), names(&doubts)[0].as_str()), (list::MAX_ENTRIES + 1, "*.*"));
}

#[tokio::test]
async fn the_frozen_list_is_written_and_read() {
    let frozen = include_str!("../../../../testdata/formats/doubts-1.json").trim_end();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("doubts.json");
    let open = async || {
        let doubts = Doubts::default();
        doubts.open(Place::File(path.clone())).await.map(|()| doubts)
    };
    let doubts = open().await.unwrap();
    let mut waiting = doubt("b", DoubtCause::DdlUnderWrites);
    waiting.after_job = Some(JobId(20));
    for doubt in [doubt("a", DoubtCause::Import), waiting, doubt("c", DoubtCause::Value)] {
        doubts.add(doubt);
    }
    doubts.follow(&ddl(15, vec![SchemaChange::DropTable(table(3, "c"))]));
    doubts.save().await.unwrap();
    assert_eq!(std::fs::read_to_string(&path).unwrap(), frozen);

    let doubts = open().await.unwrap();
    assert_eq!(doubts.list(), [doubt("a", DoubtCause::Import)]);
    doubts.follow(&ddl(20, vec![SchemaChange::RecoverTable(table(3, "c"))]));
    assert_eq!(names(&doubts), ["d.a", "d.b", "d.c"]);

    std::fs::write(&path, frozen.replace("\"import\"", "\"a later cause\"")).unwrap();
    assert_eq!(open().await.unwrap().list(), [doubt("a", DoubtCause::Other)]);
    std::fs::write(&path, frozen.replace("\"version\":1", "\"version\":3")).unwrap();
    assert!(open().await.unwrap_err().to_string().contains("a later version"));
}

#[test]
fn a_doubt_that_comes_again_during_a_comparison_stays() {
    let doubts = Doubts::default();
    for since in [10, 30] {
        doubts.add(Doubt::new(("d", "t"), CommitTs::new(since), DoubtCause::Import, "files"));
    }
    doubts.settle("d.t", CommitTs::new(20), |_| true);
    assert_eq!(doubts.list().len(), 1);
    doubts.settle("d.t", CommitTs::new(30), |_| true);
    assert_eq!(doubts.list(), []);
}

/// The sink learns of a doubt when it gets its cause, which may be before it has applied earlier
/// DDLs.
#[test]
fn a_doubt_about_a_later_table_with_the_same_name_is_not_lost() {
    let earlier = doubt("a", DoubtCause::Import);
    let later = Doubt::new(("d", "a"), CommitTs::new(30), DoubtCause::Import, "why");
    for order in [[&earlier, &later], [&later, &earlier]] {
        let doubts = Doubts::default();
        order.into_iter().for_each(|doubt| doubts.add(doubt.clone()));
        doubts.follow(&ddl(20, vec![rename(1, "a", "b")]));
        assert_eq!(names(&doubts), ["d.a", "d.b"]);
    }
}

#[test]
fn misplaced_rows_make_a_doubt_at_each_ddl_that_removes_a_partition() {
    let frozen = include_str!("../../../../testdata/formats/doubts-1-standing.json");
    let written = Doubts::default();
    written.add_misplaced_rows(&table(1, "a"), CommitTs::new(10));
    assert!(written.trust("d.a"));
    let list = store::parse(frozen).unwrap();
    assert_eq!(list, *lock(&written.0.list));

    let doubts = Doubts(Arc::new(Shared { list: Mutex::new(list), ..Shared::default() }));
    doubts.follow(&ddl(20, vec![rename(1, "a", "b")]));
    assert_eq!(names(&doubts), [""; 0]);
    let before = table(1, "b");
    let after = table(1, "b");
    let drop_partition = SchemaChange::DropPartitions { before: before.clone(), after };
    for at in [30, 40] {
        doubts.follow(&ddl(at, vec![drop_partition.clone()]));
        assert_eq!(names(&doubts), ["d.b"]);
        doubts.trust("d.b");
    }
    doubts.follow(&ddl(50, vec![SchemaChange::TruncateTable { before, after: table(2, "b") }]));
    doubts.follow(&ddl(60, vec![drop_partition]));
    assert_eq!(names(&doubts), [""; 0]);
}

#[test]
fn a_row_may_be_missing_in_a_table_whose_values_are_in_doubt() {
    let finds_no_row = |doubts: &Doubts, name: &str| {
        let location = ErrorLocation {
            schema: "d".into(),
            table: name.to_owned(),
            commit_ts: CommitTs::new(30),
        };
        doubts.check_copies(&location, "delete", Copies { expected: 1, found: 0 }, "DELETE")
    };
    let doubts = doubting("a", DoubtCause::Conversion);
    finds_no_row(&doubts, "a").unwrap();
    assert!(matches!(finds_no_row(&doubts, "b"), Err(Error::RowNotFound { .. })));
    doubts.ddl_submitted(&ddl(20, vec![rename(1, "a", "b")]));
    finds_no_row(&doubts, "b").unwrap();
    let into_filter = ddl(20, vec![SchemaChange::CreateTable(table(3, "c"))]);
    doubts.ddl_submitted(&Ddl { job_type: job_type::RENAME_TABLE, ..into_filter });
    finds_no_row(&doubts, "c").unwrap();
}

#[test]
fn a_missing_row_makes_a_new_doubt_after_misplaced_rows_were_trusted() {
    let doubts = Doubts::default();
    doubts.add_misplaced_rows(&table(1, "a"), CommitTs::new(10));
    assert!(doubts.trust("d.a"));
    let location =
        ErrorLocation { schema: "d".into(), table: "a".to_owned(), commit_ts: CommitTs::new(30) };
    doubts.check_copies(&location, "delete", Copies { expected: 1, found: 0 }, "DELETE").unwrap();
    assert_eq!(names(&doubts), ["d.a"]);
}

#[test]
fn the_refusal_of_a_second_definition_of_a_view_survives_a_crash() {
    let killed = doubting("v", DoubtCause::View);
    killed.add(Doubt::new(("d", "v"), CommitTs::new(20), DoubtCause::View, "why"));
    let saved = serde_json::to_string(&*lock(&killed.0.list)).unwrap();
    let mut list: List = serde_json::from_str(&saved).unwrap();
    list.follow(&ddl(
        20,
        vec![SchemaChange::AlterTable { before: table(1, "v"), after: table(2, "v") }],
    ));
    assert_eq!(list.current().len(), 1);
}

#[tokio::test]
async fn the_frozen_list_with_a_table_aside_is_written_and_read() {
    let frozen = include_str!("../../../../testdata/formats/doubts-2.json").trim_end();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("doubts.json");
    let doubts = Doubts::default();
    doubts.open(Place::File(path.clone())).await.unwrap();
    doubts.add(doubt("a", DoubtCause::SetAside));
    doubts.add(doubt("b", DoubtCause::LeftBehind));
    doubts.save().await.unwrap();
    assert_eq!(std::fs::read_to_string(&path).unwrap(), frozen);
    assert!(store::parse(frozen).unwrap().is_quarantined("D", "A"));
}

#[test]
fn a_table_stays_aside_through_its_ddls_also_if_they_come_twice() {
    let doubts = doubting("a", DoubtCause::SetAside);
    let truncate = SchemaChange::TruncateTable { before: table(1, "b"), after: table(3, "b") };
    let exchange =
        SchemaChange::ExchangePartition { partitioned: table(4, "p"), plain: table(5, "c") };
    let steps = [
        (vec![rename(1, "a", "x"), rename(2, "b", "a"), rename(1, "x", "b")], "d.b"),
        (vec![truncate], "d.b"),
        (vec![SchemaChange::DropTable(table(3, "b"))], ""),
        (vec![SchemaChange::RecoverTable(table(3, "c"))], "d.c"),
        (vec![exchange], "d.c d.p"),
    ];
    for (commit_ts, (changes, expected)) in (20..).zip(steps) {
        let ddl = ddl(commit_ts, changes);
        for _ in 0..2 {
            doubts.move_refusals(&ddl);
            doubts.follow(&ddl);
            assert_eq!(names(&doubts).join(" "), expected);
        }
    }
    doubts.leave_behind("d", "p", CommitTs::new(23));
    assert!(doubts.is_quarantined("d", "p"), "the caller has not seen the last DDL");
    doubts.leave_behind("d", "p", CommitTs::new(24));
    assert!(doubts.trust("d.p"));
}

#[test]
fn a_full_list_keeps_the_cause_of_further_doubts() {
    let doubts = Doubts::default();
    for number in (0..list::MAX_ENTRIES).chain([0]) {
        doubts.add(doubt(&number.to_string(), DoubtCause::Import));
    }
    assert_eq!(doubts.about("d", "other"), []);
    doubts.add(doubt("other", DoubtCause::Gap));
    assert_eq!(doubts.about("d", "other")[0].cause, DoubtCause::Gap);
    doubts.add(Doubt::new(("d", "later"), CommitTs::new(30), DoubtCause::Gap, "why"));
    doubts.settle("*.*", CommitTs::new(20), |_| true);
    assert_eq!(doubts.about("d", "later").len(), 1);
}

#[test]
fn a_doubt_that_has_come_again_stays_after_a_restart_and_a_rename() {
    let frozen = include_str!("../../../../testdata/formats/doubts-1-repeated.json");
    let killed = doubting("a", DoubtCause::Gap);
    killed.add(Doubt::new(("d", "a"), CommitTs::new(30), DoubtCause::Gap, "why"));
    let list = store::parse(frozen).unwrap();
    assert_eq!(list, *lock(&killed.0.list));

    let doubts = Doubts(Arc::new(Shared { list: Mutex::new(list), ..Shared::default() }));
    doubts.follow(&ddl(40, vec![rename(1, "a", "b")]));
    doubts.settle("d.b", CommitTs::new(20), |_| true);
    assert_eq!(names(&doubts), ["d.b"]);
    doubts.settle("d.b", CommitTs::new(30), |_| true);
    assert_eq!(names(&doubts), [""; 0]);
}

#[test]
fn an_outdated_table_is_no_doubt_until_a_new_one_gets_its_name() {
    let frozen = include_str!("../../../../testdata/formats/doubts-1-outdated.json");
    let doubts = Doubts::default();
    doubts.mark_outdated(doubt("a", DoubtCause::Outdated));
    // The reason is prose, and the frozen file uses the earlier terms.
    let frozen = frozen.replace("destination", "downstream").replace("source", "upstream");
    assert_eq!(store::parse(&frozen).unwrap(), *lock(&doubts.0.list));
    assert!(!doubts.may_have_misplaced_rows("d", "a"));

    doubts.follow(&ddl(20, vec![SchemaChange::CreateTable(table(2, "b"))]));
    assert_eq!(names(&doubts), [""; 0]);
    doubts.follow(&ddl(30, vec![SchemaChange::CreateTable(table(3, "a"))]));
    assert_eq!(names(&doubts), ["d.a"]);
}

#[tokio::test]
async fn a_raised_import_is_remembered_after_its_flag_is_cleared() {
    let frozen = include_str!("../../../../testdata/formats/doubts-1-imports.json").trim_end();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("doubts.json");
    let imported = doubt("a", DoubtCause::Import);
    let [first, second] = [(); 2].map(|()| Doubts::default());
    first.open(Place::File(path.clone())).await.unwrap();
    first.add(imported.clone());
    first.note_raised_import(&imported);
    assert!(first.trust("d.a"));
    first.save().await.unwrap();
    assert_eq!(std::fs::read_to_string(&path).unwrap(), frozen);

    second.open(Place::File(path)).await.unwrap();
    assert!(second.has_raised_import(&imported) && second.list().is_empty());
    assert!(!second.has_raised_import(&doubt("b", DoubtCause::Import)));
    let later = |since| Doubt::new(("d", "a"), CommitTs::new(since), DoubtCause::Import, "why");
    (11..1000).for_each(|since| second.note_raised_import(&later(since)));
    assert!(second.has_raised_import(&later(999)) && !second.has_raised_import(&imported));
}
