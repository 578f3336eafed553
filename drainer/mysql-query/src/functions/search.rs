//! Collation-aware string search functions.

use std::sync::OnceLock;

use regex::{Regex, RegexBuilder};

use super::call::{Call, Function, MANY};
use crate::budget::Budget;
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value};
use crate::scalar::text::{Pattern, TextRules};
use crate::term::{Term, values_of};

/// For a compiled regular expression, and for its cache.
const MAX_REGEX_BYTES: usize = 256 << 10;
const MAX_PATTERN_BYTES: usize = 4 << 10;
/// A match cannot be interrupted, and its time grows with the text.
const MAX_MATCHED_BYTES: usize = 64 << 10;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("locate", 2..=3, locate).with_numbers(&[2]),
    Function::new("instr", 2..=2, |call| {
        locate(call.on(&[call.args[1].clone(), call.args[0].clone()]))
    }),
    Function::new("regexp_like", 2..=3, regexp),
    Function::new("strcmp", 2..=2, |call| {
        let rules = call.text_rules()?;
        call.strict(Type::integer(2), move |values| {
            Ok(Value::Int(rules.key(&values[0])?.cmp(&rules.key(&values[1])?) as i64))
        })
    }),
    Function::new("field", 2..=MANY, field),
    Function::new("find_in_set", 2..=2, |call| {
        let rules = call.text_rules()?;
        let comma = rules.identities(&",".into())?;
        call.strict(Type::integer(3), move |values| {
            let (wanted, list) = (rules.identities(&values[0])?, rules.identities(&values[1])?);
            let index = list.split(|it| comma.contains(it)).position(|member| member == wanted);
            Ok(index.filter(|_| !list.is_empty()).map_or(0, |index| index as i64 + 1).into())
        })
    }),
];

/// Like [`Term::strict`], for a function that must watch the time.
fn search(
    call: Call<'_>,
    ty: Type,
    function: impl Fn(&[Value], &Budget) -> SqlResult<Value> + Send + Sync + 'static,
) -> SqlResult<Term> {
    Ok(Term::lazy(ty, call.args, move |args, eval| {
        let mut lease = eval.budget().lease();
        let values = values_of(args, eval, &mut lease)?;
        if values.contains(&Value::Null) {
            Ok(Value::Null)
        } else {
            function(&values, eval.budget())
        }
    }))
}

pub(crate) fn like(call: Call<'_>, escape: Option<char>) -> SqlResult<Term> {
    let rules = call.text_rules()?;
    search(call, Type::BOOLEAN, move |values, budget| {
        Ok(Pattern::new(&values[1], escape, rules)?.matches(&values[0], budget)?.into())
    })
}

fn locate(call: Call<'_>) -> SqlResult<Term> {
    call.check_encoding(call.args[1].ty)?;
    let rules = call.on(&call.args[1..2]).text_rules()?;
    search(call, Type::integer(11), move |values, budget| {
        let (wanted, text) = (rules.identities(&values[0])?, rules.identities(&values[1])?);
        let first = values.get(2).map_or(1, Value::to_count).checked_sub(1);
        for index in first.unwrap_or(usize::MAX)..=text.len() {
            budget.work(wanted.len())?;
            if text[index..].starts_with(&wanted) {
                return Ok(Value::Int(index as i64 + 1));
            }
        }
        Ok(Value::Int(0))
    })
}

fn field(call: Call<'_>) -> SqlResult<Term> {
    let by = call.comparison()?;
    let term = Term::lazy(Type::integer(3), call.args, move |args, eval| {
        let wanted = args[0].key(by, eval)?;
        for (position, arg) in args.iter().enumerate().skip(1) {
            if wanted.is_some() && arg.key(by, eval)? == wanted {
                return Ok(Value::Int(position as i64));
            }
        }
        Ok(Value::Int(0))
    });
    Ok(term.never_null())
}

pub(crate) fn regexp(call: Call<'_>) -> SqlResult<Term> {
    let [_, pattern] = call.args else { return Err(call.unsupported()) };
    let rules = call.text_rules()?;
    let is_constant = pattern.cursors.is_empty();
    let kept = OnceLock::<Regex>::new();
    search(call, Type::BOOLEAN, move |values, budget| {
        budget.check_time()?;
        let text = rules.characters(&values[0]);
        if text.len() > MAX_MATCHED_BYTES {
            return Err(SqlError::new(3699, "the text is too long for a regular expression"));
        }
        if let Some(regex) = kept.get() {
            return Ok(regex.is_match(&text).into());
        }
        let regex = compile(&rules.characters(&values[1]), rules)?;
        let is_match = regex.is_match(&text);
        if is_constant {
            budget.keep(4 * MAX_REGEX_BYTES)?;
            kept.get_or_init(|| regex);
        }
        Ok(is_match.into())
    })
}

fn compile(pattern: &str, rules: TextRules) -> SqlResult<Regex> {
    if pattern.is_empty() || pattern.len() > MAX_PATTERN_BYTES {
        return Err(SqlError::new(3685, "Illegal argument to a regular expression."));
    }
    RegexBuilder::new(pattern)
        .case_insensitive(rules.ignores_case())
        .size_limit(MAX_REGEX_BYTES)
        .dfa_size_limit(MAX_REGEX_BYTES)
        .nest_limit(32)
        .build()
        .map_err(|_| SqlError::unsupported(format!("the regular expression '{pattern:.100}'")))
}
