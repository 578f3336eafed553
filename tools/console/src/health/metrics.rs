//! Reads values from metrics in Prometheus' text format.

/// The answer to `GET /metrics`.
#[derive(Debug)]
pub(crate) struct Metrics(pub(crate) String);

impl Metrics {
    /// The labels and the value of each series of a metric.
    fn series<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.lines().filter_map(move |line| {
            let (labels, value) = line.strip_prefix(name)?.rsplit_once(' ')?;
            (labels.is_empty() || labels.starts_with('{')).then_some((labels, value.parse().ok()?))
        })
    }

    /// The sum of the series that have all these labels, each written as `name="value"`. None:
    /// there is no such series.
    pub(crate) fn sum(&self, name: &str, labels: &[&str]) -> Option<u64> {
        let matching =
            self.series(name).filter(|(own, _)| labels.iter().all(|label| own.contains(label)));
        matching.map(|(_, value)| value as u64).reduce(u64::saturating_add)
    }

    /// The value of a metric without labels.
    pub(crate) fn value(&self, name: &str) -> Option<u64> {
        self.sum(name, &[])
    }

    /// The label `version` of a metric.
    pub(crate) fn version(&self, name: &str) -> Option<String> {
        let (labels, _) = self.series(name).next()?;
        Some(labels.split_once("version=\"")?.1.split_once('"')?.0.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_metrics_of_an_original_pump_are_read() {
        let metrics =
            Metrics(include_str!("../../../../testdata/surface/pump-metrics.txt").to_owned());
        let size = |label| metrics.sum("binlog_pump_storage_storage_size_bytes", &[label]);
        assert_eq!(
            (size("type=\"available\""), size("type=\"other\"")),
            (Some(72_310_603_776), None)
        );
        let calls = |labels| metrics.sum("binlog_pump_rpc_duration_seconds_count", labels);
        assert_eq!(calls(&["label=\"succ\"", "method=\"WriteBinlog\""]), Some(234_862));
        assert_eq!(calls(&[]), Some(234_866));
        assert_eq!(metrics.value("binlog_pump_rpc_duration"), None, "only the start of a name");
        assert!(metrics.version("go_info").unwrap().starts_with("go1."));
    }
}
