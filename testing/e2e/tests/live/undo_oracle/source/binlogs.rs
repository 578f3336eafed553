//! Puts the records that a TiDB would cause into a pump in memory. Unlike the real one, this pump
//! can show them as captured, needs no heartbeat, and is empty again at once.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use binlog_catalog::encode::{Mutation, delete_row, insert_row, prewrite_value, update_row};
use binlog_catalog::meta::{JobSpec, job_type, objects_of_job};
use binlog_catalog::{Database, Table, Value};
use binlog_proto::binlog::Binlog;
use binlog_proto::prewrite_body;
use binlog_testkit::{FakePump, ddl_binlog, job_value};
use binlog_types::{SchemaVersion, SystemClock};
use prost::Message as _;

use super::DATABASE;
use super::tidb_json::table_after;
use crate::site::Mode;
use crate::undo_oracle::model::{Change, Changes, Definition, Row, as_shown};

const MILLISECOND: u64 = 1 << 18;
/// The pump's clock is ahead, so that reparo never waits for it to reach the present.
const CLOCK_LEAD: u64 = 600_000 * MILLISECOND;
/// The id of each one is its position, from 1 on.
const DATABASES: [&str; 2] = [DATABASE, "tidb_binlog_reparo"];
/// The table in which reparo marks its transactions, with types that hold the same values.
const UNDO: &str = "undo";
const UNDO_BODY: &str = "(id VARCHAR(64) NOT NULL, state VARCHAR(16), account VARCHAR(320), \
    started_utc VARCHAR(19), selection VARCHAR(9999), through_ts BIGINT, conflicts_through_ts \
    BIGINT, plan_digest VARCHAR(64), total_changes BIGINT, done_changes BIGINT, skipped_changes \
    BIGINT, take_back VARCHAR(9999), PRIMARY KEY (id))";

struct KnownTable {
    definition: Definition,
    in_tidb: Table,
}

pub(super) struct Binlogs {
    mode: Mode,
    pub(super) pump: FakePump,
    pub(super) last_ts: u64,
    /// From one record to the next, as a TSO.
    pub(super) distance: u64,
    version: SchemaVersion,
    tables: BTreeMap<String, KnownTable>,
}

impl Binlogs {
    pub(super) fn new(mode: Mode, pump: FakePump) -> Self {
        pump.state.lock().captured_after = (mode == Mode::Capture).then_some(1);
        Binlogs {
            mode,
            pump,
            last_ts: 0,
            distance: MILLISECOND,
            version: SchemaVersion(0),
            tables: BTreeMap::new(),
        }
    }

    /// Starts anew, with only the databases and reparo's table.
    pub(super) fn reset(&mut self) -> Result<()> {
        self.pump.state.lock().records.clear();
        self.pump.state.lock().schema.clear();
        self.tables.clear();
        self.last_ts = SystemClock::handle().unix_millis() * MILLISECOND + CLOCK_LEAD;
        self.version = SchemaVersion(0);
        for (id, name) in (1..).zip(DATABASES) {
            self.run_job(JobSpec {
                job_type: job_type::CREATE_SCHEMA,
                schema_id: id,
                schema_name: name,
                query: &format!("CREATE DATABASE {name}"),
                database: Some(&Database { id, name: name.to_owned(), ..Database::default() }),
                ..JobSpec::default()
            })?;
        }
        let sql = format!("CREATE TABLE `{UNDO}` {UNDO_BODY}");
        self.define(&sql, UNDO, &Definition::parse(UNDO_BODY)?)
    }

    pub(super) fn definition(&self, table: &str) -> Option<&Definition> {
        self.tables.get(table).map(|table| &table.definition)
    }

    pub(super) fn define(&mut self, sql: &str, name: &str, definition: &Definition) -> Result<()> {
        let old = self.tables.get(name).map(|old| &old.in_tidb);
        let in_tidb = table_after(sql, name, definition, SchemaVersion(self.version.0 + 1), old)?;
        let job_type = match sql.split(' ').nth(3) {
            Some("ADD") => job_type::ADD_COLUMN,
            Some("MODIFY") => job_type::MODIFY_COLUMN,
            Some("DROP") => job_type::DROP_TABLE_PARTITION,
            Some("TRUNCATE") => job_type::TRUNCATE_TABLE_PARTITION,
            _ => job_type::CREATE_TABLE,
        };
        let database = usize::from(name == UNDO);
        self.run_job(JobSpec {
            job_type,
            schema_id: database as i64 + 1,
            schema_name: DATABASES[database],
            table_id: in_tidb.id.0,
            query: sql,
            table: Some(&in_tidb),
            ..JobSpec::default()
        })?;
        self.tables.insert(name.to_owned(), KnownTable { definition: definition.clone(), in_tidb });
        Ok(())
    }

    fn run_job(&mut self, job: JobSpec<'_>) -> Result<()> {
        self.version.0 += 1;
        let id = self.version.0;
        let start_ts = self.last_ts + 1;
        let job = JobSpec { id, schema_version: id, start_ts, finished_ts: start_ts, ..job };
        let json = job_value(&job)?.to_string();
        self.pump.state.lock().schema.extend(objects_of_job(json.as_bytes())?);
        self.pump.state.lock().complete = id;
        self.append(&ddl_binlog(id, job.query));
        Ok(())
    }

    /// Returns the start_ts.
    pub(super) fn commit(&mut self, changes: &Changes) -> Result<u64> {
        let mut tables = Vec::new();
        for (name, changes) in changes {
            let KnownTable { definition, in_tidb } = &self.tables[name];
            let shown = as_shown(self.mode, definition, changes);
            let mutations = shown.iter().map(|change| encode(in_tidb, change));
            tables.push((in_tidb.id, mutations.collect::<Result<Vec<_>>>()?));
        }
        tables.retain(|(_, mutations)| !mutations.is_empty());
        tables.sort_by_key(|(id, _)| *id);
        let prewrite_value = Some(prewrite_value(self.version, tables));
        Ok(self.append(&Binlog { prewrite_value, ..Binlog::default() }))
    }

    fn append(&mut self, binlog: &Binlog) -> u64 {
        let start_ts = self.last_ts + 1;
        self.last_ts += self.distance;
        let payload = prewrite_body(binlog).encode_to_vec().into();
        self.pump.state.lock().records.insert((self.last_ts, start_ts), payload);
        self.pump.set_watermark(self.last_ts);
        start_ts
    }
}

fn encode(table: &Table, change: &Change) -> Result<Mutation> {
    let row_id = binlog_e2e::new_row_id();
    let values = |row: &Row| -> Result<binlog_catalog::Row> {
        let value = |(text, column): (&Option<String>, _)| match text {
            Some(text) => Ok(Some(Value::from_text(text.as_bytes(), column)?)),
            None => Ok(Some(Value::Null)),
        };
        row.iter().zip(&table.columns).map(value).collect()
    };
    Ok(match (&change.before, &change.after) {
        (Some(before), Some(after)) => {
            update_row(table, row_id, &values(before)?, &values(after)?)?
        }
        (Some(before), None) => delete_row(table, row_id, &values(before)?)?,
        (None, Some(after)) => insert_row(table, row_id, &values(after)?)?,
        (None, None) => bail!("a change has no row"),
    })
}
