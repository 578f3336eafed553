//! Loads a program's configuration from the command line, the environment, a TOML file and the
//! defaults, in this order of precedence.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, Write};

use serde::de::DeserializeOwned;
use toml::{Table, Value};

use crate::arguments::Arguments;
use crate::early_exit::EarlyExit;
use crate::flags::split_list;
use crate::program::{COMMON_GROUP, Program};
use crate::refusals::{refuse_unused_certificate, refuse_value};
use crate::show::{self, without_password};
use crate::user_file::read_limited;
use crate::{Flag, FlagKind, log, version_text};

/// The part of a [`Flag::key`] that matches any name.
const WILDCARD: &str = "*";

/// A key that the configuration file may have.
struct KnownKey {
    /// The canonical spelling of the key's last part. `None` for a wildcard, which keeps the file's
    /// spelling.
    spelling: Option<&'static str>,
    /// The setting that the key belongs to. None: the key is a table that contains settings.
    flag: Option<&'static Flag>,
}

/// A program's configuration, merged from all sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedConfig<C> {
    /// The typed configuration.
    pub config: C,
    /// The configuration as JSON with secrets redacted, for the log.
    pub redacted_json: String,
}

impl Program {
    /// Like [`Program::load`], but also calls `check`. Handles `-config-check`, which exits after
    /// validation, and `-dump-config`, which prints the configuration even if it is invalid.
    pub fn load_checked<C: DeserializeOwned>(
        &self,
        args: impl IntoIterator<Item = OsString>,
        env: impl Fn(&str) -> Option<String>,
        check: impl FnOnce(&C) -> Result<(), String>,
    ) -> Result<LoadedConfig<C>, EarlyExit> {
        let (arguments, table) = self.merge_sources(args, env)?;
        if let Some(key) = show::find_unquoted_secret(&table) {
            return Err(self.config_error(format!("{key} must be a text in quotes")));
        }
        if let Some(reason) = self.flags().find_map(|flag| refuse_value(flag, &table)) {
            return Err(self.config_error(reason));
        }
        let config = C::deserialize(Value::Table(table.clone()))
            .map_err(|error| self.config_error(without_password(&error.to_string())))?;
        let only_check = arguments.is_on("config-check");
        if arguments.is_on("dump-config") && !only_check {
            let file = show::as_toml_file(self, &table).map_err(|e| self.config_error(e))?;
            return Err(EarlyExit::Print(file.trim_end().to_owned()));
        }
        check(&config).map_err(|reason| self.config_error(reason))?;
        if let Some(reason) = self.flags().find_map(|flag| refuse_unused_certificate(flag, &table))
        {
            return Err(self.config_error(reason));
        }
        if only_check {
            if let Some(Err(error)) =
                table.get("log-level").and_then(Value::as_str).map(log::parse_level)
            {
                let _ = writeln!(
                    io::stderr(),
                    "{}: warning: it will not start with an {error}",
                    self.name
                );
            }
            return Err(EarlyExit::Print(format!("{}: the settings are valid", self.name)));
        }
        let redacted_json =
            serde_json::to_string(&show::without_secrets(&table)).unwrap_or_default();
        Ok(LoadedConfig { config, redacted_json })
    }

    /// Loads the configuration into `C`. `args` does not include the program's name.
    pub fn load<C: DeserializeOwned>(
        &self,
        args: impl IntoIterator<Item = OsString>,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<C, EarlyExit> {
        self.load_checked(args, env, |_| Ok(())).map(|loaded| loaded.config)
    }

    /// Returns the value of `-config` in `args`.
    pub fn config_path(&self, args: &[OsString]) -> Option<String> {
        self.parse_arguments(args.iter().cloned()).ok()?.values.remove("config")
    }

    /// Whether `args` contains `-config-check`, in which case the program must not contact any
    /// server.
    pub fn only_checks(&self, args: &[OsString]) -> bool {
        self.parse_arguments(args.iter().cloned()).is_ok_and(|found| found.is_on("config-check"))
    }

    /// Returns the configuration that this program would have with `-config` as its only flag, or
    /// with no flags.
    pub fn preset_values(
        &self,
        config_path: Option<&str>,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<Table, EarlyExit> {
        let args = config_path.map(|path| OsString::from(format!("-config={path}")));
        self.merge_sources(args, env).map(|(_, values)| values)
    }

    fn parse_arguments(
        &self,
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<Arguments, EarlyExit> {
        let flags: Vec<&Flag> =
            self.flags().chain(COMMON_GROUP.flags).filter(|flag| !flag.name.is_empty()).collect();
        let arguments = Arguments::parse(self.name, &flags, args);
        arguments.map_err(|reason| EarlyExit::Usage(format!("{}: {reason}", self.name)))
    }

    /// Returns the arguments, and the settings from the defaults, the file, the environment and the
    /// arguments.
    fn merge_sources(
        &self,
        args: impl IntoIterator<Item = OsString>,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<(Arguments, Table), EarlyExit> {
        let arguments = self.parse_arguments(args)?;
        if arguments.wants_help {
            return Err(EarlyExit::Help(self.help()));
        }
        if arguments.is_on("V") {
            return Err(EarlyExit::Print(version_text()));
        }

        let mut table = Table::new();
        for flag in self.flags().filter(|flag| !flag.default.is_empty() && !flag.can_be_absent) {
            self.set(&mut table, flag, flag.default, "default")?;
        }
        if let Some(path) = arguments.values.get("config") {
            self.merge_file(&mut table, path)?;
        }
        if let Some(word) = &arguments.first_non_flag {
            return Err(
                self.config_error(format!("'{}' is not a valid flag", without_password(word)))
            );
        }
        for flag in self.flags().filter(|flag| !flag.name.is_empty()) {
            let argument = arguments.values.get(flag.name);
            if let Some(reason) = self.refusal_reason(flag) {
                if argument.is_some() {
                    return Err(EarlyExit::Usage(format!(
                        "{}: -{} {reason}",
                        self.name, flag.name
                    )));
                }
            } else if let Some(text) = argument {
                self.set(&mut table, flag, text, "command line")?;
            } else if !self.env_prefix.is_empty() {
                let variable =
                    format!("{}{}", self.env_prefix, flag.name.to_uppercase().replace('-', "_"));
                if let Some(text) = env(&variable).filter(|t| !t.is_empty()) {
                    self.set(&mut table, flag, &text, &variable)?;
                }
            }
        }
        Ok((arguments, table))
    }

    fn config_error(&self, reason: impl ToString) -> EarlyExit {
        EarlyExit::Fatal {
            message: format!("verifying flags failed. See '{} --help'.", self.name),
            error: reason.to_string().trim_end().to_owned(),
        }
    }

    fn merge_file(&self, table: &mut Table, path: &str) -> Result<(), EarlyExit> {
        let text =
            read_config(path).map_err(|e| self.config_error(format!("cannot read {path}: {e}")))?;
        // The full error quotes the line, which may contain a password.
        let file: Table = text.parse().map_err(|error: toml::de::Error| {
            let text_before =
                error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let line = text_before.split('\n').count();
            // A byte order mark is valid at the start of the file.
            let line_text = text.trim_start_matches('\u{feff}').split('\n').nth(line - 1);
            let reason = line_text
                .and_then(describe_pasted_character)
                .unwrap_or_else(|| error.message().to_owned());
            self.config_error(format!("{path}, line {line}: {reason}"))
        })?;
        let mut unknown_keys = BTreeSet::new();
        self.merge_table(table, file, &mut Vec::new(), &mut unknown_keys);
        if unknown_keys.is_empty() {
            return Ok(());
        }
        let unknown_keys: Vec<_> = unknown_keys.into_iter().collect();
        Err(self.config_error(format!(
            "component {}'s config file {path} contained unknown configuration options: {}",
            self.name,
            unknown_keys.join(", ")
        )))
    }

    /// Merges `file`, the TOML table at `path`, into `settings`. Adds unrecognised keys to
    /// `unknown_keys`.
    fn merge_table(
        &self,
        settings: &mut Table,
        file: Table,
        path: &mut Vec<String>,
        unknown_keys: &mut BTreeSet<String>,
    ) {
        for (key, value) in file {
            path.push(key.clone());
            match self.find_key(path) {
                None => {
                    unknown_keys.insert(path.join("."));
                }
                Some(KnownKey {
                    flag: Some(Flag { kind: FlagKind::IgnoredValue | FlagKind::IgnoredBool, .. }),
                    ..
                }) => {}
                Some(KnownKey { spelling, flag }) => {
                    let value = match (flag.map(|flag| flag.kind), value) {
                        (Some(FlagKind::List), Value::String(text)) => split_list(&text).into(),
                        (Some(FlagKind::Text), Value::Integer(number)) => {
                            Value::String(number.to_string())
                        }
                        (None, Value::Table(inner)) => {
                            let mut table = match settings.remove(spelling.unwrap_or(&key)) {
                                Some(Value::Table(table)) => table,
                                _ => Table::new(),
                            };
                            self.merge_table(&mut table, inner, path, unknown_keys);
                            Value::Table(table)
                        }
                        (None, Value::Array(items)) => {
                            let merge_item = |item| match item {
                                Value::Table(inner) => {
                                    let mut table = Table::new();
                                    self.merge_table(&mut table, inner, path, unknown_keys);
                                    Value::Table(table)
                                }
                                // If the type is wrong, deserialising the settings reports it.
                                item => item,
                            };
                            Value::Array(items.into_iter().map(merge_item).collect())
                        }
                        (_, value) => value,
                    };
                    settings.insert(spelling.map_or(key, str::to_owned), value);
                }
            }
            path.pop();
        }
    }

    /// Finds the setting for a key of the file. Ignores case, as the Go version of TiDB Binlog
    /// does.
    fn find_key(&self, path: &[String]) -> Option<KnownKey> {
        let mut parent_table = None;
        for flag in self.flags().filter(|flag| !flag.key.is_empty()) {
            let mut parts = flag.key.split('.');
            let mut last_part = None;
            let is_prefix = path.iter().all(|name| {
                last_part = parts.next();
                last_part.is_some_and(|part| part == WILDCARD || part.eq_ignore_ascii_case(name))
            });
            let spelling = last_part.filter(|part| *part != WILDCARD);
            if !is_prefix {
                continue;
            }
            match parts.next() {
                None => return Some(KnownKey { spelling, flag: Some(flag) }),
                Some(_) => parent_table = Some(KnownKey { spelling, flag: None }),
            }
        }
        parent_table
    }

    /// Parses `text` as the value of a setting, and stores it in `table`. `origin` is for errors.
    fn set(
        &self,
        table: &mut Table,
        flag: &Flag,
        text: &str,
        origin: &str,
    ) -> Result<(), EarlyExit> {
        let invalid_value = |problem: &str| {
            let message =
                format!("invalid value {text:?} for flag -{}: {problem} ({origin})", flag.name);
            if origin == "command line" {
                EarlyExit::Usage(format!("{}: {message}", self.name))
            } else {
                self.config_error(message)
            }
        };
        let Some(value) = flag.kind.parse(text).map_err(invalid_value)? else { return Ok(()) };
        let key = if flag.key.is_empty() { flag.name } else { flag.key };
        let mut parents: Vec<&str> = key.split('.').collect();
        let name = parents.pop().unwrap_or(key);
        let mut table = table;
        for parent in parents {
            let entry = table.entry(parent).or_insert_with(|| Value::Table(Table::new()));
            table = entry
                .as_table_mut()
                .ok_or_else(|| self.config_error(format!("{parent} must be a table")))?;
        }
        table.insert(name.to_owned(), value);
        Ok(())
    }
}

/// Describes the first Unicode space, invisible character or typographic quote in a line of TOML.
/// Skips strings and comments, where these are valid and may be part of a password.
fn describe_pasted_character(line: &str) -> Option<String> {
    const USE_SPACE: &str = "Replace it with an ordinary space";
    let mut open_quote = None;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        if let Some(quote) = open_quote {
            if character == quote {
                open_quote = None;
            } else if quote == '"' && character == '\\' {
                characters.next();
            }
            continue;
        }
        let (name, remedy) = match character {
            '#' => return None,
            '"' | '\'' => {
                open_quote = Some(character);
                continue;
            }
            '\u{a0}' | '\u{202f}' => ("a non-breaking space", USE_SPACE),
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
                ("an invisible character", "Delete it, or retype the line")
            }
            '\u{ab}' | '\u{bb}' | '\u{2018}'..='\u{201f}' => {
                ("a typographic quote", "Use straight quotes (\" or ')")
            }
            _ if character.is_whitespace() && !character.is_ascii() => {
                ("a Unicode space", USE_SPACE)
            }
            _ => continue,
        };
        let code = u32::from(character);
        return Some(format!("found {name} (U+{code:04X}), which is not valid here. {remedy}"));
    }
    None
}

/// Reads a configuration file, which may be a pipe.
fn read_config(path: &str) -> io::Result<String> {
    let bytes = read_limited(path.as_ref())?;
    String::from_utf8(bytes).map_err(|_| io::Error::other("it is not text in UTF-8"))
}

#[cfg(test)]
#[path = "program_tests.rs"]
mod tests;
