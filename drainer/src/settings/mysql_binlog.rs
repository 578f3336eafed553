//! Validates the settings of `-dest-db-type mysql-binlog`.

use std::time::Duration;

use binlog_cli::HostPort;
use binlog_mysql_server::PortSettings;
use binlog_sink::mysql_binlog::{Numbering, VirtualColumns};
use binlog_types::{ByteSize, CommitTs};

use crate::error::{Error, refuse};
use crate::settings::config::{Config, Syncer, TableName};
use crate::settings::destination::decrypt;
use crate::settings::source::parse_duration;

const DB_TYPE: &str = "mysql-binlog";
/// MySQL's own limits for `max_binlog_size`.
const FILE_SIZES: std::ops::RangeInclusive<u64> = 4096..=1 << 30;
const SNAPSHOT_AGES: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(30 * 86_400);

#[derive(Clone, Debug)]
pub(crate) struct BinlogSettings {
    /// `None`: the drainer only writes the files.
    pub(crate) port: Option<PortSettings>,
    pub(crate) virtual_columns: VirtualColumns,
    pub(crate) full_images: bool,
    pub(crate) file_size: ByteSize,
    pub(crate) numbering: Option<Numbering>,
    pub(crate) accepts_doubts_through: CommitTs,
    /// Whether the drainer keeps running after the binlog has halted.
    pub(crate) keeps_serving: bool,
    /// Whether the binlog halts at a DDL whose result on a replica may differ from TiDB's.
    pub(crate) is_strict_about_ddl: bool,
    /// Describes the settings that decide which transactions and DDLs the files contain.
    pub(crate) selection_text: String,
}

impl BinlogSettings {
    /// Validates the options. Returns `None` for other downstream types.
    pub(crate) fn parse(
        config: &Config,
        env: &impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, Error> {
        let to = &config.syncer.to;
        let listens = !config.mysql_addr.is_empty();
        if config.syncer.db_type != DB_TYPE {
            return if listens {
                refuse("-mysql-addr needs -dest-db-type mysql-binlog")
            } else {
                Ok(None)
            };
        }
        let password = decrypt("syncer.to.encrypted_password", &to.encrypted_password, env)?
            .unwrap_or_else(|| to.password.clone());
        let addr = HostPort::parse(&config.mysql_addr);
        let problems = [
            (listens && addr.is_none(), "bad mysql-addr: write host:port"),
            (
                listens && (to.user.is_empty() || password.is_empty()),
                "-mysql-addr needs the account of its clients: set user and password in \
                 [syncer.to]",
            ),
            (
                binlog_object_store::is_url(&to.dir),
                "MySQL's binlog needs a directory, not a bucket",
            ),
            (
                !FILE_SIZES.contains(&config.mysql_file_size.0),
                "-mysql-file-size must be from 4KiB to 1GiB",
            ),
            (
                config.copy || config.repair || !config.compare_every.is_empty(),
                "-copy, -compare-every and -repair need a database as the downstream",
            ),
        ];
        if let Some((_, text)) = problems.iter().find(|(applies, _)| *applies) {
            return refuse(*text);
        }
        let numbering = Numbering::new(config.mysql_numbering);
        if numbering.is_none() && config.mysql_numbering != 0 {
            return refuse(format!("-mysql-numbering must be from 0 to {}", Numbering::NEWEST));
        }
        let max_snapshot_age =
            parse_duration("mysql-max-snapshot-age", &config.mysql_max_snapshot_age)?;
        if !SNAPSHOT_AGES.contains(&max_snapshot_age) {
            return refuse("-mysql-max-snapshot-age must be from 1s to 720h");
        }
        let mut selection_text = selection_text(&config.syncer);
        let mut virtual_columns = VirtualColumns::Shown;
        if config.mysql_hide_virtual_columns {
            virtual_columns = VirtualColumns::Hidden;
            selection_text.push_str(", without virtual columns");
        }
        let port = addr.map(|addr| PortSettings {
            addr,
            user: to.user.clone(),
            password,
            tls: to.security.clone(),
            offers_own_certificate: config.mysql_own_certificate,
            max_snapshot_age,
            allows_stale_positions: config.mysql_stale_positions,
        });
        Ok(Some(BinlogSettings {
            port,
            virtual_columns,
            full_images: config.mysql_full_images,
            file_size: config.mysql_file_size,
            numbering,
            accepts_doubts_through: CommitTs::new(config.accept_doubts_through),
            keeps_serving: config.mysql_keep_serving,
            is_strict_about_ddl: config.mysql_strict_ddl,
            selection_text,
        }))
    }
}

/// Describes the filters and routes. The server UUID is derived from this string, so its format
/// must never change.
pub(super) fn selection_text(syncer: &Syncer) -> String {
    let sorted = |mut names: Vec<String>| {
        names.sort();
        names.join(" ")
    };
    let tables = |list: &[TableName]| {
        sorted(list.iter().map(|name| format!("{}.{}", name.db_name, name.tbl_name)).collect())
    };
    let routes = syncer.route.iter().map(|route| {
        format!(
            "{}.{}:{}.{}",
            route.source.schema, route.source.table, route.target.schema, route.target.table
        )
    });
    let rules = syncer.table_migrate_rule.iter().flat_map(|tables| {
        let rules =
            tables.binlog_filter_rule.iter().filter_map(|name| syncer.binlog_filter_rule.get(name));
        rules.map(|rule| {
            serde_json::json!([
                tables.source.schema,
                tables.source.table,
                syncer.case_sensitive,
                rule.ignore_event,
                rule.ignore_sql
            ])
            .to_string()
        })
    });
    let parts = [
        ("databases", sorted(syncer.replicate_do_db.clone())),
        ("tables", tables(&syncer.replicate_do_table)),
        ("without databases", sorted(syncer.ignore_schemas.clone())),
        ("without tables", tables(&syncer.ignore_table)),
        ("routes", sorted(routes.collect())),
        ("rules", rules.collect()),
        ("sync-ddl", syncer.sync_ddl.to_string()),
        ("unknown-ddl", syncer.unknown_ddl.clone()),
        ("recycle-bin", syncer.recycle_bin.clone()),
    ];
    parts
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!(", {name} {value}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_the_default_selection_is_frozen() {
        let frozen = ", without databases INFORMATION_SCHEMA PERFORMANCE_SCHEMA mysql, sync-ddl \
                      true, unknown-ddl store";
        assert_eq!(selection_text(&Syncer::default()), frozen);
    }
}
