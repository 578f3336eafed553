//! The metrics that the alerts need. docs/reference/monitoring.md lists them.
//!
//! Each has the labels `cluster_id`, `kind` and `node_id`, so the rules work with any scrape
//! configuration.

use std::collections::BTreeSet;

use binlog_cluster::{NodeKind, NodeState};
use binlog_types::{CommitTs, Doubt, NodeId};
use prometheus::{GaugeVec, IntCounter, Opts, Registry, TextEncoder};

use crate::first_copy::FirstCopyProgress;
use crate::mysql_port::{ClientState, MysqlPortReport};
use crate::{PumpReport, Report, Role};

impl Report {
    /// The metrics in Prometheus' text format.
    ///
    /// # Errors
    /// If the name of a metric or label is invalid, which is a bug.
    pub fn metrics(&self) -> Result<String, prometheus::Error> {
        let gauges = Gauges { registry: Registry::new(), report: self };
        let positions = gauges.register(
            "binlog_node_position_timestamp_seconds",
            "The watermark of a pump, or the checkpoint of a drainer. A pump also reports the \
             other nodes in the registry.",
            &["kind", "node_id", "state"],
        )?;
        let add_position = |kind: NodeKind, id: &NodeId, state: NodeState, position| {
            let gauge =
                positions.with_label_values(&[&kind.to_string(), id.as_str(), state.as_str()]);
            gauge.set(unix_seconds(position));
        };
        add_position(self.kind(), &self.id, self.state, self.position);
        let rooms = gauges.register(
            "binlog_node_disk_room_bytes",
            "How much the node can still write to this path.",
            &["kind", "node_id", "path"],
        )?;
        for disk in &self.disks {
            let labels =
                [self.kind().to_string(), self.id.to_string(), disk.path.display().to_string()];
            rooms.with_label_values(&labels).set(disk.room() as f64);
        }
        if let Role::Pump(pump) = &self.role {
            for peer in &pump.peers {
                add_position(peer.kind, &peer.id, peer.state, peer.position);
            }
            gauges.add_pump(pump)?;
        }
        if let Role::Drainer(drainer) = &self.role {
            gauges.add_first_copy(drainer.first_copy)?;
            if let Some(port) = &drainer.mysql_port {
                gauges.add_mysql_port(port)?;
            }
            let help = "The tables of the downstream that may differ from the upstream. GET /status \
                        names them.";
            let tables: BTreeSet<String> = drainer.doubts.iter().map(Doubt::name).collect();
            let family =
                gauges.register("binlog_drainer_tables_in_doubt", help, &["kind", "node_id"])?;
            family.with_label_values(&["drainer", self.id.as_str()]).set(tables.len() as f64);
            let help = "When the table was last found equal to the upstream. 0: a comparison has \
                        ended, but not with that.";
            let family = gauges.register(
                "binlog_drainer_table_equal_timestamp_seconds",
                help,
                &["kind", "node_id", "table"],
            )?;
            for table in &drainer.tables {
                let has_failed = table.differs_as_of.is_some() || table.problem.is_some();
                let time = match table.equal_as_of {
                    Some(position) => unix_seconds(position),
                    None if has_failed => 0.0,
                    None => continue,
                };
                family.with_label_values(&["drainer", self.id.as_str(), &table.table]).set(time);
            }
            if let Some(every) = drainer.compare_every {
                let family = gauges.register(
                    "binlog_drainer_compare_interval_seconds",
                    "The value of -compare-every.",
                    &["kind", "node_id"],
                )?;
                family.with_label_values(&["drainer", self.id.as_str()]).set(every.as_secs_f64());
            }
        }
        TextEncoder::new().encode_to_string(&gauges.registry.gather())
    }
}

struct Gauges<'a> {
    registry: Registry,
    report: &'a Report,
}

impl Gauges<'_> {
    fn register(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
    ) -> Result<GaugeVec, prometheus::Error> {
        let options =
            Opts::new(name, help).const_label("cluster_id", self.report.cluster.to_string());
        let family = GaugeVec::new(options, labels)?;
        self.registry.register(Box::new(family.clone()))?;
        Ok(family)
    }

    fn add_first_copy(&self, copy: Option<FirstCopyProgress>) -> Result<(), prometheus::Error> {
        let FirstCopyProgress { rows, expected_rows, .. } = copy.unwrap_or_default();
        for (name, help, value) in [
            ("running", "1 until the initial load is complete.", u64::from(copy.is_some())),
            ("rows", "The rows that the running initial load has written.", rows),
            ("expected_rows", "TiDB's estimate of all rows of that load.", expected_rows),
        ] {
            let name = format!("binlog_drainer_first_copy_{name}");
            let family = self.register(&name, help, &["kind", "node_id"])?;
            family.with_label_values(&["drainer", self.report.id.as_str()]).set(value as f64);
        }
        Ok(())
    }

    fn add_mysql_port(&self, port: &MysqlPortReport) -> Result<(), prometheus::Error> {
        let node = self.report.id.as_str();
        let clients = self.register(
            "binlog_drainer_mysql_clients",
            "The connections to the MySQL port.",
            &["kind", "node_id", "state"],
        )?;
        for state in [ClientState::Idle, ClientState::Querying, ClientState::Following] {
            let count = port.clients.iter().filter(|client| client.state == state).count();
            clients.with_label_values(&["drainer", node, state.as_str()]).set(count as f64);
        }
        let lags = self.register(
            "binlog_drainer_mysql_client_lag_seconds",
            "The age of the event that a connected client is being sent. 0 at the end.",
            &["kind", "node_id", "server_id"],
        )?;
        for client in &port.clients {
            if let Some((server_id, seconds)) = client.server_id.zip(client.lag_seconds) {
                let lag = lags.with_label_values(&["drainer", node, &server_id.to_string()]);
                lag.set(lag.get().max(seconds as f64));
            }
        }
        let oldest_hold = port.clients.iter().filter_map(|client| client.hold).min();
        for (name, help, value) in [
            (
                "binlog_drainer_mysql_hold_age_seconds",
                "The age of the oldest moment at which a client holds TiKV's GC. 0: none does.",
                oldest_hold.map_or(0.0, |hold| self.report.age(hold).as_secs_f64()),
            ),
            (
                "binlog_drainer_mysql_read_locks",
                "The clients that have the global read lock.",
                port.clients.iter().filter(|client| client.has_read_lock).count() as f64,
            ),
        ] {
            let family = self.register(name, help, &["kind", "node_id"])?;
            family.with_label_values(&["drainer", node]).set(value);
        }
        for (name, help, total) in [
            ("binlog_drainer_mysql_failed_logins_total", "Failed logins.", port.failed_logins),
            ("binlog_drainer_mysql_refusals_total", "Commands that got an error.", port.refusals),
        ] {
            let options = Opts::new(name, help)
                .const_label("cluster_id", self.report.cluster.to_string())
                .const_label("kind", "drainer")
                .const_label("node_id", node);
            let counter = IntCounter::with_opts(options)?;
            counter.inc_by(total);
            self.registry.register(Box::new(counter))?;
        }
        Ok(())
    }

    fn add_pump(&self, pump: &PumpReport) -> Result<(), prometheus::Error> {
        let add = |name: &str, help: &str, value: f64| {
            let family = self.register(name, help, &["kind", "node_id"])?;
            family.with_label_values(&["pump", self.report.id.as_str()]).set(value);
            Ok::<_, prometheus::Error>(())
        };
        add("binlog_pump_ready", "1 if /ready answers ok.", f64::from(u8::from(pump.is_ready)))?;
        add(
            "binlog_pump_retention_seconds",
            "How long store and archive together keep binlogs.",
            pump.retention.map_or(f64::INFINITY, |retention| retention.as_secs_f64()),
        )?;
        let Some(store) = &pump.store else { return Ok(()) };
        add("binlog_pump_gaps", "The gaps in store and archive.", store.gaps.count as f64)?;
        add(
            "binlog_pump_newest_gap_timestamp_seconds",
            "The end of the newest gap. 0: there is none.",
            unix_seconds(store.newest_gap_end),
        )?;
        if store.begins_after == CommitTs::ZERO {
            return Ok(());
        }
        add(
            "binlog_pump_history_start_timestamp_seconds",
            "Store and archive together have the binlogs after this time.",
            unix_seconds(store.begins_after),
        )
    }
}

fn unix_seconds(ts: CommitTs) -> f64 {
    ts.ts().physical() as f64 / 1000.0
}
