//! Logs each warning only once.

use std::collections::HashSet;

/// Remembers the texts of the logged warnings.
#[derive(Debug, Default)]
pub(crate) struct WarnOnce {
    logged: HashSet<String>,
    omissions: Vec<String>,
    is_silent: bool,
}

impl WarnOnce {
    /// Logs nothing.
    pub(crate) fn silent() -> Self {
        WarnOnce { is_silent: true, ..WarnOnce::default() }
    }

    /// Logs `text` as a warning, if it was not logged before.
    pub(crate) fn report(&mut self, text: String) {
        if self.logged.insert(text.clone()) && !self.is_silent {
            tracing::warn!("{text}");
        }
    }

    /// Reports that the destination lacks an object.
    pub(crate) fn report_omission(&mut self, text: String) {
        if !self.logged.contains(&text) {
            self.omissions.push(text.clone());
        }
        self.report(text);
    }

    /// Returns the omissions since the last call.
    pub(crate) fn take_omissions(&mut self) -> impl Iterator<Item = String> {
        self.omissions.drain(..)
    }

    /// Returns the logged warnings, in any order.
    #[cfg(test)]
    pub(crate) fn logged(&self) -> Vec<String> {
        self.logged.iter().cloned().collect()
    }
}
