//! A function call during type resolution, and the rules for deriving a common type for its
//! arguments.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

use jiff::tz::TimeZone;

use crate::charset::Charset;
use crate::context::{Context, time_zone};
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value, collation, tp};
use crate::scalar::comparison::Comparison;
use crate::scalar::text::TextRules;
use crate::scalar::types::Class;
use crate::term::{Coercibility, Term};

/// No limit for the number of arguments.
pub(super) const MANY: usize = usize::MAX;

type Bind = fn(Call<'_>) -> SqlResult<Term>;

pub(super) struct Function {
    /// Separated by spaces.
    names: &'static str,
    arguments: RangeInclusive<usize>,
    bind: Bind,
    needs_types: bool,
    numbers: &'static [usize],
}

impl Function {
    pub(super) const fn new(
        names: &'static str,
        arguments: RangeInclusive<usize>,
        bind: Bind,
    ) -> Self {
        Function { names, arguments, bind, needs_types: true, numbers: &[] }
    }

    /// For a function whose type does not depend on the types of its arguments.
    pub(super) const fn with_any_types(self) -> Self {
        Function { needs_types: false, ..self }
    }

    /// Names the arguments in which `0x10` is 16, and not a string.
    pub(super) const fn with_numbers(self, numbers: &'static [usize]) -> Self {
        Function { numbers, ..self }
    }

    pub(super) fn bind(&self, call: Call<'_>) -> SqlResult<Term> {
        let args =
            Vec::from_iter(call.args.iter().enumerate().map(
                |(index, arg)| {
                    match arg.as_constant() {
                        Some(bytes) if arg.ty.is_hex_literal() && self.numbers.contains(&index) => {
                            Term::constant(bytes.clone().into_number(arg.ty), arg.ty.numeric())
                                .never_null()
                        }
                        _ => arg.clone(),
                    }
                },
            ));
        let call = call.on(&args);
        (self.bind)(if self.needs_types { call.with_known_types()? } else { call })
    }

    pub(super) fn is_named(&self, name: &str) -> bool {
        self.names.split(' ').any(|own| own == name)
    }

    pub(super) fn takes(&self, arguments: usize) -> bool {
        self.arguments.contains(&arguments)
    }
}

/// A function or an operator with its arguments.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) name: &'a str,
    pub(crate) args: &'a [Term],
    pub(crate) context: &'a Context<'a>,
    /// The id of `collation_connection`.
    pub(crate) collation: u16,
}

/// The type of a result, and how firmly it keeps its collation.
#[derive(Clone, Copy)]
pub(crate) struct ResultType {
    pub(crate) ty: Type,
    pub(crate) coercibility: Coercibility,
}

impl<'a> Call<'a> {
    pub(super) fn on(self, args: &'a [Term]) -> Self {
        Call { args, ..self }
    }

    /// Fails if the type of the result cannot follow from the types of the arguments.
    pub(crate) fn with_known_types(self) -> SqlResult<Self> {
        if self.args.iter().any(|arg| arg.ty.class() == Class::Other) {
            return Err(self.unsupported());
        }
        Ok(self)
    }

    pub(super) fn unsupported(self) -> SqlError {
        SqlError::unsupported(format!("{} with such arguments", self.name.to_uppercase()))
    }

    pub(super) fn zone(self) -> SqlResult<TimeZone> {
        time_zone(&self.context.setting("time_zone")?)
    }

    /// The digits that a division adds after the point.
    pub(super) fn division_digits(self) -> SqlResult<u8> {
        Ok(self.context.setting("div_precision_increment")?.parse().unwrap_or(4).min(30))
    }

    pub(super) fn constant(self, index: usize) -> Option<&'a Value> {
        self.args.get(index)?.as_constant()
    }

    /// See [`Term::strict`].
    pub(super) fn strict(
        self,
        ty: Type,
        function: impl Fn(&[Value]) -> SqlResult<Value> + Send + Sync + 'static,
    ) -> SqlResult<Term> {
        Ok(Term::strict(ty, self.args, function))
    }

    /// A function that can be NULL although its arguments are not.
    pub(super) fn partial<T: Into<Value>>(
        self,
        ty: Type,
        function: impl Fn(&[Value]) -> Option<T> + Send + Sync + 'static,
    ) -> SqlResult<Term> {
        Ok(Term::strict(ty, self.args, move |values| Ok(function(values).into())).nullable())
    }

    fn types(self) -> Vec<Type> {
        self.args.iter().map(|arg| arg.ty).collect()
    }

    fn illegal_mix(self) -> SqlError {
        let names = Vec::from_iter(self.args.iter().take(3).map(|arg| arg.ty.collation_name()));
        let names = names.join(", ");
        let message = format!("Illegal mix of collations ({names}) for operation '{}'", self.name);
        SqlError::new(1267, message)
    }

    /// Chooses among the collations of the arguments. Of the type, only the collation counts.
    /// <https://dev.mysql.com/doc/refman/8.0/en/charset-collation-coercibility.html>
    pub(super) fn common_collation(self) -> SqlResult<ResultType> {
        let strings = self.args.iter().filter(|arg| arg.ty.class() == Class::String);
        let mut strings =
            strings.map(|arg| ResultType { ty: arg.ty, coercibility: arg.coercibility });
        let first = strings.next().unwrap_or(ResultType {
            ty: Type::varchar(0, self.collation),
            coercibility: Coercibility::Literal,
        });
        let common = strings.try_fold(first, prevailing).ok_or_else(|| self.illegal_mix())?;
        self.check_encoding(common.ty)?;
        Ok(common)
    }

    /// Fails if a text must become a binary string of the type `ty`, and would get the wrong bytes.
    pub(super) fn check_encoding(self, ty: Type) -> SqlResult<()> {
        if ty.class() == Class::String
            && !ty.is_text()
            && self.args.iter().any(|arg| arg.is_recoded)
        {
            let SqlError { code, message } = self.illegal_mix();
            return Err(SqlError::new(
                code,
                message + ": write the text as _binary'...' or x'...'",
            ));
        }
        Ok(())
    }

    pub(super) fn text_rules(self) -> SqlResult<TextRules> {
        match self.common_collation()? {
            ResultType { coercibility: Coercibility::Mixed, .. } => Err(self.illegal_mix()),
            ResultType { ty, .. } => Ok(TextRules::for_type(ty)),
        }
    }

    /// As what the arguments are compared.
    pub(super) fn comparison(self) -> SqlResult<Comparison> {
        Comparison::between(&self.types())
            .map_or_else(|| self.text_rules().map(Comparison::Text), Ok)
    }

    /// The type of a result that is one of the arguments.
    pub(crate) fn common_type(self) -> SqlResult<ResultType> {
        let types = self.with_known_types()?.types();
        if let Some(ty) = Type::common(&types) {
            return Ok(ResultType { ty, coercibility: Coercibility::Literal });
        }
        let common = self.common_collation()?;
        let length = types.iter().map(|ty| length_in(*ty, common.ty)).max().unwrap_or(0);
        let has = |code| types.iter().any(|ty| ty.code == code);
        let is_fixed = types.iter().all(|ty| matches!(ty.code, tp::STRING | tp::NULL));
        let blob = [tp::LONG_BLOB, tp::MEDIUM_BLOB, tp::BLOB].into_iter().find(|code| has(*code));
        let code = blob.unwrap_or(if is_fixed { tp::STRING } else { tp::VAR_STRING });
        Ok(ResultType { ty: Type { code, ..Type::string(length, common.ty.collation) }, ..common })
    }
}

/// The greatest length of a value of the type `ty` in a string like `result`.
pub(super) fn length_in(ty: Type, result: Type) -> u32 {
    if result.is_text() { ty.length } else { ty.max_bytes() }
}

fn prevailing(a: ResultType, b: ResultType) -> Option<ResultType> {
    let repertoire = |ty: Type| match ty.charset().name() {
        "binary" => 4,
        "utf8mb4" => 3,
        "utf8mb3" => 2,
        _ => i32::from(ty.charset() != Charset::ASCII),
    };
    let firmness = b.coercibility.cmp(&a.coercibility);
    match firmness.then_with(|| repertoire(a.ty).cmp(&repertoire(b.ty))) {
        Ordering::Greater => Some(a),
        Ordering::Less => Some(b),
        _ if a.ty.collation == b.ty.collation => Some(a),
        _ if a.ty.charset() != b.ty.charset() || a.coercibility == Coercibility::Explicit => None,
        // The views of `information_schema` give this one to their columns with COLLATE.
        _ if a.ty.collation == collation::UTF8MB3_TOLOWER_CI => Some(a),
        _ if b.ty.collation == collation::UTF8MB3_TOLOWER_CI => Some(b),
        _ if a.ty.has_bin_collation() => Some(a),
        _ if b.ty.has_bin_collation() => Some(b),
        _ => {
            let bin = a.ty.bin_collation()?;
            Some(ResultType { ty: Type::varchar(0, bin), coercibility: Coercibility::Mixed })
        }
    }
}
