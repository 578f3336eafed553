//! The results of the SHOW statements about the server and its account.

use binlog_catalog::sql::backtick;
use binlog_formats::mysql_binlog::{Point, file_name};
use binlog_mysql_query::result::{Column, Relation, Type, collation, flag, tp};
use binlog_mysql_query::{SqlError, SqlResult};

use crate::binary_logs::{number_column, text_column};
use crate::clients::{Activity, Client};
use crate::server::Server;

/// SHOW MASTER STATUS.
pub(super) fn of_binlog(Point { position, gtids, .. }: &Point) -> Relation {
    let gtids = gtids.to_string();
    let columns = vec![
        text_column("File", 512),
        number_column("Position", tp::LONGLONG, 21),
        text_column("Binlog_Do_DB", 255),
        text_column("Binlog_Ignore_DB", 255),
        text_column("Executed_Gtid_Set", gtids.len() as u32),
    ];
    let file = file_name(position.file);
    let row = vec![file.into(), position.offset.into(), "".into(), "".into(), gtids.into()];
    Relation { columns, rows: vec![row] }
}

/// SHOW STATUS, with the MySQL status values that the drainer supports.
pub(super) fn of_server(server: &Server, client: &Client) -> Relation {
    let clients = &server.context.clients;
    let connected = clients.connected();
    let running =
        connected.iter().filter(|other| !matches!(other.facts().activity, Activity::Idle));
    let facts = client.facts();
    let values = [
        ("Queries", clients.statements().to_string()),
        ("Ssl_cipher", facts.tls_cipher),
        ("Ssl_version", facts.tls_version),
        ("Threads_connected", connected.len().to_string()),
        ("Threads_running", running.count().to_string()),
        ("Uptime", clients.uptime().as_secs().to_string()),
    ];
    let text = |length| Type::varchar(length, collation::UTF8MB4_0900_AI_CI);
    let columns = vec![
        Column::new("Variable_name", text(64).with(flag::NOT_NULL | flag::NO_DEFAULT)),
        Column::new("Value", text(1024)),
    ];
    Relation { columns, rows: values.map(|(name, value)| vec![name.into(), value.into()]).into() }
}

/// SHOW GRANTS. The MySQL port has one account.
pub(super) fn grants(account: &str, wanted: Option<&str>) -> SqlResult<Relation> {
    if let Some(other) = wanted.filter(|user| *user != account) {
        let message = format!("There is no such grant defined for user '{other}'");
        return Err(SqlError::new(1141, message));
    }
    let grant = format!(
        "GRANT SELECT, RELOAD, SHOW DATABASES, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT \
         ON *.* TO {}@`%`",
        backtick(account)
    );
    let columns = vec![text_column(&format!("Grants for {account}@%"), 1024)];
    Ok(Relation { columns, rows: vec![vec![grant.into()]] })
}

/// SHOW REPLICA STATUS. It has no row, as in a MySQL that follows nobody.
pub(super) fn of_replica(has_old_names: bool) -> Relation {
    let mut columns = vec![
        text_column("Replica_IO_State", 14),
        text_column("Source_Host", 256),
        text_column("Source_User", 97),
        number_column("Source_Port", tp::LONG, 8),
        number_column("Connect_Retry", tp::LONG, 11),
        text_column("Source_Log_File", 512),
        number_column("Read_Source_Log_Pos", tp::LONGLONG, 11),
        text_column("Relay_Log_File", 512),
        number_column("Relay_Log_Pos", tp::LONGLONG, 11),
        text_column("Relay_Source_Log_File", 512),
        text_column("Replica_IO_Running", 3),
        text_column("Replica_SQL_Running", 3),
        text_column("Replicate_Do_DB", 20),
        text_column("Replicate_Ignore_DB", 20),
        text_column("Replicate_Do_Table", 20),
        text_column("Replicate_Ignore_Table", 23),
        text_column("Replicate_Wild_Do_Table", 24),
        text_column("Replicate_Wild_Ignore_Table", 28),
        number_column("Last_Errno", tp::LONG, 5),
        text_column("Last_Error", 20),
        number_column("Skip_Counter", tp::LONG, 11),
        number_column("Exec_Source_Log_Pos", tp::LONGLONG, 11),
        number_column("Relay_Log_Space", tp::LONGLONG, 11),
        text_column("Until_Condition", 6),
        text_column("Until_Log_File", 512),
        number_column("Until_Log_Pos", tp::LONGLONG, 11),
        text_column("Source_SSL_Allowed", 7),
        text_column("Source_SSL_CA_File", 512),
        text_column("Source_SSL_CA_Path", 512),
        text_column("Source_SSL_Cert", 512),
        text_column("Source_SSL_Cipher", 512),
        text_column("Source_SSL_Key", 512),
        number_column("Seconds_Behind_Source", tp::LONGLONG, 11),
        text_column("Source_SSL_Verify_Server_Cert", 3),
        number_column("Last_IO_Errno", tp::LONG, 5),
        text_column("Last_IO_Error", 20),
        number_column("Last_SQL_Errno", tp::LONG, 5),
        text_column("Last_SQL_Error", 20),
        text_column("Replicate_Ignore_Server_Ids", 512),
        number_column("Source_Server_Id", tp::LONG, 9),
        text_column("Source_UUID", 36),
        text_column("Source_Info_File", 1024),
        number_column("SQL_Delay", tp::LONG, 11),
        number_column("SQL_Remaining_Delay", tp::LONG, 9),
        text_column("Replica_SQL_Running_State", 20),
        number_column("Source_Retry_Count", tp::LONGLONG, 11),
        text_column("Source_Bind", 256),
        text_column("Last_IO_Error_Timestamp", 20),
        text_column("Last_SQL_Error_Timestamp", 20),
        text_column("Source_SSL_Crl", 512),
        text_column("Source_SSL_Crlpath", 512),
        text_column("Retrieved_Gtid_Set", 0),
        text_column("Executed_Gtid_Set", 41),
        number_column("Auto_Position", tp::LONG, 9),
        text_column("Replicate_Rewrite_DB", 24),
        text_column("Channel_Name", 192),
        text_column("Source_TLS_Version", 512),
        text_column("Source_public_key_path", 512),
        number_column("Get_Source_public_key", tp::LONG, 9),
        text_column("Network_Namespace", 193),
    ];
    if has_old_names {
        for Column { name, .. } in &mut columns {
            *name = name
                .replace("Get_Source", "Get_master")
                .replace("Source", "Master")
                .replace("Replica_", "Slave_");
        }
    }
    Relation { columns, rows: Vec::new() }
}
