//! The connection to TiDB, and the cluster information obtained through it.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use binlog_catalog::TableFilter;
use binlog_catalog::names::QualifiedName;
use binlog_cluster::RESCUE_SERVICE;
use binlog_range::{Bounds, RangeFeed, RangeSettings, RunningPumps, Source};
use binlog_snapshot::SnapshotReader;
use binlog_sql_client::error_class::server_code;
use binlog_sql_client::{Destination, Session, definitions};
use binlog_types::{CommitTs, Ts, local_time};

use crate::settings::{GroupAnswers, RescueSettings};

const HOLD_HOURS: u64 = 3;
const ACCESS_DENIED: u32 = 1045;

/// The state shared by all steps of a rescue.
#[derive(Debug)]
pub struct Cluster {
    pub(crate) settings: RescueSettings,
    pub(crate) session: Session,
    pub(crate) held: Option<HeldVersions>,
}

/// The MVCC versions that [`Cluster::hold_gc`] has protected in TiKV.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldVersions {
    pub(crate) since: Ts,
    pub(crate) until: Ts,
}

/// Whether [`Cluster::connect`] failed because of a wrong user name or password.
pub fn is_wrong_password(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<binlog_sql_client::Error>()
        .is_some_and(|error| server_code(error.cause()) == Some(ACCESS_DENIED))
}

impl Cluster {
    /// Connects to TiDB, and discovers the PD addresses through it.
    ///
    /// # Errors
    /// If the server is not TiDB, or does not reveal PD to this account.
    pub async fn connect(mut settings: RescueSettings) -> Result<Self> {
        settings.unquote_answers();
        let live = &settings.live;
        if let Destination::Sqlite(path) = live {
            ensure!(
                !settings.range.cluster.cluster_dir.as_os_str().is_empty(),
                "-live sqlite:FILE works only in the playground, with -from DIRECTORY of its \
                 cluster"
            );
            ensure!(path.is_file(), "-live: there is no file {live}");
            return Ok(Cluster { session: Session::open(live).await?, settings, held: None });
        }
        let mut session = Session::open(live).await?;
        ensure!(session.is_tidb(), "-live {live} is no TiDB. For a replica, use `reparo undo`");
        let access = &mut settings.range.cluster;
        if access.pd_urls.is_empty() {
            let hosts = session.read(definitions::pd_addresses()).await.unwrap_or_default();
            let scheme = access.tls.scheme();
            access.pd_urls = hosts.iter().map(|host| format!("{scheme}://{host}")).collect();
        }
        ensure!(
            !access.pd_urls.is_empty(),
            "TiDB does not name its PD to this account. Grant it PROCESS, or add -from \
             pd://HOST:PORT"
        );
        Ok(Cluster { settings, session, held: None })
    }

    /// Prevents TiKV's GC from deleting old versions. Returns a message for the user.
    ///
    /// # Errors
    /// If PD does not respond.
    pub async fn hold_gc(&mut self) -> Result<String> {
        let pd = self.settings.range.cluster.pd().await.context(
            "cannot reach PD. Name it with -from pd://HOST:PORT, and give -ssl-ca if it needs TLS",
        )?;
        let since = pd.keep_old_versions(RESCUE_SERVICE, Duration::from_hours(HOLD_HOURS)).await?;
        let until = Ts::compose(pd.ts().await?.physical() + HOLD_HOURS * 3_600_000, 0);
        self.held = Some(HeldVersions { since, until });
        let since = match since {
            Ts::ZERO => String::new(),
            oldest => format!(" since {}", local_time(oldest)),
        };
        Ok(format!("For the next {HOLD_HOURS} hours, TiKV keeps all old versions of rows{since}."))
    }

    /// Replaces the answers for the next request.
    pub fn set_answers(&mut self, answers: GroupAnswers) {
        self.settings.answers = answers;
    }

    /// Selects the cluster's pumps as the source of changes, or TiKV if there are none.
    pub(crate) async fn choose_source(&mut self) -> Result<()> {
        if self.settings.has_source {
            return Ok(());
        }
        let range = &mut self.settings.range;
        range.source = Source::Pumps { running: RunningPumps::Registered, stores: Vec::new() };
        match RangeFeed::open(range).await {
            Ok(_) => {}
            Err(binlog_range::Error::NoPump) => range.source = Source::Tikv,
            Err(error) => bail!(crate::source_errors::explained(error)),
        }
        Ok(())
    }

    /// A timestamp later than all commits so far. Without TiDB, the commit_ts of the newest binlog.
    pub(crate) async fn now(&self) -> Result<CommitTs> {
        let Destination::MySql(server) = &self.settings.live else {
            return Ok(RangeFeed::open(&self.settings.range).await?.newest_commit_ts());
        };
        let mut reader = SnapshotReader::connect(server).await?;
        reader.read_now().await?;
        let now = reader.position().context("TiDB gives no timestamp");
        reader.close().await;
        now
    }

    /// The settings for reading a range of these tables.
    pub(crate) fn range(&self, range: binlog_types::Range, tables: TableFilter) -> RangeSettings {
        let bounds =
            Bounds { after: range.after, through: Some(range.through), ..Bounds::default() };
        RangeSettings {
            bounds,
            tables,
            required_names: Default::default(),
            ..self.settings.range.clone()
        }
    }
}

/// Selects exactly these tables.
pub(crate) fn filter_of(tables: impl IntoIterator<Item = QualifiedName>) -> Result<TableFilter> {
    let patterns: Vec<_> = tables.into_iter().flat_map(|name| name.lists().do_tables).collect();
    Ok(TableFilter::new(&[], &patterns, &[], &[])?)
}

/// Selects all user tables, and the marker rows of undos.
pub(crate) fn all_tables() -> Result<TableFilter> {
    Ok(TableFilter::user_tables(&[], &[], &[], &[])?.with_undo_marks())
}
