//! Reads the properties of the downstream server: its kind, collations and limits.

use std::collections::HashSet;

use binlog_sql_client::{DbKind, definitions};
use binlog_types::Zone;
use sqlx::Row as _;

use crate::Error;
use crate::ddl::dialect::Dialect;
use crate::mysql::session::sink_connection::Connection;

#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) dialect: Dialect,
    pub(crate) version: String,
    /// The sink ends a multi-row statement at about this length.
    pub(crate) max_statement_bytes: usize,
    /// The server refuses longer statements (`max_allowed_packet`).
    pub(crate) max_packet_bytes: usize,
}

/// Size limit for multi-row statements. Larger statements are no faster.
const DEFAULT_STATEMENT_BYTES: usize = 1 << 20;

impl Server {
    pub(crate) async fn detect(connection: &mut Connection) -> Result<Self, Error> {
        connection.open().await?;
        let sink_error = Error::cannot("ask the server for its version");
        let rows = connection
            .fetch(&format!(
                "SELECT {}, @@max_allowed_packet, @@global.time_zone",
                binlog_sql_client::VERSION
            ))
            .await
            .map_err(&sink_error)?;
        let row = rows.first().ok_or_else(|| sink_error(sqlx::Error::RowNotFound))?;
        let version: String = row.try_get(0).map_err(&sink_error)?;
        let max_packet: u64 = row.try_get(1).map_err(&sink_error)?;
        let zone: String = row.try_get_unchecked(2).map_err(&sink_error)?;
        let kind = DbKind::of_version(&version);
        let sink_error = Error::cannot("read the server's collations");
        let mut collations = HashSet::new();
        let queries = match kind {
            DbKind::MariaDb => Vec::from(definitions::mariadb_collations()),
            _ => vec![definitions::collations()],
        };
        for query in queries {
            match connection.read(query).await {
                Ok(names) => collations.extend(names.iter().map(|name| name.to_ascii_lowercase())),
                // 1054: MariaDB before 10.10 does not have this column.
                Err(error) if binlog_sql_client::error_class::server_code(&error) == Some(1054) => {
                }
                Err(error) => return Err(sink_error(error)),
            }
        }
        let max_packet_bytes = usize::try_from(max_packet).unwrap_or(usize::MAX);
        let max_statement_bytes = (max_packet_bytes / 2).clamp(1 << 10, DEFAULT_STATEMENT_BYTES);
        let mut dialect = Dialect::new(kind, collations);
        dialect.relaxes_long_keys = !dialect.is_tidb();
        dialect.computes_sort_keys = true;
        dialect.source_zone = parse_time_zone(connection.ddl_time_zone().unwrap_or(&zone));
        dialect.needs_hidden_keys = kind == DbKind::MySql && needs_hidden_keys(connection).await?;
        Ok(Server { dialect, version, max_statement_bytes, max_packet_bytes })
    }
}

/// Whether the server refuses tables without a primary key, or adds a hidden one to them.
async fn needs_hidden_keys(connection: &mut Connection) -> Result<bool, Error> {
    let sink_error = Error::cannot("read the server's settings");
    let settings = "SHOW VARIABLES WHERE Variable_name IN ('sql_require_primary_key', \
                    'sql_generate_invisible_primary_key')";
    let mut requires_keys = false;
    let mut supports_hidden_keys = false;
    for row in connection.fetch(settings).await.map_err(&sink_error)? {
        let text = |index: usize| row.try_get_unchecked::<String, _>(index).map_err(&sink_error);
        requires_keys |= text(1)?.eq_ignore_ascii_case("on");
        supports_hidden_keys |= text(0)?.contains("invisible");
    }
    if requires_keys && !supports_hidden_keys {
        tracing::warn!(
            "the server refuses tables without a primary key (sql_require_primary_key), and is too \
             old for invisible keys: replication will stop at the first such table. Turn the \
             setting off"
        );
    }
    Ok(requires_keys && supports_hidden_keys)
}

/// Parses a value of the variable `time_zone`: an offset, a name or SYSTEM. `None`: UTC.
fn parse_time_zone(setting: &str) -> Option<Zone> {
    let offset = || {
        let (hours, minutes) = setting.split_once(':')?;
        let seconds = 3600 * hours.parse::<i32>().ok()?.abs() + 60 * minutes.parse::<i32>().ok()?;
        Some(if setting.starts_with('-') { -seconds } else { seconds })
    };
    match offset() {
        Some(seconds) => Zone::of_location("", seconds),
        None => Zone::of_location(setting, 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_zones_are_parsed() {
        let name = |setting: &str| parse_time_zone(setting).map(|zone| zone.name().to_owned());
        for (setting, zone) in [
            ("+8:00", "+08:00"),
            ("-03:30", "-03:30"),
            ("Asia/Shanghai", "Asia/Shanghai"),
            ("SYSTEM", "SYSTEM"),
        ] {
            assert_eq!(name(setting).as_deref(), Some(zone));
        }
        assert_eq!((name("+00:00"), name("UTC")), (None, None));
    }
}
