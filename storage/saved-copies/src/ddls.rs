//! Finds the DDLs in a pump's store that removed data from the selected tables.

use binlog_anomaly::damage::{DamagedTable, damaged_tables};
use binlog_anomaly::deletes_data;
use binlog_catalog::TableFilter;
use binlog_catalog::meta::job_type;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::{REPARO_SCHEMA, SCRATCH_PREFIX, undone_job};
use binlog_index::Decoder;
use binlog_proto::PrewriteBody;
use binlog_storage::Store;
use binlog_storage::internals::CopyId;
use binlog_types::{CommitTs, JobId, Range, RecordId};
use prost::Message as _;

use crate::error::Error;

const BATCH_BYTES: usize = 1 << 20;
/// The number of batches to read before yielding to the running copies.
const MAX_BATCHES: usize = 256;
/// The schema state in the early binlog of a DROP COLUMN, which is followed by a final binlog.
const DELETE_ONLY: i32 = 1;

#[derive(Debug)]
pub(crate) struct DdlRecord {
    record: RecordId,
    body: PrewriteBody,
}

/// The data that one DDL job removed.
#[derive(Debug)]
pub(crate) struct Loss {
    /// Names the removed data. Copies with the same subject are *repeats* of each other.
    pub(crate) subject: String,
    pub(crate) database: i64,
    /// Sorted by id, and not empty.
    pub(crate) tables: Vec<DamagedTable>,
}

/// Whether a DDL has removed data that the pump should save.
pub(crate) enum Finding {
    /// The store does not have the DDL's job or tables, at least not yet.
    Unknown,
    Harmless,
    Loss(Loss),
}

pub(crate) fn may_remove_data(kind: u8) -> bool {
    use job_type::*;
    matches!(
        kind,
        DROP_SCHEMA
            | DROP_TABLE
            | TRUNCATE_TABLE
            | DROP_TABLE_PARTITION
            | TRUNCATE_TABLE_PARTITION
            | DROP_COLUMN
            | DROP_COLUMNS
            | MODIFY_COLUMN
            | MULTI_SCHEMA_CHANGE
    )
}

/// Appends the DDLs from a prefix of `range` to `found`, and returns the end of that prefix.
pub(crate) fn read(
    store: &Store,
    range: Range,
    found: &mut Vec<DdlRecord>,
) -> Result<CommitTs, Error> {
    if range.is_empty() {
        return Ok(range.after);
    }
    let mut scan = store.scan(range)?;
    let mut payload = Vec::new();
    let mut batches = 0;
    while batches < MAX_BATCHES || scan.complete_through() <= range.after {
        batches += 1;
        let fragments = scan.next_batch(BATCH_BYTES)?;
        if fragments.is_empty() {
            break;
        }
        for fragment in fragments.iter().filter(|fragment| fragment.ddl) {
            payload.extend_from_slice(&fragment.payload);
            if fragment.last {
                let record =
                    RecordId { commit_ts: fragment.commit_ts, start_ts: fragment.start_ts };
                let body = PrewriteBody::decode(&std::mem::take(&mut payload)[..]).ok();
                found.extend(
                    body.map(|body| DdlRecord { record, body }).filter(DdlRecord::ends_a_job),
                );
            }
        }
    }
    Ok(scan.complete_through().max(range.after))
}

impl DdlRecord {
    pub(crate) fn id(&self) -> CopyId {
        CopyId { commit_ts: self.record.commit_ts, job: JobId(self.body.ddl_job_id) }
    }

    pub(crate) fn query(&self) -> String {
        String::from_utf8_lossy(self.body.ddl_query.as_deref().unwrap_or_default()).into_owned()
    }

    /// Whether this is the final binlog of a DDL job. That excludes the early binlog of a DROP
    /// COLUMN, and sequence values, which TiDB sends as DDLs without a job.
    fn ends_a_job(&self) -> bool {
        self.body.ddl_schema_state != DELETE_ONLY
            && !self.query().to_lowercase().starts_with("select setval")
    }

    pub(crate) fn examine(
        &self,
        store: &Store,
        decoder: &mut Decoder,
        selected: &TableFilter,
    ) -> Result<Finding, Error> {
        let Some(job) = decoder.job(self.id().job)? else { return Ok(Finding::Unknown) };
        if !job.effective || !may_remove_data(job.job_type) || is_own(&job.schema_name) {
            return Ok(Finding::Harmless);
        }
        if store.schema_version() < job.version {
            return Ok(Finding::Unknown);
        }
        decoder.load_schema()?;
        let Some(ddl) = decoder.decode_ddl(self.record, &self.body, &job)? else {
            return Ok(if deletes_data(&job.query) { Finding::Unknown } else { Finding::Harmless });
        };
        let mut tables = damaged_tables(&ddl, selected);
        tables.retain(|one| {
            one.damage.has_values(&one.before.table) && !is_own(&one.before.table.name)
        });
        tables.sort_by_key(|one| one.before.table.id);
        let Some(first) = tables.first().filter(|_| undone_job(&ddl).is_none()) else {
            return Ok(Finding::Harmless);
        };
        let subject = subject_of(job.job_type, first);
        Ok(Finding::Loss(Loss { subject, database: job.schema_id, tables }))
    }
}

/// Builds the subject of a copy from the job type and the first affected table.
pub(crate) fn subject_of(kind: u8, first: &DamagedTable) -> String {
    let name = QualifiedName::of(&first.before);
    let columns = Vec::from_iter(first.damage.columns().iter().map(|column| &*column.name));
    let partitions = first.damage.partitions();
    match kind {
        job_type::DROP_SCHEMA => format!("{}.*", name.database),
        _ if !partitions.is_empty() => format!("{name} (PARTITION {})", partitions.join(", ")),
        _ if !columns.is_empty() => format!("{name} ({})", columns.join(", ")),
        _ => name.to_string(),
    }
}

/// Whether a table or database belongs to reparo, which drops it when it is no longer needed.
fn is_own(name: &str) -> bool {
    name.starts_with(SCRATCH_PREFIX) || name == REPARO_SCHEMA
}
