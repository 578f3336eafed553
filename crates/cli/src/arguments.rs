//! Reads a command line as Go's `flag` package does: `-name value`, `-name=value`, and the same with two dashes.

use std::collections::BTreeMap;
use std::ffi::OsString;

use crate::program::{COMMON_GROUP, go_bool};
use crate::{EarlyExit, Flag, Program, help};

/// The minimum similarity, from 0 to 1, for suggesting a flag in place of an unknown one.
const MIN_SIMILARITY: f64 = 0.8;

/// The values on a command line.
#[derive(Debug, Default)]
pub(crate) struct Arguments {
    /// Flag values by name. If a flag is given several times, the last value wins. The values of a `repeatable` flag
    /// are joined with commas instead.
    pub(crate) values: BTreeMap<&'static str, String>,
    /// The first word that is not a flag. Parsing ends there, as in Go.
    pub(crate) first_non_flag: Option<String>,
}

impl Arguments {
    pub(crate) fn parse(
        program: &Program,
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<Self, EarlyExit> {
        let usage_error = |reason: String| EarlyExit::Usage(format!("{}: {reason}", program.name));
        let utf8 =
            |arg: OsString| arg.into_string().map_err(|arg| usage_error(format!("{arg:?} is not UTF-8")));
        let mut arguments = Arguments::default();
        let mut args = args.into_iter().peekable();
        while let Some(arg) = args.next() {
            let text = utf8(arg)?;
            if text == "--" {
                arguments.first_non_flag = args.next().map(|word| word.to_string_lossy().into_owned());
                break;
            }
            let Some(without_dashes) =
                text.strip_prefix("--").or_else(|| text.strip_prefix('-')).filter(|text| !text.is_empty())
            else {
                arguments.first_non_flag = Some(text);
                break;
            };
            let (name, value) = match without_dashes.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (without_dashes, None),
            };
            if matches!(name, "h" | "help") {
                return Err(EarlyExit::Help(help::render(program)));
            }
            let flag = find_flag(program, name).ok_or_else(|| usage_error(unknown_flag(program, name)))?;
            let is_value = |next: &OsString| !flag.is_switch() && !next.to_string_lossy().starts_with('-');
            let value = match value {
                Some(value) => value,
                None if flag.implied_value.is_empty() => {
                    utf8(args.next().ok_or_else(|| usage_error(format!("-{name} needs a value")))?)?
                }
                None => args.next_if(is_value).map_or(Ok(flag.implied_value.to_owned()), utf8)?,
            };
            if flag.is_switch() && go_bool(&value).is_none() {
                return Err(usage_error(format!("invalid value {value:?} for -{name}: not true or false")));
            }
            match arguments.values.get_mut(flag.name) {
                Some(values) if flag.repeatable => *values = format!("{values},{value}"),
                _ => drop(arguments.values.insert(flag.name, value)),
            }
        }
        Ok(arguments)
    }

    /// Whether a switch is on, such as `-config-check`.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.values.get(name).and_then(|value| go_bool(value)).unwrap_or(false)
    }
}

fn named_flags(program: &Program) -> impl Iterator<Item = &'static Flag> {
    program.flags().chain(COMMON_GROUP.flags).filter(|flag| !flag.name.is_empty())
}

fn find_flag(program: &Program, name: &str) -> Option<&'static Flag> {
    named_flags(program).find(|flag| flag.name == name)
}

fn unknown_flag(program: &Program, name: &str) -> String {
    let similarity = |flag: &Flag| strsim::jaro_winkler(flag.name, name);
    let nearest = named_flags(program).max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
    let tip = match nearest.filter(|flag| similarity(flag) >= MIN_SIMILARITY) {
        Some(flag) => format!("Did you mean -{}?", flag.name),
        None => format!("'{} -help' lists all flags.", program.name),
    };
    format!("there is no flag -{name}. {tip}")
}
