//! Recovers when a column is dropped downstream while the sink is running.
//!
//! Statements that use the column fail. The sink then reloads the table definitions and replays all
//! events that are not yet durable, as it would after a crash. This requires
//! [`SinkOptions::skip_missing_columns`](crate::SinkOptions::skip_missing_columns).

use crate::Error;
use crate::mysql::session::columns::DestinationColumns;
use crate::mysql::sink::MySqlSink;
use crate::mysql::tables::state::SavedState;
use crate::mysql::unfinished::Submission;

/// After this many attempts without progress, the sink returns the error.
const MAX_ATTEMPTS: u32 = 3;

impl MySqlSink {
    /// Remembers submitted events, to repeat them if needed.
    pub(crate) fn keep_until_durable(&mut self, submission: Submission) {
        if self.options.skip_missing_columns {
            self.unfinished.submissions.push_back(submission);
        }
    }

    /// Schedules another attempt if a column is missing, or returns the error. Call this while no
    /// job is running.
    pub(crate) fn schedule_repeat(&mut self, error: Error) -> Result<(), Error> {
        let unfinished = &mut self.unfinished;
        let may_help = self.options.skip_missing_columns && error.is_unknown_column();
        if !may_help || unfinished.failed_attempts >= MAX_ATTEMPTS {
            return Err(error);
        }
        if let Some(commit_ts) = unfinished.submissions.front().and_then(|first| first.continues) {
            return Err(Error::Interrupted { commit_ts, why: error.to_string() });
        }
        tracing::warn!(
            %error,
            "the downstream no longer has a column: reading its table definitions again"
        );
        unfinished.failed_attempts += 1;
        unfinished.must_repeat = true;
        Ok(())
    }

    /// Repeats the events that are not durable, if that is scheduled. Cancel safe: the next call
    /// starts over.
    pub(crate) async fn repeat_if_scheduled(&mut self) -> Result<(), Error> {
        if !self.unfinished.must_repeat {
            return Ok(());
        }
        if self.options.keep_checkpoint {
            self.saved_state =
                Some(SavedState::open(&mut self.main_connection, &self.options).await?);
        }
        self.destination_columns = DestinationColumns::new(&self.options);
        self.known_definitions.clear();
        self.open_large = None;
        // Each submission gets the same ticket again.
        self.pipeline = self.start_pipeline(self.unfinished.last_durable_ticket);
        for Submission { events, complete_through, .. } in self.unfinished.submissions.clone() {
            self.submit_events(&events, complete_through).await?;
        }
        self.unfinished.must_repeat = false;
        Ok(())
    }
}
