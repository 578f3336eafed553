//! Items that our other crates use to parse SQL, follow foreign keys, recognize undo markers, and
//! decide which pumps cover which tables.
//!
//! This module is internal: its items may change in any release.

pub use crate::captured::{Coverage, Held, Hole, ListInUse};
pub use crate::cascades::{Cascade, cascades_in, reachable_cascades, related_tables};
pub use crate::codec::json_printed::PrintedJson;
pub use crate::column_pairs::{new_column_ids, unpaired_column};
pub use crate::cursor::{Cursor, split_at_commas};
pub use crate::ddl::kind::{DdlKind, Object, Verb};
pub use crate::ddl::literals::string_value;
pub use crate::ddl::text_table::table_of_definition;
pub use crate::history::imports::{BR_DATABASES, ImportScope, ImportedTable};
pub use crate::history::reload::{Reload, ReloadCause};
pub use crate::history::ttl::{TtlRule, has_ttl};
pub use crate::later_names::{NameInUse, later_names};
pub use crate::meta::diff::requires_reload;
pub use crate::meta::keys::counter_key;
pub use crate::meta::marker::SchemaMarker;
pub use crate::qualified_name::QualifiedName;
pub use crate::row::stored_rows::StoredRows;
pub use crate::row::{BufferedRow, Partitioning, RowBuffer, RowKind};
pub use crate::sql_name::SqlName;
pub use crate::undo_marks::{
    DDL_UNDO_FINISHED, DDL_UNDO_PREFIX, REPARO_SCHEMA, SCRATCH_PREFIX, UndoMark, is_undo_mark,
    marker, undone_job,
};
