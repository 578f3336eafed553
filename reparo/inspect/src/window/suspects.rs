//! Finds the tables that a restore would flag as suspect, because an import or an accepted gap lies
//! between its backup and its end.

use binlog_catalog::TableFilter;
use binlog_error::Error;
use binlog_range::RangeFeed;
use binlog_runner::Context;
use binlog_runner::read_events::{read_batches, track_doubts};
use binlog_sink::Doubts;
use binlog_types::{CommitTs, Doubt, DoubtCause, Range};

/// Returns, for each of the sorted `starts`, the suspect flags with which a restore from there
/// through `through` would end, the earliest first. Reads the DDLs of that range once. `recent` has
/// the imports that go on after `through`.
pub(super) async fn find(
    feed: &RangeFeed,
    starts: &[CommitTs],
    through: CommitTs,
    recent: &[(Doubt, CommitTs)],
) -> Result<Vec<Vec<Doubt>>, Error> {
    let filter = TableFilter::user_tables(&[], &[], &[], &[])
        .map_err(|error| Error::Config(error.to_string()))?;
    let mut restores: Vec<Doubts> = Vec::new();
    let ends = starts.iter().copied().skip(1).chain([through]);
    for (&after, through) in starts.iter().zip(ends) {
        restores.push(Doubts::default());
        let range = Range { after, through };
        if range.is_empty() {
            continue;
        }
        let mut reader = feed.open_doubt_reader(range, filter.clone())?;
        let track = |mut batch: binlog_pump_client::EventBatch| {
            let doubts = &mut batch.remarks.doubts;
            doubts.retain(|doubt| matches!(doubt.cause, DoubtCause::Import | DoubtCause::Gap));
            restores.iter().for_each(|doubts| track_doubts(doubts, &batch));
            Ok(true)
        };
        read_batches(range, &mut reader, "looking for imports", &Context::default(), track).await?;
    }
    let sorted = |doubts: &Doubts| {
        recent.iter().for_each(|(doubt, _)| doubts.add(doubt.clone()));
        let mut list = doubts.list();
        list.sort_by_key(|doubt| doubt.since);
        list
    };
    Ok(restores.iter().map(sorted).collect())
}
