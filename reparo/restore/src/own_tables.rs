//! The downstream state tables of restores and drills, in addition to those that [all commands
//! share](binlog_state_tables::own_tables).

use binlog_snapshot::SCHEMA;
use binlog_sql_client::OwnTable;

/// The last restore.
pub(crate) const RESTORE: OwnTable = OwnTable::new(
    SCHEMA,
    "restore",
    "id INT PRIMARY KEY, identity MEDIUMTEXT NOT NULL, finished INT NOT NULL, through_ts BIGINT \
     NOT NULL, after_ts BIGINT, first_ts BIGINT, holes MEDIUMTEXT",
);

/// The tables that a restore into the source cluster has chosen.
pub(crate) const SELECTION: OwnTable =
    OwnTable::new(SCHEMA, "selection", "id INT PRIMARY KEY, selection LONGTEXT NOT NULL");

/// The commit_ts up to which each table of the source cluster is restored. The suffix of the name
/// is the format version.
pub(crate) const TABLE_POSITIONS: OwnTable = OwnTable::new(
    SCHEMA,
    "table_positions_1",
    "table_id BIGINT PRIMARY KEY, through_ts BIGINT UNSIGNED",
);

/// The scratch databases of a drill.
pub(crate) const DRILL: OwnTable = OwnTable::new(SCHEMA, "drill", "name VARCHAR(64) PRIMARY KEY")
    .with_options("CHARACTER SET utf8mb4 COLLATE utf8mb4_bin");

/// The lock that a drill holds on its server.
pub(crate) const DRILL_LOCK: &str = "tidb_binlog_reparo_drill";
