//! The drainer's status report, which feeds its status page and the metrics for alerts.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use binlog_pump_client::MemberStatus;
use binlog_replica_sync::Detail;
use binlog_sql_client::Destination;
use binlog_status_page::{
    Disk, DrainerReport, FreeSpace, MysqlPortReport, Report, Role, Source, doubt_without_values,
    without_values,
};
use binlog_types::ClusterId;

use crate::context::Context;
use crate::settings::checked::Settings;
use crate::settings::destination::Output;
use crate::settings::kafka;

/// A pump that is unreachable for a shorter time may just be restarting.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(3);

/// Periodically measures the free disk space, until the drainer stops.
pub(crate) async fn run(context: Arc<Context>) {
    let paths = written_paths(&context.settings);
    let measure = |path: &PathBuf| match FreeSpace::of(path) {
        Ok(space) => Ok(Disk { path: path.clone(), space, reserve: 0 }),
        Err(error) => Err(format!("{}: {error}", path.display())),
    };
    let disks = context
        .disks
        .keep_reading_blocking("the disk", move || paths.iter().map(measure).collect());
    context.stop.run_until_cancelled(disks).await;
}

fn written_paths(settings: &Settings) -> Vec<PathBuf> {
    let destination = match &settings.destination {
        Output::Files(files) if files.upload.is_none() => Some(&files.dir),
        Output::Database(database) => match database.as_ref() {
            Destination::Sqlite(file) => Some(file),
            Destination::MySql(_) => None,
        },
        Output::Files(_) | Output::Topic(_) => None,
    };
    let others = destination.into_iter().chain(settings.relay.as_ref().map(|relay| &relay.dir));
    let others = others.filter(|path| !path.starts_with(&settings.data_dir));
    [&settings.data_dir].into_iter().chain(others).cloned().collect()
}

/// Returns the drainer's current state without blocking on the downstream or the network.
pub(crate) fn current(context: &Context) -> Report {
    let members = context.stream_status().map(|status| status.members()).unwrap_or_default();
    let halt = context.halt().map(|reason| format!("{}.", without_values(&reason)));
    let unreachable = members.iter().filter_map(unreachable_warning);
    let problems = halt.into_iter().chain(unreachable).chain(context.disks.problem()).collect();
    let sources = members.into_iter().map(|member| Source {
        id: member.id,
        host: member.host,
        position: member.complete_through,
        activity: member.activity,
        unreachable_for: member.unreachable_for,
    });
    Report {
        cluster: context.cluster.id,
        id: context.node.id().clone(),
        state: context.node.state(),
        now: context.approximate_now(),
        position: context.position(),
        waits_for: without_values(&context.waits_for()),
        problems,
        disks: context.disks.value().unwrap_or_default(),
        role: Role::Drainer(DrainerReport {
            destination: describe_destination(&context.settings.destination, context.cluster.id),
            sources: sources.collect(),
            gaps: context.reader_state.accepted_gaps().into_iter().collect(),
            skips: context.reader_state.skips().len(),
            doubts: context.tables_in_doubt().into_iter().map(doubt_without_values).collect(),
            tables: context.tables.reports(Detail::Summary),
            first_copy: context.running_first_copy(),
            compare_every: context.settings.source.as_ref().and_then(|source| source.compare_every),
            mysql_port: mysql_port(context),
        }),
    }
}

/// The clients of the MySQL port. `None` without `-mysql-addr`.
pub(crate) fn mysql_port(context: &Context) -> Option<MysqlPortReport> {
    let listens = context.settings.binlog.as_ref().is_some_and(|binlog| binlog.port.is_some());
    let end = context.binlog_tail.borrow().end.position;
    listens.then(|| context.mysql_clients.report(end))
}

/// All metrics in Prometheus' text format.
pub(crate) fn metrics_text(context: &Context) -> String {
    for pump in context.stream_status().map(|status| status.members()).unwrap_or_default() {
        let millis = pump.complete_through.ts().physical();
        context.metrics.pump_position.with_label_values(&[pump.id.as_str()]).set(millis as f64);
    }
    let for_alerts = current(context).metrics().unwrap_or_else(|error| format!("# {error}\n"));
    context.metrics.text() + for_alerts.as_str()
}

fn unreachable_warning(pump: &MemberStatus) -> Option<String> {
    if pump.unreachable_for? < UNREACHABLE_AFTER {
        return None;
    }
    let effect = match &pump.waiting_tables {
        Some(tables) => format!(", so replication waits for {tables}"),
        None if pump.is_replica => String::new(),
        None => ", so replication waits for it".to_owned(),
    };
    Some(format!("Pump {} does not answer{effect}. Start it again, or check the network.", pump.id))
}

/// Describes the downstream, without credentials.
pub(crate) fn describe_destination(destination: &Output, cluster: ClusterId) -> String {
    match destination {
        Output::Database(database) => match database.as_ref() {
            Destination::Sqlite(file) => format!("SQLite file {}", file.display()),
            Destination::MySql(server) => match &server.socket {
                Some(socket) => format!("database at {socket}"),
                None => format!("database at {}, port {}", server.host, server.port),
            },
        },
        Output::Files(files) => match &files.upload {
            Some(upload) => format!("binlog files in {}", upload.url.without_options()),
            None => format!("binlog files in {}", files.dir.display()),
        },
        Output::Topic(topic) => {
            format!(
                "Kafka topic {}",
                kafka::with_default_topic(topic.as_ref().clone(), cluster).producer.topic
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    #[test]
    fn the_destination_is_shown_without_its_account() {
        let mut config = Config { addr: "127.0.0.1:8249".to_owned(), ..Config::default() };
        config.syncer.db_type = "mysql".to_owned();
        let to = &mut config.syncer.to;
        to.host = "db".to_owned();
        to.user = "ann".to_owned();
        to.password = "s3cret".to_owned();
        let destination = config.check(|_| None).unwrap().destination;
        assert_eq!(describe_destination(&destination, ClusterId(1)), "database at db, port 3306");
    }
}
