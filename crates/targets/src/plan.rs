//! The plan of a rescue. The database keeps it as JSON, so fields may only be added.
//! `testdata/formats/rescue-plans-1.json` has a frozen example.

use std::collections::BTreeSet;

use binlog_catalog::internals::QualifiedName;
use binlog_database::definitions::ForeignKey;
use binlog_types::{CommitTs, JobId, RecordId};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Labels the changes of one incident, or of a part of it, as mistakes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// What `-revert` takes.
    pub id: String,
    /// The id in the list.
    pub incident: String,
    /// No mistake is older.
    pub first: CommitTs,
    /// The harmed tables, by their names at the time.
    pub tables: BTreeSet<QualifiedName>,
    /// The mistaken transactions. They may be too many for one row, so they are stored apart.
    #[serde(skip)]
    pub transactions: BTreeSet<RecordId>,
    /// The `transactions` outside of the user's own selection. Only the running command knows them.
    #[serde(skip)]
    pub inferred: BTreeSet<RecordId>,
    /// The DDLs that have removed data. Mistaken inserts into a dropped table are a load.
    pub ddls: Vec<DdlMistake>,
    /// `None`: all changes of the transactions are mistakes.
    pub part: Option<Part>,
    /// The groups that the user has kept with `-except`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub kept_groups: BTreeSet<String>,
    /// The digest of the findings that the user has dismissed with `-dismiss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dismissed: Option<String>,
    /// Binlogs lack the transactions, which are the deletes of a TTL.
    pub needs_capture: bool,
    /// The labels no longer count. What the runs have written is still skipped.
    pub is_reverted: bool,
    /// Oldest first.
    pub answers: Vec<Answer>,
    /// Oldest first.
    pub runs: Vec<Run>,
    /// The plans that have had labels in its rows. Their mistakes are a part of its history.
    pub shared: BTreeSet<String>,
    /// Its last command has left nothing.
    pub is_complete: bool,
    /// All runs have committed by then. `None`: a command is at work, or was interrupted.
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
    /// The foreign keys among the incident's tables, when the user agreed.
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

/// What the user has said about the conflicts in a column.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    /// `DB.TABLE.COLUMN`.
    pub column: String,
    /// The flag.
    pub resolution: Resolution,
    /// The plans that counted at the time. Other mistakes in a value make another conflict.
    pub counted: BTreeSet<String>,
    /// The end of the command with the flag. Later changes make other conflicts.
    pub through: Option<CommitTs>,
}

/// How an [`Answer`] resolves a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resolution {
    /// `-counters`: the kept change counts with its difference.
    Counter,
    /// `-keep-newer`: the kept change counts with its new value.
    KeepNewer,
}

/// Transactions that have moved rows towards their targets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Run {
    /// The id in their marks.
    pub id: String,
    /// The plans whose mistakes these targets have skipped.
    pub shared: BTreeSet<String>,
    /// It has taken the plan back.
    pub reverts: bool,
    /// The targets follow from answers that 0.3.0 has not stored.
    pub lacks_answers: bool,
}

impl Plan {
    /// A plan that has no mistakes yet. The same part of the same incident gets the same id.
    pub fn new(incident: &str, first: CommitTs, part: Option<Part>) -> Self {
        let digest = part.as_ref().map(|part| format!("{:x}", Sha256::digest(part.to_string())));
        let id =
            digest.map_or(incident.to_owned(), |digest| format!("{incident}-part-{digest:.12}"));
        Plan { id, incident: incident.to_owned(), first, part, ..Plan::default() }
    }

    /// For a plan with other transactions than its incident. The same ones get the same id.
    pub fn add_transactions_to_id(&mut self) {
        let mut digest = Sha256::new();
        for record in &self.transactions {
            digest.update(format!("{}-{} ", record.commit_ts, record.start_ts));
        }
        self.id += &format!("-with-{:.12x}", digest.finalize());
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
