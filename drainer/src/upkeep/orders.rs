//! Takes the orders of `binlogctl copy-table` and `binlogctl compare`. They survive a restart.

use std::sync::Arc;

use binlog_sink::ChangeFilter as _;

use super::access::Access;
use crate::context::Context;
use crate::error::{Error, refuse};
use crate::name::Name;
use crate::source::failure::Failure;
use crate::source::schema::{Schema, unknown_table};
use crate::table_states::CopyOrder;

async fn present(context: &Arc<Context>) -> Result<Schema, Error> {
    let Some(access) = Access::of(context) else {
        return refuse("this needs a drainer into a database, with -source mysql://USER@HOST:PORT");
    };
    Ok(access.schema(access.now().await?).await?)
}

fn find(schema: &Schema, table: &str) -> Result<Name, Failure> {
    let wanted = table.to_lowercase();
    let mut names = schema.tables().into_iter().map(Name::of).filter(|name| name.key().to_string() == wanted);
    match (names.next(), names.next()) {
        (Some(name), None) => Ok(name),
        (None, _) => Err(unknown_table(table)),
        _ => Err(Failure::Lasting(format!("two tables have the name {table}"))),
    }
}

/// Orders a copy of `DATABASE.TABLE`. Returns its name as the source spells it.
pub(crate) async fn copy(context: &Arc<Context>, table: &str) -> Result<Vec<Name>, Error> {
    let name = find(&present(context).await?, table)?;
    match &mut context.tables.lock().entry(&name).copy {
        Some(_) => return refuse(format!("{name} is being copied already; GET /status shows how far")),
        order => *order = Some(CopyOrder::Operator),
    }
    context.tables.save().map(|()| vec![name])
}

/// Orders a comparison of one table, or of all that get all their rows. Returns their names.
pub(crate) async fn compare(context: &Arc<Context>, table: Option<&str>) -> Result<Vec<Name>, Error> {
    let (schema, rules) = (present(context).await?, &context.settings.event_filter.event_rules);
    let all = schema
        .tables()
        .into_iter()
        .map(Name::of)
        .filter(|name| !rules.leaves_out_changes(&name.database, &name.table));
    let names = match table {
        Some(table) => vec![find(&schema, table)?],
        None => all.collect(),
    };
    for name in &names {
        context.tables.lock().entry(name).order_comparison(schema.at, false);
    }
    // A table that has left the filter leaves without a DDL.
    context.tables.lock().tables.retain(|key, state| {
        schema.objects.contains_key(key) || state.copy.is_some() || state.comparison.is_some()
    });
    context.tables.save().map(|()| names)
}
