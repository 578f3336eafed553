//! Which tables a restore into the source cluster takes, and which ranges it refuses.

use std::sync::Arc;

use binlog_catalog::{ChangeKind, Chunk, ColumnType, RowChange, TableBuilder, Transaction};
use binlog_types::{CommitTs, SchemaVersion, StartTs};

use super::*;

fn table(database: &str, name: &str, id: i64) -> TableRef {
    let table = TableBuilder::new(TableId(id), name, SchemaVersion(1))
        .column("id", ColumnType::int().not_null());
    let table = if name == "keyless" { table } else { table.primary_key(&["id"]) };
    TableRef { schema: database.into(), table: Arc::new(table.build()) }
}

fn changed(tables: &[TableRef], ddls: Vec<SchemaChange>) -> ChangedTables {
    let insert =
        |table: &TableRef| RowChange { table: table.clone(), kind: ChangeKind::Insert(vec![None]) };
    let mut changed = ChangedTables::default();
    changed.add_event(&Event::Transaction(Transaction {
        start_ts: StartTs::new(1),
        commit_ts: CommitTs::new(2),
        schema_version: SchemaVersion(1),
        chunk: Chunk::default(),
        changes: tables.iter().map(insert).collect(),
    }));
    ddls.iter().for_each(|change| changed.add_change(change, CommitTs::new(3)));
    changed
}

/// The database `lost` was dropped. `present` has the tables that exist now. BR has made those of
/// `lost` with ids above 10.
fn cluster(present: &[TableRef]) -> Dropped {
    Dropped {
        databases: ["lost".to_owned()].into(),
        present_databases: present.iter().map(|table| table.schema.to_string()).collect(),
        present_tables: present
            .iter()
            .map(|table| (name(&table.schema, &table.table.name), table.table.id))
            .collect(),
        made_by_br: present
            .iter()
            .filter(|table| table.table.id.0 > 10 && &*table.schema == "lost")
            .map(|table| name(&table.schema, &table.table.name))
            .collect(),
        ..Dropped::default()
    }
}

fn select(changed: &ChangedTables, cluster: &Dropped) -> Selection {
    changed.select(cluster, &TableFilter::default())
}

#[test]
fn only_what_was_dropped_and_exists_anew_is_restored() {
    let rows = [
        table("lost", "Anew", 1),
        table("lost", "back", 2),
        table("lost", "gone", 3),
        table("live", "t", 4),
    ];
    let changed = changed(&rows, vec![SchemaChange::CreateTable(table("lost", "young", 5))]);
    // A TRUNCATE has given the live table another id.
    let selection = select(
        &changed,
        &cluster(&[table("lost", "anew", 11), table("lost", "back", 2), table("live", "t", 14)]),
    );
    assert_eq!(selection.restored, [name("lost", "anew"), name("lost", "young")].into());
    let left_alone = [
        (name("live", "t"), Reason::NeverDropped),
        (name("lost", "back"), Reason::NeverDropped),
        (name("lost", "gone"), Reason::Missing),
    ];
    assert_eq!(selection.left_alone, left_alone.into());
    assert!(select(&changed, &cluster(&[table("live", "t", 4)])).restored.is_empty());
}

#[test]
fn a_table_that_an_application_has_made_anew_needs_its_name() {
    let changed = changed(&[table("live", "stage", 1)], Vec::new());
    let cluster = Dropped {
        tables: [name("live", "stage")].into(),
        ..cluster(&[table("live", "stage", 11)])
    };
    let restores = |databases: &[String], tables: &[(String, String)]| {
        let filter = TableFilter::new(databases, tables, &[], &[]).unwrap();
        !changed.select(&cluster, &filter).restored.is_empty()
    };
    assert!(!restores(&[], &[]) && !restores(&["live".to_owned()], &[]));
    assert!(restores(&[], &[("live".into(), "stage".into())]));
}

#[test]
fn a_dropped_table_follows_its_renames() {
    let rename = |from, to| SchemaChange::RenameTable {
        before: table("live", from, 1),
        after: table("live", to, 1),
    };
    let changed = changed(&[], vec![rename("c", "b"), rename("b", "a")]);
    let cluster = Dropped {
        table_ids: [TableId(1)].into(),
        made_by_br: [name("live", "c")].into(),
        ..cluster(&[table("live", "c", 11)])
    };
    assert_eq!(select(&changed, &cluster).restored.len(), 3);
}

#[test]
fn ddl_and_keyless_rows_need_the_start_of_the_backup() {
    let rows =
        [table("lost", "keyed", 1), table("lost", "keyless", 2), table("live", "keyless", 3)];
    let changed = changed(&rows, vec![SchemaChange::CreateTable(table("lost", "young", 5))]);
    let restored =
        select(&changed, &cluster(&[table("lost", "keyed", 11), table("lost", "keyless", 12)]))
            .restored;
    let error = changed.check_repeatable(&restored).unwrap_err().to_string();
    assert!(
        error.starts_with("lost.keyless, lost.young:") && error.contains("-full-backup"),
        "{error}"
    );
    changed.check_repeatable(&[name("lost", "keyed")].into()).unwrap();
}

#[test]
fn a_stop_after_the_drop_is_refused() {
    let check = |ddl, cluster: &Dropped| {
        let changed = changed(&[], vec![ddl]);
        changed.check_drops(&select(&changed, cluster).restored, cluster)
    };
    let old = table("lost", "t", 1);
    let mut cluster = cluster(&[table("lost", "t", 11)]);
    check(SchemaChange::DropTable(old.clone()), &cluster).unwrap();
    // The cluster also lists a DROP that lies in the second of the stop.
    let database =
        Arc::new(binlog_catalog::Database { name: "lost".to_owned(), ..Default::default() });
    let error = check(SchemaChange::DropDatabase { database, tables: vec![old.clone()] }, &cluster)
        .unwrap_err();
    assert!(error.to_string().contains("-before 3"), "{error}");
    cluster.databases.clear();
    assert!(matches!(
        check(SchemaChange::DropTable(old), &cluster),
        Err(InPlaceError::StopAfterDrop { .. })
    ));
}

#[test]
fn an_online_schema_change_is_restored_with_its_passing_names() {
    let rename = |from, to, id| SchemaChange::RenameTable {
        before: table("live", from, id),
        after: table("live", to, id),
    };
    let drop_old = SchemaChange::DropTable(table("live", "old", 1));
    let cluster = Dropped {
        table_ids: [TableId(2)].into(),
        made_by_br: [name("live", "t")].into(),
        ..cluster(&[table("live", "t", 11)])
    };
    let create = SchemaChange::CreateTable(table("live", "new", 2));
    let swapped =
        changed(&[], vec![create, rename("t", "old", 1), rename("new", "t", 2), drop_old.clone()]);
    let restored = select(&swapped, &cluster).restored;
    assert_eq!(restored.len(), 3);
    swapped.check_drops(&restored, &cluster).unwrap();
    swapped.check_ddls(&restored, &cluster).unwrap();

    let lost = changed(&[], vec![rename("t", "old", 1), drop_old]);
    let refusal = lost.check_drops(&select(&lost, &cluster).restored, &cluster);
    assert!(matches!(refusal, Err(InPlaceError::StopAfterDrop { .. })));
}

#[test]
fn a_rename_between_a_restored_and_a_live_table_is_refused() {
    let rename =
        SchemaChange::RenameTable { before: table("lost", "t", 1), after: table("live", "t", 1) };
    let changed = changed(&[], vec![rename]);
    let cluster = cluster(&[table("lost", "t", 11), table("live", "t", 1)]);
    let error = changed.check_ddls(&select(&changed, &cluster).restored, &cluster).unwrap_err();
    assert!(error.to_string().contains("lost.t, live.t"), "{error}");
}
