//! Stops MySQL's binlog before a table comes into doubt, because the binlog has no way to warn its
//! clients.

use binlog_catalog::Event;
use binlog_sink::{Doubts, Sink};
use binlog_types::{CommitTs, Doubt, DoubtCause};

/// Returns the first doubt before which the stream must stop. `found` has the doubts that came with
/// `events`.
///
/// A skip or a gap does not stop the stream, because an operator has approved it. It only starts a
/// new server UUID.
pub(crate) async fn check(
    sink: &mut Sink,
    mut found: Vec<Doubt>,
    events: &[Event],
    accepted_through: CommitTs,
) -> Result<Option<Doubt>, binlog_sink::Error> {
    for event in events {
        if let Event::Ddl(ddl) = event {
            let of_ddl = Doubts::default();
            of_ddl.follow(ddl);
            found.extend(of_ddl.list());
        }
    }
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
        doubt.since > accepted_through && !matches!(doubt.cause, DoubtCause::Skip | DoubtCause::Gap)
    });
    Ok(found.into_iter().min_by_key(|doubt| doubt.since))
}
