//! An expression whose names are resolved and whose type is known.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::budget::{Budget, Lease, MemorySize};
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value, flag};
use crate::scalar::comparison::{Comparison, Key};
use crate::scalar::types::Class;

/// The number of something that has a current row while a statement runs: one use of a table, or
/// the aggregates of one SELECT.
pub(crate) type Cursor = usize;
/// The number of a SELECT in its statement.
pub(crate) type BlockId = usize;
pub(crate) type Rows = Vec<Vec<Value>>;

/// What a term reads while it is evaluated.
pub(crate) trait EvalContext {
    /// Returns a value of the cursor's current row.
    fn read(&self, cursor: Cursor, column: usize) -> Value;
    /// Runs a subquery for the current rows, and returns at most `wanted` rows of its result.
    fn select(&self, block: BlockId, wanted: usize, lease: &mut Lease<'_>) -> SqlResult<Rows>;
    fn budget(&self) -> &Budget;
}

/// How firmly a string keeps its collation when it meets another. The firmest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coercibility {
    Explicit,
    /// Made of strings with collations that do not go together.
    Mixed,
    Column,
    System,
    Literal,
}

type Evaluate = dyn Fn(&dyn EvalContext) -> SqlResult<Value> + Send + Sync;

/// An expression that is ready to be evaluated. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct Term {
    pub(crate) ty: Type,
    pub(crate) coercibility: Coercibility,
    /// The cursors on which the value depends.
    pub(crate) cursors: Arc<BTreeSet<Cursor>>,
    pub(crate) shape: Shape,
    /// Whether it has a constant text whose bytes are others in TiDB, which gets it as UTF-8.
    pub(crate) is_recoded: bool,
    evaluate: Arc<Evaluate>,
}

/// The forms of a term that matter to types and to joins.
#[derive(Clone)]
pub(crate) enum Shape {
    Constant(Arc<Value>),
    Column(Cursor, usize),
    And(Arc<[Term]>),
    Equal(Arc<[Term; 2]>, Comparison),
    Other,
}

impl Term {
    pub(crate) fn new(
        ty: Type,
        cursors: BTreeSet<Cursor>,
        evaluate: impl Fn(&dyn EvalContext) -> SqlResult<Value> + Send + Sync + 'static,
    ) -> Self {
        Term {
            ty,
            coercibility: Coercibility::Literal,
            cursors: Arc::new(cursors),
            shape: Shape::Other,
            is_recoded: false,
            evaluate: Arc::new(evaluate),
        }
    }

    pub(crate) fn constant(value: impl Into<Value>, ty: Type) -> Self {
        let value = Arc::new(value.into());
        let shape = Shape::Constant(Arc::clone(&value));
        let is_recoded =
            matches!(&*value, Value::Text(text) if !text.is_ascii()) && ty.is_recoded();
        Term {
            shape,
            is_recoded,
            ..Term::new(ty, BTreeSet::new(), move |_| Ok(Value::clone(&value)))
        }
    }

    pub(crate) fn column(cursor: Cursor, column: usize, ty: Type) -> Self {
        let term = Term::new(ty, [cursor].into(), move |eval| Ok(eval.read(cursor, column)));
        Term { shape: Shape::Column(cursor, column), ..term.coercible(Coercibility::Column) }
    }

    /// A term that fails, and has no type.
    pub(crate) fn unknown(error: SqlError) -> Self {
        Term::new(Type::UNKNOWN, BTreeSet::new(), move |_| Err(error.clone()))
    }

    /// A function that evaluates its arguments itself. It can be NULL if one of them can.
    pub(crate) fn lazy(
        ty: Type,
        args: &[Term],
        function: impl Fn(&[Term], &dyn EvalContext) -> SqlResult<Value> + Send + Sync + 'static,
    ) -> Self {
        let ty = ty.with_if(flag::NOT_NULL, args.iter().all(Term::is_never_null));
        let args = args.to_vec();
        let is_recoded = args.iter().any(|arg| arg.is_recoded) && ty.is_recoded();
        Term { is_recoded, ..Term::new(ty, cursors_of(&args), move |eval| function(&args, eval)) }
    }

    /// A function that is NULL if one of its arguments is.
    pub(crate) fn strict(
        ty: Type,
        args: &[Term],
        function: impl Fn(&[Value]) -> SqlResult<Value> + Send + Sync + 'static,
    ) -> Self {
        Term::lazy(ty, args, move |args, eval| {
            let mut lease = eval.budget().lease();
            let values = values_of(args, eval, &mut lease)?;
            if values.iter().any(Value::is_null) { Ok(Value::Null) } else { function(&values) }
        })
    }

    pub(crate) fn coercible(self, coercibility: Coercibility) -> Self {
        Term { coercibility, ..self }
    }

    pub(crate) fn shaped(self, shape: Shape) -> Self {
        Term { shape, ..self }
    }

    pub(crate) fn never_null_if(self, is_never_null: bool) -> Self {
        Term { ty: self.ty.with_if(flag::NOT_NULL, is_never_null), ..self }
    }

    pub(crate) fn nullable(self) -> Self {
        self.never_null_if(false)
    }

    pub(crate) fn never_null(self) -> Self {
        self.never_null_if(true)
    }

    pub(crate) fn is_never_null(&self) -> bool {
        self.ty.has(flag::NOT_NULL)
    }

    pub(crate) fn as_constant(&self) -> Option<&Value> {
        if let Shape::Constant(value) = &self.shape { Some(value) } else { None }
    }

    pub(crate) fn is_same_column(&self, other: &Term) -> bool {
        matches!((&self.shape, &other.shape), (Shape::Column(a, i), Shape::Column(b, j))
            if a == b && i == j)
    }

    /// Like [`Term::value`], but a quotient has more digits than its type shows.
    pub(crate) fn unrounded(&self, eval: &dyn EvalContext) -> SqlResult<Value> {
        let value = eval.budget().nested(1, || (self.evaluate)(eval))?;
        eval.budget().work(value.footprint())?;
        Ok(value)
    }

    pub(crate) fn value(&self, eval: &dyn EvalContext) -> SqlResult<Value> {
        let value = self.unrounded(eval)?;
        if let Value::Decimal(text) = &value
            && self.ty.class() == Class::Decimal
            && text
                .split_once('.')
                .is_some_and(|(_, digits)| digits.len() > self.ty.decimals.into())
        {
            return value.convert(self.ty);
        }
        Ok(value)
    }

    /// The value for arithmetic.
    pub(crate) fn number(&self, eval: &dyn EvalContext) -> SqlResult<Value> {
        Ok(self.unrounded(eval)?.into_number(self.ty))
    }

    pub(crate) fn truth(&self, eval: &dyn EvalContext) -> SqlResult<Option<bool>> {
        Ok(self.number(eval)?.truth())
    }

    pub(crate) fn holds(&self, eval: &dyn EvalContext) -> SqlResult<bool> {
        Ok(self.truth(eval)? == Some(true))
    }

    pub(crate) fn key(&self, comparison: Comparison, eval: &dyn EvalContext) -> SqlResult<Key> {
        comparison.key(self.unrounded(eval)?, self.ty)
    }
}

pub(crate) fn cursors_of<'a>(terms: impl IntoIterator<Item = &'a Term>) -> BTreeSet<Cursor> {
    terms.into_iter().flat_map(|term| term.cursors.iter().copied()).collect()
}

pub(crate) fn values_of(
    terms: &[Term],
    eval: &dyn EvalContext,
    lease: &mut Lease<'_>,
) -> SqlResult<Vec<Value>> {
    let mut values = Vec::with_capacity(terms.len());
    for term in terms {
        values.push(lease.hold(term.value(eval)?)?);
    }
    Ok(values)
}

impl MemorySize for Term {
    /// An estimate, without the arguments.
    fn heap_bytes(&self) -> usize {
        256 + 16 * self.cursors.len() + self.as_constant().map_or(0, Value::footprint)
    }
}
