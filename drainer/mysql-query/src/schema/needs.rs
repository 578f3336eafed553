//! Determines which metadata about upstream tables a statement requires.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::Table;

use super::selection::{Names, Selection, TableUse, names_in};
use super::system::{SYSTEM_TABLES, is_system_database};
use super::table_rows::{ESTIMATED, View};
use super::tables::Schema;
use crate::tree::{
    Body, Expr, Item, JoinCondition, Node, Query, Show, ShowFilter, ShowKind, TableExpr,
};

/// A view that a query uses more often gets all its rows. That is faster than many searches.
const MAX_SELECTIONS: usize = 16;

/// The metadata that a statement requires. Unknown names are not an error at this stage.
#[derive(Clone, Debug, Default)]
pub struct RequiredMetadata {
    /// Whether it needs the upstream databases or tables. If not, [`Schema::default`] is
    /// sufficient.
    pub source: bool,
    /// Whether it shows the sizes of its tables.
    pub estimates: bool,
    /// The tables that it names.
    named: Vec<Selection>,
    /// The tables about which it reads rows of `information_schema`.
    described: BTreeMap<View, Vec<Selection>>,
    /// The names of its columns in upper case, or `None` if it may use any.
    columns: Option<BTreeSet<String>>,
}

impl RequiredMetadata {
    /// Returns the requirements of a query. `database` is the session's current database.
    pub fn for_query(query: &Query, database: Option<&str>) -> Self {
        Self::for_node(Node::Query(query), database)
    }

    /// Returns the requirements of all queries in a part of a statement.
    pub fn for_node(root: Node<'_>, database: Option<&str>) -> Self {
        let mut needs =
            RequiredMetadata { columns: named_columns(root), ..RequiredMetadata::default() };
        needs.add_queries(root, database);
        needs
    }

    fn add_queries(&mut self, root: Node<'_>, database: Option<&str>) {
        for node in root.descendants() {
            if let Node::Body(Body::Select(select)) = node {
                for table in TableUse::all_in(select, database) {
                    self.add_use(&table, database);
                }
            }
        }
    }

    fn add_use(&mut self, used: &TableUse<'_>, database: Option<&str>) {
        let Ok(database) = used.name.database_or(database) else { return };
        let name = &used.name.name;
        if !is_system_database(database) {
            return self.add_table(database, name);
        }
        self.source |= name.eq_ignore_ascii_case("SCHEMATA");
        let own = SYSTEM_TABLES.iter().find(|own| own.table.name.eq_ignore_ascii_case(name));
        if let Some((view, own)) = View::named(name).zip(own) {
            let has_column = |name: &str| own.table.column(name).is_some();
            self.add_view(view, used.selection(has_column));
            let shows_size =
                ESTIMATED.iter().any(|name| has_column(name) && self.uses_column(name));
            self.estimates |= self.source && shows_size;
        }
    }

    fn add_table(&mut self, database: &str, name: &str) {
        self.source = true;
        self.named.push(Selection::only(database, name));
    }

    fn add_view(&mut self, view: View, selection: Selection) {
        self.source |= match &selection.databases {
            Names::Listed(names) => !names.iter().all(|name| is_system_database(name)),
            Names::All | Names::Like(_) => true,
        };
        let selections = self.described.entry(view).or_default();
        selections.push(selection);
        if selections.len() > MAX_SELECTIONS {
            *selections = vec![Selection::default()];
        }
    }

    /// Returns the requirements of a SHOW. `current` is the session's database.
    pub fn for_show(show: &Show, current: Option<&str>) -> Self {
        let mut needs = Self::for_shown_rows(show, current);
        if let Some(ShowFilter::Where(filter)) = &show.filter {
            needs.add_queries(Node::Expr(filter), current);
        }
        needs
    }

    /// Like [`RequiredMetadata::for_show`], without the subqueries in its WHERE.
    pub(super) fn for_shown_rows(show: &Show, current: Option<&str>) -> Self {
        let mut needs = RequiredMetadata::default();
        match &show.kind {
            ShowKind::Databases | ShowKind::CreateDatabase { .. } => needs.source = true,
            ShowKind::Tables { database, .. } | ShowKind::TableStatus { database } => {
                let Some(database) = database.as_deref().or(current) else { return needs };
                let tables = match &show.filter {
                    None => Names::All,
                    Some(ShowFilter::Like(pattern)) => Names::like(pattern),
                    Some(ShowFilter::Where(filter)) => names_in("Name", filter),
                };
                needs
                    .add_view(View::Tables, Selection { databases: Names::only(database), tables });
                needs.estimates = needs.source && matches!(show.kind, ShowKind::TableStatus { .. });
            }
            ShowKind::Columns { table, .. } | ShowKind::Index { table } => {
                let Ok(database) = table.database_or(current) else { return needs };
                let is_index = matches!(show.kind, ShowKind::Index { .. });
                let view = if is_index { View::Statistics } else { View::Columns };
                needs.add_view(view, Selection::only(database, &table.name));
            }
            ShowKind::CreateTable { table } | ShowKind::CreateView { table } => {
                let Ok(database) = table.database_or(current) else { return needs };
                needs.add_table(database, &table.name);
            }
            _ => {}
        }
        needs
    }

    /// Returns the upstream tables that the statement reads or describes.
    pub fn tables<'a>(&self, schema: &'a Schema) -> Vec<&'a Table> {
        let entries = schema.select(self.named.iter().chain(self.described.values().flatten()));
        entries.iter().filter(|entry| entry.definer.is_some()).map(|entry| &*entry.table).collect()
    }

    /// `None` if the statement is not known to use `view`.
    pub(super) fn selections(&self, view: View) -> Option<&[Selection]> {
        self.described.get(&view).map(Vec::as_slice)
    }

    pub(super) fn uses_column(&self, name: &str) -> bool {
        self.columns.as_ref().is_none_or(|names| names.contains(name))
    }
}

fn named_columns(root: Node<'_>) -> Option<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for node in root.descendants() {
        match node {
            Node::Expr(Expr::Column { name, .. }) => names.extend([name.to_uppercase()]),
            Node::Body(Body::Select(select))
                if select.items.iter().any(|item| matches!(item, Item::Wildcard(_))) =>
            {
                return None;
            }
            Node::Table(TableExpr::Join(join)) => match &join.condition {
                JoinCondition::Natural => return None,
                JoinCondition::Using(list) => {
                    names.extend(list.iter().map(|name| name.to_uppercase()));
                }
                JoinCondition::None | JoinCondition::On(_) => {}
            },
            _ => {}
        }
    }
    Some(names)
}
