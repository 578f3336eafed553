//! The state of the pass that turns a tree into a plan.

use std::collections::HashMap;
use std::sync::Arc;

use super::scope::{Field, Scope};
use crate::budget::{Budget, MemorySize};
use crate::charset::Collation;
use crate::context::Context;
use crate::error::{SqlError, SqlResult};
use crate::functions::call::Call;
use crate::plan::{Block, Plan, Table, TableId};
use crate::result::{Column, Type, tp};
use crate::term::{BlockId, Cursor, Term};
use crate::tree::{ROW_ID, TableName};

pub(crate) struct Binder<'a> {
    pub(crate) plan: Plan,
    pub(crate) budget: Arc<Budget>,
    /// The first reason why the plan cannot run. TiDB may still run the query.
    pub(crate) lack: Option<SqlError>,
    pub(super) context: &'a Context<'a>,
    /// The id of `collation_connection`.
    pub(super) collation: u16,
    pub(super) scope: Scope,
    /// The outermost comes first.
    pub(super) enclosing: Vec<Scope>,
    pub(super) ctes: HashMap<usize, Source>,
    /// Each table is looked up once, since that may build its rows.
    pub(super) tables: HashMap<TableName, Source>,
}

/// A table of the plan, before it has an alias.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) table: TableId,
    pub(super) columns: Vec<Column>,
    pub(super) database: String,
    pub(super) is_view: bool,
}

/// A query that is part of the plan.
pub(crate) struct Bound {
    pub(crate) block: BlockId,
    pub(super) outputs: Vec<Field>,
}

impl Bound {
    pub(crate) fn columns(&self) -> Vec<Column> {
        self.outputs.iter().map(|output| output.column.clone()).collect()
    }
}

impl<'a> Binder<'a> {
    pub(crate) fn new(context: &'a Context<'a>) -> SqlResult<Self> {
        let collation = Collation::named(&context.setting("collation_connection")?);
        Ok(Binder {
            plan: Plan::default(),
            budget: Budget::new(context)?,
            lack: None,
            context,
            collation: collation.unwrap_or(Collation::DEFAULT).id,
            scope: Scope::default(),
            enclosing: Vec::new(),
            ctes: HashMap::new(),
            tables: HashMap::new(),
        })
    }

    pub(super) fn call<'b>(&self, name: &'b str, args: &'b [Term]) -> Call<'b>
    where
        'a: 'b,
    {
        Call { name, args, context: self.context, collation: self.collation }
    }

    pub(super) fn kept<T: MemorySize>(&self, part: T) -> SqlResult<T> {
        self.budget.keep(part.footprint())?;
        Ok(part)
    }

    pub(super) fn note_lack(&mut self, what: &str) {
        self.lack.get_or_insert_with(|| SqlError::unsupported(what));
    }

    pub(super) fn add_table(&mut self, table: Table) -> TableId {
        self.plan.tables.push(table);
        self.plan.tables.len() - 1
    }

    pub(super) fn add_cursor(&mut self, table: Option<TableId>) -> Cursor {
        self.plan.cursors.push(table);
        self.plan.cursors.len() - 1
    }

    /// Adds the block that `build` makes in a scope of its own.
    pub(super) fn add_block(
        &mut self,
        build: impl FnOnce(&mut Self) -> SqlResult<Block>,
    ) -> SqlResult<Bound> {
        let inner = Scope { totals: self.add_cursor(None), ..Scope::default() };
        self.enclosing.push(std::mem::replace(&mut self.scope, inner));
        let block = build(self);
        let Scope { outputs, aggregates, totals, outer, .. } =
            std::mem::replace(&mut self.scope, self.enclosing.pop().unwrap_or_default());
        let terms = outputs.iter().map(|output| output.term.clone()).collect();
        self.plan.blocks.push(Block { outputs: terms, aggregates, totals, outer, ..block? });
        Ok(Bound { block: self.plan.blocks.len() - 1, outputs })
    }

    /// Only TiDB knows which tables have this column, so it is left to refuse the others.
    fn row_id(&mut self, table: Option<&TableName>) -> Option<Field> {
        let scopes = std::iter::once(&self.scope).chain(&self.enclosing);
        let is_stored = |field: &&Field| !field.database.is_empty() && !field.is_of_view;
        let mut fields = scopes.flat_map(|scope| &scope.fields).filter(is_stored);
        fields.find(|field| field.is_in(table))?;
        self.note_lack(ROW_ID);
        let mut term = Term::unknown(SqlError::unsupported(ROW_ID));
        term.ty = Type::new(tp::LONGLONG, 20);
        Some(Field::new(Column::new(ROW_ID, term.ty), term))
    }

    /// Finds a column in the innermost scope that has it.
    pub(super) fn field(&mut self, table: Option<&TableName>, name: &str) -> SqlResult<Field> {
        let clause = self.scope.clause;
        let mut passed: Vec<&mut Scope> = Vec::new();
        for scope in [&mut self.scope].into_iter().chain(self.enclosing.iter_mut().rev()) {
            self.budget.work(scope.fields.len() + scope.outputs.len())?;
            if let Some(field) = scope.find(table, name)? {
                passed.iter_mut().for_each(|inner| inner.outer.extend(&*field.term.cursors));
                return Ok(field.clone());
            }
            passed.push(scope);
        }
        if name.eq_ignore_ascii_case(ROW_ID)
            && let Some(field) = self.row_id(table)
        {
            return Ok(field);
        }
        Err(clause.unknown(match table {
            Some(TableName { database: Some(database), name: table }) => {
                format!("{database}.{table}.{name}")
            }
            Some(table) => format!("{}.{name}", table.name),
            None => name.to_owned(),
        }))
    }
}
