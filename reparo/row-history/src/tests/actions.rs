//! Referential actions that have missed a child, or have hit it, only because of a mistake.

use super::story::{Story, table};

fn family(column: &str, on_delete: &str, on_update: &str) -> Story {
    let tables = [table(1, "p", "id code"), table(2, "c", "id p")];
    Story::new(tables).with_key(column, on_delete, on_update)
}

#[test]
fn a_child_returns_with_null_if_its_parent_was_deleted_meanwhile() {
    let writes =
        |on_delete| family("id", on_delete, "").mistake("c 1,7>; c 2,8>").kept("p 7,70>").writes();
    assert_eq!(writes("SET NULL"), "c >1,-; c >2,8");
    assert_eq!(writes("RESTRICT"), "c left; c >2,8");
    let newer_parent =
        family("id", "SET NULL", "").mistake("c 1,7>").kept("p 7,70>").kept("p >7,71");
    assert_eq!(newer_parent.writes(), "c >1,-");
}

#[test]
fn set_null_follows_the_right_reference_of_a_moved_child() {
    let moved = || family("id", "SET NULL", "").mistake("c 1,7>1,8");
    assert_eq!(moved().kept("p 7,70>").writes(), "c 1,8>1,-");
    assert_eq!(moved().kept("c 1,8>1,-; p 8,80>").writes(), "c 1,->1,7");
    assert_eq!(moved().kept("c 1,8>1,-").writes(), "c left", "the application has set it");
}

#[test]
fn a_child_follows_each_new_key_of_its_parent() {
    let by_code = |action| family("code", "RESTRICT", action).mistake("c 1,70>");
    assert_eq!(by_code("CASCADE").kept("p 7,70>7,71").kept("p 7,71>7,72").writes(), "c >1,72");
    assert_eq!(by_code("SET NULL").kept("p 7,70>7,71").writes(), "c >1,-");
    let shift = by_code("CASCADE").kept("p 8,71>8,72; p 7,70>7,71");
    assert_eq!(shift.writes(), "c >1,71");

    let by_id = || family("id", "SET NULL", "CASCADE").mistake("c 1,7>");
    assert_eq!(by_id().kept("p 7,70>; p >9,70").writes(), "c >1,9");
    assert_eq!(by_id().kept("p 7,70>; p >9,90").writes(), "c left", "it may be an update");
}

#[test]
fn a_newer_child_follows_its_parent_back_from_a_mistaken_key() {
    let story = |action| {
        family("code", "RESTRICT", action).mistake("p 7,70>7,99; c 1,70>1,99").kept("c >2,99")
    };
    assert_eq!(story("CASCADE").writes(), "p 7,99>7,70; c 1,99>1,70; c 2,99>2,70");
    assert_eq!(story("RESTRICT").writes(), "p left; c left");
    let by_id = family("id", "RESTRICT", "CASCADE").mistake("p 7,70>; p >9,70").kept("c >2,9");
    assert_eq!(by_id.writes(), "p >7,70; p 9,70>; c 2,9>2,7");
}

#[test]
fn a_child_follows_its_parent_through_a_captured_shift_of_keys() {
    let writes = |shift| {
        let mut story = family("id", "RESTRICT", "CASCADE");
        story.inputs.is_captured = true;
        story.mistake("c 1,1>; c 2,2>").kept(shift).writes()
    };
    assert_eq!(writes("p 1,10>; p 2,20>2,10; p >3,20"), "c >1,2; c >2,3");
    assert_eq!(writes("p 1,10>1,99; p 2,20>2,10; p >3,20"), "c >1,2; c >2,3");
}

#[test]
fn parents_without_other_columns_are_never_paired() {
    let story = Story::new([table(1, "p", "id"), table(2, "c", "id p")]);
    let story = story.with_key("id", "SET NULL", "CASCADE").mistake("c 1,7>");
    assert_eq!(story.kept("p 7>; p >9").writes(), "c left");
}

#[test]
fn set_null_follows_a_cascade_that_has_missed_the_parent() {
    let story = || {
        Story::new([table(1, "g", "id"), table(2, "p", "id g"), table(3, "c", "id p")])
            .with_key("id", "SET NULL", "")
            .with_key_between(["p", "g"], "id", ["CASCADE", ""])
            .mistake("c 1,7>; p 7,3>")
            .kept("g 3>")
    };
    assert_eq!(story().writes(), "c >1,-");
    assert_eq!(story().rescue("c >1,-").writes(), "");
}
