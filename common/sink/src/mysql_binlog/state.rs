//! The state file `tidb-bin.json`, stored next to the binlog files. It holds their checkpoint and
//! everything that determines their GTIDs.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use binlog_formats::mysql_binlog::{Position, Uuid, file_numbers, history};
use binlog_fs::checksum;
use binlog_types::CommitTs;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::ddl::numbering::Numbering;

const FILE_NAME: &str = "tidb-bin.json";
/// The format version of new state files. Version 1 has no `numbering`, and implies the first
/// numbering. An existing file keeps its version, so that the release that created it can still
/// open it.
const VERSION: u32 = 2;

/// The values that must be equal for two drainers to write the same GTIDs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The files contain the transactions after this commit_ts.
    pub start: CommitTs,
    /// Whether the pumps capture changes from TiKV. `None` if no pump is registered.
    pub captures: Option<bool>,
    /// The cluster, and the configuration that selects and routes the tables.
    pub settings: String,
}

/// The effects of earlier DDLs on which the plans of later DDLs depend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DdlState {
    /// The names in the replicas' recycle bin.
    pub(super) recycle_bin: Vec<String>,
    /// The (table id, index id) of each early index drop. The stream repeats such a drop after a
    /// restart, but a replica cannot drop an index twice.
    pub(super) dropped_indexes: BTreeSet<(i64, i64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    version: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    numbering: Option<Numbering>,
    identity: Identity,
    /// The skips and gaps in the stream, as (commit_ts, description). Each one starts a new UUID.
    pub(super) breaks: BTreeSet<(CommitTs, String)>,
    pub(super) checkpoint: CommitTs,
    pub(super) schema_version: i64,
    /// The files are durable up to this position.
    pub(super) synced: Position,
    /// The DDL state at the checkpoint.
    pub(super) ddl: DdlState,
}

/// The numbering of a directory. `None`: it has no state file, or one that its sink will reject.
pub fn saved_numbering(dir: &Path) -> Option<Numbering> {
    let bytes = std::fs::read(dir.join(FILE_NAME)).ok()?;
    Some(State::parse(&bytes).ok()?.numbering())
}

impl State {
    /// Loads the state of a directory, or creates it. An existing state keeps its own `start` and
    /// `captures`, but must match `identity.settings` and the requested `numbering`.
    pub(super) fn open(
        dir: &Path,
        identity: Identity,
        numbering: Option<Numbering>,
    ) -> io::Result<Self> {
        let path = dir.join(FILE_NAME);
        let refuse = |why: String| Err(io::Error::other(format!("{}: {why}", path.display())));
        let state = match std::fs::read(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return refuse(error.to_string());
            }
            Err(_) if !file_numbers(dir)?.is_empty() => {
                return refuse(
                    "it is missing. Move the files away, and write them again".to_owned(),
                );
            }
            Err(_) if identity.captures.is_none() => {
                return refuse("no pump is registered. Start the pumps first".to_owned());
            }
            Err(_) => {
                let state = State {
                    version: VERSION,
                    numbering: Some(numbering.unwrap_or(Numbering::NEWEST)),
                    checkpoint: identity.start,
                    identity,
                    ..State::default()
                };
                state.save(dir)?;
                return Ok(state);
            }
            Ok(bytes) => Self::parse(&bytes).or_else(refuse)?,
        };
        if state.identity.settings != identity.settings {
            return refuse(format!(
                "the files were written for {}, and this drainer has {}. Give it new directories, \
                 and its clients a new snapshot",
                state.identity.settings, identity.settings
            ));
        }
        if let Some(wanted) = numbering.filter(|wanted| *wanted != state.numbering()) {
            return refuse(format!(
                "the files have the GTID numbering {}, and -mysql-numbering is {wanted}. Remove \
                 that flag, or give the drainer new directories",
                state.numbering()
            ));
        }
        Ok(state)
    }

    fn parse(bytes: &[u8]) -> Result<Self, String> {
        checksum::verify(bytes).map_err(|error| error.to_string())?;
        let state: State = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        if state.version <= VERSION && state.numbering().is_known() {
            Ok(state)
        } else {
            Err("a later version of this program has written it".to_owned())
        }
    }

    pub(super) fn save(&self, dir: &Path) -> io::Result<()> {
        binlog_fs::replace_file(
            &dir.join(FILE_NAME),
            checksum::add_to_json(&serde_json::to_string(self)?).as_bytes(),
        )
    }

    pub(super) fn numbering(&self) -> Numbering {
        self.numbering.unwrap_or(Numbering::FIRST)
    }

    pub(super) fn start(&self) -> CommitTs {
        self.identity.start
    }

    /// Returns each server UUID with the first commit_ts that uses it. A UUID is the hash of the
    /// numbering, the identity, and all breaks up to that commit_ts.
    pub(super) fn uuids(&self) -> Vec<(CommitTs, Uuid)> {
        let Identity { start, captures, settings } = &self.identity;
        let first = (
            CommitTs::ZERO,
            format!("{} {start} {} {settings}", self.numbering(), *captures == Some(true)),
        );
        let mut hash = Sha256::new();
        let mut uuids = Vec::<(CommitTs, Uuid)>::new();
        for (since, text) in std::iter::once(&first).chain(&self.breaks) {
            hash.update(format!("{since} {text}\n"));
            let digest = hash.clone().finalize();
            let mut uuid = Uuid::from_bytes(std::array::from_fn(|index| digest[index]));
            if self.numbering() >= Numbering::MARKED_HISTORY {
                uuid = history::mark(uuid, uuids.first().map_or(uuid, |(_, first)| *first));
            }
            uuids.push((*since, uuid));
        }
        uuids
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_opens_with_the_same_uuids() {
        let file = binlog_testkit::fixtures::testdata_dir().join("formats/tidb-bin-1.json");
        let state = State::parse(&std::fs::read(file).unwrap()).unwrap();
        assert_eq!(
            Vec::from_iter(state.uuids().iter().map(|(_, uuid)| uuid.to_string())),
            ["3e1e1fa5-a04a-6fab-12ad-938e52244bef", "6f55f8b7-358b-21da-ed06-bbb3f3889bae"]
        );
        assert_eq!(
            (state.synced.to_string().as_str(), state.ddl.recycle_bin.len()),
            ("tidb-bin.000002:197", 1)
        );
    }

    fn identity() -> Identity {
        Identity {
            start: CommitTs::new(5),
            captures: Some(false),
            settings: "cluster 7".to_owned(),
        }
    }

    fn frozen(version: u32) -> Vec<u8> {
        let name = format!("formats/tidb-bin-{version}.json");
        std::fs::read(binlog_testkit::fixtures::testdata_dir().join(name)).unwrap()
    }

    #[test]
    fn version_2_names_its_numbering() {
        let dir = tempfile::tempdir().unwrap();
        let new = State::open(dir.path(), identity(), Numbering::new(2)).unwrap();
        assert_eq!(State::parse(&frozen(2)).unwrap(), new);
        assert_ne!(new.uuids()[0], State::parse(&frozen(1)).unwrap().uuids()[0]);

        let later =
            String::from_utf8(frozen(2)).unwrap().replace("\"numbering\":2", "\"numbering\":99");
        assert!(State::parse(later.as_bytes()).unwrap_err().contains("a later version"));
    }

    #[test]
    fn the_uuids_of_numbering_3_are_frozen() {
        let state = State {
            numbering: Numbering::new(3),
            identity: identity(),
            breaks: [(CommitTs::new(9), "skip".to_owned())].into(),
            ..State::default()
        };
        assert_eq!(
            Vec::from_iter(state.uuids().iter().map(|(_, uuid)| uuid.to_string())),
            ["b9d2e00c-00b5-86ec-8876-6029765faaae", "b9d2e00c-00b5-86ec-a8f8-fe9d866b7fb3"]
        );
    }

    #[test]
    fn a_new_directory_can_have_the_numbering_of_an_old_one() {
        let old_dir = tempfile::tempdir().unwrap();
        std::fs::write(old_dir.path().join(FILE_NAME), frozen(1)).unwrap();
        let old = State::open(old_dir.path(), identity(), None).unwrap();
        let new_dir = tempfile::tempdir().unwrap();
        let new = State::open(new_dir.path(), identity(), Some(Numbering::FIRST)).unwrap();
        assert_eq!((old.numbering(), old.uuids()[0]), (new.numbering(), new.uuids()[0]));

        let refusal = State::open(old_dir.path(), identity(), Some(Numbering::NEWEST)).unwrap_err();
        assert!(refusal.to_string().contains("the files have the GTID numbering 1"), "{refusal}");
    }
}
