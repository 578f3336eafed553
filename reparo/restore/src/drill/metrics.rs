//! Writes the result of a drill to a file for the textfile collector of the Prometheus node
//! exporter.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use binlog_types::Ts;

const LAST_SUCCESS: &str = "reparo_drill_last_success_timestamp_seconds";

/// The metrics of one drill.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DrillMetrics {
    pub(super) is_successful: bool,
    /// When the drill ended.
    pub(super) ended_at: Ts,
    pub(super) duration: Duration,
    /// The changed rows that the drill restored.
    pub(super) rows: u64,
    /// The end of the restored range. 0: nothing was restored.
    pub(super) restored_through: Ts,
}

impl DrillMetrics {
    /// Replaces the file atomically, so that the collector never reads a partial file.
    pub(super) fn write(&self, path: &Path) -> io::Result<()> {
        // If this drill failed, carry over the time of the last success.
        let last_success = if self.is_successful {
            Some(unix_seconds(self.ended_at))
        } else {
            fs::read_to_string(path).ok().and_then(|text| read_last_success(&text))
        };
        binlog_fs::replace_shared_file(path, self.text(last_success).as_bytes())
    }

    fn text(&self, last_success: Option<f64>) -> String {
        let mut text = String::new();
        let success = f64::from(u8::from(self.is_successful));
        for (name, help, value) in [
            (
                "reparo_drill_success",
                "Whether the last drill restored everything correctly.",
                Some(success),
            ),
            (
                "reparo_drill_last_run_timestamp_seconds",
                "When the last drill ended.",
                Some(unix_seconds(self.ended_at)),
            ),
            (LAST_SUCCESS, "When the last successful drill ended.", last_success),
            (
                "reparo_drill_duration_seconds",
                "How long the last drill took.",
                Some(self.duration.as_secs_f64()),
            ),
            (
                "reparo_drill_rows",
                "The changed rows that the last drill restored.",
                Some(self.rows as f64),
            ),
            (
                "reparo_drill_restored_through_timestamp_seconds",
                "The newest moment that the last drill restored.",
                Some(unix_seconds(self.restored_through)),
            ),
        ] {
            if let Some(value) = value {
                let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}");
            }
        }
        text
    }
}

fn unix_seconds(ts: Ts) -> f64 {
    ts.physical() as f64 / 1000.0
}

fn read_last_success(text: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(LAST_SUCCESS)?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_keeps_the_time_of_the_last_success() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("drill.prom");
        let metrics = DrillMetrics {
            is_successful: true,
            ended_at: Ts::compose(5_000, 0),
            ..Default::default()
        };
        metrics.write(&path).unwrap();
        DrillMetrics { is_successful: false, ended_at: Ts::compose(9_500, 0), ..metrics }
            .write(&path)
            .unwrap();
        let text = fs::read_to_string(&path).unwrap();
        let values: Vec<&str> =
            text.lines().filter(|line| !line.starts_with('#')).take(3).collect();
        assert_eq!(
            values,
            [
                "reparo_drill_success 0",
                "reparo_drill_last_run_timestamp_seconds 9.5",
                "reparo_drill_last_success_timestamp_seconds 5"
            ]
        );
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
