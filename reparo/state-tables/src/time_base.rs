//! The reference time against which a command resolves relative times, such as `-start 2h`.

use binlog_types::{Ts, stable_hash};
use serde_json::{Value, json};

/// The field in an entry of the action log. The number is the version of its form.
const FIELD: &str = "time_base_1";

/// The reference time that an unfinished command leaves in the action log, so that a rerun requests
/// the same range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeBase {
    /// A hash, because a condition may have masked values.
    command: String,
    /// When the first run began.
    pub now: Ts,
    /// Whether `now` comes from an earlier run.
    pub is_resumed: bool,
}

impl TimeBase {
    /// `words` are the command's name, times and selection, as they were typed.
    pub fn new(words: &[&str], now: Ts) -> Self {
        let command = format!("{:016x}", stable_hash(&[words.join("\0").as_bytes()]));
        TimeBase { command, now, is_resumed: false }
    }

    pub(super) fn add_to(&self, entry: &mut Value) {
        entry[FIELD] = json!({ "command": self.command, "now": self.now.raw().to_string() });
    }

    /// Adopts the reference time in `entry`, if the same command stored one there.
    pub fn resume(&mut self, entry: &Value) {
        let saved = &entry[FIELD];
        if saved["command"] == self.command
            && let Some(now) = saved["now"].as_str().and_then(|text| text.parse().ok())
        {
            self.now = Ts::new(now);
            self.is_resumed = true;
        }
    }
}
