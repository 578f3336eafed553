//! The plan of a rescue. It is stored in the database as JSON, so fields may only be added.
//! `testdata/formats/rescue-plans-1.json` is a frozen example.

use std::collections::BTreeSet;

use binlog_catalog::names::QualifiedName;
use binlog_sql_client::definitions::ForeignKey;
use binlog_types::{CommitTs, JobId, RecordId};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Labels the changes of one incident, or of a part of it, as mistakes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The ID that `-revert` accepts.
    pub id: String,
    /// The incident's ID in the list.
    pub incident: String,
    /// A lower bound on the commit_ts of the mistakes.
    pub first: CommitTs,
    /// The damaged tables, by their names at the time.
    pub tables: BTreeSet<QualifiedName>,
    /// The mistaken transactions. They are stored separately, because they may not fit in one row.
    #[serde(skip)]
    pub transactions: BTreeSet<RecordId>,
    /// The `transactions` outside the user's own selection. Not persisted, so only the running
    /// command knows them.
    #[serde(skip)]
    pub inferred: BTreeSet<RecordId>,
    /// The DDLs that removed data. Mistaken inserts into a dropped table count as a load.
    pub ddls: Vec<DdlMistake>,
    /// `None` if all changes of the transactions are mistakes.
    pub part: Option<Part>,
    /// The groups that the user has kept with `-except`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub kept_groups: BTreeSet<String>,
    /// The digest of the findings that the user has dismissed with `-dismiss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dismissed: Option<String>,
    /// The transactions are TTL deletes, which are not logged in binlog mode.
    pub needs_capture: bool,
    /// The plan is inactive, so its labels no longer apply. The replay still skips the writes of
    /// its runs.
    pub is_reverted: bool,
    /// Oldest first.
    pub answers: Vec<Answer>,
    /// Oldest first.
    pub runs: Vec<Run>,
    /// The plans that have labeled any of its rows. Their mistakes are part of its history.
    pub shared: BTreeSet<String>,
    /// Its last command left nothing unresolved.
    pub is_complete: bool,
    /// The timestamp by which all runs had committed, or `None` if a command is running or was
    /// interrupted.
    pub ended_at: Option<CommitTs>,
}

/// A DDL that has removed data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DdlMistake {
    /// Its position in the binlogs.
    pub commit_ts: CommitTs,
    /// Its job in TiDB.
    pub job: JobId,
    /// Its tables that the user has selected.
    pub tables: BTreeSet<QualifiedName>,
}

/// What `-table` and `-where` select. The children of these rows belong to the part, too.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Part {
    /// The selected tables.
    pub tables: BTreeSet<QualifiedName>,
    /// The text of `-where`.
    pub condition: Option<String>,
    /// The foreign keys among the incident's tables at the time the user confirmed the plan.
    pub references: Vec<Reference>,
}

/// Columns of a child that refer to columns of a parent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say it")]
pub struct Reference {
    pub child: QualifiedName,
    pub child_columns: Vec<String>,
    pub parent: QualifiedName,
    pub parent_columns: Vec<String>,
}

/// The user's answer to the conflicts in a column.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    /// `DB.TABLE.COLUMN`.
    pub column: String,
    /// The flag that the user gave.
    pub resolution: Resolution,
    /// The plans that were active at the time. Any other mistake in a value creates a new conflict.
    pub counted: BTreeSet<String>,
    /// When the command with the flag ended. Later changes create new conflicts.
    pub through: Option<CommitTs>,
}

/// How an [`Answer`] resolves a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resolution {
    /// `-counters`: the delta of the kept change is applied to the target.
    Counter,
    /// `-keep-newer`: the new value of the kept change becomes the target.
    KeepNewer,
}

/// A set of rescue transactions that moved rows toward their targets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Run {
    /// The ID in their marker rows.
    pub id: String,
    /// The plans whose mistakes were skipped when computing these targets.
    pub shared: BTreeSet<String>,
    /// The run reverted the plan.
    pub reverts: bool,
    /// The targets depend on answers that release 0.3.0 did not store.
    pub lacks_answers: bool,
}

impl Plan {
    /// Creates a plan with no mistakes yet. The same part of the same incident always gets the same
    /// ID.
    pub fn new(incident: &str, first: CommitTs, part: Option<Part>) -> Self {
        let digest = part.as_ref().map(|part| hex::encode(Sha256::digest(part.to_string())));
        let id =
            digest.map_or(incident.to_owned(), |digest| format!("{incident}-part-{digest:.12}"));
        Plan { id, incident: incident.to_owned(), first, part, ..Plan::default() }
    }

    /// Appends a digest of the transactions to the ID, for a plan whose transactions differ from
    /// its incident's. The same transactions always yield the same ID.
    pub fn add_transactions_to_id(&mut self) {
        let mut digest = Sha256::new();
        for record in &self.transactions {
            digest.update(format!("{}-{} ", record.commit_ts, record.start_ts));
        }
        self.id += &format!("-with-{}", hex::encode(&digest.finalize()[..6]));
    }
}

impl From<&ForeignKey> for Reference {
    fn from(key: &ForeignKey) -> Self {
        let columns = key.columns.iter().map(|one| (one.child.clone(), one.parent.clone()));
        let (child_columns, parent_columns) = columns.unzip();
        let ForeignKey { child, parent, .. } = key.clone();
        Reference { child, child_columns, parent, parent_columns }
    }
}

impl std::fmt::Display for Part {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&Vec::from_iter(self.tables.iter().map(ToString::to_string)).join(","))?;
        self.condition.iter().try_for_each(|condition| write!(f, " where {condition}"))
    }
}
