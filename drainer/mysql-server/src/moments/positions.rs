//! Resolves a commit_ts to a binlog position, once the files have reached it.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use binlog_formats::mysql_binlog::{FileReader, Point, file_numbers, find_last};
use binlog_sink::mysql_binlog::Tail;
use binlog_types::CommitTs;
use binlog_upstream::Failure;
use tokio::time::{Instant, timeout_at};

use super::moment::Moment;
use crate::context::Context;

/// A client waits for a position as long as the files advance, and this long if they do not.
const MAX_STANDSTILL: Duration = Duration::from_secs(60);

pub(crate) struct Positions {
    context: Arc<Context>,
}

impl Positions {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Positions { context }
    }

    /// Returns the point before which are exactly the transactions that `moment` sees.
    pub(crate) async fn of<'a>(&self, moment: &'a Moment) -> Result<&'a Point, Failure> {
        moment.point.get_or_try_init(|| self.find(moment)).await
    }

    async fn find(&self, moment: &Moment) -> Result<Point, Failure> {
        self.context.writer.request_advance(moment.at);
        let end = self.end_after(moment).await?;
        if end.commit_ts <= moment.at {
            return Ok(end);
        }
        let (dir, from, at) =
            (self.context.files.dir.clone(), moment.earlier_point.clone(), moment.at);
        let found = tokio::task::spawn_blocking(move || search(&dir, from, &end, at)).await;
        found
            .unwrap_or_else(|error| Err(error.into()))
            .map_err(|error| Failure::Transient(format!("cannot read the binlog: {error}")))
    }

    /// Waits until the files have all transactions of `moment`, and returns their end.
    async fn end_after(&self, moment: &Moment) -> Result<Point, Failure> {
        let complete_through = |tail: &Tail| tail.moment.as_ref().map(|point| point.commit_ts);
        let mut tails = self.context.files.tail.subscribe();
        loop {
            let tail = tails.borrow().clone();
            if complete_through(&tail) >= Some(moment.at) {
                return Ok(tail.end);
            }
            if let Some(reason) = tail.halt {
                return Err(Failure::Permanent(reason));
            }
            let progress = tails.wait_for(|new| {
                complete_through(new) > complete_through(&tail)
                    || new.end.position > tail.end.position
                    || new.halt.is_some()
            });
            let deadline = moment.deadline.min(Instant::now() + MAX_STANDSTILL);
            if timeout_at(deadline, progress).await.is_err() {
                return Err(self.lag());
            }
        }
    }

    pub(crate) fn lag(&self) -> Failure {
        Failure::Transient(format!(
            "the binlog has not reached the present; the drainer waits for {}",
            self.context.writer.waits_for()
        ))
    }
}

/// Returns the last point from `from` to `end` whose groups are all at or below `at`.
fn search(dir: &Path, from: Point, end: &Point, at: CommitTs) -> io::Result<Point> {
    if from.position.file == end.position.file {
        let mut reader = FileReader::open(dir, from.position, end.position)?;
        let (mut found, mut next) = (from.clone(), from);
        while reader.next_group(&mut next)? && next.commit_ts <= at {
            found.clone_from(&next);
        }
        return Ok(found);
    }
    let found = match find_last(dir, end.position, |point| point.commit_ts <= at)? {
        Some(found) => found,
        None => {
            let oldest = file_numbers(dir)?.first().copied().unwrap_or_default();
            let (_, first) = FileReader::at_first_group(dir, oldest, end.position)?;
            if !from.gtids.includes(&first.gtids) {
                return Err(io::Error::other("the file with the snapshot's position is deleted"));
            }
            first
        }
    };
    // The start of a file has the same groups before it as the end of the last. Do not go back.
    Ok(std::cmp::max_by_key(from, found, |point| point.position))
}
