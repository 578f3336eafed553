//! The state tables of rescues. The suffix of a table name is its format version.

use binlog_catalog::undo_marks::REPARO_SCHEMA;
use binlog_sql_client::OwnTable;

const OPTIONS: &str = "CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";

/// Each [`binlog_row_history::Plan`], as JSON.
pub(super) const PLANS: OwnTable = OwnTable::new(
    REPARO_SCHEMA,
    "rescue_plans_1",
    "id VARCHAR(80) PRIMARY KEY, plan LONGTEXT NOT NULL",
)
.with_options(OPTIONS);

/// The transactions of each plan. They are written before the plan.
pub(super) const TRANSACTIONS: OwnTable = OwnTable::new(
    REPARO_SCHEMA,
    "rescue_transactions_1",
    "plan VARCHAR(80), commit_ts BIGINT UNSIGNED, start_ts BIGINT UNSIGNED, PRIMARY KEY (plan, \
     commit_ts, start_ts)",
)
.with_options(OPTIONS);

/// A single row that names the rescue that is allowed to write.
pub(super) const TURN: OwnTable = OwnTable::new(
    REPARO_SCHEMA,
    "rescue_turn_1",
    "id INT PRIMARY KEY, holder VARCHAR(64) NOT NULL",
);

/// The rows that a rescue did not restore, or that are suspect.
pub(crate) const RESCUE_ROWS: OwnTable = OwnTable::new(
    REPARO_SCHEMA,
    "rescue_rows_1",
    "incident BIGINT UNSIGNED, row_hash CHAR(64), state VARCHAR(9) NOT NULL, table_name \
     VARCHAR(129) NOT NULL, copies BIGINT NOT NULL, reason TEXT NOT NULL, before_accident \
     LONGTEXT, after_accident LONGTEXT, at_rescue LONGTEXT, PRIMARY KEY (row_hash)",
)
.with_options(OPTIONS);
