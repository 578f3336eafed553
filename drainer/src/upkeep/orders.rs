//! Takes the orders of `binlogctl copy-table` and `binlogctl compare`. They survive a restart.

use std::sync::Arc;

use binlog_catalog::{TableKind, TableRef};
use binlog_database::Destination;
use binlog_sink::ChangeFilter as _;

use super::access::Access;
use crate::context::Context;
use crate::error::{Error, refuse};
use crate::selection::table_name::Name;
use crate::settings::destination::Output;
use crate::source::failure::Failure;
use crate::source::schema::{Schema, unknown_table};
use crate::table_states::{CompareOrder, CopyOrder, States, TableState};

async fn current_schema(context: &Arc<Context>) -> Result<Schema, Error> {
    let Some(access) = Access::of(context) else {
        return refuse("this needs a drainer into a database, with -source mysql://USER@HOST:PORT");
    };
    Ok(access.schema(access.now().await?).await?)
}

/// The tables, and the views if the destination can have any.
fn objects<'a>(context: &Context, schema: &'a Schema) -> Vec<&'a TableRef> {
    let is_sqlite = match &context.settings.destination {
        Output::Database(database) => matches!(**database, Destination::Sqlite(_)),
        _ => false,
    };
    let mut objects = schema.tables();
    if !is_sqlite {
        objects.extend(schema.views());
    }
    objects
}

fn find<'a>(objects: &[&'a TableRef], table: &str) -> Result<&'a TableRef, Failure> {
    let wanted = table.to_lowercase();
    let mut found = objects.iter().filter(|object| Name::of(object).key().to_string() == wanted);
    match (found.next(), found.next()) {
        (Some(object), None) => Ok(object),
        (None, _) => Err(unknown_table(table)),
        _ => Err(Failure::Permanent(format!("two tables have the name {table}"))),
    }
}

fn state_of<'a>(states: &'a mut States, object: &TableRef) -> &'a mut TableState {
    let state = states.entry(&Name::of(object));
    state.is_view = object.table.kind == TableKind::View;
    state
}

/// Orders a copy of `DATABASE.TABLE`. Returns its name as the source spells it.
pub(crate) async fn copy(context: &Arc<Context>, table: &str) -> Result<Vec<Name>, Error> {
    let schema = current_schema(context).await?;
    let object = find(&objects(context, &schema), table)?;
    let name = Name::of(object);
    match &mut state_of(&mut context.tables.lock(), object).copy {
        Some(_) => {
            return refuse(format!("{name} is being copied already; GET /status shows how far"));
        }
        order => *order = Some(CopyOrder::Operator),
    }
    context.tables.save()?;
    Ok(vec![name])
}

/// Orders a comparison of one table or view. Without `table`, selects all whose row changes no
/// event rule skips. Returns the selected names.
pub(crate) async fn compare(
    context: &Arc<Context>,
    table: Option<&str>,
) -> Result<Vec<Name>, Error> {
    let schema = current_schema(context).await?;
    let rules = &context.settings.event_filter.event_rules;
    let mut objects = objects(context, &schema);
    match table {
        Some(table) => objects = vec![find(&objects, table)?],
        None => {
            objects.retain(|object| !rules.leaves_out_changes(&object.schema, &object.table.name))
        }
    }
    let order = CompareOrder { at: schema.at, repairs: false };
    for object in &objects {
        state_of(&mut context.tables.lock(), object).order_comparison(order);
    }
    let names = objects.into_iter().map(Name::of).collect();
    // Forget the tables that the filter no longer selects. No DDL would remove their states.
    context.tables.lock().tables.retain(|key, state| {
        schema.objects.contains_key(key) || state.copy.is_some() || state.comparison.is_some()
    });
    context.tables.save()?;
    Ok(names)
}
