//! Finds the saved copies that pumps have made of data removed by DDLs.
//!
//! This module is internal: its items may change in any release.

use std::sync::Arc;

use binlog_pump_client::PumpClient;
use binlog_saved_copies::{
    CopyStore, DIRECTORY, Error, FORMAT, Page, SavedCopy, State, check_page, describe_state, id_of,
};
use binlog_types::{JobId, Ts, local_time};

use crate::feed::RangeFeed;
use crate::feed::pump_info::PumpInfo;
use crate::feed::store_dir::StoreDir;

/// The copies of all pumps of a source, in any state.
#[derive(Debug, Default)]
pub struct SavedCopies {
    /// Oldest first.
    pub all: Vec<FoundCopy>,
    /// The shortest binlog retention among the running pumps.
    pub retention_millis: Option<u64>,
    /// Errors because of which some copies may be missing from `all`.
    pub problems: Vec<String>,
}

/// A copy in one pump.
#[derive(Clone, Debug)]
pub struct FoundCopy {
    /// The metadata that the pump reports for it.
    pub header: SavedCopy,
    /// When the copy expires. `None` if the pump is stopped, and therefore deletes nothing.
    pub kept_until: Option<Ts>,
    holder: String,
    pages: Pages,
}

#[derive(Clone, Debug)]
enum Pages {
    OfPump(PumpClient),
    OnDisk(Arc<CopyStore>),
}

impl SavedCopies {
    /// Queries the running pumps, and inspects the directories of the stopped ones.
    pub async fn of(feed: &RangeFeed) -> Self {
        let mut found = SavedCopies::default();
        let RangeFeed::Pumps(pumps) = feed else { return found };
        for pump in &pumps.running {
            found.ask(pump).await;
        }
        let silent =
            pumps.unreachable.iter().map(|pump| format!("pump {} does not answer", pump.host));
        found.problems.extend(silent);
        pumps.directories().for_each(|dir| found.look_beside(dir));
        found.all.sort_by_key(|copy| id_of(&copy.header));
        found
    }

    async fn ask(&mut self, pump: &PumpInfo) {
        let Some(client) = &pump.client else { return };
        let holder = format!("pump {}", pump.member.id);
        let list = match client.saved_copies().await {
            Ok(list) => list,
            Err(error) => return self.problems.push(error.to_string()),
        };
        let retention = Some(list.retention_ms).filter(|millis| *millis > 0);
        self.retention_millis = self.retention_millis.into_iter().chain(retention).min();
        if !list.problem.is_empty() {
            self.problems.push(format!("{holder} has a problem with its copies: {}", list.problem));
        }
        self.all.extend(list.copies.into_iter().map(|header| {
            let end = Ts::new(header.commit_ts).physical().saturating_add(list.retention_ms);
            let pages = Pages::OfPump(client.clone());
            FoundCopy {
                header,
                kept_until: Some(Ts::compose(end, 0)),
                holder: holder.clone(),
                pages,
            }
        }));
    }

    fn look_beside(&mut self, store: &StoreDir) {
        let path = store.path.with_file_name(DIRECTORY);
        if !path.is_dir() {
            return;
        }
        let holder = path.display().to_string();
        match CopyStore::open_read_only(&path).map(Arc::new) {
            Ok(copies) => self.all.extend(copies.list().into_iter().map(|header| {
                let pages = Pages::OnDisk(Arc::clone(&copies));
                FoundCopy { header, kept_until: None, holder: holder.clone(), pages }
            })),
            Err(error) => self.problems.push(format!("cannot read {holder}: {error}")),
        }
    }

    /// The copies for one DDL job. A DDL's commit_ts cannot serve as the key, because readers move
    /// some DDLs forward.
    pub fn of_job(&self, job: JobId) -> impl Iterator<Item = &FoundCopy> {
        self.all.iter().filter(move |copy| copy.header.job_id == job.0)
    }
}

impl FoundCopy {
    /// Whether it has all its rows.
    pub fn is_complete(&self) -> bool {
        self.header.state() == State::Complete
    }

    /// A human-readable name.
    pub fn name(&self) -> String {
        format!("the saved copy of {} in {}", self.header.subject, self.holder)
    }

    /// Describes the copy's state and its expiry.
    pub fn describe(&self) -> String {
        let end = self.kept_until.filter(|_| self.is_complete());
        let end = end.map(|end| {
            format!(", and stays until {} unless -save-dropped runs out of space", local_time(end))
        });
        format!("{} {}{}", self.name(), describe_state(&self.header), end.unwrap_or_default())
    }

    /// Reads and verifies a page.
    ///
    /// # Errors
    /// If the copy is incomplete or corrupt, or its pump does not respond.
    pub async fn page(&self, number: u64) -> Result<Page, Error> {
        if self.header.format > FORMAT {
            return Err(Error::Unusable("it needs a later release of reparo".to_owned()));
        }
        let page = match &self.pages {
            Pages::OfPump(client) => {
                let page = client.saved_page(&self.header, number).await;
                page.map_err(|error| Error::Unusable(error.to_string()))?
            }
            Pages::OnDisk(copies) => copies.page(id_of(&self.header), number)?,
        };
        check_page(&page, number)?;
        Ok(page)
    }
}
