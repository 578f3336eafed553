//! Parses a command line with clap. Go-style flags are first rewritten to clap's syntax.
//!
//! Go accepts `-name value` and `-name=value`, with one dash or two, and stops at the first word
//! that is not a flag: <https://pkg.go.dev/flag#hdr-Command_line_flag_syntax>.

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgAction, Command};

use crate::flags::{Flag, parse_go_bool};

/// The values on a command line.
#[derive(Debug, Default)]
pub(crate) struct Arguments {
    /// Flag values by name. If a flag is given several times, the last value wins. The values of a
    /// `repeatable` flag are joined with commas instead.
    pub(crate) values: BTreeMap<&'static str, String>,
    /// The first word that is not a flag.
    pub(crate) first_non_flag: Option<String>,
    /// `-help` was given. The words after it are not read.
    pub(crate) wants_help: bool,
}

impl Flag {
    /// Converts the flag to a clap argument.
    pub fn to_arg(&self) -> Arg {
        let arg = Arg::new(self.name).long(self.name).action(ArgAction::Append);
        let arg = match self.implied_value {
            "" => arg,
            value => arg.num_args(0..=1).require_equals(true).default_missing_value(value),
        };
        let check =
            |text: &str| parse_go_bool(text).map(|_| text.to_owned()).ok_or("not true or false");
        if self.is_switch() { arg.value_parser(check) } else { arg }
    }
}

impl Arguments {
    /// Parses the words after the name of the program. An error is a message for the user.
    pub(crate) fn parse(
        program: &str,
        flags: &[&Flag],
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<Self, String> {
        let mut arguments = Arguments::default();
        let words = arguments.rewrite_for_clap(flags, args)?;
        let command = Command::new("").no_binary_name(true).disable_help_flag(true);
        let matches =
            command.args(flags.iter().map(|flag| flag.to_arg())).try_get_matches_from(words);
        let mut matches = matches.map_err(|error| explain(program, &error))?;
        for flag in flags {
            let mut values: Vec<String> =
                matches.remove_many(flag.name).into_iter().flatten().collect();
            let value = if flag.repeatable && values.len() > 1 {
                Some(values.join(","))
            } else {
                values.pop()
            };
            if let Some(value) = value {
                arguments.values.insert(flag.name, value);
            }
        }
        Ok(arguments)
    }

    /// Writes each flag as one word: `--name` or `--name=value`.
    fn rewrite_for_clap(
        &mut self,
        flags: &[&Flag],
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<Vec<String>, String> {
        let utf8 = |arg: OsString| arg.into_string().map_err(|arg| format!("{arg:?} is not UTF-8"));
        let mut words = Vec::new();
        let mut args = args.into_iter().peekable();
        while let Some(word) = args.next().map(utf8).transpose()? {
            let Some(text) =
                word.strip_prefix("--").or(word.strip_prefix('-')).filter(|text| !text.is_empty())
            else {
                self.first_non_flag = if word == "--" {
                    args.next().map(|word| word.to_string_lossy().into_owned())
                } else {
                    Some(word)
                };
                break;
            };
            self.wants_help = matches!(text.split('=').next(), Some("h" | "help"));
            if self.wants_help {
                break;
            }
            let is_value = |next: &OsString| {
                let is_flag = next.as_encoded_bytes().starts_with(b"-");
                let takes_next_word =
                    |flag: &&Flag| flag.implied_value.is_empty() || !(flag.is_switch() || is_flag);
                flags.iter().find(|flag| flag.name == text).is_some_and(takes_next_word)
            };
            let value = args.next_if(is_value).map(utf8).transpose()?;
            words.push(
                value.map_or_else(|| format!("--{text}"), |value| format!("--{text}={value}")),
            );
        }
        Ok(words)
    }

    /// Whether a switch is on, such as `-config-check`.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.values.get(name).and_then(|value| parse_go_bool(value)).unwrap_or(false)
    }
}

/// Turns an error of clap into our own message, which spells flags with one dash.
fn explain(program: &str, error: &clap::Error) -> String {
    let text = |kind| error.get(kind).map(ToString::to_string);
    // Clap adds the name of the value, as in `--gc <gc>` and `--V[=<V>]`.
    let flag = |kind| {
        text(kind).and_then(|arg| Some(arg.get(1..)?.split([' ', '[', '=']).next()?.to_owned()))
    };
    let name = flag(ContextKind::InvalidArg).unwrap_or_default();
    match (error.kind(), flag(ContextKind::SuggestedArg)) {
        (ErrorKind::InvalidValue, _) => format!("{name} needs a value"),
        (ErrorKind::ValueValidation, _) => {
            format!(
                "invalid value {:?} for {name}: not true or false",
                text(ContextKind::InvalidValue).unwrap_or_default()
            )
        }
        (_, Some(nearest)) => format!("there is no flag {name}. Did you mean {nearest}?"),
        (_, None) => format!("there is no flag {name}. '{program} -help' lists all flags."),
    }
}
