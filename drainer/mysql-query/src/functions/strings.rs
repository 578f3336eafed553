//! Functions that measure and build strings.

use std::borrow::Cow;

use super::call::{Call, Function, MANY, ResultType, length_in};
use super::session;
use crate::budget::check_length;
use crate::error::SqlResult;
use crate::result::{Type, Value, collation};
use crate::scalar::text::TextRules;
use crate::scalar::types::UNBOUNDED;
use crate::term::{Term, values_of};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("length octet_length", 1..=1, |call| measure(call, 10, <[u8]>::len)),
    Function::new("bit_length", 1..=1, |call| measure(call, 10, |bytes| 8 * bytes.len())),
    Function::new("ascii", 1..=1, |call| {
        measure(call, 3, |bytes| bytes.first().map_or(0, |byte| (*byte).into()))
    }),
    Function::new("char_length character_length", 1..=1, |call| {
        let rules = TextRules::for_type(call.args[0].ty);
        call.strict(Type::integer(10), move |values| {
            Ok(Value::Int(rules.characters(&values[0]).chars().count() as i64))
        })
    }),
    Function::new("charset", 1..=1, |call| session::name(call.args[0].ty.charset().name(), 64)),
    Function::new("collation", 1..=1, |call| session::name(call.args[0].ty.collation_name(), 64)),
    Function::new("concat", 1..=MANY, concat),
    Function::new("concat_ws", 2..=MANY, concat_with_separator),
    Function::new("upper ucase", 1..=1, |call| change_case(call, char::to_uppercase)),
    Function::new("lower lcase", 1..=1, |call| change_case(call, char::to_lowercase)),
    Function::new("reverse", 1..=1, |call| {
        shorten(call, UNBOUNDED, |args| args.text(0).chars().rev().collect())
    }),
    Function::new("left", 2..=2, |call| {
        shorten(call, bound(call, 1), |args| args.text(0).chars().take(args.count(1)).collect())
    })
    .with_numbers(&[1]),
    Function::new("right", 2..=2, |call| {
        shorten(call, bound(call, 1), |args| {
            let text = args.text(0);
            text.chars().skip(text.chars().count().saturating_sub(args.count(1))).collect()
        })
    })
    .with_numbers(&[1]),
    Function::new("substring substr mid", 2..=3, substring).with_numbers(&[1, 2]),
    Function::new("substring_index", 3..=3, substring_index).with_numbers(&[2]),
    Function::new("trim ltrim rtrim", 1..=2, trim),
    Function::new("replace", 3..=3, replace),
    Function::new("repeat", 2..=2, |call| {
        let length = call.args[0].ty.length.saturating_mul(bound(call, 1));
        edit(call, length, |args| repeated(&args.text(0), args.count(1)).map(Some))
    })
    .with_numbers(&[1]),
    Function::new("space", 1..=1, |call| {
        edit(call, bound(call, 0), |args| repeated(" ", args.count(0)).map(Some))
    })
    .with_numbers(&[0]),
    Function::new("lpad rpad", 3..=3, pad).with_numbers(&[1]),
    Function::new("char", 1..=MANY, from_codes),
    Function::new("quote", 1..=1, quote),
    Function::new("hex", 1..=1, hex),
    Function::new("unhex", 1..=1, unhex),
];

/// The values of a call, read by the rules of its result.
struct Args<'a> {
    values: &'a [Value],
    rules: TextRules,
}

impl Args<'_> {
    fn text(&self, index: usize) -> Cow<'_, str> {
        self.rules.characters(&self.values[index])
    }

    /// An argument that the call lacks sets no limit.
    fn count(&self, index: usize) -> usize {
        self.values.get(index).map_or(usize::MAX, Value::to_count)
    }
}

/// A function that makes a string of up to `length` characters from the values, also from NULL.
fn build(
    call: Call<'_>,
    common: ResultType,
    length: u32,
    function: impl Fn(&Args<'_>) -> SqlResult<Option<String>> + Send + Sync + 'static,
) -> SqlResult<Term> {
    let ty = Type::string(length, common.ty.collation);
    let rules = TextRules::for_type(ty);
    let term = Term::lazy(ty, call.args, move |args, eval| {
        let mut lease = eval.budget().lease();
        let values = values_of(args, eval, &mut lease)?.into_iter().zip(args);
        let values = values.map(|(value, arg)| rules.operand(value, arg.ty));
        let values = &values.collect::<SqlResult<Vec<_>>>()?;
        let Some(text) = function(&Args { values, rules })? else { return Ok(Value::Null) };
        check_length(text.len())?;
        Ok(rules.value(text))
    });
    Ok(term.coercible(common.coercibility).nullable())
}

/// The collation of a result that is made of the first argument.
fn type_of_first(call: Call<'_>) -> SqlResult<ResultType> {
    let common = call.on(&call.args[..1]).common_collation()?;
    Ok(if call.args[0].ty == Type::NULL { ResultType { ty: Type::NULL, ..common } } else { common })
}

/// A function that changes its first argument, and is NULL if any argument is.
fn edit(
    call: Call<'_>,
    length: u32,
    function: impl Fn(&Args<'_>) -> SqlResult<Option<String>> + Send + Sync + 'static,
) -> SqlResult<Term> {
    build(call, type_of_first(call)?, length, move |args| {
        if args.values.contains(&Value::Null) { Ok(None) } else { function(args) }
    })
}

/// An [`edit`] whose result is no longer than its first argument, nor than `length`.
fn shorten(
    call: Call<'_>,
    length: u32,
    function: impl Fn(&Args<'_>) -> String + Send + Sync + 'static,
) -> SqlResult<Term> {
    edit(call, length.min(call.args[0].ty.length), move |args| Ok(Some(function(args))))
}

/// The greatest count that an argument can give.
fn bound(call: Call<'_>, index: usize) -> u32 {
    call.constant(index).and_then(|count| count.to_count().try_into().ok()).unwrap_or(UNBOUNDED)
}

fn measure(call: Call<'_>, digits: u32, function: fn(&[u8]) -> usize) -> SqlResult<Term> {
    let from = call.args[0].ty;
    call.strict(Type::integer(digits), move |values| {
        Ok(Value::Int(function(&values[0].encoded(from)?) as i64))
    })
}

fn repeated(text: &str, count: usize) -> SqlResult<String> {
    check_length(text.len().saturating_mul(count))?;
    Ok(text.repeat(count))
}

fn total_length(args: &[Term], result: Type) -> u32 {
    args.iter().map(|arg| length_in(arg.ty, result)).fold(0, u32::saturating_add)
}

fn join(values: &[Value], separator: &str, rules: TextRules) -> SqlResult<String> {
    let mut text = String::new();
    for (index, value) in values.iter().filter(|value| !value.is_null()).enumerate() {
        text.extend([if index > 0 { separator } else { "" }, &rules.characters(value)]);
        check_length(text.len())?;
    }
    Ok(text)
}

pub(super) fn concat(call: Call<'_>) -> SqlResult<Term> {
    let common = call.common_collation()?;
    build(call, common, total_length(call.args, common.ty), |Args { values, rules }| {
        (!values.contains(&Value::Null)).then(|| join(values, "", *rules)).transpose()
    })
}

fn concat_with_separator(call: Call<'_>) -> SqlResult<Term> {
    let common = call.common_collation()?;
    let separators = call.args[0].ty.length.saturating_mul(call.args.len() as u32 - 2);
    let length = total_length(&call.args[1..], common.ty).saturating_add(separators);
    build(call, common, length, |args| {
        let joined = || join(&args.values[1..], &args.text(0), args.rules);
        (!args.values[0].is_null()).then(joined).transpose()
    })
}

fn change_case<I>(call: Call<'_>, change: fn(char) -> I) -> SqlResult<Term>
where
    I: ExactSizeIterator<Item = char> + 'static,
{
    let has_case = call.common_collation()?.ty.is_text();
    // MySQL never makes two characters of one, as Unicode does of `ß`.
    let changed = move |character| match change(character) {
        mut changed if has_case && changed.len() == 1 => changed.next().unwrap_or(character),
        _ => character,
    };
    shorten(call, UNBOUNDED, move |args| args.text(0).chars().map(changed).collect())
}

/// How many of `length` characters lie from `position` on. A negative one counts from the end.
fn characters_from(position: &Value, length: usize) -> usize {
    let position = position.to_integer();
    let rest = if position < 0 { -position } else { length as i128 + 1 - position };
    usize::try_from(rest).ok().filter(|rest| *rest <= length).unwrap_or(0)
}

fn substring(call: Call<'_>) -> SqlResult<Term> {
    let whole = call.args[0].ty.length;
    let rest = call.constant(1).map_or(whole, |from| characters_from(from, whole as usize) as u32);
    shorten(call, rest.min(bound(call, 2)), |args| {
        let text = args.text(0);
        let length = text.chars().count();
        let skipped = length - characters_from(&args.values[1], length);
        text.chars().skip(skipped).take(args.count(2)).collect()
    })
}

fn substring_index(call: Call<'_>) -> SqlResult<Term> {
    shorten(call, UNBOUNDED, |args| {
        let (text, delimiter) = (&*args.text(0), &*args.text(1));
        let count = args.values[2].to_integer();
        let skipped = (count.unsigned_abs() as usize).saturating_sub(1);
        let part = match count {
            _ if count == 0 || delimiter.is_empty() => Some(""),
            1.. => text.match_indices(delimiter).nth(skipped).map(|(at, _)| &text[..at]),
            _ => text.rmatch_indices(delimiter).nth(skipped).map(|(at, it)| &text[at + it.len()..]),
        };
        part.unwrap_or(text).to_owned()
    })
}

fn trim(call: Call<'_>) -> SqlResult<Term> {
    let (trims_start, trims_end) = (call.name != "rtrim", call.name != "ltrim");
    shorten(call, UNBOUNDED, move |args| {
        let unwanted = if args.values.len() > 1 { args.text(1) } else { " ".into() };
        let text = &*args.text(0);
        let text = if trims_start { text.trim_start_matches(&*unwanted) } else { text };
        if trims_end { text.trim_end_matches(&*unwanted) } else { text }.to_owned()
    })
}

fn replace(call: Call<'_>) -> SqlResult<Term> {
    let growth = call.args[2].ty.length.saturating_sub(1).max(1);
    edit(call, call.args[0].ty.length.saturating_mul(growth), |args| {
        let [text, old, new] = [0, 1, 2].map(|index| args.text(index));
        if old.is_empty() {
            return Ok(Some(text.into_owned()));
        }
        check_length(text.matches(&*old).count().saturating_mul(new.len()))?;
        Ok(Some(text.replace(&*old, &new)))
    })
}

fn pad(call: Call<'_>) -> SqlResult<Term> {
    let pads_start = call.name == "lpad";
    edit(call, bound(call, 1), move |args| {
        let length = args.count(1);
        check_length(length)?;
        let text = String::from_iter(args.text(0).chars().take(length));
        let missing = length - text.chars().count();
        let padding = String::from_iter(args.text(2).chars().cycle().take(missing));
        Ok(match pads_start {
            _ if args.values[1].to_integer() < 0 => None,
            _ if missing > 0 && padding.is_empty() => Some(padding),
            true => Some(padding + &text),
            false => Some(text + &padding),
        })
    })
}

fn quote(call: Call<'_>) -> SqlResult<Term> {
    let length = call.args[0].ty.length.saturating_add(1).saturating_mul(2).max(4);
    build(call, type_of_first(call)?, length, |args| {
        let escaped = args.text(0).replace('\\', r"\\").replace('\'', r"\'");
        let escaped = escaped.replace('\0', r"\0").replace('\x1a', r"\Z");
        Ok(Some(if args.values[0].is_null() { "NULL".to_owned() } else { format!("'{escaped}'") }))
    })
}

fn from_codes(call: Call<'_>) -> SqlResult<Term> {
    let ty = Type::string(4 * call.args.len() as u32, collation::BINARY);
    let term = Term::lazy(ty, call.args, |args, eval| {
        let mut bytes = Vec::new();
        for arg in args {
            let code = arg.number(eval)?;
            if !code.is_null() {
                let code = code.to_integer() as u32;
                bytes.extend(&code.to_be_bytes()[(code | 1).leading_zeros() as usize / 8..]);
            }
        }
        Ok(bytes.into())
    });
    Ok(term.nullable())
}

fn hex(call: Call<'_>) -> SqlResult<Term> {
    let from = call.args[0].ty;
    if from.class().is_number() {
        let ty = Type::string(16, call.collation);
        return call.partial(ty, |values| Some(format!("{:X}", values[0].to_integer() as u64)));
    }
    let ty = Type::string(from.max_bytes().saturating_mul(2), call.collation);
    let term = call.strict(ty, move |values| {
        let bytes = values[0].encoded(from)?;
        check_length(2 * bytes.len())?;
        Ok(String::from_iter(bytes.iter().map(|byte| format!("{byte:02X}"))).into())
    });
    term.map(Term::nullable)
}

fn unhex(call: Call<'_>) -> SqlResult<Term> {
    let ty = Type::string(call.args[0].ty.max_bytes().div_ceil(2), collation::BINARY);
    let append = |byte: u8, digit: &u8| Some(byte << 4 | char::from(*digit).to_digit(16)? as u8);
    call.partial(ty, move |values| -> Option<Vec<u8>> {
        values[0].bytes()?.rchunks(2).rev().map(|pair| pair.iter().try_fold(0, append)).collect()
    })
}
