//! Identifiers of clusters, nodes, stores and schema objects.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! numeric_id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

numeric_id! {
    /// The ID of a TiDB cluster. PD creates it, and every request contains it.
    ClusterId(u64)
}
numeric_id! {
    /// TiDB's schema version, which every schema change in the cluster increments.
    SchemaVersion(i64)
}
numeric_id! {
    /// TiDB's ID of a table, view or sequence. TRUNCATE gives a table a new ID.
    TableId(i64)
}
numeric_id! {
    /// TiDB's ID of a DDL job.
    JobId(i64)
}

/// Identifies a pump's store. It is generated when the store is created, so a copy of the store has
/// the same UUID.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreUuid(pub [u8; 16]);

impl fmt::Display for StoreUuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for byte in self.0 {
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}

/// The name of a pump or drainer in the registry. It contains neither `/` nor whitespace, because
/// it is embedded in etcd keys and URLs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(String);

/// The text is not a valid node ID.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("invalid node id {text:?}: {reason}")]
pub struct ParseNodeIdError {
    text: String,
    reason: &'static str,
}

impl NodeId {
    /// Creates a node ID from `text`, trimming surrounding whitespace.
    ///
    /// # Errors
    /// If the ID is empty, `.` or `..`, or contains `/`, whitespace or control characters.
    pub fn new(text: &str) -> Result<Self, ParseNodeIdError> {
        let trimmed = text.trim();
        let reason = if trimmed.is_empty() {
            "it is empty"
        } else if trimmed == "." || trimmed == ".." {
            "it is a path to a directory"
        } else if trimmed.contains(|c: char| c == '/' || c.is_whitespace() || c.is_control()) {
            "it must not contain '/', blanks or control characters"
        } else {
            return Ok(NodeId(trimmed.to_owned()));
        };
        Err(ParseNodeIdError { text: text.to_owned(), reason })
    }

    /// The ID as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_ids_are_valid_path_segments() {
        assert_eq!(NodeId::new(" pump:8250\n").unwrap().as_str(), "pump:8250");
        for (bad, reason) in [
            ("", "it is empty"),
            ("  ", "it is empty"),
            ("a/b", "must not contain"),
            ("..", "a path to a directory"),
            ("a b", "must not contain"),
            ("a\u{7}", "must not contain"),
        ] {
            let error = NodeId::new(bad).unwrap_err().to_string();
            assert!(error.contains(reason), "{bad:?}: {error}");
        }
    }
}
