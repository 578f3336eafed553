//! Translates the common flags (`-from`, `-start`, `-stop`, `-into`, `-format`, `-out`) into their older equivalents.
//! The rest of reparo handles only the older form.

use std::path::PathBuf;

use binlog_catalog::sql::backtick;
use binlog_range::NamedSources;
use binlog_recovery::Error;
use binlog_types::{Ts, with_date};
use toml::{Table, Value};

use crate::flag_values::{MYSQL_PORT, invalid, time_zone};
use crate::flags::{REGISTRY, TIKV};

/// Each common flag, with the older keys that it replaces.
const REPLACED_SETTINGS: [(&str, &[&str]); 6] = [
    ("from", &["from-pump", "pd-urls", "cluster-dir", "from-store", "data-dir"]),
    ("start", &["start-datetime", "start-tso"]),
    ("stop", &["stop-datetime", "stop-tso"]),
    ("into", &["format", "out", "dest-type", "dest-path"]),
    ("format", &["dest-type"]),
    ("out", &["dest-path"]),
];

/// Rewrites `settings` to use only the older keys. `now` supplies the date for times given without one.
///
/// # Errors
/// [`Error::Config`] if a common flag and its older equivalent are both set, or if a value is invalid.
pub(crate) fn translate(settings: &Value, now: Ts) -> Result<Value, Error> {
    let mut settings = settings.as_table().cloned().unwrap_or_default();
    for (flag, replaced) in REPLACED_SETTINGS {
        if is_given(&settings, flag)
            && let Some(other) = replaced.iter().find(|key| is_given(&settings, key))
        {
            return invalid(format!(
                "-{flag} and -{other} set the same: give one of them. {other} may also be in the configuration file or the environment"
            ));
        }
    }
    translate_sources(&mut settings)?;
    for flag in ["db", "table"] {
        let names = settings.get_mut(flag).and_then(Value::as_array_mut).into_iter().flatten();
        for name in names
            .filter(|name| name.as_str().is_some_and(|name| name.contains('`') && !name.starts_with('~')))
        {
            *name = without_backticks(name.as_str().unwrap_or_default()).into();
        }
    }
    for (flag, key) in [("start", "start-datetime"), ("stop", "stop-datetime"), ("out", "dest-path")] {
        if let Some(value) = settings.remove(flag).filter(|value| !is_empty(value)) {
            settings.insert(key.to_owned(), value);
        }
    }
    let zone = time_zone(settings.get("time-zone").and_then(Value::as_str).unwrap_or_default())?;
    for key in ["start-datetime", "stop-datetime", "before"] {
        if let Some(Value::String(text)) = settings.get_mut(key) {
            *text = with_date(text, &zone, now);
        }
    }
    if let Some(format) = take_text(&mut settings, "format") {
        let dest_type = match format.as_str() {
            "text" => "print",
            "csv-excel" => "csv",
            "sql" | "json" | "csv" | "parquet" => &format,
            _ => {
                return invalid(format!(
                    "-format {format} is not known: use text, sql, json, csv, csv-excel or parquet"
                ));
            }
        };
        settings.insert("dest-type".to_owned(), dest_type.into());
    }
    if let Some(database) = take_text(&mut settings, "into") {
        translate_database(&mut settings, &database)?;
    }
    if !is_given(&settings, "dest-type") {
        settings.insert("dest-type".to_owned(), "print".into());
    }
    Ok(Value::Table(settings))
}

/// Rewrites `` `DB`.`TABLE` ``. A name in backticks has no wildcards, so one with special characters becomes a regular
/// expression.
fn without_backticks(text: &str) -> String {
    let literal = |(at, name): (usize, String)| {
        let is_quoted = text.contains(&backtick(&name));
        if is_quoted && (name.contains(['*', '?']) || name.starts_with('~') || at == 0 && name.contains('.'))
        {
            format!("~^{}$", name.chars().map(|c| format!("\\x{{{:x}}}", u32::from(c))).collect::<String>())
        } else {
            name
        }
    };
    binlog_cli::split_name(text, '.').into_iter().enumerate().map(literal).collect::<Vec<_>>().join(".")
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::String(text) => text.trim().is_empty(),
        Value::Array(values) => values.is_empty(),
        Value::Integer(number) => *number == 0,
        _ => false,
    }
}

fn is_given(settings: &Table, key: &str) -> bool {
    settings.get(key).is_some_and(|value| !is_empty(value))
}

fn take_text(settings: &mut Table, key: &str) -> Option<String> {
    let value = settings.remove(key)?;
    value.as_str().map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Translates `-from`.
fn translate_sources(settings: &mut Table) -> Result<(), Error> {
    let Some(Value::Array(sources)) = settings.remove("from").filter(|value| !is_empty(value)) else {
        return Ok(());
    };
    let security = settings.get("security").and_then(Value::as_table);
    let scheme = if security.is_some_and(|tls| is_given(tls, "ssl-ca")) { "https" } else { "http" };
    let sources: Vec<String> = sources.iter().filter_map(Value::as_str).map(str::to_owned).collect();
    let mut sources = NamedSources::parse(&sources)?;
    if let Some(address) = sources.pumps.first() {
        return invalid(format!(
            "-from {address}: write pd://{address} if this is PD. For a single pump, write -from-pump={address}"
        ));
    }
    let has_registry = !(sources.pd.is_empty() && sources.clusters.is_empty());
    let has_pumps = has_registry || !sources.stores.is_empty();
    if sources.binlog_files.len() > 1 || !sources.binlog_files.is_empty() && has_pumps {
        return invalid("-from: binlog files of a drainer cannot be combined with other sources");
    }
    if has_registry {
        settings.insert("from-pump".to_owned(), if sources.reads_tikv { TIKV } else { REGISTRY }.into());
    }
    let text = |path: PathBuf| Value::from(path.display().to_string());
    for (key, dir) in [("cluster-dir", sources.clusters.pop()), ("data-dir", sources.binlog_files.pop())] {
        if let Some(dir) = dir {
            settings.insert(key.to_owned(), text(dir));
        }
    }
    let pd_urls = sources.pd.iter().map(|address| Value::from(format!("{scheme}://{address}")));
    settings.insert("pd-urls".to_owned(), Value::Array(pd_urls.collect()));
    let stores = sources.stores.into_iter().map(text);
    settings.insert("from-store".to_owned(), Value::Array(stores.collect()));
    Ok(())
}

/// Translates `-into`. `mysql://USER@HOST:PORT` overrides the user, host and port in `[dest-db]`. The password and
/// certificates in `[dest-db]` still apply.
fn translate_database(settings: &mut Table, database: &str) -> Result<(), Error> {
    // With its slashes, `sqlite://a.db` would name a file in the root directory.
    let file = database.strip_prefix("sqlite://").or_else(|| database.strip_prefix("sqlite:"));
    if let Some(file) = file.filter(|file| !file.is_empty()) {
        settings.insert("dest-type".to_owned(), "sqlite".into());
        settings.insert("dest-path".to_owned(), file.into());
        return Ok(());
    }
    let Some(server) = database.strip_prefix("mysql://") else {
        return invalid("-into is not known: write mysql://USER@HOST:PORT or sqlite:FILE");
    };
    let (user, server) = server_of_url("into", database, server)?;
    settings.insert("dest-type".to_owned(), "mysql".into());
    let dest_db = settings.entry("dest-db").or_insert_with(|| Value::Table(Table::new()));
    let Some(dest_db) = dest_db.as_table_mut() else { return invalid("dest-db must be a table") };
    dest_db.insert("host".to_owned(), server.host.into());
    dest_db.insert("port".to_owned(), i64::from(server.port).into());
    if !user.is_empty() {
        dest_db.insert("user".to_owned(), user.into());
    }
    Ok(())
}

/// Parses the user and the address from `server`, the part of `url` after `mysql://`. `flag` and `url` are only used in
/// error messages.
pub(crate) fn server_of_url<'a>(
    flag: &str,
    url: &str,
    server: &'a str,
) -> Result<(&'a str, binlog_cli::HostPort), Error> {
    let (user, address) = match server.rsplit_once('@') {
        Some((user, address)) => (user, address),
        None => ("", server),
    };
    if user.contains(':') {
        // Do not repeat the password in the error.
        return invalid(format!(
            "-{flag} must not contain a password, because other users of this machine can see it. Set the environment variable Reparo_DEST_DB_PASSWORD, \
             or name a file in the configuration file ([dest-db] password-file)"
        ));
    }
    let url = binlog_cli::without_password(url);
    let address = address.strip_suffix('/').unwrap_or(address);
    if address.contains('/') {
        return invalid(format!(
            "-{flag} {url}: name only the server. -rename restores a database under another name"
        ));
    }
    let with_port = if address.ends_with(']') || !address.contains(':') {
        format!("{address}:{MYSQL_PORT}")
    } else {
        address.to_owned()
    };
    match binlog_cli::HostPort::parse(&with_port).filter(|server| !server.host.is_empty()) {
        Some(server) => Ok((user, server)),
        None => invalid(format!("-{flag} {url}: write mysql://USER@HOST:PORT")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(settings: &str) -> Result<Table, String> {
        let settings: Table = settings.parse().unwrap();
        let translated = translate(&Value::Table(settings), Ts::compose(1_546_355_220_000, 0))
            .map_err(|error| error.to_string())?;
        Ok(translated.as_table().unwrap().clone())
    }

    #[test]
    fn a_name_in_backticks_means_itself() {
        assert_eq!(
            translated("table = ['`shop`.`order items`']").unwrap()["table"][0].as_str(),
            Some("shop.order items")
        );
        let pattern = binlog_catalog::NamePattern::new(&without_backticks("`a*`")).unwrap();
        assert!(pattern.matches("a*") && !pattern.matches("ab"));
    }

    #[test]
    fn a_source_may_be_pd_and_directories() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().join("pump");
        std::fs::create_dir_all(store.join("binlog")).unwrap();
        std::fs::write(store.join("binlog/CURRENT"), "").unwrap();
        let store = store.display();
        let settings = translated(&format!("from = ['pd://a:1', 'b:2', '{store}']")).unwrap();
        assert_eq!(settings["from-pump"].as_str(), Some(REGISTRY));
        assert_eq!(settings["pd-urls"].to_string(), r#"["http://a:1", "http://b:2"]"#);
        assert_eq!(settings["from-store"].to_string(), format!(r#"["{store}"]"#));
        let empty = translated("from = []\nfrom-store = ['d']").unwrap();
        assert_eq!(empty["from-store"].as_array().unwrap().len(), 1);
        let tls = translated("from = ['pd://a:1']\nsecurity = { ssl-ca = 'ca.pem' }").unwrap();
        assert_eq!(tls["pd-urls"].to_string(), r#"["https://a:1"]"#);
        for (source, reason) in [("/missing", "no such directory"), ("b:2", "write pd://b:2 if this is PD")] {
            let error = translated(&format!("from = ['{source}']")).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn a_destination_is_one_word() {
        let settings =
            translated("into = 'mysql://me@db:4000'\ndest-db = { host = 'other', password-file = 'f' }")
                .unwrap();
        assert_eq!(settings["dest-type"].as_str(), Some("mysql"));
        let dest_db = settings["dest-db"].as_table().unwrap();
        assert_eq!((dest_db["host"].as_str(), dest_db["port"].as_integer()), (Some("db"), Some(4000)));
        assert_eq!((dest_db["user"].as_str(), dest_db["password-file"].as_str()), (Some("me"), Some("f")));
        let ipv6 = translated("into = 'mysql://[::1]'").unwrap();
        assert_eq!(
            (ipv6["dest-db"]["host"].as_str(), ipv6["dest-db"]["port"].as_integer()),
            (Some("::1"), Some(3306))
        );
        let sqlite = translated("into = 'sqlite:a.db'").unwrap();
        assert_eq!(
            (sqlite["dest-type"].as_str(), sqlite["dest-path"].as_str()),
            (Some("sqlite"), Some("a.db"))
        );
        for path in ["a.db", "/tmp/a.db"] {
            assert_eq!(
                translated(&format!("into = 'sqlite://{path}'")).unwrap()["dest-path"].as_str(),
                Some(path)
            );
        }
        let password = translated("into = 'mysql://me:secret@db'").unwrap_err();
        assert!(password.contains("Reparo_DEST_DB_PASSWORD") && !password.contains("secret"), "{password}");
        assert!(translated("into = 'mysql://db/shop'").unwrap_err().contains("-rename"));
        assert!(translated("into = 'shop'").unwrap_err().contains("sqlite:FILE"));
    }

    #[test]
    fn an_older_flag_for_the_same_is_refused() {
        for settings in [
            "from = ['pd://a:1']\npd-urls = ['http://a:1']",
            "start = '1'\nstart-tso = 5",
            "stop = '1'\nstop-datetime = '2'",
            "into = 'sqlite:a'\nformat = 'json'",
            "format = 'json'\ndest-type = 'sql'",
            "out = 'a'\ndest-path = 'b'",
        ] {
            let error = translated(settings).unwrap_err();
            assert!(error.contains("give one of them"), "{error}");
        }
        let settings = translated("before = '12:30'\ntime-zone = 'UTC'").unwrap();
        assert_eq!(settings["before"].as_str(), Some("2019-01-01 12:30"));
        let settings = translated("start = '1'\nstart-tso = 0\nformat = 'text'\nout = 'a'").unwrap();
        assert_eq!(
            (settings["start-datetime"].as_str(), settings["dest-type"].as_str()),
            (Some("1"), Some("print"))
        );
        assert_eq!(settings["dest-path"].as_str(), Some("a"));
    }
}
