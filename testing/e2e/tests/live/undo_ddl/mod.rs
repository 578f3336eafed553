//! `reparo undo -with-ddl` in a real TiDB, with only the grants of the manual.

mod busy;
mod kinds;
mod shop;

use crate::site::Site;

type Test = fn(&mut Site) -> anyhow::Result<()>;

pub(crate) const TESTS: [(&str, Test); 6] = [
    ("undo_ddl_of_each_kind", kinds::each_kind),
    ("undo_ddl_of_a_database", kinds::database),
    ("undo_ddl_by_the_guide", kinds::by_the_guide),
    ("undo_ddl_of_a_busy_column", busy::column),
    ("undo_ddl_after_a_late_commit", busy::late_commit),
    ("undo_ddl_after_shifted_ids", kinds::shifted_ids),
];
