//! The replicated databases and tables at a snapshot timestamp, as read from TiKV.

use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{Database, TableFilter, TableKind, TableRef, meta};
use binlog_cluster::{SchemaSnapshot, TikvClient};
use binlog_proto::store::ObjectKind;
use binlog_types::{CommitTs, SchemaVersion};

use super::failure::Failure;

/// The replicated part of the upstream schema.
#[derive(Debug, Default)]
pub struct Schema {
    /// The snapshot timestamp.
    pub at: CommitTs,
    /// The databases that may have replicated tables.
    pub databases: Vec<Arc<Database>>,
    /// Tables, views and sequences, by [`QualifiedName::folded`].
    pub objects: BTreeMap<QualifiedName, TableRef>,
}

/// Whether an object is an ordinary table, as opposed to a view, sequence or temporary table.
pub fn stores_rows(object: &&TableRef) -> bool {
    object.table.kind == TableKind::Table && !object.table.temporary
}

impl Schema {
    pub(crate) async fn read(
        tikv: &TikvClient,
        filter: &TableFilter,
        checkpoint_schema: &str,
        at: CommitTs,
    ) -> Result<Self, Failure> {
        // A source that is itself a replica has a checkpoint schema. A copy of that schema would
        // overwrite this drainer's checkpoint.
        let is_wanted =
            |name: &str| filter.needs_database(name) && !name.is_same_name(checkpoint_schema);
        let snapshot = SchemaSnapshot::read_databases(tikv, at.ts(), is_wanted).await;
        let snapshot = snapshot.map_err(unavailable)?;
        let unreadable =
            |error| Failure::Permanent(format!("cannot read the schema from TiKV: {error}"));
        let mut schema = Schema { at, ..Schema::default() };
        // Each database precedes its tables.
        let mut database = None::<Arc<str>>;
        for object in &snapshot.objects {
            if object.kind() == ObjectKind::Database {
                let found =
                    meta::parse_database(&object.json, snapshot.version).map_err(unreadable)?;
                database = Some(found.name.as_str().into());
                schema.databases.push(Arc::new(found));
            } else if let Some(database) = &database {
                let json = binlog_catalog::packed::unpack_json(&object.json);
                let table =
                    Arc::new(meta::parse_table(&json, snapshot.version).map_err(unreadable)?);
                if filter.allows(database, &table.name) {
                    let table = TableRef { schema: Arc::clone(database), table };
                    schema.objects.insert(QualifiedName::of(&table).folded(), table);
                }
            }
        }
        Ok(schema)
    }

    /// Returns the version of the schema at `at`. Reads no tables.
    pub(crate) async fn version(tikv: &TikvClient, at: CommitTs) -> Result<SchemaVersion, Failure> {
        let snapshot = SchemaSnapshot::read_databases(tikv, at.ts(), |_| false).await;
        Ok(snapshot.map_err(unavailable)?.version)
    }

    /// The ordinary tables.
    pub fn tables(&self) -> Vec<&TableRef> {
        self.objects.values().filter(stores_rows).collect()
    }

    /// The views.
    pub fn views(&self) -> Vec<&TableRef> {
        self.objects.values().filter(|object| object.table.kind == TableKind::View).collect()
    }

    /// Looks up an ordinary table by name, case-insensitively.
    pub fn table(&self, name: &QualifiedName) -> Result<&TableRef, Failure> {
        self.objects.get(&name.folded()).filter(stores_rows).ok_or_else(|| unknown_table(name))
    }
}

fn unavailable(error: impl std::fmt::Display) -> Failure {
    Failure::Transient(format!("cannot read the schema from TiKV: {error}"))
}

/// The error for a name that is not in the [`Schema`].
pub fn unknown_table(name: impl std::fmt::Display) -> Failure {
    Failure::Permanent(format!(
        "the source has no table {name}, or the drainer's filter leaves it out"
    ))
}
