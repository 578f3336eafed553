//! Error messages for missing binlogs during a rescue or a DDL undo. The standard range errors
//! suggest `-allow-gaps`, which these commands do not accept.

use binlog_range::Error;
use binlog_types::local_time;

const OTHER_SOURCES: &str = "Add a directory or an archive that has them (-from pd://PD -from \
                             DIR), or read what TiKV still has (-from tikv://PD). `reparo undo \
                             -allow-gaps` can undo row changes without them";
const WITHOUT_THE_PUMP: &str = "Start it, add its directory or archive (-from pd://PD -from DIR), \
    or read what TiKV still has (-from tikv://PD). If it is lost for good, run `reparo undo` \
    without -from, and name the other pumps with -from-pump=HOST:PORT,…";

/// Returns a replacement for the message of `error`, or `None` if its own message applies.
pub fn without_allow_gaps(error: &Error) -> Option<String> {
    Some(match error {
        Error::PumpUnreachable { host, message } => {
            format!("cannot read from pump {host}: {message}. {WITHOUT_THE_PUMP}")
        }
        Error::StoreNotGiven { holder, pump, last_seen } => format!(
            "pump {pump} may have binlogs of the range, but is not read ({holder} last saw it at \
             {last_seen}). {WITHOUT_THE_PUMP}"
        ),
        Error::Purged { holder, safe_point, .. } => format!(
            "{holder} no longer holds all binlogs: those up to {} are purged. {OTHER_SOURCES}",
            local_time(safe_point.ts())
        ),
        Error::StartsBeforePumps { time, .. } => {
            format!("the pumps do not have the binlogs before {time}. {OTHER_SOURCES}")
        }
        Error::Gap(gap) => format!("binlogs inside the range are missing: {gap}. {OTHER_SOURCES}"),
        Error::NotCaptured(text) => text.split_once(". -allow-gaps")?.0.to_owned(),
        _ => return None,
    })
}
