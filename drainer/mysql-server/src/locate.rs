//! Converts between a commit_ts, a GTID and a file position in the drainer's MySQL binlog, for the
//! HTTP endpoint behind `binlogctl locate`.

use std::path::Path;

use binlog_formats::mysql_binlog::{Gtid, Point, Position, find_last};
use binlog_sink::mysql_binlog::Tail;
use binlog_types::CommitTs;

/// Finds the last event group at or before `place`, which is a commit_ts, a GTID or
/// `FILE:POSITION`. Returns the end of that group in all three forms. May read one whole file.
pub fn locate(dir: &Path, tail: &Tail, place: &str) -> Result<serde_json::Value, String> {
    let check_written = |is_written: bool| {
        if is_written {
            return Ok(());
        }
        Err(format!(
            "the files have not reached {place}; they end at {}, after {}",
            tail.end.position, tail.end.gtids
        ))
    };
    let find = |is_at_or_before: &dyn Fn(&Point) -> bool| {
        find_last(dir, tail.end.position, is_at_or_before).map_err(|error| error.to_string())
    };
    let found = if let Ok(commit_ts) = place.parse().map(CommitTs::new) {
        check_written(tail.moment.as_ref().is_some_and(|moment| moment.commit_ts >= commit_ts))?;
        find(&|point| point.commit_ts <= commit_ts)?
    } else if let Some(gtid) = Gtid::parse(place) {
        check_written(tail.end.gtids.contains(gtid))?;
        find(&|point| !point.gtids.contains(gtid) || point.last_gtid() == Some(gtid))?
    } else if let Some(position) =
        place.split_once(':').and_then(|(file, offset)| Position::new(file, offset.parse().ok()?))
    {
        check_written(position <= tail.end.position)?;
        find(&|point| point.position <= position)?
    } else {
        return Err(format!(
            "{place:?} is neither a commit_ts, a time, UUID:NUMBER nor FILE:POSITION"
        ));
    };
    let point =
        found.ok_or_else(|| format!("the files have no transaction at or before {place}"))?;
    Ok(serde_json::json!({
        "commit_ts": point.commit_ts,
        "gtid": point.last_gtid().unwrap_or_default().to_string(),
        "gtid_executed": point.gtids.to_string(),
        "position": point.position.to_string(),
    }))
}
