//! Reads which tables a server has in its recycle bin.

use binlog_sql_client::{DbKind, definitions};

use crate::ddl::recycle_bin::{self, BinContents};
use crate::mysql::session::server::Server;
use crate::mysql::session::sink_connection::Connection;
use crate::{Error, RecycleBin};

/// Lists the tables in the recycle bin. Not needed for TiDB, which can recover dropped tables
/// itself.
pub(crate) async fn open(
    connection: &mut Connection,
    server: &Server,
    policy: RecycleBin,
) -> Result<BinContents, Error> {
    if policy == RecycleBin::Off || server.dialect.kind == DbKind::TiDb {
        return Ok(BinContents::default());
    }
    let query = definitions::tables_in(recycle_bin::BIN_SCHEMA);
    let read_error = Error::cannot("look into the recycle bin");
    let names = connection.read(query).await.map_err(read_error)?;
    Ok(BinContents::new(policy, names.iter().map(String::as_str)))
}
