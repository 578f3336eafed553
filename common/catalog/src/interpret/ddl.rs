//! Applies a DDL job to the tracked schema, and determines which databases and tables changed.
//!
//! `docs/design/schema.md` lists the effect of each job type. Two functions here depend on the
//! type: [`affects_only_tidb`] and [`table_changes`].
//!
//! Jobs without an effect never reach this module: [`super`] skips canceled jobs, SETVAL, and the
//! early binlog of DROP COLUMN.

use std::sync::Arc;

use binlog_proto::store::ObjectKind;
use binlog_types::{JobId, TableId};

use super::state::State;
use crate::history::Version;
use crate::meta::{Job, job_type};
use crate::{SchemaChange, SchemaHistory, Table, TableRef};

/// Whether jobs of this type affect only TiDB-specific features, which are not replicated.
fn affects_only_tidb(job_type: u8) -> bool {
    use job_type::*;
    matches!(
        job_type,
        LOCK_TABLE
            | UNLOCK_TABLE
            | UPDATE_TIFLASH_REPLICA
            | ALTER_TABLE_ATTRIBUTES
            | ALTER_TABLE_PARTITION_ATTRIBUTES
            | CREATE_PLACEMENT_POLICY
            | ALTER_PLACEMENT_POLICY
            | DROP_PLACEMENT_POLICY
            | ALTER_TABLE_PARTITION_PLACEMENT
            | MODIFY_SCHEMA_DEFAULT_PLACEMENT
            | ALTER_TABLE_PLACEMENT
            | ALTER_CACHE_TABLE
            | ALTER_TABLE_STATS_OPTIONS
            | ALTER_NO_CACHE_TABLE
            | CREATE_RESOURCE_GROUP
            | ALTER_RESOURCE_GROUP
            | DROP_RESOURCE_GROUP
            | MODIFY_ENGINE_ATTRIBUTE
            | ALTER_TABLE_MODE
            | REFRESH_META
            | MODIFY_SCHEMA_READ_ONLY
            | ALTER_TABLE_AFFINITY
    )
}

/// A table before and after the job, each with its name at that time.
struct Effect {
    id: TableId,
    before: Option<TableRef>,
    after: Option<TableRef>,
}

/// Applies the job to `state`, and returns the schema changes. After an error, `state` is
/// unchanged.
pub(super) fn apply(
    state: &mut State,
    history: &SchemaHistory,
    job: &Job,
    wanted: impl FnMut(&TableRef) -> bool,
) -> Result<Vec<SchemaChange>, String> {
    let mut changes = Vec::new();
    let objects = &job.changed_objects;
    let before_of = |state: &State, id| table_before_job(state, history, job, id);
    let described = objects.iter().filter(|o| o.kind == ObjectKind::Table).map(|o| TableId(o.id));
    let derived = history.derived(JobId(job.id)).iter().copied();
    let ids: Vec<TableId> = described.chain(derived).collect();
    if job.job_type == job_type::EXCHANGE_TABLE_PARTITION {
        check_exchange(state, history, job, &ids, wanted)?;
    }
    // Collect the old names before changing anything, because a job may swap names.
    let tables_before: Vec<(TableId, Option<TableRef>)> =
        ids.iter().map(|id| (*id, before_of(state, *id))).collect();

    let created = job_type::creates(job.job_type);
    for object in objects.iter().filter(|o| o.kind == ObjectKind::Database) {
        let before = if created {
            // This job creates the database. Any entry in `state` comes from a snapshot taken while
            // the job ran.
            None
        } else {
            match state.database(object.id) {
                Some(database) if database.version < job.version => Some(database),
                _ => history.database_before(object.id, job.version),
            }
        };
        if object.dropped {
            let tables = state.tables_of(object.id);
            for table in &tables {
                state.drop_table(table.table.id);
            }
            state.drop_database(object.id);
            changes.extend(before.map(|database| SchemaChange::DropDatabase { database, tables }));
            continue;
        }
        let Some(after) = history.database_version(object.id, job.version) else { continue };
        state.put_database(Arc::clone(&after));
        match before {
            None => changes.push(SchemaChange::CreateDatabase(after)),
            Some(b)
                if (&b.charset, &b.collate, &b.name)
                    != (&after.charset, &after.collate, &after.name) =>
            {
                changes.push(SchemaChange::AlterDatabase { before: Some(b), after });
            }
            Some(_) => {}
        }
    }
    let mut effects = Vec::new();
    for (id, before) in tables_before {
        let Some(Version { value, parent_id, .. }) = history.table_version(id, job.version) else {
            continue;
        };
        let after = value.clone().map(|table| {
            state.put_table(*parent_id, Arc::clone(&table));
            state.table_ref(*parent_id, table.unpack())
        });
        if after.is_none() {
            state.drop_table(id);
        }
        effects.push(Effect { id, before, after });
    }
    // The downstream rewrites these foreign keys itself, so they are not reported as schema
    // changes.
    for id in history.children_changed_at(job.version).filter(|id| !ids.contains(id)) {
        if let Some(Version { value: Some(child), parent_id, .. }) =
            history.table_version(id, job.version)
        {
            state.put_table(*parent_id, Arc::clone(child));
        }
    }
    if job.job_type != job_type::DROP_SCHEMA {
        changes.extend(table_changes(job, effects));
    }
    if created && changes.is_empty() {
        return Err(format!(
            "the schema history is missing the object that DDL job {} created ({}), so its rows cannot be applied",
            job.id, job.query
        ));
    }
    state.version = state.version.max(job.version);
    if affects_only_tidb(job.job_type) {
        changes.clear();
    }
    Ok(changes)
}

/// Checks that both tables of an EXCHANGE PARTITION are known. The exchange moves rows without a
/// binlog, so the downstream would silently diverge if one table were unknown.
fn check_exchange(
    state: &State,
    history: &SchemaHistory,
    job: &Job,
    ids: &[TableId],
    mut wanted: impl FnMut(&TableRef) -> bool,
) -> Result<(), String> {
    let after = |id: &TableId| {
        let version = history.table_version(*id, job.version)?;
        Some(state.table_ref(version.parent_id, version.value.as_ref()?.unpack()))
    };
    let tables: Vec<TableRef> = ids.iter().filter_map(after).collect();
    if tables.len() >= 2 || tables.iter().all(|table| !wanted(table)) {
        return Ok(());
    }
    let named = tables
        .first()
        .map_or_else(|| "a table".to_owned(), |t| format!("{}.{}", t.schema, t.table.name));
    Err(format!(
        "job {} exchanged a partition of {named} with a table that the schema history does not \
         have ({}): copy both tables again and start after this record, or filter them out",
        job.id, job.query
    ))
}

/// The table's definition before the job. If the stream started at a timestamp, `state` may already
/// include the job's change. In that case, takes the older definition from `history`.
fn table_before_job(
    state: &State,
    history: &SchemaHistory,
    job: &Job,
    id: TableId,
) -> Option<TableRef> {
    let is_described = || {
        job.changed_objects
            .iter()
            .any(|o| o.kind == ObjectKind::Table && o.id == id.0 && !o.dropped)
    };
    if job_type::creates(job.job_type) && is_described() {
        return None;
    }
    match state.table(id) {
        Some(table) if table.table.version < job.version => Some(table),
        _ => history
            .table_before(id, job.version)
            .map(|(parent_id, table)| state.table_ref(parent_id, table)),
    }
}

fn table_changes(job: &Job, mut effects: Vec<Effect>) -> Vec<SchemaChange> {
    use job_type::*;
    let old_id = TableId(job.table_id);
    match job.job_type {
        TRUNCATE_TABLE | ALTER_TABLE_PARTITIONING | REMOVE_PARTITIONING => {
            let before = effects.iter_mut().find(|e| e.id == old_id).and_then(|e| e.before.take());
            let after = effects.iter_mut().find_map(|e| e.after.take());
            return match (before, after) {
                (Some(before), Some(after)) if job.job_type == TRUNCATE_TABLE => {
                    vec![SchemaChange::TruncateTable { before, after }]
                }
                (Some(before), Some(after)) => vec![SchemaChange::AlterTable { before, after }],
                (None, Some(after)) => vec![SchemaChange::CreateTable(after)],
                (Some(before), None) => vec![SchemaChange::DropTable(before)],
                (None, None) => Vec::new(),
            };
        }
        EXCHANGE_TABLE_PARTITION => {
            let mut tables = effects.iter_mut().filter_map(|e| e.after.take());
            if let (Some(partitioned), Some(plain)) = (tables.next(), tables.next()) {
                return vec![SchemaChange::ExchangePartition { partitioned, plain }];
            }
            return Vec::new();
        }
        // CREATE OR REPLACE VIEW drops the old view, which has its own ID.
        CREATE_VIEW if effects.len() == 2 => {
            let before =
                effects.iter_mut().find(|e| e.after.is_none()).and_then(|e| e.before.take());
            let after = effects.iter_mut().find_map(|e| e.after.take());
            if let (Some(before), Some(after)) = (before, after) {
                return vec![SchemaChange::AlterTable { before, after }];
            }
        }
        _ => {}
    }
    effects.into_iter().filter_map(|effect| table_change(job, effect)).collect()
}

fn table_change(job: &Job, effect: Effect) -> Option<SchemaChange> {
    use job_type::*;
    Some(match (effect.before, effect.after) {
        (None, Some(after)) if matches!(job.job_type, RECOVER_TABLE | RECOVER_SCHEMA) => {
            SchemaChange::RecoverTable(after)
        }
        (None, Some(after)) => SchemaChange::CreateTable(after),
        (Some(before), None) => SchemaChange::DropTable(before),
        (Some(before), Some(after)) => match job.job_type {
            RECOVER_TABLE | RECOVER_SCHEMA => SchemaChange::RecoverTable(after),
            DROP_TABLE_PARTITION | TRUNCATE_TABLE_PARTITION => {
                SchemaChange::DropPartitions { before, after }
            }
            _ if before.schema != after.schema || before.table.name != after.table.name => {
                SchemaChange::RenameTable { before, after }
            }
            // An early index drop may already have made the whole change. Report the change anyway,
            // because readers that use the DDL's text still need it.
            DROP_INDEX | DROP_INDEXES | DROP_PRIMARY_KEY | MULTI_SCHEMA_CHANGE => {
                SchemaChange::AlterTable { before, after }
            }
            _ if is_unchanged(&before.table, &after.table) => return None,
            _ => SchemaChange::AlterTable { before, after },
        },
        (None, None) => return None,
    })
}

/// Whether two versions of a table differ only in their schema version.
fn is_unchanged(before: &Table, after: &Table) -> bool {
    before.json == after.json
}

#[cfg(test)]
mod tests {
    use binlog_proto::PrewriteBody;
    use binlog_types::SchemaVersion;

    use super::super::tests::{event, table};
    use crate::meta::{JobSpec, job_json, job_type, objects_of_job};
    use crate::{Event, Interpreter, SchemaChange, Start, Table};

    #[test]
    fn setting_a_tiflash_replica_is_an_alter_table() {
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(1)));
        let job = |id, job_type, table: &Table| {
            let spec = JobSpec {
                id,
                job_type,
                schema_id: 2,
                schema_name: "d",
                table_id: 10,
                query: "…",
                schema_version: table.version.0,
                finished_ts: 5,
                table: Some(table),
                ..JobSpec::default()
            };
            objects_of_job(&job_json(&spec)).unwrap()
        };
        // The replica is in a part of the JSON that only TiDB reads. A comment stands in for it.
        let changed = Table { comment: "a replica".into(), ..table(10, "t", 3) };
        let mut objects = job(100, job_type::CREATE_TABLE, &table(10, "t", 2));
        objects.extend(job(101, job_type::SET_TIFLASH_REPLICA, &changed));
        interpreter.add_schema_objects(objects, SchemaVersion(3)).unwrap();
        for (ts, job) in [(20, 100), (30, 101)] {
            let body = PrewriteBody {
                ddl_query: Some("alter …".into()),
                ddl_job_id: job,
                ddl_schema_state: 5,
                ..PrewriteBody::default()
            };
            let Event::Ddl(ddl) = event(&mut interpreter, ts, &body) else { panic!("no DDL") };
            let altered = matches!(&ddl.changes[..], [SchemaChange::AlterTable { .. }]);
            assert_eq!(altered, job == 101, "{:?}", ddl.changes);
        }
    }
}
