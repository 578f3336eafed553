//! Kept changes after which a target tells less than it seems to. `actions` has those of foreign
//! keys. The oracle of histories in `testing/e2e` has all other cases.

mod actions;
mod story;

use binlog_catalog::SchemaChange;
use binlog_types::{CommitTs, Doubt, DoubtCause};

use self::story::{Story, table};
use crate::{Answer, Resolution, Targets};

fn story(columns: &str) -> Story {
    Story::new([table(1, "t", columns)])
}

fn suspicions(story: Story) -> Vec<String> {
    story.each(|target| target.suspicions().next())
}

#[test]
fn a_mistake_whose_effect_during_a_ddl_is_unknown_is_reported() {
    let is_reported = |table, since| {
        let mut history = story("a b").mistake("t 1,2>").history();
        let cause = DoubtCause::DdlUnderWrites;
        history.add_doubt(&Doubt::new(("d", table), CommitTs::new(since), cause, "no partition"));
        let doubts = Targets::of(history, &Default::default()).unwrap().remarks.doubts;
        doubts.iter().any(|text| text.contains(&format!("not known exactly for d.{table}")))
    };
    assert!(is_reported("t", 5) && is_reported("t", 10));
    // The interpreter has discarded all rows that the mistake wrote to this table.
    assert!(is_reported("other", 10));
    assert!(!is_reported("t", 15) && !is_reported("other", 5));
}

#[test]
fn a_column_that_may_have_been_filled_from_a_dropped_one_is_suspect() {
    let after = |versions: &[&str]| {
        let deleted = story("a b").mistake("t 1,2>");
        suspicions(versions.iter().fold(deleted, |story, columns| story.alter(columns)))
    };
    for versions in [&["a b c", "a c"][..], &["a b c", "a c", "a c d", "a d"]] {
        let found = after(versions);
        assert!(
            matches!(&*found, [one] if one.contains("added c to d.t, and then dropped b")),
            "{found:?}"
        );
    }
    for never_together in [&["a b c"][..], &["a c"], &["a", "a c"]] {
        assert_eq!(after(never_together), [""; 0]);
    }
}

#[test]
fn a_replaced_column_is_suspect_until_it_is_filled_unless_the_mistake_has_left_it_alone() {
    let replaced = |mistake| story("id a b").mistake(mistake).alter("id a b c").alter("id a c");
    assert_eq!(suspicions(replaced("t 1,1,2>1,1,0")).len(), 1);
    assert_eq!(suspicions(replaced("t 1,1,2>1,1,0").kept("t 1,1,->1,1,200")).len(), 0);
    assert_eq!(suspicions(replaced("t 1,1,2>1,0,2")).len(), 0);
}

#[test]
fn a_backfill_makes_the_rows_suspect_whose_source_was_wrong_or_missing() {
    let copied = |mistake, backfill| suspicions(story("id a b").mistake(mistake).kept(backfill));
    let found = copied("t 1,5,9>1,0,9", "t 1,0,9>1,0,0; t 2,6,9>2,6,6");
    assert!(matches!(&*found, [one] if one.contains("wrong d.t.b: a later UPDATE has copied a")));
    assert_eq!(copied("t 1,5,9>", "t 2,6,9>2,6,6; t 3,7,9>3,7,7").len(), 1);
    assert_eq!(copied("t 1,5,9>", "t 2,6,9>2,6,6; t 3,6,9>3,6,6").len(), 0, "a constant");
    assert_eq!(copied("t 1,5,9>", "t 2,6,9>2,6,6; t 3,7,9>3,7,8").len(), 0, "no copy");
    assert_eq!(copied("t >1,5,9", "t 2,6,9>2,6,6; t 3,7,9>3,7,7").len(), 0, "the row goes");

    assert_eq!(copied("t 1,5,9>1,-,9", "t 1,-,9>1,-,-; t 2,6,9>2,6,6").len(), 1);

    let added = || story("id a").mistake("t 1,5>1,0").alter("id a c");
    assert_eq!(suspicions(added()).len(), 0);
    assert_eq!(suspicions(added().kept("t 2,6,->2,6,600")).len(), 1);
}

#[test]
fn a_backfill_counts_only_while_the_row_is_wrong_and_until_it_is_repeated() {
    let backfill = "t 2,6,9>2,6,6; t 3,7,9>3,7,7";
    let damaged = || story("id a b").mistake("t 1,5,9>1,0,9");
    let rescued = || damaged().rescue("t 1,0,9>1,5,9");
    assert_eq!(suspicions(rescued().kept(backfill)).len(), 0);
    assert_eq!(suspicions(rescued().rescue("t 1,5,9>1,0,9").kept(backfill)).len(), 1, "reverted");
    let late = || damaged().kept(backfill).rescue("t 1,0,9>1,5,9");
    assert_eq!(suspicions(late()).len(), 1);
    assert_eq!(suspicions(late().kept("t 1,5,9>1,5,5")).len(), 0);
}

#[test]
fn a_number_that_is_back_by_a_later_write_is_suspect_until_the_user_answers() {
    let back = || story("id n").mistake("t 1,5>1,4").kept("t 1,4>1,5");
    assert_eq!(suspicions(back()), ["may have the old d.t.n again by chance"]);
    assert_eq!(suspicions(answered(back(), "d.t.n", Resolution::KeepNewer)), [""; 0]);
    assert_eq!(answered(back(), "d.t.n", Resolution::Counter).writes(), "t 1,5>1,6");
}

fn answered(mut story: Story, column: &str, resolution: Resolution) -> Story {
    let plan = &mut story.inputs.plans[0];
    let (column, counted) = (column.to_owned(), [plan.id.clone()].into());
    plan.answers.push(Answer { column, resolution, counted, through: None });
    story
}

#[test]
fn an_equal_later_row_without_a_key_is_a_new_row_or_a_repair_as_the_user_says() {
    let equal = || story("a b").mistake("t 1,2>").kept("t >1,2");
    assert_eq!(equal().each(|target| Some(target.questions().first()?.column.clone())), ["d.t.*"]);
    assert_eq!(answered(equal(), "d.t.*", Resolution::Counter).writes(), "t >1,2");
    assert_eq!(answered(equal(), "d.t.*", Resolution::KeepNewer).writes(), "");
}

#[test]
fn a_captured_shift_of_keys_gives_no_row_the_values_of_its_neighbour() {
    let writes = |later| {
        let mut story = story("id v w");
        story.inputs.is_captured = true;
        story.mistake("t 2,20,2>2,0,2; t 3,30,3>3,0,3").kept(later).writes()
    };
    let shift = writes("t 1,0,1>; t 2,0,2>2,0,1; t 3,0,3>3,0,2; t >4,0,3");
    assert_eq!(shift, "t left; t left");
    let with_an_insert = writes("t 2,0,2>2,0,9; t 3,0,3>3,0,2; t >4,0,3");
    assert_eq!(with_an_insert, "t left; t left");
    let transfer = writes("t 2,0,2>2,0,3; t 3,0,3>3,0,2");
    assert_eq!(transfer, "t 2,0,3>2,20,3; t 3,0,2>3,30,2");
    let other_work = writes("t 1,0,1>; t 2,0,2>2,0,8; t >4,0,9");
    assert_eq!(other_work, "t 2,0,8>2,20,8; t 3,0,3>3,30,3");
}

#[test]
fn the_rows_of_a_truncated_table_are_rescued_where_a_flashback_has_put_them() {
    let recovered = |id| {
        let [before, after] = [1, 2].map(|id| table(id, "t", "id v"));
        story("id v")
            .mistake("t 1,5>1,0")
            .ddl(SchemaChange::TruncateTable { before, after })
            .kept("t >1,7")
            .ddl(SchemaChange::RecoverTable(table(id, "old", "id v")))
    };
    assert_eq!(recovered(3).writes(), "");
    assert_eq!(recovered(1).writes(), "old 1,0>1,5");
    assert!(recovered(1).targets().remarks.doubts.is_empty());
    let doubts = Vec::from_iter(recovered(1).kept("t >2,0").targets().remarks.doubts);
    assert!(
        matches!(&*doubts, [one] if one.contains("copied rows from it into d.t")),
        "{doubts:?}"
    );
}
