//! Handles the statements and commands about the clients of the drainer's MySQL port, such as SHOW
//! PROCESSLIST, SHOW REPLICAS and KILL.

use binlog_mysql_query::SqlError;
use binlog_mysql_query::result::{Column, NOT_FIXED_DECIMALS, Relation, Type, collation, flag, tp};
use binlog_status_page::ClientReport;
use binlog_types::CommitTs;

use super::server::Server;
use super::wire::Fields;
use crate::clients::{Activity, Registration};

/// How much of a statement SHOW PROCESSLIST has without FULL.
const SHORT_INFO_CHARS: u32 = 100;

fn text(length: u32) -> Type {
    Type::varchar(length, collation::UTF8MB3_GENERAL_CI).with_decimals(NOT_FIXED_DECIMALS)
}

fn number(code: u8, length: u32) -> Type {
    Type::new(code, length).with(flag::NOT_NULL | flag::BINARY)
}

/// Answers SHOW PROCESSLIST.
pub(super) fn process_list(server: &Server, is_full: bool) -> Relation {
    let info_type = if is_full {
        Type { code: tp::LONG_BLOB, ..text(192 << 20) }
    } else {
        text(SHORT_INFO_CHARS)
    };
    let columns = vec![
        Column::new("Id", number(tp::LONGLONG, 22)),
        Column::new("User", text(32).with(flag::NOT_NULL)),
        Column::new("Host", text(255).with(flag::NOT_NULL)),
        Column::new("db", text(64)),
        Column::new("Command", text(16).with(flag::NOT_NULL)),
        Column::new("Time", number(tp::LONG, 8)),
        Column::new("State", text(30)),
        Column::new("Info", info_type),
    ];
    let context = &server.context;
    let end = context.files.tail.borrow().end.position;
    let rows = context.clients.connected().into_iter().map(|client| {
        let facts = client.facts();
        let report = client.report(end);
        let command = match facts.activity {
            Activity::Idle | Activity::Left => "Sleep",
            Activity::Query(_) => "Query",
            Activity::Dump { by_gtid: false } => "Binlog Dump",
            Activity::Dump { by_gtid: true } => "Binlog Dump GTID",
        };
        let info: Option<String> = match &facts.activity {
            Activity::Query(sql) => Some(sql.chars().take(info_type.length as usize).collect()),
            _ => None,
        };
        vec![
            client.id.into(),
            server.settings.user.as_str().into(),
            report.address.as_str().into(),
            facts.database.into(),
            command.into(),
            report.state_seconds.into(),
            state_text(&report).into(),
            info.into(),
        ]
    });
    Relation { columns, rows: rows.collect() }
}

/// `State` is free text, so it can have what MySQL's columns have no place for.
fn state_text(client: &ClientReport) -> String {
    let parts = [
        client.position.as_ref().map(|position| format!("sent up to {position}")),
        client.lag_seconds.map(|seconds| format!("{seconds} s behind")),
        client.hold.map(|hold| format!("holds GC at {hold}")),
        client.has_read_lock.then(|| "has the read lock".to_owned()),
        client.last_refusal.as_ref().map(|refusal| format!("last error {}", refusal.code)),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join("; ")
}

/// Answers SHOW REPLICAS, or SHOW SLAVE HOSTS. Unlike MySQL, also lists the clients that follow
/// without having registered, such as Debezium. Only SHOW REPLICAS has further columns, because
/// older tools count the columns of SHOW SLAVE HOSTS.
pub(super) fn replicas(server: &Server, has_old_names: bool) -> Relation {
    let name = |new, old| if has_old_names { old } else { new };
    let unsigned = |length| number(tp::LONG, length).with(flag::UNSIGNED);
    let mut columns = vec![
        Column::new(name("Server_Id", "Server_id"), unsigned(11)),
        Column::new("Host", text(255).with(flag::NOT_NULL)),
        Column::new("Port", unsigned(8)),
        Column::new(name("Source_Id", "Master_id"), unsigned(11)),
        Column::new(name("Replica_UUID", "Slave_UUID"), text(36).with(flag::NOT_NULL)),
    ];
    if !has_old_names {
        let optional_number = Type::BIGINT.with(flag::UNSIGNED);
        columns.extend([
            Column::new("Position", text(64)),
            Column::new("Lag_Seconds", optional_number),
            Column::new("Hold", optional_number),
            Column::new("Last_Refusal", text(1024)),
        ]);
    }
    let end = server.context.files.tail.borrow().end.position;
    let source_id = server.context.files.tail.borrow().server_id;
    let rows = server.context.clients.connected().into_iter().filter_map(|client| {
        let facts = client.facts();
        let replica = facts.replica.filter(|_| matches!(facts.activity, Activity::Dump { .. }));
        let Registration { server_id, host, port } = facts.registration.or_else(|| {
            let server_id = replica.as_ref()?.server_id;
            Some(Registration { server_id, host: client.address.ip().to_string(), port: 0 })
        })?;
        let uuid = replica.and_then(|replica| replica.uuid).unwrap_or_default();
        let mut row =
            vec![server_id.into(), host.into(), port.into(), source_id.into(), uuid.into()];
        if !has_old_names {
            let report = client.report(end);
            row.extend([
                report.position.into(),
                report.lag_seconds.into(),
                report.hold.map(CommitTs::raw).into(),
                report.last_refusal.map(|last| format!("{}: {}", last.code, last.message)).into(),
            ]);
        }
        Some(row)
    });
    Relation { columns, rows: rows.collect() }
}

/// Reads COM_REGISTER_SLAVE.
pub(super) fn parse_registration(mut fields: Fields<'_>) -> Result<Registration, SqlError> {
    let server_id = fields.u32()?;
    let host = String::from_utf8_lossy(fields.short()?).into_owned();
    let _user = fields.short()?;
    let _password = fields.short()?;
    Ok(Registration { server_id, host, port: fields.u16()? })
}

/// Answers KILL. All connections have the same account, so each may end any other.
pub(super) fn kill(server: &Server, id: u64, only_query: bool) -> Result<(), SqlError> {
    let clients = server.context.clients.connected();
    let client = clients.iter().find(|client| u64::from(client.id) == id);
    let client = client.ok_or_else(|| SqlError::new(1094, format!("Unknown thread id: {id}")))?;
    client.kill(only_query);
    Ok(())
}

/// Answers COM_STATISTICS. The MySQL port has neither a slow log nor a cache of open tables.
pub(super) fn statistics(server: &Server) -> String {
    let clients = &server.context.clients;
    let uptime = clients.uptime().as_secs();
    let threads = clients.connected().len();
    let questions = clients.statements();
    let rate = questions as f64 / uptime.max(1) as f64;
    format!(
        "Uptime: {uptime}  Threads: {threads}  Questions: {questions}  Slow queries: 0  Opens: 0  \
         Flush tables: 0  Open tables: 0  Queries per second avg: {rate:.3}"
    )
}
