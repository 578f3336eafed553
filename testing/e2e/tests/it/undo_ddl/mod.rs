//! `reparo undo -with-ddl`, with a real pump, a full backup, and a MariaDB in the place of TiDB.
//! The live tests cover TiKV's old versions, replicas, and writes during the undo.

mod columns;
mod rows;
mod shop;
