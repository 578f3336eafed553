//! Validates the options for table copies and consistency checks.

use std::num::NonZeroU32;
use std::time::Duration;

use binlog_cli::{Login, ServerUrl, ServerUrlError, read_option_file};
use binlog_replica_sync::SourceSettings;
use binlog_sql_client::{MySqlDestination, SparePassword};
use binlog_types::{TlsConfig, parse_retention};

use crate::error::{Error, refuse};
use crate::settings::config::{Config, SourceConfig};
use crate::settings::destination::decrypt;

const TIDB_PORT: u16 = 4000;

/// Validates the settings. Returns `None` if there is no `-source`.
pub(crate) fn parse(
    config: &Config,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<Option<SourceSettings>, Error> {
    let source = &config.source;
    let syncer = &config.syncer;
    if source.url.is_empty() {
        if !source.defaults_file.is_empty() {
            return refuse("-defaults-file has the account for -source: add -source HOST:PORT");
        }
        let flags = [
            ("copy", config.copy),
            ("copy-anew", config.copy_anew),
            ("compare-every", !config.compare_every.is_empty()),
            ("repair", config.repair),
        ];
        if let Some((flag, _)) = flags.iter().find(|(_, is_set)| *is_set) {
            return refuse(format!(
                "-{flag} reads the tables of TiDB: add -source mysql://USER@HOST:PORT"
            ));
        }
        // Not an error: the manual keeps the password in the file and passes the URL as a flag, and
        // released drainers start with such a file even without the flag.
        if !source.password.is_empty()
            || !source.encrypted_password.is_empty()
            || source.security != TlsConfig::default()
        {
            tracing::warn!(
                "[source] is ignored because it has no url, so the drainer cannot copy, compare or \
                 repair tables. Set url in [source], or add -source mysql://USER@HOST:PORT"
            );
        }
        return Ok(None);
    }
    let conflicts = [
        (config.copy_anew && !config.copy, "-copy-anew restarts the initial load: add -copy"),
        (
            matches!(syncer.db_type.as_str(), "file" | "pb" | "kafka"),
            "-source needs a database as the downstream",
        ),
        (
            !config.cluster_dir.is_empty(),
            "-source needs a cluster with PD: give -pd-urls, not -cluster-dir",
        ),
        (
            syncer.loopback_control,
            "-source does not work with -loopback-control: a copy would flow back",
        ),
        (
            config.copy && config.initial_commit_ts > Some(-1),
            "-copy chooses the start itself: remove -initial-commit-ts",
        ),
    ];
    if let Some((_, text)) = conflicts.iter().find(|(is_set, _)| *is_set) {
        return refuse(*text);
    }
    let server = parse_server(source, env)?;
    let compare_every = match config.compare_every.trim() {
        "" => None,
        every => Some(parse_duration("compare-every", every)?),
    };
    Ok(Some(SourceSettings {
        server,
        copy: config.copy,
        copy_anew: config.copy_anew,
        copy_hold: parse_duration("copy-hold", &config.copy_hold)?,
        copy_rate: NonZeroU32::new(config.copy_rate),
        compare_every,
        compare_rate: NonZeroU32::new(config.compare_rate),
        repair: config.repair,
        repair_keep: parse_duration("repair-keep", &config.repair_keep)?,
        repair_max_size: config.repair_max_size,
        repairs_per_day: config.repairs_per_day,
        has_own_definitions: !syncer.sync_ddl || syncer.to.sync_mode == 2,
    }))
}

fn parse_server(
    source: &SourceConfig,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<MySqlDestination, Error> {
    let usage = "-source names an account and a server of TiDB: write mysql://USER@HOST:PORT";
    let url = match ServerUrl::parse(&source.url) {
        Ok(url) if url.database.is_empty() => url,
        Ok(_) => return refuse(format!("{usage}, and select databases with replicate-do-db")),
        Err(ServerUrlError::Password) => {
            return refuse(
                "-source must not contain a password, because others can see it. Set password in \
                 [source]",
            );
        }
        Err(ServerUrlError::Option(reason)) => return refuse(format!("-source: {reason}")),
        Err(_) => return refuse(usage),
    };
    let password = decrypt("source.encrypted_password", &source.encrypted_password, env)?
        .unwrap_or_else(|| source.password.clone());
    let settings = Login { password, tls: source.security.clone(), ..Login::default() };
    let file = read_option_file(&source.defaults_file).or_else(refuse)?;
    let Login { host, port, user, password, tls, ssl_mode } = url.login.or(settings).or(file);
    if user.is_empty() {
        return refuse(usage);
    }
    Ok(MySqlDestination {
        host,
        port: port.unwrap_or(TIDB_PORT),
        user,
        password,
        spare_password: SparePassword::from_env(env),
        tls,
        ssl_mode,
        ..MySqlDestination::default()
    })
}

/// Refuses zero, and a number without a unit, which `parse_retention` would read as days.
pub(super) fn parse_duration(flag: &str, text: &str) -> Result<Duration, Error> {
    match parse_retention(text) {
        Ok(time) if !time.is_zero() && text.trim().parse::<u64>().is_err() => Ok(time),
        _ => refuse(format!("invalid {flag} {text:?}: write a duration such as 24h")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_account_may_be_that_of_the_mysql_client() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "[client]\nuser=anna\npassword=p").unwrap();
        let args =
            ["-source=tidb?ssl-mode=REQUIRED", "-defaults-file", file.path().to_str().unwrap()];
        let config: Config = crate::PROGRAM.load(args.map(Into::into), |_| None).unwrap();
        let server = parse(&config, &|_| None).unwrap().unwrap().server;
        assert_eq!(format!("{server} {}", server.password), "anna@tidb:4000 p");
        assert_eq!(server.ssl_mode, Some(binlog_types::SslMode::Required));
    }

    #[test]
    fn wrong_use_says_what_to_do() {
        for (flags, advice) in [
            ("-copy", "add -source"),
            ("-repair", "add -source"),
            ("-source tidb:4000", "write mysql://"),
            ("-source mysql://u:secret@h", "Set password in [source]"),
            ("-source mysql://u@h -copy -initial-commit-ts 5", "remove -initial-commit-ts"),
            ("-source mysql://u@h -compare-every 24", "such as 24h"),
            ("-source mysql://u@h -repair-keep 0s", "invalid repair-keep"),
            ("-source mysql://u@h -copy-hold 1", "invalid copy-hold"),
            ("-source mysql://u@h -copy-anew", "add -copy"),
            ("-source mysql://u@h -dest-db-type file", "needs a database"),
            ("-source mysql://u@h -loopback-control", "flow back"),
        ] {
            let config: Config = crate::PROGRAM
                .load(flags.split(' ').map(Into::into).collect::<Vec<_>>(), |_| None)
                .unwrap();
            let error = parse(&config, &|_| None).unwrap_err().to_string();
            assert!(error.contains(advice), "{flags}: {error}");
            assert!(!format!("{error} {config:?}").contains("secret"));
        }
    }
}
