//! Parses finished DDL jobs, and the schema objects that they created, changed or dropped.

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{SchemaVersion, TableId, Zone};
use bytes::Bytes;
use serde_json::{Map, Value};

use super::job_type;
use super::json_keys::field;
use super::parse::{canonical_json, parse_database, parse_table};
use crate::Error;

const DONE: i64 = 4;
const SYNCED: i64 = 6;

/// A finished DDL job. The schema objects that it describes are stored separately, in the schema
/// history.
#[derive(Clone, Debug)]
pub struct Job {
    /// The job's ID.
    pub id: i64,
    /// TiDB's number for the kind of job, see [`job_type`](super::job_type).
    pub job_type: u8,
    /// The database's ID; for a rename, the new one.
    pub schema_id: i64,
    /// The table's ID; if the job changes the ID, the old one.
    pub table_id: i64,
    /// The database's name.
    pub schema_name: String,
    /// The statement as the user wrote it.
    pub query: String,
    /// The schema version that the job created; 0 if none.
    pub version: SchemaVersion,
    /// Whether the job completed, and was not canceled or rolled back.
    pub done: bool,
    /// Whether the job changed the schema: it completed and created a schema version.
    pub effective: bool,
    /// The time zone of the user's session. `None` if it is UTC or unknown.
    pub zone: Option<Zone>,
    /// The objects that the job created, changed or dropped, in order.
    pub(crate) changed_objects: Vec<ChangedObject>,
    /// The tables that the job describes, in order. A table that is renamed twice appears twice.
    pub(crate) described_tables: Vec<i64>,
    /// The (database, table) names that the job involves. For renames: each old name, followed by
    /// its new one. Empty for older TiDB versions.
    pub(crate) involved_names: Vec<(String, String)>,
    /// The name of the job's table; empty if unknown.
    pub(crate) table_name: String,
    /// The start_ts of the job's last known change of its table. The commit_ts of the job's record
    /// lies between this and `finished_ts`.
    pub(crate) last_change_ts: u64,
    /// When the job ended.
    pub(crate) finished_ts: u64,
    /// When the user submitted the statement.
    pub(crate) start_ts: u64,
    /// When TiDB began to run the job. This is later than `start_ts` if the job was queued.
    pub(crate) run_start_ts: u64,
    /// The version of the job's format: 2 since TiDB 8.4, and lower before that.
    format: i64,
}

/// An object that a job created, changed or dropped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangedObject {
    pub(crate) kind: ObjectKind,
    pub(crate) id: i64,
    pub(crate) dropped: bool,
}

impl Job {
    /// The timestamp at which the job began to run, if known. A snapshot at this timestamp includes
    /// all earlier jobs on the same tables, and none of this job's changes.
    pub fn ran_after(&self) -> Option<u64> {
        (self.run_start_ts > self.start_ts).then_some(self.run_start_ts)
    }

    /// Parses a job.
    ///
    /// # Errors
    /// When the JSON is not a DDL job.
    pub fn parse(json: &[u8]) -> Result<Self, Error> {
        Self::parse_with_objects(json).map(|(job, _)| job)
    }

    /// Parses a job, and the databases and tables that it created, changed or dropped.
    ///
    /// A job does not describe all tables that it changes: FLASHBACK DATABASE omits the database's
    /// tables, and EXCHANGE PARTITION omits the plain table. The schema history finds these.
    ///
    /// # Errors
    /// As [`Job::parse`].
    pub(crate) fn parse_with_objects(json: &[u8]) -> Result<(Self, Vec<SchemaObject>), Error> {
        FullJob::of(&parse_json(json)?)?.into_job_and_objects()
    }

    /// The tables that the job describes and that still exist after it.
    pub(crate) fn remaining_tables(&self) -> impl Iterator<Item = TableId> {
        let tables =
            self.changed_objects.iter().filter(|o| o.kind == ObjectKind::Table && !o.dropped);
        tables.map(|o| TableId(o.id))
    }

    /// The table that receives rows committed under the ID `old` after this job has retired that
    /// ID. `None` if the job dropped or truncated the table instead.
    #[doc(hidden)]
    pub fn successor_of(&self, old: TableId) -> Option<TableId> {
        use job_type::{ALTER_TABLE_PARTITIONING, EXCHANGE_TABLE_PARTITION, REMOVE_PARTITIONING};
        // After an exchange, the plain table's old ID identifies a partition of the table that the
        // job describes.
        let keeps_rows = matches!(
            self.job_type,
            ALTER_TABLE_PARTITIONING | REMOVE_PARTITIONING | EXCHANGE_TABLE_PARTITION
        );
        self.remaining_tables().next().filter(|_| keeps_rows && self.table_id == old.0)
    }

    /// Whether the job reorganized partitions in a TiDB version that gives a mirrored insert its
    /// own hidden row ID. In a keyless table, the mirror is then a second row in the binlog, and
    /// may become one in TiDB. TiDB 8.5 keeps the row ID: see `partitionedTableAddRecord` in
    /// <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/table/tables/partition.go>.
    pub(crate) fn duplicates_keyless_rows(&self) -> bool {
        let reorganizes = job_type::reorganizes_partitions(self.job_type);
        // A job that was canceled before its first step has no version.
        reorganizes && self.format < 2 && self.version > SchemaVersion(0)
    }

    /// Whether the job changed a table that TiDB uses internally.
    pub fn is_internal(&self) -> bool {
        self.table_id > super::MAX_GLOBAL_ID
    }
}

/// A job with its arguments and the objects that it describes.
#[derive(Clone, Debug)]
struct FullJob {
    job: Job,
    start_ts: u64,
    args: Value,
    result: JobResult,
}

#[derive(Clone, Debug, Default)]
struct JobResult {
    database: Option<Value>,
    table: Option<Value>,
    multiple: Vec<Value>,
    finished_ts: u64,
}

impl FullJob {
    fn of(value: &Value) -> Result<Self, Error> {
        let job = Fields::of(value, "DDL job")?;
        let binlog = match field(job.0, "binlog") {
            Some(info) => Fields::of(info, "result of a DDL job")?,
            None => Fields(&Map::new()),
        };
        let object = |name: &str| field(binlog.0, name).cloned();
        let multiple = field(binlog.0, "multipletableinfos").and_then(Value::as_array);
        let version = binlog.int("schemaversion")?;
        let multiple: Vec<Value> =
            multiple.into_iter().flatten().filter(|t| !t.is_null()).cloned().collect();
        let id = |table: &Value| field(table.as_object()?, "id")?.as_i64();
        let done = matches!(job.int("state")?, DONE | SYNCED);
        Ok(FullJob {
            job: Job {
                id: job.required_number("id")?,
                // Treat a kind that does not fit into a byte like any other unknown kind.
                job_type: u8::try_from(job.required_number("type")?).unwrap_or(u8::MAX),
                schema_id: job.int("schema_id")?,
                table_id: job.int("table_id")?,
                schema_name: job.text("schema_name"),
                query: job.text("query"),
                version: SchemaVersion(version),
                done,
                effective: done && version > 0,
                zone: zone(job.0),
                changed_objects: Vec::new(),
                described_tables: multiple.iter().filter_map(id).collect(),
                involved_names: involved_names(job.0),
                table_name: job.text("table_name"),
                last_change_ts: 0,
                format: job.int("version")?,
                start_ts: job.int("start_ts")? as u64,
                run_start_ts: job.int("real_start_ts")?.max(job.int("start_ts")?) as u64,
                finished_ts: binlog.int("finishedts")? as u64,
            },
            start_ts: job.int("start_ts")? as u64,
            args: field(job.0, "raw_args").cloned().unwrap_or_default(),
            result: JobResult {
                database: object("dbinfo"),
                table: object("tableinfo"),
                multiple,
                finished_ts: binlog.int("finishedts")? as u64,
            },
        })
    }

    fn into_job_and_objects(mut self) -> Result<(Job, Vec<SchemaObject>), Error> {
        let objects = self.objects()?;
        let changed_objects =
            objects.iter().map(|o| ChangedObject { kind: o.kind(), id: o.id, dropped: o.dropped });
        self.job.changed_objects = changed_objects.collect();
        self.job.last_change_ts =
            self.result.table.as_ref().map_or(0, |table| self.visible_since(table));
        Ok((self.job, objects))
    }

    fn objects(&self) -> Result<Vec<SchemaObject>, Error> {
        use job_type::*;
        if !self.job.effective {
            return Ok(Vec::new());
        }
        let mut objects = Vec::new();
        match self.job.job_type {
            DROP_SCHEMA => {
                objects.push(self.dropped(ObjectKind::Database, self.job.schema_id));
                // Find the IDs of the dropped tables. Depending on the TiDB version, they are in
                // the first argument, the second argument, or a named argument.
                let named =
                    self.args.as_object().and_then(|args| field(args, "all_dropped_table_ids"));
                let in_order = self.args.as_array().into_iter().flatten();
                let lists = named.into_iter().chain(in_order).filter_map(Value::as_array);
                let tables = lists.flatten().filter_map(Value::as_i64);
                objects.extend(tables.map(|id| self.dropped(ObjectKind::Table, id)));
            }
            DROP_TABLE | DROP_VIEW | DROP_SEQUENCE => {
                objects.push(self.dropped(ObjectKind::Table, self.job.table_id))
            }
            _ => {
                if let Some(database) = &self.result.database {
                    objects.push(self.database(database)?);
                }
                // A job on several tables lists all of them in `multiple`, and repeats the last one
                // in `table`.
                let tables = if self.result.multiple.is_empty() {
                    self.result.table.as_slice()
                } else {
                    self.result.multiple.as_slice()
                };
                for table in tables {
                    let object = self.table(table)?;
                    objects.retain(|o| (o.kind, o.id) != (object.kind, object.id));
                    objects.push(object);
                }
                // The job gave the table a new ID (TRUNCATE, new partitioning, exchange): mark the
                // old ID as dropped.
                let tables = || objects.iter().filter(|o| o.kind == ObjectKind::Table as i32);
                if self.job.table_id != 0
                    && tables().count() > 0
                    && tables().all(|o| o.id != self.job.table_id)
                {
                    objects.push(self.dropped(ObjectKind::Table, self.job.table_id));
                }
            }
        }
        Ok(objects)
    }

    fn object(&self, kind: ObjectKind, id: i64) -> SchemaObject {
        SchemaObject {
            kind: kind as i32,
            id,
            schema_version: self.job.version.0,
            finished_ts: self.result.finished_ts,
            ..SchemaObject::default()
        }
    }

    fn dropped(&self, kind: ObjectKind, id: i64) -> SchemaObject {
        let (parent_id, finished_ts) = match (kind, self.result.table.as_ref()) {
            (ObjectKind::Table, Some(table)) => (self.job.schema_id, self.visible_since(table)),
            (ObjectKind::Table, None) => (self.job.schema_id, self.result.finished_ts),
            _ => (0, self.result.finished_ts),
        };
        SchemaObject { dropped: true, parent_id, finished_ts, ..self.object(kind, id) }
    }

    fn database(&self, value: &Value) -> Result<SchemaObject, Error> {
        let json = canonical_json(value);
        let id = parse_database(&json, self.job.version)?.id;
        // Use the job's start_ts. It is harmless if a database appears slightly early, because it
        // has no rows.
        Ok(SchemaObject {
            json,
            finished_ts: self.start_ts,
            ..self.object(ObjectKind::Database, id)
        })
    }

    fn table(&self, value: &Value) -> Result<SchemaObject, Error> {
        let json = canonical_json(value);
        let id = parse_table(&json, self.job.version)?.id.0;
        // RENAME TABLES does not give each table's database here. The schema history derives it
        // later.
        let parent_id =
            if self.job.job_type == job_type::RENAME_TABLES { 0 } else { self.job.schema_id };
        Ok(SchemaObject {
            json,
            parent_id,
            finished_ts: self.visible_since(value),
            ..self.object(ObjectKind::Table, id)
        })
    }

    /// The time at which the job's change became visible.
    ///
    /// `FinishedTS` can be seconds too late. The table's `update_timestamp` is exact, but some jobs
    /// do not set it, so it is used only if it falls between the job's start and finish.
    fn visible_since(&self, table: &Value) -> u64 {
        let stamp = table.as_object().and_then(|table| field(table, "update_timestamp"));
        let stamp = stamp.and_then(Value::as_u64).unwrap_or(0);
        let stamped = stamp != 0 && (self.start_ts..=self.result.finished_ts).contains(&stamp);
        // A RENAME of a foreign key's parent sets it in the first step, but readers keep the old
        // name until the last one.
        let is_rename =
            matches!(self.job.job_type, job_type::RENAME_TABLE | job_type::RENAME_TABLES);
        if stamped && !is_rename { stamp } else { self.result.finished_ts }
    }
}

fn involved_names(job: &Map<String, Value>) -> Vec<(String, String)> {
    let list = field(job, "involving_schema_info")
        .and_then(Value::as_array)
        .map(Vec::as_slice)
        .unwrap_or_default();
    let text = |entry: &Map<String, Value>, name: &str| {
        field(entry, name).and_then(Value::as_str).unwrap_or_default().to_owned()
    };
    list.iter()
        .filter_map(Value::as_object)
        .map(|entry| (text(entry, "database"), text(entry, "table")))
        .collect()
}

/// The time zone of the job's session. Only jobs that may rewrite rows have it.
fn zone(job: &Map<String, Value>) -> Option<Zone> {
    let location = field(field(job, "reorg_meta")?.as_object()?, "location")?.as_object()?;
    let name = field(location, "name").and_then(Value::as_str).unwrap_or_default();
    let offset = field(location, "offset").and_then(Value::as_i64).unwrap_or(0);
    Zone::of_location(name, i32::try_from(offset).ok()?)
}

fn parse_json(json: &[u8]) -> Result<Value, Error> {
    serde_json::from_slice(json).map_err(|source| Error::Json { what: "DDL job".into(), source })
}

/// The fields of a JSON object.
struct Fields<'a>(&'a Map<String, Value>);

impl<'a> Fields<'a> {
    fn of(value: &'a Value, what: &str) -> Result<Self, Error> {
        value
            .as_object()
            .map(Fields)
            .ok_or_else(|| Error::Schema(format!("the {what} is not a JSON object: {value:.80}")))
    }

    fn number(&self, name: &str) -> Result<Option<i64>, Error> {
        let Some(value) = field(self.0, name) else { return Ok(None) };
        // Timestamps are unsigned, but none needs the 64th bit.
        let number = value.as_i64().or_else(|| value.as_u64().map(|v| v as i64));
        number
            .map(Some)
            .ok_or_else(|| Error::Schema(format!("DDL job: {name} is not an integer: {value:.80}")))
    }

    fn int(&self, name: &str) -> Result<i64, Error> {
        Ok(self.number(name)?.unwrap_or(0))
    }

    fn required_number(&self, name: &str) -> Result<i64, Error> {
        self.number(name)?.ok_or_else(|| Error::Schema(format!("DDL job: {name} is missing")))
    }

    fn text(&self, name: &str) -> String {
        field(self.0, name).and_then(Value::as_str).unwrap_or_default().to_owned()
    }
}

/// Returns the objects that a job created, changed or dropped, and then the job itself as a schema
/// object. A canceled job changed none.
///
/// # Errors
/// When the JSON is not a DDL job, or describes something that is not a DBInfo or TableInfo.
pub fn objects_of_job(json: &[u8]) -> Result<Vec<SchemaObject>, Error> {
    let value = parse_json(json)?;
    let parsed = FullJob::of(&value)?;
    let mut objects = parsed.objects()?;
    let id = parsed.job.id;
    let parent_id = parsed.job.schema_id;
    objects.push(SchemaObject {
        json: canonical_json(&value),
        parent_id,
        finished_ts: finished_ts_of(&value),
        ..parsed.object(ObjectKind::Job, id)
    });
    Ok(objects)
}

/// The job's finish time, or else its start time; 0 if unknown. A job without a schema version can
/// be ordered in the history only by this time.
fn finished_ts_of(job: &Value) -> u64 {
    let number = |object: Option<&Value>, name: &str| {
        object
            .and_then(Value::as_object)
            .and_then(|o| field(o, name))
            .and_then(Value::as_u64)
            .filter(|ts| *ts != 0)
    };
    let result = job.as_object().and_then(|o| field(o, "binlog"));
    number(result, "finishedts").or_else(|| number(Some(job), "start_ts")).unwrap_or(0)
}

/// Wraps a job that cannot be parsed in a schema object. Readers get an error when they reach the
/// job's binlog.
pub fn unreadable_job(id: i64, json: &[u8]) -> SchemaObject {
    SchemaObject {
        kind: ObjectKind::Job as i32,
        id,
        json: Bytes::copy_from_slice(json),
        finished_ts: serde_json::from_slice(json).map_or(0, |value| finished_ts_of(&value)),
        ..SchemaObject::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_match_in_any_case() {
        let json = br#"{"ID":7,"Type":4,"schema_ID":2,"Table_id":10,"State":6,"Query":"drop table t","Start_TS":5,
            "BINLOG":{"schemaversion":9,"FINISHEDTS":50,"tableInfo":{"ID":10,"Name":{"o":"t","l":"t"},"Update_Timestamp":7}}}"#;
        let (job, objects) = Job::parse_with_objects(json).unwrap();
        assert_eq!((job.id, job.job_type, job.version.0, job.effective), (7, 4, 9, true));
        assert_eq!(
            (objects.len(), objects[0].id, objects[0].finished_ts, objects[0].dropped),
            (1, 10, 7, true)
        );
    }

    #[test]
    fn dropped_tables_are_found_in_each_form_of_arguments() {
        for args in ["[[10,11]]", "[true,[10,11]]", r#"{"all_dropped_table_ids":[10,11]}"#] {
            let json = format!(
                r#"{{"id":7,"type":2,"schema_id":2,"state":6,"raw_args":{args},"binlog":{{"SchemaVersion":9,"DBInfo":{{"id":2,"db_name":"d"}}}}}}"#
            );
            let ids: Vec<i64> =
                Job::parse_with_objects(json.as_bytes()).unwrap().1.iter().map(|o| o.id).collect();
            assert_eq!(ids, [2, 10, 11], "{args}");
        }
    }

    #[test]
    fn every_job_has_a_finished_ts() {
        let finished_ts =
            |json: &str| objects_of_job(json.as_bytes()).unwrap().pop().unwrap().finished_ts;
        let rolled_back = |binlog: &str| {
            format!(r#"{{"id":7,"type":61,"state":3,"start_ts":5,"binlog":{binlog}}}"#)
        };
        assert_eq!(finished_ts(&rolled_back(r#"{"SchemaVersion":0,"FinishedTS":50}"#)), 50);
        for without in [r#"{"SchemaVersion":0,"FinishedTS":0}"#, "null"] {
            assert_eq!(finished_ts(&rolled_back(without)), 5, "{without}");
        }
        let unreadable = |json: &str| unreadable_job(7, json.as_bytes()).finished_ts;
        assert_eq!(unreadable(r#"{"id":7,"type":{},"START_TS":5,"binlog":{"FinishedTS":50}}"#), 50);
        assert_eq!((unreadable(r#"{"id":7,"start_ts":5,"binlog":3}"#), unreadable("{")), (5, 0));
    }

    #[test]
    fn a_job_has_its_sessions_time_zone() {
        let zone = |meta: &str| {
            let json = format!(r#"{{"id":7,"type":12,"reorg_meta":{meta}}}"#);
            Job::parse(json.as_bytes()).unwrap().zone.map(|zone| zone.name().to_owned())
        };
        assert_eq!(zone("null"), None);
        assert_eq!(zone(r#"{"location":{"name":"Etc/UTC","offset":0}}"#), None);
        assert_eq!(
            zone(r#"{"location":{"name":"UTC","offset":28800}}"#).as_deref(),
            Some("+08:00")
        );
        assert_eq!(zone(r#"{"Location":{"Name":"Asia/Tokyo"}}"#).as_deref(), Some("Asia/Tokyo"));
    }

    #[test]
    fn malformed_jobs_are_errors() {
        for (bad, reason) in [
            ("", "cannot parse the DDL job"),
            ("[]", "the DDL job is not a JSON object"),
            ("{}", "id is missing"),
            (r#"{"id":1}"#, "type is missing"),
            (r#"{"id":"x","type":1}"#, "id is not an integer"),
            (r#"{"id":1,"type":1,"binlog":3}"#, "the result of a DDL job is not a JSON object"),
        ] {
            let error = Job::parse(bad.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(reason), "{bad}: {error}");
        }
        assert_eq!(Job::parse(br#"{"id":1,"type":777}"#).unwrap().job_type, 255);
    }
}
