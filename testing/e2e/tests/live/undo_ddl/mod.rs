//! `reparo undo -with-ddl` in a real TiDB, with only the grants of the manual.

mod busy;
mod kinds;
mod late;
pub(crate) mod saved;
mod shop;

use crate::site::Site;

type Test = fn(&mut Site) -> anyhow::Result<()>;

pub(crate) const TESTS: [(&str, Test); 14] = [
    ("undo_ddl_in_the_zone_of_the_server", kinds::server_zone),
    ("undo_ddl_after_updates_in_each_step", busy::updates_in_each_step),
    ("undo_ddl_after_a_flashback", kinds::after_a_flashback),
    ("undo_ddl_before_an_undo_of_rows", kinds::before_an_undo_of_rows),
    ("undo_ddl_of_several_accidents", kinds::several_accidents),
    ("undo_ddl_of_each_kind", kinds::each_kind),
    ("undo_ddl_of_a_database", kinds::database),
    ("undo_ddl_by_the_guide", kinds::by_the_guide),
    ("undo_ddl_of_a_busy_column", busy::column),
    ("undo_ddl_after_a_late_commit", late::into_a_table),
    ("undo_ddl_after_a_late_commit_into_a_partition", late::into_a_partition),
    ("undo_ddl_after_a_late_commit_with_a_backup", late::with_a_backup),
    ("undo_ddl_among_other_ddls", late::among_other_ddls),
    ("undo_ddl_after_shifted_ids", kinds::shifted_ids),
];
