//! The names of the tables in which a sink keeps its state. They share their database with the tables
//! of other commands, and with [saved rows](crate::saved_tables).

/// In MySQL, each of these names is followed by the ID of its checkpoint table, if that has one.
pub(crate) const IN_MYSQL: [&str; 4] = ["progress", "ddl_intent", "writer", "fence_1"];
pub(crate) const IN_SQLITE: [&str; 4] = ["progress", "part", "applied_job_1", "applied_ddl"];

/// Whether a sink with the default checkpoint table keeps its state in a table of this name.
pub fn is_state_table(name: &str) -> bool {
    // `checkpoint` also covers the history, the suspect flags and the copy of the checkpoint.
    let mut stems = IN_MYSQL.iter().chain(&IN_SQLITE).chain(&["checkpoint"]);
    stems.any(|stem| {
        name.strip_prefix(stem).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
    })
}
