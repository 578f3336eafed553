//! Where a command reads binlogs from, as given by `-from` or its legacy equivalents.

use std::path::PathBuf;

use binlog_error::Error;
use binlog_object_store::Location;
use binlog_range::{ClusterAccess, FileDecoding, NamedSources, RunningPumps, Source};

use super::values::{FlagUse, has_path, has_text, invalid, refuse_both};
use crate::flags::{Flags, REGISTRY};

/// The sources that the user has named. They may still contradict each other.
#[derive(Debug)]
pub(super) struct Origin {
    running: Running,
    stores: Vec<PathBuf>,
    binlog_files: Option<PathBuf>,
    pub(super) cluster: ClusterAccess,
}

/// The servers to read from.
#[derive(Debug, PartialEq)]
enum Running {
    None,
    RegisteredPumps,
    /// Comma-separated addresses.
    Pumps(String),
    Tikv,
}

impl Origin {
    pub(super) fn new(flags: &Flags) -> Result<Self, Error> {
        refuse_both(
            FlagUse { name: "from", is_given: !flags.from.is_empty() },
            &[
                FlagUse { name: "from-pump", is_given: has_text(&flags.from_pump) },
                FlagUse { name: "pd-urls", is_given: !flags.pd_urls.is_empty() },
                FlagUse { name: "cluster-dir", is_given: has_path(&flags.cluster_dir) },
                FlagUse { name: "from-store", is_given: !flags.from_store.is_empty() },
                FlagUse { name: "data-dir", is_given: has_text(&flags.data_dir) },
            ],
        )?;
        if flags.from.is_empty() {
            Ok(Self::parse_older_flags(flags))
        } else {
            Self::parse_from_flag(flags)
        }
    }

    fn parse_from_flag(flags: &Flags) -> Result<Self, Error> {
        let mut sources = NamedSources::parse(&flags.from)?;
        if let Some(address) = sources.pumps.first() {
            return invalid(format!(
                "-from {address}: write pd://{address} if this is PD. For a single pump, write \
                 -from-pump={address}"
            ));
        }
        let has_registry = !(sources.pd.is_empty() && sources.clusters.is_empty());
        let has_pumps = has_registry || !sources.stores.is_empty();
        if sources.binlog_files.len() > 1 || !sources.binlog_files.is_empty() && has_pumps {
            return invalid(
                "-from: binlog files of a drainer cannot be combined with other sources",
            );
        }

        let scheme = if has_text(&flags.security.ssl_ca) { "https" } else { "http" };
        Ok(Origin {
            running: match (has_registry, sources.reads_tikv) {
                (false, _) => Running::None,
                (true, false) => Running::RegisteredPumps,
                (true, true) => Running::Tikv,
            },
            stores: sources.stores,
            binlog_files: sources.binlog_files.pop(),
            cluster: ClusterAccess {
                pd_urls: sources.pd.iter().map(|address| format!("{scheme}://{address}")).collect(),
                cluster_dir: sources.clusters.pop().unwrap_or_default(),
                tls: flags.security.clone(),
            },
        })
    }

    fn parse_older_flags(flags: &Flags) -> Self {
        Origin {
            running: match flags.from_pump.as_str() {
                "" | "false" => Running::None,
                REGISTRY | "true" => Running::RegisteredPumps,
                "tikv://" => Running::Tikv,
                addresses => Running::Pumps(addresses.to_owned()),
            },
            stores: flags.from_store.clone(),
            binlog_files: (!flags.data_dir.is_empty()).then(|| flags.data_dir.clone().into()),
            cluster: ClusterAccess {
                pd_urls: flags.pd_urls.clone(),
                cluster_dir: flags.cluster_dir.clone(),
                tls: flags.security.clone(),
            },
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.running == Running::None && self.stores.is_empty() && self.binlog_files.is_none()
    }

    /// Returns the source. `decoding` is only called for binlog files.
    pub(super) fn source(
        &self,
        decoding: impl FnOnce() -> Result<FileDecoding, Error>,
    ) -> Result<Source, Error> {
        if self.is_empty() {
            return invalid(
                "say where to read from: -from pd://HOST:PORT for the pumps of a cluster, or -from \
                 DIR for the data of a stopped pump or binlog files",
            );
        }
        if let Some(dir) = &self.binlog_files {
            if self.running != Running::None || !self.stores.is_empty() {
                return invalid(
                    "-data-dir cannot be combined with -from-pump and -from-store: give one of \
                     them",
                );
            }
            // Refuse a URL with credentials here, before a log line or a report can print it.
            Location::new(dir).map_err(|error| Error::Config(error.to_string()))?;
            return Ok(Source::Files { dir: dir.clone(), decoding: decoding()? });
        }

        let has_registry = !self.cluster.pd_urls.is_empty() || has_path(&self.cluster.cluster_dir);
        let running = match &self.running {
            Running::None => RunningPumps::None,
            Running::Tikv => return Ok(Source::Tikv),
            Running::RegisteredPumps if has_registry => RunningPumps::Registered,
            Running::RegisteredPumps => {
                return invalid(
                    "-from-pump needs -pd-urls or -cluster-dir to find the pumps, or their \
                     addresses (-from-pump=HOST:PORT,…)",
                );
            }
            Running::Pumps(addresses) => RunningPumps::from_addresses(addresses.split(','))?,
        };
        Ok(Source::Pumps { running, stores: self.stores.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(settings: &str) -> Result<Origin, String> {
        Origin::new(&toml::from_str(settings).unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_source_may_be_pd_and_directories() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().join("pump");
        std::fs::create_dir_all(store.join("binlog")).unwrap();
        std::fs::write(store.join("binlog/CURRENT"), "").unwrap();

        let both = origin(&format!("from = ['pd://a:1', 'b:2', '{}']", store.display())).unwrap();
        assert_eq!(both.running, Running::RegisteredPumps);
        assert_eq!(both.cluster.pd_urls, ["http://a:1", "http://b:2"]);
        assert_eq!(both.stores, [store]);
        assert_eq!(origin("from = []\nfrom-store = ['d']").unwrap().stores.len(), 1);
        let tls = origin("from = ['pd://a:1']\nsecurity = { ssl-ca = 'ca.pem' }").unwrap();
        assert_eq!(tls.cluster.pd_urls, ["https://a:1"]);
        for (source, reason) in
            [("/missing", "no such directory"), ("b:2", "write pd://b:2 if this is PD")]
        {
            let error = origin(&format!("from = ['{source}']")).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
