//! Restores lost indexes and constraints, and compares the tables with their definitions from
//! before the incident.

use std::collections::BTreeSet;

use anyhow::Result;
use binlog_anomaly::incidents::{HarmfulDdl, Incident, LostPart, PartKind};
use binlog_anomaly::narrows;
use binlog_catalog::TableRef;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::marker;
use binlog_sql_client::definitions;
use binlog_sql_client::names::{backtick, mysql_table};
use binlog_sql_client::shown_table::{Kind, ShownTable};
use binlog_types::server_message_without_values;
use binlog_undo_ddl::parts;

use crate::cluster::Cluster;
use crate::verdict::Verdict;

/// A table's current name and definition in the database.
pub(crate) struct Present {
    pub(crate) name: QualifiedName,
    pub(crate) shown: ShownTable,
}

/// Finds the table by name, falling back to its ID.
pub(crate) async fn present(cluster: &mut Cluster, table: &TableRef) -> Result<Option<Present>> {
    let session = &mut cluster.session;
    let mut name = QualifiedName::of(table);
    if !session.has_table(&name.database, &name.table).await? {
        let mut all = session.read(definitions::table_ids()).await?.into_iter();
        let Some((renamed, _)) = all.find(|(_, id)| *id == table.table.id) else { return Ok(None) };
        name = renamed;
    }
    let text = session.read(definitions::create_table(&name.database, &name.table)).await?;
    Ok(text.and_then(|text| ShownTable::parse(&text)).map(|shown| Present { name, shown }))
}

pub(crate) async fn alter(
    cluster: &mut Cluster,
    harmful: &HarmfulDdl,
    name: &QualifiedName,
    clause: &str,
) -> Result<(), String> {
    let table = mysql_table(&name.database, &name.table);
    let sql = format!("ALTER TABLE {table} {} {clause}", marker(harmful.ddl.job_id));
    let result = cluster.session.execute_ddl(Some(&name.database), &sql, false).await;
    result.map(drop).map_err(|error| {
        format!(
            "{}. Once that is fixed, run ALTER TABLE {table} {clause}",
            server_message_without_values(&error.cause().to_string())
        )
    })
}

/// Must be called after the rows are restored. Indexes are added first, because foreign keys need
/// them.
pub(crate) async fn add_lost_parts(
    cluster: &mut Cluster,
    ddls: &[HarmfulDdl],
    verdict: &mut Verdict,
) -> Result<()> {
    let mut lost: Vec<_> = ddls
        .iter()
        .flat_map(|harmful| harmful.lost_parts.iter().map(move |part| (harmful, part)))
        .collect();
    lost.sort_by_key(|(_, part)| part.kind);
    // Otherwise TiDB adds a foreign key without validating the existing rows.
    cluster.session.execute("SET SESSION foreign_key_checks = 1").await?;
    for (harmful, part) in lost {
        if is_interim_key(part, ddls) {
            if let Some(Present { name, shown }) = present(cluster, &part.table).await?
                && has_part(&shown, part)
            {
                verdict.differences.push(format!(
                    "{name} has a foreign key that the same migration added before it dropped the \
                     table: ALTER TABLE {} DROP FOREIGN KEY {}",
                    mysql_table(&name.database, &name.table),
                    backtick(&part.name)
                ));
            }
        } else if part.is_unenforced_key() {
            verdict.notes.push(format!(
                "NOTE: the foreign key {} of {} does not return, because TiDB did not enforce it",
                part.name,
                QualifiedName::of(&part.table)
            ));
        } else if let Some(why) = add_part(cluster, harmful, part).await? {
            verdict.differences.push(format!(
                "{} is missing {}: {why}",
                QualifiedName::of(&part.table),
                part.name
            ));
        } else {
            verdict.restored_parts += 1;
            verdict.add_detail(format!(
                "{} has {} again.",
                QualifiedName::of(&part.table),
                part.name
            ));
        }
    }
    cluster.session.execute("SET SESSION foreign_key_checks = 0").await?;
    verdict.notes.extend(ddls.iter().flat_map(exchange_notes));
    for part in ddls.iter().flat_map(|harmful| &harmful.replaced_indexes) {
        if let Some(Present { name, shown }) = present(cluster, &part.table).await?
            && !has_part(&shown, part)
            && cluster.settings.range.tables.allows(&name.database, &name.table)
            && let Some(definition) = parts::definition(part)
        {
            verdict.differences.push(format!(
                "{name} is missing {}. Another index has its columns, but your migrations may need \
                 its name: ALTER TABLE {} ADD {definition}",
                part.name,
                mysql_table(&name.database, &name.table)
            ));
        }
    }
    Ok(())
}

/// Whether this foreign key existed only during the migration, neither before nor after it.
fn is_interim_key(part: &LostPart, ddls: &[HarmfulDdl]) -> bool {
    let first =
        ddls.iter().flat_map(|one| &one.tables).find(|one| one.table.id == part.table.table.id);
    part.kind == PartKind::ForeignKey
        && first.is_some_and(|one| !one.table.foreign_keys.contains(&part.name))
}

/// Describes the statements that would reverse the partition exchanges. A rescue does not run them,
/// because they would move newer rows out of the partition.
fn exchange_notes(harmful: &HarmfulDdl) -> impl Iterator<Item = String> {
    harmful.exchanges.iter().filter_map(|exchange| {
        let plain = harmful.tables.iter().find(|one| one.table.id == exchange.plain)?;
        let plain = QualifiedName::of(plain);
        Some(format!(
            "NOTE: the rows of {plain} came from a partition. This puts them back, and moves the \
             rows that the partition has now into {plain}: ALTER TABLE {} EXCHANGE PARTITION {} \
             WITH TABLE {}",
            mysql_table(&exchange.partitioned.database, &exchange.partitioned.table),
            backtick(&exchange.partition),
            mysql_table(&plain.database, &plain.table)
        ))
    })
}

/// Adds an index or constraint. Returns the reason if it is still missing afterward.
async fn add_part(
    cluster: &mut Cluster,
    harmful: &HarmfulDdl,
    part: &LostPart,
) -> Result<Option<String>> {
    let Some(table) = present(cluster, &part.table).await? else {
        return Ok(Some("the table is missing".to_owned()));
    };
    if has_part(&table.shown, part) {
        return Ok(None);
    }
    let Some(definition) = parts::definition(part) else {
        return Ok(Some("add it by hand, if you need it".to_owned()));
    };
    if let Err(refusal) = alter(cluster, harmful, &table.name, &format!("ADD {definition}")).await {
        return Ok(Some(refusal));
    }
    let is_back =
        present(cluster, &part.table).await?.is_some_and(|table| has_part(&table.shown, part));
    Ok((!is_back).then(|| format!("TiDB has not added {definition}")))
}

fn has_part(table: &ShownTable, part: &LostPart) -> bool {
    let kind = match part.kind {
        PartKind::Index => Kind::Index,
        PartKind::ForeignKey => Kind::ForeignKey,
        PartKind::Check => Kind::Check,
    };
    let was_unique = kind == Kind::Index
        && part
            .table
            .table
            .indexes
            .iter()
            .any(|index| index.name == part.name && index.unique && !index.primary);
    table.find(kind, &part.name).is_some_and(|found| !was_unique || found.has_word("unique"))
}

/// Reports the columns that are narrower than before the first DDL that damaged their table.
pub(crate) async fn compare_columns(
    cluster: &mut Cluster,
    ddls: &[HarmfulDdl],
    verdict: &mut Verdict,
) -> Result<()> {
    let mut seen = BTreeSet::new();
    let mut tables = Vec::new();
    for harmful in ddls.iter().filter(|harmful| harmful.loses_data) {
        tables.extend(harmful.tables.iter().filter(|one| seen.insert(QualifiedName::of(one))));
    }
    for before in tables {
        let Some(Present { name, .. }) = present(cluster, before).await? else { continue };
        let now = cluster.session.describe(&name.database, &name.table).await?.unwrap_or_default();
        for old in &before.table.columns {
            if now.column(&old.name).is_some_and(|new| narrows(&old.ty, &new.ty)) {
                verdict
                    .differences
                    .push(format!("the column {name}.{} is narrower than before", old.name));
            }
        }
    }
    Ok(())
}

/// Reminds the user to check migration tables. A framework records its migrations in small
/// transactions, which are not part of an incident.
pub(crate) async fn note_migration_tables(
    cluster: &mut Cluster,
    incident: &Incident,
    verdict: &mut Verdict,
) -> Result<()> {
    let databases: BTreeSet<String> =
        incident.tables().into_iter().map(|name| name.database).collect();
    for database in databases {
        let tables = cluster.session.table_names(&database).await?;
        for table in tables.iter().filter(|table| table.ends_with("migrations")) {
            verdict.notes.push(format!(
                "NOTE: check that {database}.{table} lists the migrations that are in effect now"
            ));
        }
    }
    Ok(())
}
