//! Checks and copies views. A view has no rows, so a check only verifies that the view works
//! downstream, and a copy recreates it.

use std::time::Duration;

use binlog_catalog::ddl::creation_order;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{TableKind, TableRef};
use binlog_snapshot::SnapshotReader;
use binlog_sql_client::Session;
use binlog_sql_client::names::{backtick, mysql_table};
use binlog_types::{CommitTs, DoubtCause};
use binlog_upstream::{Failure, Schema, unknown_table};
use tokio::time::sleep;

use super::access::Access;
use super::definitions::{ObjectCreator, definition};
use super::position::reach;

const MAX_ATTEMPTS: u32 = 30;
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(1);

fn find<'a>(schema: &'a Schema, name: &QualifiedName) -> Result<&'a TableRef, Failure> {
    let view =
        schema.objects.get(&name.folded()).filter(|object| object.table.kind == TableKind::View);
    view.ok_or_else(|| unknown_table(name))
}

/// Says what is wrong with a view in the destination. Empty: it works there, or does not work in
/// the source either.
pub(super) async fn differences(
    access: &Access,
    reader: &mut SnapshotReader,
    schema: &Schema,
    name: &QualifiedName,
) -> Result<Vec<String>, Failure> {
    let view = find(schema, name)?;
    let target = access.context.settings.routes.target(&QualifiedName::of(view));
    let mut session = access.session().await?;
    let problem = find_problem(&mut session, view, &target).await;
    session.close().await;
    let Some(problem) = problem? else { return Ok(Vec::new()) };
    // SHOW CREATE fails in TiDB if the view is broken there, too. That is no difference.
    match definition(reader, schema, view).await {
        Err(Failure::Permanent(_)) => Ok(Vec::new()),
        text => text.map(|_| vec![problem]),
    }
}

/// Queries the view in the destination. Returns why that fails, or `None` if it works.
async fn find_problem(
    session: &mut Session,
    view: &TableRef,
    target: &QualifiedName,
) -> Result<Option<String>, Failure> {
    if !session.has_table(&target.database, &target.table).await? {
        return Ok(Some("missing: the view".to_owned()));
    }
    let columns: Vec<String> =
        view.table.columns.iter().map(|column| backtick(&column.name)).collect();
    // Select the columns by name only if all names are plain. Each server makes up its own name for
    // a column that is an expression.
    let has_plain_names = view
        .table
        .columns
        .iter()
        .all(|column| column.name.chars().all(|c| c.is_alphanumeric() || c == '_'));
    let list =
        if has_plain_names && !columns.is_empty() { columns.join(", ") } else { "*".to_owned() };
    // TiDB resolves the alias of a WITH in a view only if the session uses the view's database.
    let select = format!(
        "USE {}; SELECT {list} FROM {} LIMIT 0",
        backtick(&target.database),
        mysql_table(&target.database, &target.table)
    );
    match session.fetch_texts(&select).await.map_err(Failure::from) {
        Err(Failure::Permanent(why)) => Ok(Some(format!("the view does not work: {why}"))),
        answer => answer.map(|_| None),
    }
}

/// Creates a view from the source's definition, in place of the one that the destination may have.
pub(super) async fn create(access: &Access, name: &QualifiedName) -> Result<(), Failure> {
    let mut attempts = 1;
    loop {
        match attempt(access, name).await {
            Err(Failure::Transient(why) | Failure::Outdated(why)) if attempts < MAX_ATTEMPTS => {
                tracing::info!(view = %name, why, "trying to create the view again")
            }
            result => return result,
        }
        attempts += 1;
        sleep(ATTEMPT_INTERVAL).await;
    }
}

async fn attempt(access: &Access, name: &QualifiedName) -> Result<(), Failure> {
    let context = &access.context;
    let routes = &context.settings.routes;
    access.allowed_copy_request(name)?;
    let versions = reach(access, access.now().await?).await?;
    let position = versions.at();
    let schema = access.schema_at(position).await?;
    let mut reader = access.reader_at(position).await?;
    let wanted = find(&schema, name)?;

    let views = views_to_create(access, &schema, wanted);
    let mut statements = Vec::new();
    for view in creation_order(&views) {
        match definition(&mut reader, &schema, view).await {
            Err(Failure::Permanent(_)) if view.table.id != wanted.table.id => {}
            text => statements.push((view, text?.replacen("CREATE ", "CREATE OR REPLACE ", 1))),
        }
    }

    let mut creator = ObjectCreator::open(access, position).await?;
    let pause = access.pause().await;
    // Check again: the replication has run until this pause.
    access.allowed_copy_request(name)?;
    if context.tables.lock().last_ddl > position {
        return Err(Failure::changed_by_ddl());
    }
    for (view, text) in &statements {
        creator.create(&mut reader, routes, view, text.clone()).await?;
    }
    let refusals = creator.refused_views();
    let mut result = Ok(());
    for (view, _) in statements {
        let target = routes.target(&QualifiedName::of(view));
        match refusals.iter().find(|doubt| target.is_affected_by(doubt)) {
            None => record_creation(access, view, position),
            Some(doubt) if view.table.id == wanted.table.id => {
                result = Err(Failure::Permanent(doubt.reason.clone()))
            }
            Some(_) => {}
        }
    }
    drop(pause);
    access.doubts.save().await?;
    reader.close().await;
    creator.close().await.and(result)
}

/// Returns `wanted`, and the other views that the destination has refused, because it may read
/// them.
fn views_to_create<'a>(
    access: &Access,
    schema: &'a Schema,
    wanted: &TableRef,
) -> Vec<&'a TableRef> {
    let mut refusals = access.doubts.list();
    refusals.retain(|doubt| doubt.cause == DoubtCause::View);
    let mut views = schema.views();
    views.retain(|view| {
        let name = QualifiedName::of(view);
        let target = access.context.settings.routes.target(&name);
        let was_refused = refusals.iter().any(|doubt| target.is_affected_by(doubt));
        view.table.id == wanted.table.id || (was_refused && access.check_may_change(&name).is_ok())
    });
    views
}

fn record_creation(access: &Access, view: &TableRef, position: CommitTs) {
    let name = QualifiedName::of(view);
    tracing::info!(view = %name, %position, "created the view again");
    access.doubts.settle(
        &access.context.settings.routes.target(&name).to_string(),
        position,
        |_| true,
    );
    access.context.tables.with(&name, |state| {
        // Keep a request that has arrived meanwhile.
        if position >= state.copy_requested_at {
            state.copy = None;
        }
        state.copied_as_of = Some(position);
        state.problem = None;
    });
}
