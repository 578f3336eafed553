//! The configuration of a range, which a program builds from its flags: the source, the bounds and
//! the tables.

use std::path::PathBuf;

use binlog_catalog::{TableFilter, UnknownDdlPolicy};
use binlog_cluster::PdClient;
use binlog_types::TlsConfig;
use jiff::tz::TimeZone;

use crate::bounds::Bounds;
use crate::error::Error;
use crate::names::RequiredNames;
use crate::renames::Renames;

/// Describes a range of binlogs: its source, its start and end, and the tables to read.
#[derive(Clone, Debug)]
pub struct RangeSettings {
    /// Where the binlogs are.
    pub source: Source,
    /// How to reach the cluster that the binlogs come from. Only needed for
    /// [`RunningPumps::Registered`] and for pumps of the Go implementation.
    pub cluster: ClusterAccess,
    /// Where the range starts and ends.
    pub bounds: Bounds,
    /// The tables to read.
    pub tables: TableFilter,
    /// Databases and tables that must occur in the binlogs, so that a mistyped name is an error and
    /// not an empty result.
    pub required_names: RequiredNames,
    /// Databases to rename.
    pub renames: Renames,
    /// Whether to continue if binlogs are missing.
    pub allow_gaps: bool,
    /// What to do with DDL of a kind that this version does not know.
    pub unknown_ddl: UnknownDdlPolicy,
    /// The directory for temporary files, which hold transactions of more than 4 MiB until they are
    /// read.
    pub spool_dir: PathBuf,
}

impl RangeSettings {
    /// Creates settings that read all tables, reject gaps and rename nothing.
    pub fn new(source: Source, cluster: ClusterAccess, bounds: Bounds) -> Self {
        RangeSettings {
            source,
            cluster,
            bounds,
            tables: TableFilter::default(),
            required_names: RequiredNames::default(),
            renames: Renames::default(),
            allow_gaps: false,
            unknown_ddl: UnknownDdlPolicy::default(),
            spool_dir: std::env::temp_dir(),
        }
    }
}

/// Where the binlogs of a range are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// Pumps: running ones over the network, the others from their directories.
    Pumps {
        /// The running pumps.
        running: RunningPumps,
        /// The data directories of stopped pumps, and URLs of archives.
        stores: Vec<PathBuf>,
    },
    /// The old MVCC versions that TiKV still retains. This needs no pump.
    Tikv,
    /// Binlog files of a drainer.
    Files {
        /// The directory that holds them, or its URL.
        dir: PathBuf,
        /// How to decode files written by the Go drainer.
        decoding: FileDecoding,
    },
}

/// How to decode the records of the Go implementation's drainer. Records written by our drainer do
/// not need these options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileDecoding {
    /// The time zone of the drainer's host, in which TIMESTAMPs are written. None: do not convert
    /// them.
    pub time_zone: Option<TimeZone>,
    /// Derive table definitions from the DDL statements, so that all events have definitions, like
    /// events from pumps.
    pub derives_definitions: bool,
}

/// The running pumps that a range is read from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunningPumps {
    /// No running pumps: only store directories are read.
    None,
    /// All pumps in the registry that are not offline.
    Registered,
    /// The pumps at these addresses, as `host:port`.
    Addresses(Vec<String>),
}

impl RunningPumps {
    /// The pumps at these addresses.
    ///
    /// # Errors
    /// [`Error::InvalidSettings`] for an address that is not `HOST:PORT`.
    pub fn from_addresses<'a>(hosts: impl IntoIterator<Item = &'a str>) -> Result<Self, Error> {
        let hosts = hosts.into_iter().map(str::trim).filter(|host| !host.is_empty());
        let hosts: Vec<String> = hosts.map(str::to_owned).collect();
        match hosts.iter().find(|host| !host.contains(':') || host.contains('/')) {
            Some(bad) => {
                Err(Error::InvalidSettings(format!("-from-pump: {bad:?} is not HOST:PORT")))
            }
            None => Ok(RunningPumps::Addresses(hosts)),
        }
    }
}

impl Source {
    /// Creates a source that reads only the directories of stopped pumps.
    pub fn stores(dirs: Vec<PathBuf>) -> Self {
        Source::Pumps { running: RunningPumps::None, stores: dirs }
    }

    /// Whether store directories are read.
    pub fn has_stores(&self) -> bool {
        matches!(self, Source::Pumps { stores, .. } if !stores.is_empty())
    }

    /// Whether the source is a directory of binlog files. Files written by the Go implementation
    /// contain neither the keys of tables nor the start_ts.
    pub fn is_files(&self) -> bool {
        matches!(self, Source::Files { .. })
    }

    /// Whether rows may lack the definitions of their tables, and DDLs their schema changes.
    pub fn may_lack_definitions(&self) -> bool {
        matches!(self, Source::Files { decoding, .. } if !decoding.derives_definitions)
    }
}

/// How to reach the cluster that the binlogs come from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterAccess {
    /// PD's addresses. The registry of pumps is in its etcd.
    pub pd_urls: Vec<String>,
    /// The directory of an embedded cluster, which has no PD.
    pub cluster_dir: PathBuf,
    /// TLS with PD and the pumps.
    pub tls: TlsConfig,
}

impl ClusterAccess {
    /// Whether there is a registry of pumps to ask.
    pub fn has_registry(&self) -> bool {
        !self.pd_urls.is_empty() || !self.cluster_dir.as_os_str().is_empty()
    }

    /// Connects to PD.
    ///
    /// # Errors
    /// [`Error::ClusterUnavailable`] if none of the addresses responds.
    pub async fn pd(&self) -> Result<PdClient, Error> {
        Ok(PdClient::connect(&self.pd_urls, &self.tls).await?)
    }
}
