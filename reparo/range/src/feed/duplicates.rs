//! Finds the parts of a range in which several pumps may have the same records. Adding up the
//! pumps' counts there could count a change twice.

use binlog_types::Range;

use super::pump_info::{PumpInfo, unreachable_error};
use super::stores::Stores;
use crate::error::Error;

/// Returns the parts of `range` that may contain duplicates, sorted and merged. Returns `None` if a
/// pump does not support the request.
///
/// # Errors
/// When a pump does not respond.
pub(super) async fn find_duplicates(
    running: &[PumpInfo],
    stores: &Stores,
    range: Range,
) -> Result<Option<Vec<Range>>, Error> {
    if running.len() + stores.names().count() < 2 {
        return Ok(Some(Vec::new()));
    }
    let mut found = stores.possible_duplicates(range).await?;
    for pump in running {
        let Some(client) = &pump.client else { return Ok(None) };
        match client.possible_duplicates(range).await {
            Ok(ranges) => found.extend(ranges),
            Err(error) if error.is_unimplemented() => return Ok(None),
            Err(error) => return Err(unreachable_error(&pump.member.host, &error)),
        }
    }
    Range::join(&mut found);
    Ok(Some(found))
}
