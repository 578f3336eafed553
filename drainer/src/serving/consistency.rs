//! Reports whether readers of the downstream see a consistent state, that is, one that existed
//! upstream.

use binlog_replica_sync::Detail;
use binlog_types::DoubtCause;
use serde::Serialize;

use crate::context::Context;
use crate::settings::destination::Output;

/// A reason why readers may see an inconsistent state. `GET /status` reports these names.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Exception {
    Parallel,
    EarlierRun,
    Ddl,
    FirstCopy,
    Repair,
    SetAside,
    Doubt,
}

/// The exceptions that currently apply, or `None` if the downstream is not a database.
pub(super) fn exceptions(context: &Context) -> Option<Vec<Exception>> {
    let Output::Database(_) = context.settings.destination else { return None };
    let position = context.applied_through().max(context.position());
    let doubts = context.tables_in_doubt();
    let quarantined = doubts.iter().filter(|doubt| doubt.cause == DoubtCause::SetAside).count();
    let all = [
        (Exception::Parallel, !context.settings.keeps_transactions_whole()),
        (Exception::EarlierRun, context.consistent_from.get().is_none_or(|from| position < *from)),
        (Exception::Ddl, context.position() < *context.last_ddl.lock()),
        (Exception::FirstCopy, context.running_first_copy().is_some()),
        (
            Exception::Repair,
            context.tables.reports(Detail::Summary).iter().any(|table| table.awaits_copy),
        ),
        (Exception::SetAside, quarantined > 0),
        (Exception::Doubt, doubts.len() > quarantined),
    ];
    Some(all.into_iter().filter_map(|(exception, applies)| applies.then_some(exception)).collect())
}
