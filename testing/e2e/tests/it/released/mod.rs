//! Checks today's programs against what earlier releases have stored and shown:
//! `testdata/released/RELEASE`.
//!
//! In each module, `freeze` writes the files of a new release, and the other tests read those of
//! all releases. `./dev freeze` runs the former. The files never change afterwards.

mod arbiter;
mod cluster;
mod embedded_cluster;
mod frozen;
pub(crate) mod mysql_binlog;
mod repairs;
mod reparo;
mod rescue;
mod selected_tables;
mod shared_cluster;
mod stores;
mod surface;
mod undo_of_ddl;
mod upkeep;
