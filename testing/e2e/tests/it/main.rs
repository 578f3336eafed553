//! Tests that run the built programs, mostly with captured traffic of a real TiDB.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![expect(clippy::print_stdout, reason = "seeds are shown when a test fails")]

mod action_log;
mod arbiter;
mod backup;
mod binlog_files;
mod captures;
mod change_feed;
mod change_feed_moves;
mod change_feed_safety;
mod change_feed_tables;
mod chaos;
mod cluster_faults;
mod common_flags;
mod console;
mod crashes;
mod destination;
mod doctor_tables;
mod equal_commit_ts;
mod equivalent_flags;
mod file_output;
mod files_into_sqlite;
mod finding;
mod full_backup;
mod guides;
mod idle_pumps;
mod imports;
mod kills;
mod large_transactions;
mod live_database;
mod memory;
mod missing_pump;
mod monitoring;
mod mysql_binlog;
mod mysql_port;
mod object_storage;
mod original_pumps;
mod output_formats;
mod parquet_output;
mod printed_commands;
mod prove;
mod pump_archive;
mod random_restores;
mod real_dumps;
mod recovery;
mod relay_log;
mod relay_restore;
mod released;
mod resume;
mod resume_sqlite;
mod resume_steps;
mod security;
mod shared_drainer;
mod shared_recovery;
mod slow_destination;
#[path = "../../../../crates/sink/tests/it/sqlite.rs"]
mod sqlite;
mod support;
mod table_copy;
mod tour;
mod undo_ddl;
mod upgrade;
mod upkeep;
mod walk_through;
mod without_stop;
