//! Licences, banned crates and sources, as `deny.toml` allows them. The file is that of `cargo deny`.

use crate::metadata::Metadata;
use crate::sources;

fn policy() -> toml::Table {
    std::fs::read_to_string(sources::root().join("deny.toml")).unwrap().parse().unwrap()
}

fn texts(value: &toml::Value) -> Vec<&str> {
    value.as_array().unwrap().iter().filter_map(toml::Value::as_str).collect()
}

/// Whether a licence expression such as `(MIT OR Apache-2.0) AND ISC` can be met with the allowed licences. Some crates write `/`
/// for `OR`.
fn is_allowed(expression: &str, allowed: &[&str]) -> bool {
    let spaced = expression.replace('/', " OR ").replace('(', " ( ").replace(')', " ) ");
    any_of(&mut spaced.split_whitespace().peekable(), allowed)
}

type Words<'a> = std::iter::Peekable<std::str::SplitWhitespace<'a>>;

fn any_of(words: &mut Words<'_>, allowed: &[&str]) -> bool {
    let mut met = all_of(words, allowed);
    while words.next_if_eq(&"OR").is_some() {
        met |= all_of(words, allowed);
    }
    met
}

fn all_of(words: &mut Words<'_>, allowed: &[&str]) -> bool {
    let mut met = one(words, allowed);
    while words.next_if_eq(&"AND").is_some() {
        met &= one(words, allowed);
    }
    met
}

fn one(words: &mut Words<'_>, allowed: &[&str]) -> bool {
    let Some(word) = words.next() else { return false };
    if word == "(" {
        let met = any_of(words, allowed);
        words.next_if_eq(&")");
        return met;
    }
    // An exception only adds permissions.
    if words.next_if_eq(&"WITH").is_some() {
        words.next();
    }
    allowed.contains(&word)
}

#[test]
fn dependencies_keep_to_the_policy() {
    let policy = policy();
    let licences = texts(&policy["licenses"]["allow"]);
    let registries = texts(&policy["sources"]["allow-registry"]);
    let metadata = Metadata::load();
    let mut banned = Vec::new();
    for ban in policy["bans"]["deny"].as_array().unwrap() {
        let name = ban["crate"].as_str().unwrap();
        // Only its wrappers may use such a crate.
        let Some(wrappers) = ban.get("wrappers").map(texts) else {
            banned.push(name);
            continue;
        };
        for (user, _) in metadata.linked.iter().filter(|(_, linked)| linked.contains(name)) {
            assert!(wrappers.contains(&user.as_str()), "deny.toml bans {name}, which {user} uses");
        }
    }
    for package in metadata.packages {
        let name = &package.name;
        let exceptions = policy["licenses"]["exceptions"].as_array().unwrap().iter();
        let exceptions = exceptions.filter(|exception| exception["crate"].as_str() == Some(name));
        let allowed: Vec<&str> = exceptions
            .flat_map(|exception| texts(&exception["allow"]))
            .chain(licences.iter().copied())
            .collect();
        assert!(is_allowed(&package.license, &allowed), "{name} has the licence {:?}", package.license);
        assert!(!banned.contains(&name.as_str()), "deny.toml bans {name}");
        let source = package.source.as_deref().unwrap_or_default();
        let registry = source.strip_prefix("registry+").unwrap_or(source);
        assert!(package.source.is_none() || registries.contains(&registry), "{name} comes from {source}");
    }
}

#[test]
fn licence_expressions_are_understood() {
    let allowed = ["MIT", "ISC"];
    for expression in
        ["MIT", "Apache-2.0 / MIT", "(GPL-3.0 OR MIT) AND ISC", "GPL-3.0 WITH LLVM-exception OR ISC"]
    {
        assert!(is_allowed(expression, &allowed), "{expression}");
    }
    for expression in ["", "GPL-3.0", "MIT AND GPL-3.0", "(GPL-3.0 OR MIT) AND BSD-3-Clause"] {
        assert!(!is_allowed(expression, &allowed), "{expression}");
    }
}
