//! One execution of a plan.

use std::sync::{Arc, Mutex, Weak};

use super::block;
use super::join::Join;
use super::tables::{CursorContext, Matches, RowNumber, Tables, all_hold, lock};
use crate::budget::{Budget, Lease};
use crate::error::SqlResult;
use crate::plan::{Plan, Table};
use crate::result::{Relation, Type, Value};
use crate::term::{BlockId, Cursor, EvalContext, Rows};

/// A block with a join needs about as much stack as this many expressions.
const BLOCK_LEVELS: usize = 10;

struct Run {
    plan: Plan,
    tables: Tables,
    /// For each block. A subquery builds its indexes once, and uses them for each outer row.
    joins: Vec<Mutex<Option<Join>>>,
    budget: Arc<Budget>,
    itself: Weak<Run>,
}

/// Returns the rows of the block `root`.
pub(super) fn run(plan: Plan, root: BlockId, budget: &Arc<Budget>) -> SqlResult<Rows> {
    let run = Arc::new_cyclic(|itself| Run {
        tables: Tables::new(&plan),
        joins: plan.blocks.iter().map(|_| Mutex::default()).collect(),
        plan,
        budget: Arc::clone(budget),
        itself: itself.clone(),
    });
    let mut lease = budget.lease();
    for (id, table) in run.plan.tables.iter().enumerate() {
        let relation = match table {
            Table::Given(relation) => Arc::clone(relation),
            Table::Derived { blocks, types } => Arc::new(run.derive(blocks, types, &mut lease)?),
        };
        run.tables.fill(id, relation);
    }
    run.select(root, usize::MAX, &mut lease)
}

impl Run {
    fn derive(
        &self,
        blocks: &[BlockId],
        types: &[Type],
        lease: &mut Lease<'_>,
    ) -> SqlResult<Relation> {
        let mut rows = Vec::new();
        for block in blocks {
            rows.extend(self.select(*block, usize::MAX, lease)?);
        }
        for (value, ty) in rows.iter_mut().flat_map(|row| row.iter_mut().zip(types)) {
            *value = std::mem::take(value).convert(*ty)?;
        }
        Ok(Relation { columns: Vec::new(), rows })
    }

    fn matches(&self, id: BlockId, wanted: usize, lease: &mut Lease<'_>) -> SqlResult<Matches> {
        let block = &self.plan.blocks[id];
        let mut matches = Matches { cursors: block.from.cursors(), count: 0, rows: Vec::new() };
        match matches.cursors[..] {
            [] => matches.count = all_hold(&block.from.conditions, self)?.into(),
            // One pass over one table needs no index.
            [cursor] if block.outer.is_empty() => {
                for row in 0..self.tables.row_count(cursor) {
                    self.tables.go_to(cursor, row);
                    if matches.count < wanted && all_hold(&block.from.conditions, self)? {
                        lease.add(size_of::<RowNumber>())?;
                        matches.rows.push(row);
                        matches.count += 1;
                    }
                }
            }
            _ => {
                let join = lock(&self.joins[id]).take();
                let join =
                    join.map_or_else(|| Join::new(&block.from, self, self.itself.clone()), Ok)?;
                join.find(&mut matches, wanted, self, lease)?;
                *lock(&self.joins[id]) = Some(join);
            }
        }
        Ok(matches)
    }
}

impl EvalContext for Run {
    fn read(&self, cursor: Cursor, column: usize) -> Value {
        self.tables.read(cursor, column)
    }

    fn select(&self, id: BlockId, wanted: usize, lease: &mut Lease<'_>) -> SqlResult<Rows> {
        let block = &self.plan.blocks[id];
        let range = block::wanted_rows(block, wanted);
        if range.is_empty() {
            return Ok(Vec::new());
        }
        self.budget.nested(BLOCK_LEVELS, || {
            let needed = if block::keeps_matches(block) { range.end } else { usize::MAX };
            let mut scratch = self.budget.lease();
            let matches = self.matches(id, needed, &mut scratch)?;
            block::rows(block, &matches, range, self, lease)
        })
    }

    fn budget(&self) -> &Budget {
        &self.budget
    }
}

impl CursorContext for Run {
    fn tables(&self) -> &Tables {
        &self.tables
    }
}
