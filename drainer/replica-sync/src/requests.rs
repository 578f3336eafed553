//! Accepts the requests from `binlogctl copy-table`, `compare` and `cancel`. They survive a
//! restart.

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{TableKind, TableRef};
use binlog_sink::ChangeFilter as _;
use binlog_sql_client::Destination;
use binlog_types::CommitTs;
use binlog_upstream::{Failure, Schema, Source, unknown_table};

use super::permission::skips_in;
use crate::context::Context;
use crate::table_states::{CompareRequest, CopyRequest, States, TableState};

const CANCELLED: &str = "an operator has cancelled the order";

/// The error returned by a drainer that cannot copy or check tables, because it has no `-source`.
pub fn needs_source() -> Failure {
    let text = "this needs a drainer into a database, with -source mysql://USER@HOST:PORT";
    Failure::Permanent(text.to_owned())
}

fn refuse<T>(text: String) -> Result<T, Failure> {
    Err(Failure::Permanent(text))
}

fn source_of(context: &Context) -> Result<Source, Failure> {
    context.open_source().ok_or_else(needs_source)
}

async fn current_schema(context: &Context) -> Result<Schema, Failure> {
    let source = source_of(context)?;
    source.schema(source.now().await?).await
}

/// The tables, and the views if the destination can have any.
fn objects<'a>(context: &Context, schema: &'a Schema) -> Vec<&'a TableRef> {
    let is_sqlite = matches!(context.settings.destination, Destination::Sqlite(_));
    let mut objects = schema.tables();
    if !is_sqlite {
        objects.extend(schema.views());
    }
    objects
}

fn find<'a>(objects: &[&'a TableRef], table: &str) -> Result<&'a TableRef, Failure> {
    let wanted = table.folded();
    let mut found =
        objects.iter().filter(|object| QualifiedName::of(object).folded().to_string() == wanted);
    match (found.next(), found.next()) {
        (Some(object), None) => Ok(object),
        (None, _) => Err(unknown_table(table)),
        _ => Err(Failure::Permanent(format!("two tables have the name {table}"))),
    }
}

fn state_of<'a>(states: &'a mut States, object: &TableRef) -> &'a mut TableState {
    let state = states.entry(&QualifiedName::of(object));
    state.is_view = object.table.kind == TableKind::View;
    state
}

/// Requests a copy of `DATABASE.TABLE`. Returns its name as spelled upstream.
pub async fn copy(context: &Context, table: &str) -> Result<Vec<QualifiedName>, Failure> {
    let schema = current_schema(context).await?;
    let object = find(&objects(context, &schema), table)?;
    let name = QualifiedName::of(object);
    let skips = known_skips(context, &name);
    let mut states = context.tables.lock();
    let state = state_of(&mut states, object);
    if state.copy.is_some() {
        return refuse(format!(
            "{name} is being copied already; GET /status shows how far, and `binlogctl cancel` \
             ends that copy"
        ));
    }
    state.request_copy(CopyRequest::Operator, schema.at);
    state.overridden_skips = skips;
    drop(states);
    context.tables.save()?;
    Ok(vec![name])
}

/// The skips that have concerned the table, and all that the drainer has been told to make.
fn known_skips(context: &Context, name: &QualifiedName) -> Vec<CommitTs> {
    let target = context.settings.routes.target(name);
    let mut doubts = context.replication.doubts().list();
    doubts.retain(|doubt| target.is_affected_by(doubt));
    skips_in(&doubts).chain(context.replication.skipped_commits()).collect()
}

/// Requests a consistency check of one table or view. Without `table`, selects all whose row
/// changes are not filtered by an event rule. Returns the selected names.
pub async fn compare(
    context: &Context,
    table: Option<&str>,
) -> Result<Vec<QualifiedName>, Failure> {
    let schema = current_schema(context).await?;
    let rules = &context.settings.event_rules;
    let mut objects = objects(context, &schema);
    match table {
        Some(table) => objects = vec![find(&objects, table)?],
        None => {
            objects.retain(|object| !rules.leaves_out_changes(&object.schema, &object.table.name))
        }
    }
    let request = CompareRequest { at: schema.at, repairs: false };
    for object in &objects {
        state_of(&mut context.tables.lock(), object).request_comparison(request);
    }
    let names = objects.into_iter().map(QualifiedName::of).collect();
    forget_unselected(&mut context.tables.lock(), &schema);
    context.tables.save()?;
    Ok(names)
}

/// Forgets the tables that the filter no longer selects. No DDL would remove their states.
fn forget_unselected(states: &mut States, schema: &Schema) {
    let is_unselected = |state: &TableState| {
        !schema.objects.contains_key(&state.name.folded()) && !is_cancellable(state)
    };
    for name in states.names_where(is_unselected) {
        states.remove(&name);
    }
}

fn is_cancellable(state: &TableState) -> bool {
    state.has_request() || state.is_suspended
}

/// Cancels the requests for one table, or for all. Returns the tables that had one. Their tasks
/// stop shortly afterward, when their `activity` ends. Needs neither the upstream nor the
/// downstream.
pub fn cancel(context: &Context, table: Option<&str>) -> Result<Vec<QualifiedName>, Failure> {
    source_of(context)?;
    let wanted = table.map(str::folded);
    let is_wanted =
        |name: &QualifiedName| wanted.as_ref().is_none_or(|key| name.folded().to_string() == *key);
    let mut states = context.tables.lock();
    let names = states.names_where(|state| is_cancellable(state) && is_wanted(&state.name));
    if names.is_empty()
        && let Some(table) = table
    {
        return refuse(format!("{table} has no copy or comparison to cancel"));
    }
    for name in &names {
        let state = states.entry(name);
        let has_copy = state.copy.is_some() || state.is_suspended;
        if state.comparison.is_some() {
            state.fail_comparison(CANCELLED);
        }
        if has_copy {
            state.fail_copy(CANCELLED);
        }
        state.progress = None;
        state.postpone_repairs(context.replication.applied_through());
    }
    drop(states);
    context.tables.save()?;
    Ok(names)
}
