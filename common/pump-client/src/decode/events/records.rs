//! Decodes the records of the current batch: small ones whole, and large transactions chunk by
//! chunk.

use std::collections::BTreeSet;
use std::sync::Arc;

use binlog_catalog::{Ddl, Event, Interpreted, InterpretedLarge, Interpreter, LargeTransaction};

use super::{EventStream, RestartPoint};
use crate::Error;
use crate::decode::batch_in_progress::{
    BatchInProgress, LargeInProgress, MissingSchema, NextAction, memory_of,
};
use crate::decode::skipping::{
    SKIPPED_JOB_TIMEOUT, SKIPPED_VERSION_TIMEOUT, interpret_record, report_skipped_event,
    report_skipped_tables, report_unreadable_skip, without_effect,
};
use crate::mutations::{Assembled, without_tables};
use crate::pump::spool::LargePayload;

impl EventStream {
    /// Decodes records until the batch is done, or until something else must happen first.
    pub(super) fn decode_records(&mut self) -> Result<NextAction, Error> {
        let Some(decoding) = &mut self.decoding else { return Ok(NextAction::FinishBatch) };
        while let Some(record) = decoding.batch.records.get(decoding.next_index) {
            let commit_ts = record.commit_ts;
            if commit_ts > self.highest_commit_ts {
                self.highest_commit_ts = commit_ts;
                self.schema_before_highest = self.interpreter.schema_version();
            }
            self.interpreter.set_next_stop(
                self.skipped_commits.next_above(commit_ts).into_iter().chain(self.through).min(),
            );
            let skip = self.skipped_commits.contains(commit_ts);
            self.interpreter.set_skipping(skip);
            if decoding.batch.spool_files.contains_key(&decoding.next_index) {
                return self.decode_large();
            }
            let is_skipped_ddl = skip && record.body().is_ok_and(|body| body.ddl_job_id > 0);
            let doubts = &mut decoding.decoded.remarks.doubts;
            let interpreted =
                interpret_record(&mut self.interpreter, record, skip.then_some(doubts))?;
            let missing_schema = match interpreted {
                Interpreted::EarlyIndexDrop(ddl) => {
                    self.add_early_ddl(ddl);
                    return Ok(NextAction::Yield);
                }
                Interpreted::Event(event) => {
                    if skip {
                        let doubts = report_skipped_event(&mut self.interpreter, &event);
                        decoding.decoded.remarks.doubts.extend(doubts);
                    }
                    let event = (self.filter.filter_event)(event);
                    let event = if skip { event.and_then(without_effect) } else { event };
                    match event {
                        Some(event) => {
                            decoding.decoded.memory_bytes += memory_of(&event);
                            decoding.decoded.events.push(event);
                        }
                        None => decoding.decoded.skipped_count += 1,
                    }
                    None
                }
                Interpreted::Skipped(reason) => {
                    tracing::debug!(%commit_ts, ?reason, "skipped");
                    decoding.decoded.skipped_count += 1;
                    None
                }
                Interpreted::NeedVersion(version) => {
                    let missing = MissingSchema::Version(version);
                    if skip
                        && decoding.track_wait(missing, commit_ts) >= SKIPPED_VERSION_TIMEOUT
                        && !is_skipped_ddl
                    {
                        let doubt = report_unreadable_skip(commit_ts, "its schema is missing");
                        decoding.decoded.remarks.doubts.push(doubt);
                        decoding.decoded.skipped_count += 1;
                        None
                    } else {
                        Some(missing)
                    }
                }
                // A skipped DDL still changes the schema, so its job is needed. Only if the job
                // does not come in time, go on without it.
                Interpreted::NeedJob(job) => {
                    let missing = MissingSchema::Job(job);
                    if skip && decoding.track_wait(missing, commit_ts) >= SKIPPED_JOB_TIMEOUT {
                        let doubt = report_unreadable_skip(commit_ts, "its DDL job is missing");
                        decoding.decoded.remarks.doubts.push(doubt);
                        decoding.decoded.skipped_count += 1;
                        None
                    } else {
                        Some(missing)
                    }
                }
            };
            match missing_schema {
                Some(missing) => {
                    return Ok(NextAction::FetchSchema(
                        decoding.note_missing_schema(missing, commit_ts),
                    ));
                }
                None => decoding.finish_record(),
            }
        }
        Ok(NextAction::FinishBatch)
    }

    /// Decodes the next chunk of a large transaction.
    fn decode_large(&mut self) -> Result<NextAction, Error> {
        let Some(decoding) = &mut self.decoding else { return Ok(NextAction::Yield) };
        let index = decoding.next_index;
        let (Some(record), Some(spool_file)) =
            (decoding.batch.records.get_mut(index), decoding.batch.spool_files.get(&index))
        else {
            return Ok(NextAction::Yield);
        };
        let start_ts = record.start_ts;
        let commit_ts = record.commit_ts;
        let interpret_error = |source| Error::InvalidRecord { commit_ts, source: Box::new(source) };
        let begin_large = |interpreter: &mut Interpreter| {
            let payload = Arc::clone(spool_file);
            interpreter.begin_large(start_ts, commit_ts, payload).map_err(interpret_error)
        };
        let Some(large) = &mut decoding.large else {
            let skip = self.skipped_commits.contains(commit_ts);
            let begun = match begin_large(&mut self.interpreter) {
                Err(error) if skip => {
                    let doubt = report_unreadable_skip(commit_ts, &error.to_string());
                    decoding.decoded.remarks.doubts.push(doubt);
                    decoding.skip_record();
                    return Ok(NextAction::Yield);
                }
                begun => begun?,
            };
            if decoding.batch.is_captured
                && commit_ts > self.trims_after
                && let InterpretedLarge::Rows(large) = &begun
                && let Some(trimmed) = trim(&mut self.interpreter, large, spool_file)?
            {
                match trimmed {
                    Assembled::Whole(payload) => {
                        record.payload = payload;
                        decoding.batch.spool_files.remove(&index);
                    }
                    Assembled::Large(payload) => {
                        decoding.batch.spool_files.insert(index, payload);
                    }
                }
                // The memory of such a payload is in no budget until its events are returned.
                return Ok(decoding.return_or_yield());
            }
            match begun {
                InterpretedLarge::Rows(large) if skip => {
                    let tables = self.interpreter.tables_of(&large);
                    let doubts =
                        report_skipped_tables(&mut self.interpreter, tables.iter(), commit_ts);
                    decoding.decoded.remarks.doubts.extend(doubts);
                    decoding.skip_record();
                }
                InterpretedLarge::NeedVersion(version) => {
                    let missing = MissingSchema::Version(version);
                    return Ok(NextAction::FetchSchema(
                        decoding.note_missing_schema(missing, commit_ts),
                    ));
                }
                InterpretedLarge::EarlyIndexDrop(ddl) => {
                    self.add_early_ddl(ddl);
                    return Ok(NextAction::Yield);
                }
                InterpretedLarge::NoRows => {
                    let mut payload = vec![0; spool_file.len() as usize];
                    spool_file.read_at(0, &mut payload).map_err(Error::spool_failed)?;
                    record.payload = payload.into();
                    decoding.batch.spool_files.remove(&index);
                }
                InterpretedLarge::Rows(large) if self.filter.excludes_transaction.is_some() => {
                    decoding.large = Some(LargeInProgress::Filtering(large));
                }
                InterpretedLarge::Rows(large) => {
                    decoding.large = Some(LargeInProgress::Returning(large))
                }
            }
            // Return the events before this transaction first.
            return Ok(decoding.return_or_yield());
        };
        match large {
            LargeInProgress::Filtering(txn) => {
                match self.interpreter.next_chunk(txn).map_err(interpret_error)? {
                    Some((chunk, _)) => {
                        if let Some(excludes) = &mut self.filter.excludes_transaction
                            && excludes(&chunk)
                        {
                            decoding.skip_record();
                        }
                    }
                    None => match begin_large(&mut self.interpreter)? {
                        InterpretedLarge::Rows(large) => {
                            decoding.large = Some(LargeInProgress::Returning(large))
                        }
                        InterpretedLarge::EarlyIndexDrop(ddl) => {
                            decoding.large = None;
                            self.add_early_ddl(ddl);
                        }
                        InterpretedLarge::NeedVersion(_) | InterpretedLarge::NoRows => {
                            decoding.large = None
                        }
                    },
                }
            }
            LargeInProgress::Returning(txn) => {
                match self.interpreter.next_chunk(txn).map_err(interpret_error)? {
                    Some((chunk, bytes)) => {
                        let is_last_chunk = chunk.chunk.through.is_none();
                        if let Some(event) = (self.filter.filter_event)(Event::Transaction(chunk)) {
                            decoding.decoded.memory_bytes += bytes + memory_of(&event);
                            decoding.decoded.events.push(event);
                        }
                        if is_last_chunk {
                            decoding.finish_record();
                        }
                        return Ok(decoding.return_or_yield());
                    }
                    // The transaction has no rows.
                    None => decoding.finish_record(),
                }
            }
        }
        Ok(NextAction::Yield)
    }

    /// Adds a DDL that comes before the current record.
    fn add_early_ddl(&mut self, ddl: Ddl) {
        let Some(BatchInProgress { decoded, .. }) = &mut self.decoding else { return };
        let skip = !ddl.early_index_drop && self.skipped_commits.contains(ddl.commit_ts);
        if !ddl.early_index_drop {
            self.before_early_ddl.get_or_insert(RestartPoint {
                position: ddl.commit_ts.ts().prev().into(),
                schema_version: self.schema_before_highest,
            });
        }
        let event = Event::Ddl(ddl);
        if skip {
            decoded.remarks.doubts.extend(report_skipped_event(&mut self.interpreter, &event));
        }
        let event = (self.filter.filter_event)(event);
        let event = if skip { event.and_then(without_effect) } else { event };
        decoded.events.extend(event);
    }
}

/// Returns the payload without the tables that the reader does not select. None: there are none.
fn trim(
    interpreter: &mut Interpreter,
    large: &LargeTransaction,
    payload: &LargePayload,
) -> Result<Option<Assembled>, Error> {
    let mut tables = interpreter.tables_of(large);
    tables.retain(|table| !interpreter.selects(table));
    let unwanted: BTreeSet<_> = tables.iter().map(|table| table.table.id).collect();
    without_tables(payload, |id| unwanted.contains(&id)).map_err(Error::spool_failed)
}
