//! The password in `MYSQL_PWD`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A fallback password to try after a rejected login. It cannot be tried first, because it may be
/// meant for another server, and an account without a password would reject it.
#[derive(Clone)]
pub struct SparePassword {
    pub(crate) text: String,
    /// Shared by all connections to a server, because many refused logins can lock an account.
    is_accepted: Arc<AtomicBool>,
}

impl SparePassword {
    /// Reads `MYSQL_PWD`.
    pub fn from_env(env: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let text = env("MYSQL_PWD").filter(|text| !text.is_empty())?;
        Some(SparePassword { text, is_accepted: Arc::default() })
    }

    /// Whether the server has accepted this password.
    pub fn is_accepted(&self) -> bool {
        self.is_accepted.load(Ordering::Relaxed)
    }

    pub(crate) fn accept(&self) {
        self.is_accepted.store(true, Ordering::Relaxed);
    }
}

impl PartialEq for SparePassword {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for SparePassword {}
