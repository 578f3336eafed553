//! Building blocks for DML statements. Undo builds its own statements from them, so that it writes
//! and matches each value exactly as the sink does.

pub use crate::dml::json_types::changes_only_json_types;
pub use crate::dml::key_list::{KeyList, is_storable};
pub use crate::dml::statement::{
    assignments, delete_where, equal_row_condition, insert_head, insert_row, instant, instant_sql,
    key_condition, push_row, push_value, quoted_column, quoted_table, time_text, update_where,
};
pub use crate::sql::generated::{computed, depends_on_zone, known, with_inputs};
pub use crate::sql::json::{
    condition as json_condition, is_plain as json_is_plain, order_by_types as json_order_by_types,
    parsed as json_parsed, type_position as json_type_position, value as json_value,
    with_exact_doubles as json_with_exact_doubles,
};
pub use crate::sql::layout::Layout;
pub use crate::sql::pattern::{any_condition, key_of};
