//! Executes joins in an in-memory SQLite database. SQLite receives only integers, with equal keys
//! mapped to equal numbers.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, OnceLock, Weak};

use rusqlite::functions::FunctionFlags;
use rusqlite::{Connection, params_from_iter};

use super::join_sql::{Check, JoinSql, KeyTable};
use super::tables::{CursorContext, Matches, NO_ROW, RowNumber, all_hold};
use crate::budget::Lease;
use crate::error::{SqlError, SqlResult};
use crate::plan::{FromWhere, SortKey};
use crate::term::Cursor;

/// Upper estimates of the memory for a connection, for a table or an index, for a number in one of
/// these, and for an entry of `numbers` without its key.
const CONNECTION_BYTES: usize = 256 << 10;
const TREE_BYTES: usize = 8 << 10;
const CELL_BYTES: usize = 12;
const NUMBER_BYTES: usize = 80;
const INSTRUCTIONS_BETWEEN_CHECKS: i32 = 10_000;

pub(super) struct Join {
    connection: Connection,
    select: String,
    parameters: Vec<SortKey>,
    numbers: HashMap<Vec<u8>, u32>,
    /// Why one of our callbacks has stopped SQLite.
    failure: Arc<OnceLock<SqlError>>,
}

impl From<rusqlite::Error> for SqlError {
    fn from(error: rusqlite::Error) -> Self {
        SqlError::new(1105, format!("the drainer cannot join these tables: {error}"))
    }
}

impl Join {
    /// `shared` is `eval` again, for the callbacks.
    pub(super) fn new(
        product: &FromWhere,
        eval: &dyn CursorContext,
        shared: Weak<dyn CursorContext>,
    ) -> SqlResult<Self> {
        eval.budget().keep(CONNECTION_BYTES)?;
        let JoinSql { select, tables, parameters, checks, .. } = JoinSql::new(product, eval);
        let connection = Connection::open_in_memory()?;
        connection.execute_batch("PRAGMA temp_store = MEMORY; BEGIN")?;
        let mut join = Join {
            connection,
            select,
            parameters,
            numbers: HashMap::new(),
            failure: Arc::default(),
        };
        for (cursor, table) in &tables {
            join.load(*cursor, table, eval)?;
        }
        // Without statistics, SQLite might join by the name of the database alone.
        join.connection.execute_batch("COMMIT; ANALYZE")?;
        join.add_callbacks(checks, shared)?;
        Ok(join)
    }

    fn load(
        &mut self,
        cursor: Cursor,
        table: &KeyTable,
        eval: &dyn CursorContext,
    ) -> SqlResult<()> {
        let columns = String::from_iter(table.keys.iter().map(|key| format!(", {} INT", key.name)));
        let mut schema =
            format!("CREATE TABLE t{cursor} (r{cursor} INTEGER PRIMARY KEY{columns});");
        // Whichever partner SQLite reads first, one index begins with the keys that are then known.
        let partners = BTreeSet::from_iter(table.keys.iter().map(|key| key.partner));
        for (index, partner) in partners.iter().enumerate() {
            let mut keys = Vec::from_iter(&table.keys);
            keys.sort_by_key(|key| (key.partner.is_some(), key.partner != *partner));
            let keys = Vec::from_iter(keys.iter().map(|key| key.name.as_str())).join(", ");
            schema += &format!("CREATE INDEX i{cursor}_{index} ON t{cursor} ({keys});");
        }
        let trees = 1 + partners.len();
        eval.budget().keep(trees * TREE_BYTES)?;
        self.connection.execute_batch(&schema)?;
        let marks = ", ?".repeat(table.keys.len());
        let mut insert =
            self.connection.prepare(&format!("INSERT INTO t{cursor} VALUES (?{marks})"))?;
        for row in 0..eval.tables().row_count(cursor) {
            eval.tables().go_to(cursor, row);
            if !all_hold(&table.filters, eval)? {
                continue;
            }
            eval.budget().keep(trees * (1 + table.keys.len()) * CELL_BYTES)?;
            let mut cells = vec![Some(row)];
            for column in &table.keys {
                let key = column.key.key(eval)?;
                if let Some(new) = key.as_ref().filter(|key| !self.numbers.contains_key(*key)) {
                    eval.budget().keep(NUMBER_BYTES + new.capacity())?;
                }
                let next = self.numbers.len() as u32;
                cells.push(key.map(|key| *self.numbers.entry(key).or_insert(next)));
            }
            insert.execute(params_from_iter(cells))?;
        }
        Ok(())
    }

    fn add_callbacks(
        &mut self,
        checks: Vec<Check>,
        shared: Weak<dyn CursorContext>,
    ) -> SqlResult<()> {
        let (eval, failure) = (shared.clone(), Arc::clone(&self.failure));
        let must_stop = move || {
            let error = eval.upgrade().and_then(|eval| eval.budget().check_time().err());
            error.map(|error| failure.set(error)).is_some()
        };
        self.connection.progress_handler(INSTRUCTIONS_BETWEEN_CHECKS, Some(must_stop))?;
        let failure = Arc::clone(&self.failure);
        self.connection.create_scalar_function(
            "holds",
            -1,
            FunctionFlags::SQLITE_UTF8,
            move |call| {
                let eval = shared.upgrade().expect("the run owns this connection");
                let check = &checks[call.get::<u32>(0)? as usize];
                for (index, cursor) in check.cursors.iter().enumerate() {
                    let row: Option<RowNumber> = call.get(1 + index)?;
                    eval.tables().go_to(*cursor, row.unwrap_or(NO_ROW));
                }
                all_hold(&check.conditions, &*eval).map_err(|error| {
                    rusqlite::Error::UserFunctionError(failure.get_or_init(|| error).clone().into())
                })
            },
        )?;
        Ok(())
    }

    /// Adds up to `wanted` matches for the current rows of the enclosing queries.
    pub(super) fn find(
        &self,
        matches: &mut Matches,
        wanted: usize,
        eval: &dyn CursorContext,
        lease: &mut Lease<'_>,
    ) -> SqlResult<()> {
        let cause =
            |error: rusqlite::Error| self.failure.get().cloned().unwrap_or_else(|| error.into());
        // A key that no table has becomes NULL, which equals nothing.
        let number = |it: &SortKey| Ok(it.key(eval)?.and_then(|key| self.numbers.get(&key)));
        let parameters = self.parameters.iter().map(number).collect::<SqlResult<Vec<_>>>()?;
        let mut statement = self.connection.prepare(&self.select).map_err(cause)?;
        let mut rows = statement.query(params_from_iter(parameters))?;
        while matches.count < wanted
            && let Some(row) = rows.next().map_err(cause)?
        {
            lease.add(2 * matches.cursors.len() * size_of::<RowNumber>())?;
            for index in 0..matches.cursors.len() {
                matches.rows.push(row.get::<_, Option<RowNumber>>(index)?.unwrap_or(NO_ROW));
            }
            matches.count += 1;
        }
        Ok(())
    }
}
