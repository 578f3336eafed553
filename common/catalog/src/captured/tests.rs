//! Examples of lists, periods and their coverage.

use binlog_proto::store::{CapturedResponse, PeriodsResponse};
use binlog_types::{CommitTs, Range};

use super::groups::Patterns;
use super::{CapturedTables, Coverage, Held, Hole, ListInUse, TableList};
use crate::{FilterLists, TableFilter, wildcard_pattern};

pub(super) fn range(after: u64, through: u64) -> Range {
    Range { after: CommitTs::new(after), through: CommitTs::new(through) }
}

fn labelled(label: &str) -> TableList {
    TableList::from_label(Some(label)).unwrap()
}

fn always(label: &str) -> CapturedTables {
    CapturedTables::always(&labelled(label))
}

/// What pumps with these labels lack.
fn missing(wanted: &FilterLists, labels: &[&str]) -> Option<String> {
    let pumps: Vec<_> = labels.iter().map(|label| always(label)).collect();
    let coverage = Coverage::new(wanted, &pumps.iter().collect::<Vec<_>>());
    coverage.never_captured(range(0, 9)).map(|hole| hole.tables)
}

fn with_exclusions() -> CapturedTables {
    let mut captured = CapturedTables::default();
    captured.switch_at(&labelled("shop.*"), CommitTs::new(10));
    captured.switch_at(&labelled("shop.*, except Shop.Big"), CommitTs::new(20));
    captured.switch_at(&TableList::default(), CommitTs::new(30));
    captured.switch_at(&labelled("all tables, except shop.log_*,crm.*"), CommitTs::new(40));
    captured
}

fn list(database: &str, table: &str) -> Result<TableList, String> {
    TableList::parse(&[database.to_owned()], &[table.to_owned()])
}

fn changed_twice() -> CapturedTables {
    let mut captured = CapturedTables::default();
    let ts = CommitTs::new;
    captured.switch_to(&list("Shop", "crm.c*").unwrap(), ts(10), ts(10));
    captured.switch_to(&list("shop", "crm.c*").unwrap(), ts(15), ts(16));
    captured.switch_to(&list("crm", "shop.orders").unwrap(), ts(20), ts(25));
    captured.switch_to(&TableList::default(), ts(40), ts(40));
    captured
}

#[test]
fn a_reader_may_ask_only_for_what_was_captured_in_its_whole_range() {
    for (name, after, through, is_there) in [
        ("SHOP.orders", 0, 99, true),
        ("shop.items", 0, 20, true),
        ("shop.items", 0, 21, false),
        ("crm.c*", 0, 99, true),
        ("crm.calls", 0, 99, true),
        ("crm.*", 24, 99, false),
        ("crm.*", 25, 99, true),
        ("*.orders", 0, 99, false),
        ("*.*", 40, 99, true),
        ("*.*", 39, 99, false),
    ] {
        let (database, table) = name.split_once('.').unwrap();
        let do_tables = vec![(wildcard_pattern(database), wildcard_pattern(table))];
        let wanted = FilterLists { do_tables, ..FilterLists::default() };
        let range = Range { after: CommitTs::new(after), through: CommitTs::new(through) };
        assert_eq!(changed_twice().check(&wanted, range).is_ok(), is_there, "{name} in {range}");
    }
}

#[test]
fn the_common_entries_were_captured_all_the_time() {
    let range = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let entries = CapturedTables::common_entries(&[&changed_twice()], range);
    assert_eq!(entries, ["crm.c*", "shop.orders"]);
}

#[test]
fn format_1_is_read_and_a_later_one_refused() {
    let frozen = include_str!("../../../../testdata/formats/captured-tables-1.json");
    assert_eq!(CapturedTables::from_bytes(frozen.as_bytes()), Ok(changed_twice()));
    assert_eq!(changed_twice().to_bytes(), frozen.trim().as_bytes());
    let later = frozen.replace(":1,", ":3,");
    let error = CapturedTables::from_bytes(later.as_bytes()).unwrap_err();
    assert!(error.contains("it has version 3"), "{error}");
}

#[test]
fn what_is_not_a_name_is_refused() {
    let bad_database = "is not the name of a database";
    let bad_table = "is not DB.TABLE";
    for (database, table, reason) in [
        ("a.b", "a.b", bad_database),
        ("a", "b", bad_table),
        ("~^a", "a.b", bad_database),
        ("a", "`a`.`b`", bad_table),
        ("", "a.b", bad_database),
        ("a", "a.", bad_table),
    ] {
        let error = list(database, table).unwrap_err();
        assert!(error.contains(reason), "{database} {table}: {error}");
    }
}

#[test]
fn an_exclusion_needs_a_database_and_a_table() {
    let error = TableList::default().except(&["shop".to_owned()]).unwrap_err();
    assert!(error.starts_with("except: \"shop\" is not DB.TABLE"), "{error}");
}

#[test]
fn a_label_gives_its_list_back() {
    for label in ["all tables", "a.*,b.c d", "a.*, except a.b,a.c", "all tables, except a.*"] {
        assert_eq!(labelled(label).to_string(), label);
    }
    assert_eq!(TableList::from_label(None), Some(TableList::default()));
    assert_eq!(TableList::from_label(Some("some tables")), None);
}

#[test]
fn exclusions_are_stored_in_format_2() {
    let frozen = include_str!("../../../../testdata/formats/captured-tables-2.json");
    assert_eq!(CapturedTables::from_bytes(frozen.as_bytes()), Ok(with_exclusions()));
    assert_eq!(with_exclusions().to_bytes(), frozen.trim().as_bytes());
}

#[test]
fn the_earlier_wire_form_promises_no_table_of_a_list_with_exclusions() {
    assert_eq!(CapturedTables::from(PeriodsResponse::from(with_exclusions())), with_exclusions());
    let earlier = CapturedTables::from(CapturedResponse::from(with_exclusions()));
    let wanted = labelled("shop.orders").lists();
    assert_eq!(earlier.check(&wanted, range(0, 20)), Ok(()));
    for range in [range(20, 21), range(40, 41)] {
        let error = earlier.check(&wanted, range).unwrap_err();
        assert!(error.contains("needs a newer reader"), "{error}");
    }
}

#[test]
fn a_list_applies_until_the_next_one() {
    for (captured, position, label, through) in [
        (with_exclusions(), 9, "all tables", 10),
        (with_exclusions(), 10, "shop.*", 20),
        (with_exclusions(), 29, "shop.*, except shop.big", 30),
        (with_exclusions(), 30, "all tables", 40),
        (changed_twice(), 19, "crm.c*,shop.*", 20),
        (changed_twice(), 20, "crm.*,shop.orders", 40),
    ] {
        let expected = ListInUse { tables: labelled(label), through: CommitTs::new(through) };
        assert_eq!(captured.list_after(CommitTs::new(position)), expected);
    }
    assert_eq!(with_exclusions().list_after(CommitTs::new(40)).through, CommitTs::MAX);
}

#[test]
fn of_two_switches_at_one_moment_the_second_counts() {
    let mut captured = always("a.*");
    captured.switch_at(&labelled("b.*"), CommitTs::new(10));
    captured.switch_at(&labelled("c.*"), CommitTs::new(10));
    assert_eq!(captured.list_after(CommitTs::new(10)).tables, labelled("c.*"));
    assert_eq!(captured.check(&labelled("c.*").lists(), range(10, 99)), Ok(()));
}

#[test]
fn a_narrowed_time_has_only_the_tables_of_both_lists() {
    let mut captured = always("a.*,b.*");
    captured.switch_at(&labelled("b.*,c.*"), CommitTs::new(10));
    captured.narrow_after(CommitTs::new(5));
    let expected = ListInUse { tables: labelled("b.*,c.*"), through: CommitTs::MAX };
    assert_eq!(captured.list_after(CommitTs::new(5)), expected);
    assert_eq!(CapturedTables::common_entries(&[&captured], range(5, 10)), ["b.*"]);
}

#[test]
fn lists_add_up_and_what_they_lack_is_named() {
    for (wanted, pumps, lack) in [
        ("all tables", &["shop.*", "all tables, except shop.*"][..], None),
        ("all tables", &["shop.o*", "all tables, except shop.orders"], None),
        ("shop.*", &["shop.*, except shop.big", "shop.big"], None),
        ("shop.*, except shop.b*", &["all tables, except shop.big"], None),
        ("shop.*", &["shop.?", "shop.??*"], None),
        ("shop.*", &["shop.*, except shop.big", "crm.big"], Some("shop.big")),
        ("all tables", &["shop.*", "crm.*"], Some("all tables")),
        ("all tables", &["shop.big", "all tables, except shop.*"], Some("all tables of shop")),
        ("shop.*", &["shop.orders", "shop.*, except shop.o*"], Some("tables such as shop.o")),
        ("a.b.c", &["a*b.c"], Some("a.b.c")),
        ("tidb_binlog_reparo.undo", &["all tables, except tidb*.*"], None),
        ("tidb_binlog_reparo.undo", &["shop.*"], Some("tidb_binlog_reparo.undo")),
    ] {
        assert_eq!(missing(&labelled(wanted).lists(), pumps).as_deref(), lack, "{pumps:?}");
    }
}

#[test]
fn a_system_schema_is_needed_only_if_the_reader_names_it() {
    let lack = |databases: &[String]| {
        let filter = TableFilter::user_tables(databases, &[], &[], &[]).unwrap();
        missing(filter.lists(), &["all tables, except sys.*"])
    };
    assert_eq!(lack(&[]), None);
    assert_eq!(lack(&["SYS".to_owned()]).unwrap(), "all tables of sys");
}

#[test]
fn a_regular_expression_counts_as_its_start() {
    let wanted = FilterLists { do_dbs: vec![r"~^Shard_\d+$".into()], ..FilterLists::default() };
    assert_eq!(missing(&wanted, &["shard*.*"]), None);
    assert_eq!(
        missing(&wanted, &["shard_1*.*"]).unwrap(),
        r"all tables of ~^Shard_\d+$ (which counts as shard_*.*)"
    );
}

#[test]
fn coverage_and_filter_agree_on_unusual_names() {
    let names = ["k", "\u{212a}", "S", "ſ", "Ä", "ä", "ς", "Σ", "ı", "I", "İ", "表", "a\nb", "a|b"];
    for entry in names.into_iter().chain(["*", "?", "a|*"]) {
        for label in [format!("d.{entry}"), format!("all tables, except d.{entry}")] {
            let filter = labelled(&label).filter().unwrap();
            for name in names {
                let do_tables = vec![("d".to_owned(), name.to_owned())];
                let lack = missing(&FilterLists { do_tables, ..FilterLists::default() }, &[&label]);
                assert_eq!(lack.is_none(), filter.allows("d", name), "{name} in {label}");
            }
        }
    }
}

#[test]
fn a_moved_table_is_read_from_the_pump_that_had_it() {
    let (mut old, mut new) = (always("shop.*"), always("crm.*"));
    new.switch_at(&labelled("crm.*,shop.big"), CommitTs::new(10));
    old.switch_at(&labelled("shop.*, except shop.big"), CommitTs::new(20));
    let coverage = Coverage::new(&labelled("shop.big").lists(), &[&old, &new]);
    let held =
        |old| [Held { pump: 0, range: range(0, old) }, Held { pump: 1, range: range(0, 50) }];
    assert_eq!(coverage.reach(CommitTs::ZERO, &held(10)), CommitTs::new(50));
    assert_eq!(coverage.reach(CommitTs::ZERO, &held(99)), CommitTs::new(50));
    let hole = |range, pump| Hole { range, tables: "shop.big".to_owned(), pumps: vec![pump] };
    let holes = coverage.holes(range(0, 60), &held(7));
    assert_eq!(holes, [hole(range(7, 10), 0), hole(range(50, 60), 1)]);
    assert!(coverage.is_useful(0, range(19, 30)) && !coverage.is_useful(0, range(20, 30)));
    assert_eq!(
        CapturedTables::common_entries(&[&old, &new], range(0, 60)),
        ["crm.*", "shop.*", "shop.big"]
    );
    let other = Coverage::new(&labelled("hr.staff").lists(), &[&old, &new]);
    assert_eq!(other.never_captured(range(5, 60)).unwrap().range, range(5, 60));
}

/// How far a reader without names gets if the pumps have sent up to 10, 20 and so on.
fn reach_of_captured(labels: &[&str]) -> CommitTs {
    let pumps: Vec<_> = labels.iter().map(|label| always(label)).collect();
    let held = |pump| Held { pump, range: range(0, 10 + 10 * pump as u64) };
    let held: Vec<_> = (0..pumps.len()).map(held).collect();
    Coverage::of_captured(&pumps.iter().collect::<Vec<_>>()).reach(CommitTs::ZERO, &held)
}

#[test]
fn a_reader_without_names_needs_what_any_pump_has() {
    assert_eq!(reach_of_captured(&["shop.big", "shop.*", "crm.*"]), CommitTs::new(20));
    assert_eq!(reach_of_captured(&[]), CommitTs::ZERO);
    assert_eq!(reach_of_captured(&["shop.*, except shop.big", "shop.*"]), CommitTs::new(20));
}

#[test]
fn a_pump_is_not_needed_before_it_began() {
    let late = CapturedTables::default().beginning_after(CommitTs::new(10));
    let coverage = Coverage::of_captured(&[&always("shop.*"), &late]);
    let held = [Held { pump: 0, range: range(0, 50) }];
    assert_eq!(coverage.reach(CommitTs::ZERO, &held), CommitTs::new(10));
}

#[test]
fn lists_of_a_thousand_entries_are_compared_exactly() {
    for shape in ["shop.table_#_x", "db#.*", "*.t#", "shop.*_#", "shop.*_#_*"] {
        let names: Vec<_> = (0..1000).map(|i| shape.replace('#', &i.to_string())).collect();
        let rest = TableList { entries: Vec::new(), exclusions: names.clone() };
        for skipped in [0, 1] {
            let some = TableList { entries: names[skipped..].to_vec(), exclusions: Vec::new() };
            let groups = Patterns::new(&FilterLists::default(), &[&some, &rest]).groups().unwrap();
            let lacking = groups.iter().filter(|group| group.is_in_list == [false, false]);
            assert_eq!(lacking.count(), skipped, "{shape}");
        }
    }
}

#[test]
fn too_intricate_wildcards_are_compared_entry_by_entry() {
    let label = format!("shop.*a{}", "?".repeat(20));
    let wanted = labelled(&label).lists();
    assert!(Patterns::new(&wanted, &[]).groups().is_none());
    assert_eq!(missing(&wanted, &[&label]), None);
    assert_eq!(missing(&wanted, &["shop.*, except shop.b*"]).unwrap(), label);
    assert_eq!(reach_of_captured(&[&label, &label, "crm.*"]), CommitTs::new(20));
}
