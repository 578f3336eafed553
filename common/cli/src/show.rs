//! Prints a program's configuration with secrets redacted.

use toml::{Table, Value};

use crate::Program;

pub(crate) const REDACTED: &str = "******";

/// A key that contains one of these words holds a secret. The list includes properties of Kafka
/// clients, and Oracle's connect string.
const SECRET_WORDS: [&str; 8] = [
    "password",
    "secret",
    "token",
    "passphrase",
    "key.pem",
    "jaas",
    "oauthbearer.config",
    "connect-string",
];

/// Whether this key holds a secret. Keys ending in `file` hold only a path.
pub(crate) fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    !key.ends_with("file") && SECRET_WORDS.iter().any(|word| key.contains(word))
}

/// Hides the password in `scheme://user:password@host` and in `user:password@host:port`, and the
/// options of a URL if one of them is a secret.
pub fn without_password(text: &str) -> String {
    let Some((scheme, address)) = text.split_once("://") else {
        let is_name = |user: &str| user.chars().all(|c| c.is_alphanumeric() || "-_.=".contains(c));
        let has_port =
            |host: &str| host.split(':').skip(1).any(|port| port.starts_with(char::is_numeric));
        let found = user_and_host(text).filter(|(user, host)| is_name(user) && has_port(host));
        return found
            .map_or_else(|| text.to_owned(), |(user, host)| format!("{user}:{REDACTED}@{host}"));
    };
    if let Some((location, options)) = text.split_once('?')
        && options
            .split('&')
            .filter_map(|option| option.split_once('='))
            .any(|(name, _)| is_secret(name))
    {
        return format!("{}?{REDACTED}", without_password(location));
    }
    match user_and_host(address) {
        Some((user, host)) => format!("{scheme}://{user}:{REDACTED}@{host}"),
        None => text.to_owned(),
    }
}

/// Splits `user:password@host`.
fn user_and_host(address: &str) -> Option<(&str, &str)> {
    let (account, host) = address.rsplit_once('@')?;
    Some((account.split_once(':')?.0, host))
}

/// Finds a secret that is not a string, such as `password = 123`. Serde's type error would reveal
/// the value.
pub(crate) fn find_unquoted_secret(table: &Table) -> Option<&str> {
    table.iter().find_map(|(key, value)| match value {
        Value::Table(inner) => find_unquoted_secret(inner),
        Value::Array(items) => {
            items.iter().filter_map(Value::as_table).find_map(find_unquoted_secret)
        }
        Value::String(_) => None,
        _ => is_secret(key).then_some(key.as_str()),
    })
}

/// Redacts all secrets in the value at the dotted `path`. Empty secrets stay empty, to show that
/// they are not set.
fn redact(path: &str, value: &mut Value) {
    match value {
        Value::Table(table) => {
            for (key, value) in table.iter_mut() {
                let is_empty = value.as_str().is_some_and(str::is_empty);
                // TOML reads `ssl.key.pem` without quotes as nested tables, so the last key alone
                // is not enough.
                let path = format!("{path}.{key}");
                if is_secret(&path) && !is_empty {
                    *value = REDACTED.into()
                } else {
                    redact(&path, value)
                }
            }
        }
        Value::Array(values) => values.iter_mut().for_each(|value| redact(path, value)),
        Value::String(text) if is_server_without_scheme(path, text) => {
            *text = without_password(&format!("://{text}")).split_off("://".len());
        }
        Value::String(text) => *text = without_password(text),
        _ => {}
    }
}

/// Only its key tells that `user:password@host` is an address.
fn is_server_without_scheme(path: &str, text: &str) -> bool {
    matches!(path, ".live" | ".into" | ".source.url")
        && !text.contains("://")
        && !text.starts_with("sqlite:")
}

/// Returns the settings without their secrets.
pub(crate) fn without_secrets(table: &Table) -> Table {
    let mut value = Value::Table(table.clone());
    redact("", &mut value);
    match value {
        Value::Table(table) => table,
        _ => Table::new(),
    }
}

/// Formats the settings as a configuration file. Settings without a file key are written as
/// comments.
pub(crate) fn as_toml_file(program: &Program, table: &Table) -> Result<String, toml::ser::Error> {
    let mut table = without_secrets(table);
    let mut text = format!(
        "# The settings of {}, from the configuration file, the environment and the command line.\n\
         # Settings that are not shown have their defaults. Passwords are hidden.\n",
        program.name
    );
    for flag in program.flags().filter(|flag| flag.key.is_empty()) {
        if let Some(value) = table.remove(flag.name) {
            text.push_str(&format!("# -{}={value}\n", flag.name));
        }
    }
    text.push_str(&toml::to_string(&table)?);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_in_the_options_of_a_url_are_hidden() {
        assert_eq!(
            without_password("s3://b/p?access-key=a&secret-access-key=s"),
            "s3://b/p?******"
        );
        assert_eq!(without_password("s3://b/p?key-file=k"), "s3://b/p?key-file=k");
    }

    #[test]
    fn an_address_needs_no_scheme() {
        let servers = "live = 'me:p1@db'\ninto = 'db:1?password=p2'".parse().unwrap();
        let shown = without_secrets(&servers);
        assert_eq!(shown["live"].as_str(), Some("me:******@db"));
        assert_eq!(shown["into"].as_str(), Some("db:1?******"));
        assert_eq!(without_password("root:p@w@tcp(db:3306)/"), "root:******@tcp(db:3306)/");
        for open in ["db:3306", "sqlite:a@b.db", "t > '1:2' and mail = 'a@b:1'"] {
            assert_eq!(without_password(open), open);
        }
    }

    #[test]
    fn secrets_are_hidden_at_any_depth() {
        let table: Table =
            "user = 'u'\npassword = 'p'\npassword-file = 'f'\n[to]\nencrypted_password = 'q'\n\
             [[to.hosts]]\nPassWord = ''\n[[to.hosts]]\nPassWord = 'r'"
                .parse()
                .unwrap();
        let shown = without_secrets(&table).to_string();
        for secret in ["'p'", "\"p\"", "\"q\"", "\"r\""] {
            assert!(!shown.contains(secret), "{shown}");
        }
        for open in ["PassWord = \"\"", "user = \"u\"", "password-file = \"f\""] {
            assert!(shown.contains(open), "{shown}");
        }
        let urls: Table =
            "into = 'mysql://me:p1@db'\nfrom = ['pd://a:1', 'x://me:p@2@b:1']".parse().unwrap();
        let shown = without_secrets(&urls).to_string();
        assert!(
            shown.contains("mysql://me:******@db") && shown.contains("x://me:******@b:1"),
            "{shown}"
        );
    }
}
