//! The cluster's action log. It records changes made with binlogctl, and binlogs that a drainer
//! skipped with an operator's permission.
//!
//! The log is a single registry entry, which holds the most recent actions.

use binlog_types::ActionEntry;
use serde_json::Value;

use super::Registry;
use crate::Error;

/// The log keeps this many actions, so that it always fits into one value of etcd.
const MAX_ACTIONS: usize = 200;

const ENTRY: &str = "actions";

/// The stored log. Actions are kept as raw JSON, to preserve fields that newer versions add.
type StoredActions = Vec<Value>;

impl Registry {
    /// Adds an action to the log, or updates the entry with the same id. An unreadable log is
    /// overwritten.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn log_action(&self, action: &ActionEntry) -> Result<(), Error> {
        let action =
            serde_json::to_value(action.shortened()).map_err(Error::invalid_entry(ENTRY))?;
        let add = move |earlier: Option<StoredActions>| {
            let mut actions = earlier.unwrap_or_default();
            add_action(&mut actions, action.clone());
            actions
        };
        self.update_entry(ENTRY, add).await.map(drop)
    }

    /// The logged actions, oldest first. Skips actions that this version cannot parse.
    ///
    /// # Errors
    /// When the registry cannot be reached, or the log is unreadable.
    pub async fn actions(&self) -> Result<Vec<ActionEntry>, Error> {
        let stored: StoredActions = self.read_entry(ENTRY).await?.unwrap_or_default();
        Ok(stored.into_iter().filter_map(|action| serde_json::from_value(action).ok()).collect())
    }
}

/// Adds an action to the log, and removes the oldest one if the log is full.
fn add_action(actions: &mut StoredActions, action: Value) {
    match actions.iter_mut().find(|known| known["id"] == action["id"]) {
        Some(known) => *known = action,
        None => actions.push(action),
    }
    let excess = actions.len().saturating_sub(MAX_ACTIONS);
    actions.drain(..excess);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_log_keeps_the_newest_actions() {
        let mut actions = StoredActions::new();
        for id in 0..=MAX_ACTIONS {
            add_action(&mut actions, json!({"id": id, "result": "started"}));
        }
        add_action(&mut actions, json!({"id": MAX_ACTIONS, "result": "done"}));
        assert_eq!(actions.len(), MAX_ACTIONS);
        assert_eq!(
            (&actions[0]["id"], &actions[MAX_ACTIONS - 1]["result"]),
            (&json!(1), &json!("done"))
        );
    }
}
