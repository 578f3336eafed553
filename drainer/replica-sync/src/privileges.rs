//! Checks the privileges of the upstream and downstream accounts before a copy writes anything.

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{TableKind, TableRef};
use binlog_sql_client::{Destination, Grants, Session};
use binlog_upstream::Failure;

use super::access::Access;

/// Needed for the drainer's own tables, and for the replicated ones.
const BASIC_PRIVILEGES: [&str; 6] = ["SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP"];
/// Needed in addition for the replicated tables. Without TRIGGER, a swap cannot see a table's
/// triggers, and would silently lose them.
const REPLICA_PRIVILEGES: [&str; 4] = ["ALTER", "INDEX", "REFERENCES", "TRIGGER"];

/// Checks the privileges for copying `objects`. The error lists the GRANT statements to run.
pub(super) async fn check(access: &Access, objects: &[&TableRef]) -> Result<(), Failure> {
    let settings = &access.context.settings;
    let mut source = grants_in(&Destination::MySql(access.settings.server.clone())).await?;
    let mut destination = grants_in(&access.destination).await?;
    for table in ["tidb", "tidb_ddl_job"] {
        source.require(&["SELECT"], "mysql", Some(table));
    }
    destination.require(&BASIC_PRIVILEGES, &settings.sink.checkpoint_schema, None);
    for object in objects {
        let name = QualifiedName::of(object);
        let target = settings.routes.pair(object)?.target;
        source.require(&["SELECT"], &name.database, Some(&name.table));
        destination.require(
            &[&BASIC_PRIVILEGES[..], &REPLICA_PRIVILEGES].concat(),
            &target.schema,
            None,
        );
        if object.table.kind == TableKind::View {
            source.require(&["SHOW VIEW"], &name.database, Some(&name.table));
            destination.require(&["CREATE VIEW"], &target.schema, None);
        }
    }
    let missing = [("upstream", source.missing()), ("downstream", destination.missing())];
    let advice = missing.iter().filter(|(_, grants)| !grants.is_empty());
    let advice: Vec<String> =
        advice.map(|(side, grants)| format!("Run in the {side}: {}", grants.join(" "))).collect();
    if advice.is_empty() {
        Ok(())
    } else {
        Err(Failure::Permanent(format!("a copy needs more privileges. {}", advice.join(" "))))
    }
}

async fn grants_in(database: &Destination) -> Result<Grants, Failure> {
    let mut session = Session::open(database).await?;
    let grants = Grants::of(&mut session).await?;
    session.close().await;
    Ok(grants)
}
