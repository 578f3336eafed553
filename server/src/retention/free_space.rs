//! Free space on the disk of the data directory.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use binlog_status_page::FreeSpace;

type Measure = dyn Fn(&Path) -> std::io::Result<FreeSpace> + Send + Sync;

/// Measures the free space. Tests replace the measurement.
#[derive(Clone)]
pub struct SpaceProbe(Arc<Measure>);

impl SpaceProbe {
    /// Uses `measure` instead of asking the file system.
    pub fn new(
        measure: impl Fn(&Path) -> std::io::Result<FreeSpace> + Send + Sync + 'static,
    ) -> Self {
        SpaceProbe(Arc::new(measure))
    }

    pub(crate) fn measure(&self, dir: &Path) -> std::io::Result<FreeSpace> {
        (self.0)(dir)
    }
}

impl Default for SpaceProbe {
    fn default() -> Self {
        Self::new(FreeSpace::of)
    }
}

impl fmt::Debug for SpaceProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SpaceProbe")
    }
}
