//! Rejects option values that are well-typed but harmful. These checks apply to every program.

use toml::{Table, Value};

use crate::{Flag, without_password};

/// Returns the reason to refuse this setting's value, or `None` if the value is fine.
pub(crate) fn refuse_value(flag: &Flag, table: &Table) -> Option<String> {
    let key = if flag.key.is_empty() { flag.name } else { flag.key };
    let texts = texts_of(table, key);
    refuse_url(flag, key, &texts).or_else(|| refuse_credentials(flag, key, &texts))
}

/// Refuses a certificate or a key without a CA (`ssl-ca`). TLS would be off, although the user
/// expects it.
pub(crate) fn refuse_unused_certificate(flag: &Flag, table: &Table) -> Option<String> {
    let section = flag.key.strip_suffix("ssl-cert").or_else(|| flag.key.strip_suffix("ssl-key"))?;
    let is_set = |key: &str| texts_of(table, key).iter().any(|text| !text.is_empty());
    let authority = format!("{section}ssl-ca");
    (is_set(flag.key) && !is_set(&authority)).then(|| {
        format!("{} needs {authority}: without it, TLS is off. Set both, or neither", flag.key)
    })
}

/// Returns the string at a dotted key, or all strings if the value is an array.
fn texts_of<'a>(table: &'a Table, key: &str) -> Vec<&'a str> {
    let mut parts = key.split('.');
    let first = parts.next().and_then(|part| table.get(part));
    let Some(value) = first.and_then(|first| parts.try_fold(first, |value, part| value.get(part)))
    else {
        return Vec::new();
    };
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    values.iter().filter_map(Value::as_str).collect()
}

/// Refuses a URL for a local directory or file. As a path, `s3://…` would create a directory named
/// `s3:`.
fn refuse_url(flag: &Flag, key: &str, texts: &[&str]) -> Option<String> {
    let kind = match flag.value_name {
        "DIR" | "DIR,…" => "directory",
        "FILE" => "file",
        _ => return None,
    };
    let (scheme, _) = texts.iter().find_map(|text| text.split_once("://"))?;
    Some(format!("{key} must be a local {kind}, but it is a URL ({scheme}://…)"))
}

/// Refuses `USER:PASSWORD@` in an address. No client would use it, and logs and errors show
/// addresses.
fn refuse_credentials(flag: &Flag, key: &str, texts: &[&str]) -> Option<String> {
    let is_address = flag.value_name.contains("HOST") || flag.value_name == "URL,…";
    // `-from` has its own errors for URLs, and a directory may have an `@` in its name.
    let has_credentials = |text: &&str| match flag.value_name {
        "WHERE" => !text.contains("://") && without_password(text) != *text,
        _ => is_address && text.contains('@'),
    };
    texts.iter().any(has_credentials).then(|| {
        format!(
            "{key} must not contain a user or a password, because the log shows it. Give only the \
             address"
        )
    })
}
