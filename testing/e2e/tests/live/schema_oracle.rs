//! Compares each pump's schema history with the definitions that TiDB has in TiKV.
//!
//! It takes the history as a reader gets it that starts long after all DDLs: the newest version of
//! each table, without the jobs from which an earlier reader could derive what is missing.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use binlog_catalog::packed::unpack_json;
use binlog_cluster::{PdClient, SchemaSnapshot, TikvClient};
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{ObjectKind, SchemaObject, SchemaRequest};
use binlog_types::{TlsConfig, Ts};
use serde_json::{Value, json};

use crate::site::Site;

/// Fails unless each pump has the user tables that TiDB had at each of the `times`. No DDL may be
/// running at these times.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn expect_history(site: &Site, times: &[Ts]) -> Result<()> {
    let pd = PdClient::connect(&[site.source.pd_url()], &TlsConfig::default()).await?;
    let tikv = TikvClient::new(pd.clone());
    for &ts in times {
        let snapshot = SchemaSnapshot::read(&tikv, ts).await?;
        let expected = user_tables(&snapshot.objects)?;
        for pump in &site.pumps {
            let request = SchemaRequest {
                cluster_id: pd.cluster_id().0,
                after_version: -1,
                need_version: snapshot.version.0,
                wait_millis: 60_000,
                base_ts: ts.raw(),
                ..SchemaRequest::default()
            };
            let mut client =
                StoreClient::connect(format!("http://127.0.0.1:{}", pump.port())).await?;
            let mut responses = client.schema(request).await?.into_inner();
            let mut objects = Vec::new();
            while let Some(response) = responses.message().await? {
                objects.extend(response.objects);
            }
            // Version 0 is the pump's first snapshot.
            objects.retain(|object| object.schema_version == 0 || object.finished_ts <= ts.raw());
            let found = user_tables(&objects)?;
            let missing = Vec::from_iter(expected.difference(&found));
            let extra = Vec::from_iter(found.difference(&expected));
            ensure!(
                missing.is_empty() && extra.is_empty(),
                "at {ts}, the schema history lacks {missing:#?}, and has {extra:#?}"
            );
        }
    }
    Ok(())
}

/// Describes the newest version of each table. `objects` are in the order of their versions.
fn user_tables(objects: &[SchemaObject]) -> Result<BTreeSet<String>> {
    let newest =
        BTreeMap::from_iter(objects.iter().map(|object| ((object.kind(), object.id), object)));
    let json_of =
        |object: &SchemaObject| serde_json::from_slice::<Value>(&unpack_json(&object.json));
    let mut tables = BTreeSet::new();
    for (&(kind, id), table) in &newest {
        let database = newest.get(&(ObjectKind::Database, table.parent_id));
        let database = database.filter(|database| !database.dropped);
        let Some(database) = database.filter(|_| kind == ObjectKind::Table && !table.dropped)
        else {
            continue;
        };
        let database = json_of(database)?["db_name"]["L"].take();
        if database == "mysql" || database == "sys" {
            continue;
        }
        let mut table = json_of(table)?;
        // A rolled-back PARTITION BY leaves a placeholder in TiDB 7.5.0, whose id is the table's.
        if table["partition"]["definitions"][0]["id"] == id {
            table["partition"].take();
        }
        let parts = |list: &Value, fields: &[&str]| {
            let parts = list.as_array().into_iter().flatten();
            Vec::from_iter(parts.map(|part| {
                Vec::from_iter(fields.iter().map(|field| part.pointer(field).cloned()))
            }))
        };
        let description = json!([
            id,
            database,
            table["name"]["O"],
            parts(&table["cols"], &["/id", "/name/O", "/type/Tp", "/type/Flen", "/default"]),
            parts(&table["index_info"], &["/id", "/idx_name/O", "/is_unique"]),
            parts(&table["fk_info"], &["/ref_schema/L", "/ref_table/L", "/ref_cols/0/L"]),
            parts(&table["partition"]["definitions"], &["/id", "/name/O"]),
        ]);
        tables.insert(description.to_string());
    }
    Ok(tables)
}
