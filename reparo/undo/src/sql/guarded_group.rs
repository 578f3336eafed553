//! Batches row changes into one statement, which modifies each row only if it has its expected
//! values.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use binlog_catalog::Row;
use binlog_row_changes::guarded_change::{Guard, GuardedChange, Phase};
use binlog_sink::row_sql::{self, KeyList, Layout, key_of, quoted_column};
use binlog_sink::{Fingerprints, zoned_columns};
use binlog_sql_client::{DbKind, literal};

use super::row_values::{RowValues, fit_case};
use super::server_zone;
use super::write_zone::WriteZone;

/// The maximum rows per group, each of which needs a bit in [`GuardedGroup::state_query`]. Larger
/// groups would be no faster, because a server compares each row with every branch of a CASE.
const MAX_ROWS: usize = 62;
/// A group is closed at this memory size, to keep its statement below the server's size limit.
const MAX_BYTES: usize = 256 << 10;
/// All open groups are closed when their rows take this much memory in total.
const MAX_OPEN_BYTES: usize = 8 << 20;

/// The columns that a statement compares and writes. All changes in a group have the same shape.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Shape {
    /// The columns that must have their expected values.
    guarded: Vec<usize>,
    /// The columns that are set to their desired values.
    written: Vec<usize>,
    /// Columns with ON UPDATE CURRENT_TIMESTAMP, which are set to their desired values only if they
    /// still have the expected ones.
    optional: Vec<usize>,
    /// The number of copies of each keyless row to delete, or 0 for any other kind of change.
    deleted_copies: u64,
}

impl Shape {
    /// Returns the shape of `change`, or `None` if it changes nothing.
    fn of(layout: &Layout, change: &GuardedChange) -> Option<Self> {
        let columns = |row: &Option<Row>| {
            row.as_ref().map(|row| layout.columns_with_value(row)).unwrap_or_default()
        };
        let mut shape = Shape {
            guarded: columns(&change.expected),
            written: columns(&change.wanted),
            ..Shape::default()
        };
        match (&change.expected, &change.wanted) {
            (None, None) => return None,
            (Some(_), None) if layout.key_offsets.is_none() => shape.deleted_copies = change.copies,
            (Some(expected), Some(wanted)) => {
                shape.written.retain(|offset| expected.get(*offset) != wanted.get(*offset));
                shape.written.first()?;
                if change.guard == Guard::Columns {
                    let updates_itself =
                        |offset: &usize| layout.column(*offset).is_some_and(|c| c.updates_itself());
                    if !shape.written.iter().all(updates_itself) {
                        (shape.optional, shape.written) =
                            shape.written.into_iter().partition(updates_itself);
                    }
                    shape.guarded.retain(|offset| {
                        shape.written.contains(offset) || key_of(layout).contains(offset)
                    });
                }
            }
            _ => {}
        }
        Some(shape)
    }
}

/// The changes of a group.
#[derive(Debug, Default)]
struct Members {
    changes: Vec<GuardedChange>,
    positions: Vec<usize>,
    bytes: usize,
}

/// Collects changes into groups. Reorders only consecutive changes of the same kind in the same
/// table.
#[derive(Debug)]
pub(crate) struct GuardedGroups {
    server: Option<DbKind>,
    chosen_zone: Option<WriteZone>,
    /// The table and the kind of the open groups.
    run: Option<(Arc<Layout>, Phase)>,
    open: BTreeMap<Shape, Members>,
    next_position: usize,
    open_bytes: usize,
}

impl GuardedGroups {
    /// Creates a collector whose groups generate SQL for this kind of server, or, with `None`, for
    /// a script that runs on all of them.
    pub(crate) fn new(server: Option<DbKind>) -> Self {
        GuardedGroups {
            server,
            chosen_zone: None,
            run: None,
            open: BTreeMap::new(),
            next_position: 0,
            open_bytes: 0,
        }
    }

    /// Sets the time zone for rows whose values do not show in which zone they were written.
    #[must_use]
    pub(crate) fn with_chosen_zone(self, chosen_zone: Option<WriteZone>) -> Self {
        GuardedGroups { chosen_zone, ..self }
    }

    /// Adds a change whose rows take `bytes` of memory. Returns the groups that are complete.
    pub(crate) fn add(&mut self, change: GuardedChange, bytes: usize) -> Vec<GuardedGroup> {
        let position = self.next_position;
        self.next_position += 1;
        let kind = change.phase();
        let continues = self.run.as_ref().is_some_and(|(layout, run_kind)| {
            *run_kind == kind && Arc::ptr_eq(&layout.table.table, &change.table.table)
        });
        let mut complete =
            if continues && self.open_bytes < MAX_OPEN_BYTES { Vec::new() } else { self.finish() };
        let (layout, _) = self.run.get_or_insert_with(|| {
            let mut layout = Layout::for_server(&change.table, self.server);
            layout.writes_instants = zoned_columns(&change.table.table).next().is_some();

            (Arc::new(layout), kind)
        });
        let Some(shape) = Shape::of(layout, &change) else { return complete };
        if bytes >= MAX_BYTES || !can_share(layout, &shape, &change) {
            let members = Members { changes: vec![change], positions: vec![position], bytes };
            complete.push(GuardedGroup::new(layout, self.chosen_zone, shape, members));
            return complete;
        }
        let members = self.open.entry(shape.clone()).or_default();
        members.changes.push(change);
        members.positions.push(position);
        members.bytes += bytes;
        self.open_bytes += bytes;
        let is_full = match shape.deleted_copies {
            0 => members.changes.len() >= MAX_ROWS || members.bytes >= MAX_BYTES,
            _ => members.changes.len() >= Fingerprints::MAX_ROWS,
        };
        if is_full && let Some(members) = self.open.remove(&shape) {
            self.open_bytes -= members.bytes;
            complete.push(GuardedGroup::new(layout, self.chosen_zone, shape, members));
        }
        complete
    }

    /// Ends and returns the open groups.
    pub(crate) fn finish(&mut self) -> Vec<GuardedGroup> {
        let Some((layout, _)) = self.run.take() else { return Vec::new() };
        self.open_bytes = 0;
        let open = std::mem::take(&mut self.open).into_iter();
        open.map(|(shape, members)| GuardedGroup::new(&layout, self.chosen_zone, shape, members))
            .collect()
    }
}

/// Whether a statement for several rows can find this row, and write its values.
fn can_share(layout: &Layout, shape: &Shape, change: &GuardedChange) -> bool {
    // Fingerprints are only valid in UTC.
    if shape.deleted_copies > 0 && server_zone::needs_zone(layout, change) {
        return false;
    }
    let key = key_of(layout);
    // An update may change a key's spelling, after which a CASE would no longer match the row.
    if change.phase() == Phase::Update && key.iter().any(|offset| shape.written.contains(offset)) {
        return false;
    }
    let row = change.expected.as_ref().or(change.wanted.as_ref());
    let fit =
        |columns: &[usize], row: &Row| columns.iter().all(|offset| fit_case(layout, *offset, row));
    let is_found = row.is_some_and(|row| fit(key, row)) || KeyList::of(layout, key, row).is_some();
    is_found
        && change
            .expected
            .as_ref()
            .and(change.wanted.as_ref())
            .is_none_or(|wanted| fit(&shape.written, wanted))
}

/// The two states of a row in a [`GuardedChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowState {
    /// The state before the change, in which it can be applied.
    Expected,
    /// The desired state, after the change has been applied.
    Wanted,
}

/// What a statement does with a row whose key or unique value is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnDuplicate {
    /// The statement fails.
    Fail,
    /// The row is skipped. The server then also truncates values that do not fit, with a warning.
    Ignore,
}

impl OnDuplicate {
    fn modifier(self) -> &'static str {
        match self {
            Self::Fail => "",
            Self::Ignore => " IGNORE",
        }
    }
}

/// The statement for a subset of a group's changes that a script selects at run time.
#[derive(Debug)]
pub(crate) enum ChosenSql {
    /// The statement.
    Statement(String),
    /// An expression that yields the text of the statement. Rows in VALUES cannot be conditional,
    /// and a UNION would change their types.
    ToPrepare(String),
}

/// Changes of the same shape in one table.
#[derive(Debug)]
pub(crate) struct GuardedGroup {
    pub(super) layout: Arc<Layout>,
    chosen_zone: Option<WriteZone>,
    shape: Shape,
    /// Never empty.
    changes: Vec<GuardedChange>,
    positions: Vec<usize>,
    statement: OnceLock<String>,
    /// Indexed by [`RowState`].
    state_queries: [OnceLock<String>; 2],
}

impl GuardedGroup {
    fn new(
        layout: &Arc<Layout>,
        chosen_zone: Option<WriteZone>,
        shape: Shape,
        members: Members,
    ) -> Self {
        GuardedGroup {
            layout: Arc::clone(layout),
            chosen_zone,
            shape,
            changes: members.changes,
            positions: members.positions,
            statement: OnceLock::new(),
            state_queries: Default::default(),
        }
    }

    /// The position of each change in the sequence that was passed to [`GuardedGroups::add`].
    pub(crate) fn positions(&self) -> &[usize] {
        &self.positions
    }

    /// Whether the table has a key.
    pub(crate) fn has_key(&self) -> bool {
        self.layout.key_offsets.is_some()
    }

    /// What the statement does.
    pub(crate) fn phase(&self) -> Phase {
        self.changes[0].phase()
    }

    /// The changes. There is at least one.
    pub(crate) fn changes(&self) -> &[GuardedChange] {
        &self.changes
    }

    /// The group of only the change with this index.
    #[must_use]
    pub(crate) fn only(&self, index: usize) -> Self {
        self.subset(&[index])
    }

    /// The group of the changes with these indexes. There must be at least one.
    #[must_use]
    pub(crate) fn subset(&self, indexes: &[usize]) -> Self {
        let changes = indexes.iter().map(|index| self.changes[*index].clone()).collect();
        let positions = indexes.iter().map(|index| self.positions[*index]).collect();
        Self::new(
            &self.layout,
            self.chosen_zone,
            self.shape.clone(),
            Members { changes, positions, bytes: 0 },
        )
    }

    /// The number of rows that change if all are in their expected state.
    pub(crate) fn row_count(&self) -> u64 {
        self.changes.iter().map(|change| change.copies).sum()
    }

    /// Whether the group deletes several rows of a keyless table. [`GuardedGroup::statement`]
    /// cannot do that. Use [`GuardedGroup::fingerprints`], and [`GuardedGroup::only`] for each row
    /// that the fingerprints miss.
    pub(crate) fn is_search(&self) -> bool {
        self.shape.deleted_copies > 0 && self.changes.len() > 1
    }

    /// The fingerprints of the rows to delete. `None` if the rows must be deleted one by one.
    pub(crate) fn fingerprints(&self) -> Option<Fingerprints> {
        Fingerprints::new(&self.layout, &self.rows(RowState::Expected))
    }

    /// The images of the rows in `state`. Empty before an insert, and after a delete.
    pub(crate) fn rows(&self, state: RowState) -> Vec<&Row> {
        let rows = self.changes.iter().map(|change| match state {
            RowState::Expected => &change.expected,
            RowState::Wanted => &change.wanted,
        });
        rows.flatten().collect()
    }

    /// The statement, without a semicolon. It skips the rows that are not as expected, and fails on
    /// a duplicate key. The text is cached.
    pub(crate) fn statement(&self) -> &str {
        self.statement.get_or_init(|| self.write("", None))
    }

    /// Like [`GuardedGroup::statement`], but also skips the rows whose key or unique value is
    /// taken.
    pub(crate) fn lenient_statement(&self) -> String {
        self.write(OnDuplicate::Ignore.modifier(), None)
    }

    /// Whether the statement must run in the right [`WriteZone`] for each row.
    pub(crate) fn needs_zone(&self) -> bool {
        server_zone::needs_zone(&self.layout, &self.changes[0])
    }

    /// Builds the statements that set each [`WriteZone::variable`]. A change whose bit is set in
    /// none of the variables must not be applied.
    pub(crate) fn zone_choice(&self) -> Vec<String> {
        server_zone::choice(&self.layout, self.chosen_zone, &self.changes)
    }

    /// Like [`GuardedGroup::statement`], but applies change n only if bit n is set in the value of
    /// the expression `bits`.
    pub(crate) fn statement_for(&self, bits: &str, on_duplicate: OnDuplicate) -> ChosenSql {
        let layout = &*self.layout;
        let modifier = on_duplicate.modifier();
        // TiDB evaluates a subquery before planning, whereas it reads a variable once per row.
        let constant = format!("(SELECT {bits})");
        if self.phase() != Phase::Insert {
            let bit = RowValues::new(layout, &self.rows(RowState::Expected)).bit();
            let is_chosen = format!("({bit} & {constant}) > 0");
            return ChosenSql::Statement(self.write(modifier, Some(&is_chosen)));
        }
        if self.row_count() == 1 {
            return ChosenSql::Statement(self.insert_if(modifier, &constant));
        }
        let head = literal::text(&self.insert_head(modifier));
        let rows: Vec<String> = self.inserted_rows().map(|row| literal::text(&row)).collect();
        let rows = rows.join(", ");
        ChosenSql::ToPrepare(format!(
            "IF({bits}, CONCAT({head}, MAKE_SET({bits}, {rows})), 'DO 0')"
        ))
    }

    /// Like [`GuardedGroup::statement`], for a delete that must only happen if `condition` holds.
    pub(crate) fn delete_if(&self, condition: &str) -> String {
        debug_assert_eq!(self.phase(), Phase::Delete);
        self.write("", Some(&format!("(SELECT {condition})")))
    }

    fn insert_head(&self, modifier: &str) -> String {
        row_sql::insert_head(&format!("INSERT{modifier}"), &self.layout, &self.shape.written)
    }

    /// For each change, writes `(1,'x')` as often as it has copies.
    fn inserted_rows(&self) -> impl Iterator<Item = String> {
        self.rows(RowState::Wanted).into_iter().zip(&self.changes).map(|(row, change)| {
            let mut sql = String::new();
            row_sql::push_row(&mut sql, &self.layout, &self.shape.written, row);
            vec![sql; change.copies as usize].join(",")
        })
    }

    /// Writes the INSERT of the only row.
    fn insert_if(&self, modifier: &str, condition: &str) -> String {
        let row = self.rows(RowState::Wanted)[0];
        let mut names = Vec::new();
        let mut values = Vec::new();
        for &offset in &self.shape.written {
            let mut value = String::new();
            row_sql::push_value(&mut value, &self.layout, offset, row);
            names.push(quoted_column(&self.layout, offset));
            values.push(value);
        }
        format!(
            "INSERT{modifier} INTO {} ({}) SELECT {} FROM DUAL WHERE {condition}",
            row_sql::quoted_table(&self.layout),
            names.join(","),
            values.join(",")
        )
    }

    fn write(&self, modifier: &str, is_chosen: Option<&str>) -> String {
        debug_assert!(!self.is_search());
        let layout = &*self.layout;
        let Shape { guarded, written, optional, deleted_copies } = &self.shape;
        let expected = self.rows(RowState::Expected);
        let wanted = self.rows(RowState::Wanted);
        let Some(first) = expected.first() else {
            return self.insert_head(modifier)
                + &self.inserted_rows().collect::<Vec<_>>().join(",");
        };
        let values = RowValues::new(layout, &expected);
        let mut condition = values.condition(guarded, &expected);
        if let Some(is_chosen) = is_chosen {
            condition = format!("{is_chosen} AND ({condition})");
        }
        if *deleted_copies > 0 {
            condition += &row_sql::json_order_by_types(layout, first);
        }
        if expected.len() == 1 {
            condition += &format!(" LIMIT {}", self.row_count());
        }
        let table = row_sql::quoted_table(layout);
        if wanted.is_empty() {
            return format!("DELETE FROM {table} WHERE {condition}");
        }
        let assignment = |&offset: &usize| {
            let name = quoted_column(layout, offset);
            if written.contains(&offset) {
                Some(format!("{name} = {}", values.column(offset, &wanted)))
            } else if optional.contains(&offset) {
                let is_expected = values.equal_sql(offset, &expected);
                let value = values.column(offset, &wanted);
                Some(format!("{name} = IF({is_expected}, {value}, CAST({name} AS CHAR))"))
            } else {
                // The server sets such a column to the current time, unless the UPDATE assigns it.
                layout.column(offset)?.updates_itself().then(|| format!("{name} = {name}"))
            }
        };
        let assignments: Vec<String> =
            layout.written_columns.iter().filter_map(assignment).collect();
        format!("UPDATE{modifier} {table} SET {} WHERE {condition}", assignments.join(","))
    }

    /// Builds a query for a bitmask whose bit n is set if the row of change n is **not** in
    /// `state`. Returns `None` for a keyless table. The text is cached.
    pub(crate) fn state_query(&self, state: RowState) -> Option<&str> {
        let key = self.layout.key_offsets.as_ref()?;
        Some(self.state_queries[state as usize].get_or_init(|| self.write_state_query(key, state)))
    }

    fn write_state_query(&self, key: &[usize], state: RowState) -> String {
        let layout = &*self.layout;
        let (other_state, mut columns) = match state {
            RowState::Expected => (RowState::Wanted, [&self.shape.guarded[..], key].concat()),
            RowState::Wanted => (RowState::Expected, [&self.shape.written[..], key].concat()),
        };
        columns.sort_unstable();
        columns.dedup();
        let (rows, inversion) = match self.rows(state) {
            rows if rows.is_empty() => (self.rows(other_state), String::new()),
            rows => (rows, format!("{} - ", (1_u64 << self.changes.len()) - 1)),
        };
        let values = RowValues::new(layout, &rows);
        let bit = values.bit();
        let table = row_sql::quoted_table(layout);
        let condition = values.condition(&columns, &rows);
        format!("SELECT {inversion}BIT_OR({bit}) AS bits FROM {table} WHERE ({condition})")
    }
}
