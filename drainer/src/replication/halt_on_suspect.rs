//! Halts the MySQL binlog before a table becomes suspect, because the binlog has no way to warn its
//! clients.

use binlog_catalog::Event;
use binlog_sink::mysql_binlog::{Numbering, doubts_about_replicas};
use binlog_sink::{Doubts, Sink};
use binlog_types::{Doubt, DoubtCause};

use crate::settings::mysql_binlog::BinlogSettings;

/// The cause of a persisted suspect flag that was noticed after the checkpoint had passed it, such
/// as one for a short import. The next start would not encounter it in the stream again. No other
/// flag on files has this cause.
const NOTICED_LATE: DoubtCause = DoubtCause::Other;

/// Returns the first suspect flag before which the stream must halt. `found` contains the flags
/// that arrived with `events`.
///
/// A skip or a gap does not halt the stream, because an operator has approved it. It only starts a
/// new server UUID.
pub(crate) async fn check(
    sink: &mut Sink,
    mut found: Vec<Doubt>,
    events: &[Event],
    settings: &BinlogSettings,
    numbering: Option<Numbering>,
) -> Result<Option<Doubt>, binlog_sink::Error> {
    for event in events {
        if let Event::Ddl(ddl) = event {
            if numbering.is_some_and(|numbering| numbering.has_misread(ddl)) {
                sink.add_break(ddl.commit_ts, "a renamed column".to_owned()).await?;
            }
            let of_ddl = Doubts::default();
            of_ddl.follow(ddl);
            found.extend(of_ddl.list());
            if settings.is_strict_about_ddl {
                found.extend(doubts_about_replicas(ddl));
            }
        }
    }
    found.extend(sink.doubts().list().into_iter().filter(|doubt| doubt.cause == NOTICED_LATE));
    for doubt in &found {
        match doubt.cause {
            DoubtCause::Skip => sink.add_break(doubt.since, "skip".to_owned()).await?,
            DoubtCause::Gap => {
                sink.add_break(doubt.since.ts().next().into(), doubt.reason.clone()).await?
            }
            _ => {}
        }
    }
    found.retain(|doubt| {
        doubt.since > settings.accepts_doubts_through
            && !matches!(doubt.cause, DoubtCause::Skip | DoubtCause::Gap)
    });
    let Some(first) = found.into_iter().min_by_key(|doubt| doubt.since) else { return Ok(None) };
    if sink.checkpoint().await?.is_some_and(|saved| first.since <= saved.commit_ts) {
        let mut late = first.clone();
        late.cause = NOTICED_LATE;
        sink.doubts().add(late);
        sink.doubts().save().await?;
    }
    Ok(Some(first))
}
