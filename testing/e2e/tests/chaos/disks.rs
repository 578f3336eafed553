//! The disks with faults. Two pumps have their data directories there, if the run has such faults.

use std::fs;
use std::path::Path;

use binlog_testdisk::{Disk, SmallDisk};

use crate::options::Options;
use crate::part::{ON_SIMULATED_DISK, ON_SMALL_DISK, Part};
use crate::plan::Kind;

pub(crate) struct Disks {
    pub(crate) small: Option<SmallDisk>,
    /// Its syncs can hang or fail, and it can lose what was not synced.
    pub(crate) simulated: Option<Disk>,
}

impl Disks {
    pub(crate) fn new(folder: &Path, options: &Options) -> Self {
        let has = |kind| options.kinds().contains(&kind);
        let minutes =
            options.kills.map_or(options.minutes, |kills| kills / u64::from(options.rate));
        // On a larger disk, RocksDB could reserve the whole write-ahead log.
        let small_bytes = (96 + 4 * minutes * u64::from(options.load)).min(640) << 20;
        let needs_simulation =
            [Kind::PowerFailure, Kind::FailingDisk, Kind::SlowDisk].into_iter().any(has);
        Disks {
            small: has(Kind::FullDisk).then(|| SmallDisk::mount(small_bytes)),
            simulated: needs_simulation.then(|| Disk::new_in(folder)),
        }
    }

    /// The flags that put the data of a node on its disk.
    pub(crate) fn flags(&self, part: Part, folder: &Path) -> anyhow::Result<Vec<String>> {
        let data_dir = |disk: &Path| format!("-data-dir={}", disk.join(part.to_string()).display());
        Ok(match (part, &self.small, &self.simulated) {
            (ON_SMALL_DISK, Some(disk), _) => {
                let config = folder.join("no-reserve.toml");
                fs::write(&config, "[storage]\nstop-write-at-available-space = 0\n")?;
                vec![data_dir(disk.path()), format!("-config={}", config.display())]
            }
            (ON_SIMULATED_DISK, _, Some(disk)) => vec![data_dir(disk.path())],
            _ => vec![data_dir(folder)],
        })
    }

    /// The environment variables of a node.
    pub(crate) fn env(&self, part: Part) -> Vec<(String, String)> {
        let disk = self.simulated.iter().filter(|_| part == ON_SIMULATED_DISK);
        disk.flat_map(Disk::env).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}
