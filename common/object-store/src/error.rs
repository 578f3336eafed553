//! The error type of this crate.

use std::io;

/// An error of a bucket. Each message names the URL, and contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The URL is invalid, or a file that it names cannot be used.
    #[error("cannot use {url}: {problem}")]
    Url {
        /// The URL.
        url: String,
        /// What is wrong.
        problem: String,
    },
    /// There is no such object.
    #[error("{url} does not exist")]
    NotFound {
        /// The object.
        url: String,
    },
    /// An object with this name already exists with different content.
    #[error("{url} already exists with other content, and is not replaced")]
    Exists {
        /// The object.
        url: String,
    },
    /// The credentials are missing or wrong, or lack a permission.
    #[error(
        "no permission to {action} {url}: {reason}. Check the credentials and the bucket's policy"
    )]
    Denied {
        /// What failed, such as `write`.
        action: &'static str,
        /// The object or prefix.
        url: String,
        /// The object store's response.
        reason: String,
    },
    /// The object store rejected the request. A retry does not help.
    #[error(
        "cannot {action} {url}: {reason}. Check the bucket's name, and the options endpoint and \
         region"
    )]
    Refused {
        /// What failed, such as `write`.
        action: &'static str,
        /// The object or prefix.
        url: String,
        /// The object store's response.
        reason: String,
    },
    /// The object store is unreachable, or has an internal error.
    #[error("cannot {action} {url} now: {reason}")]
    Unavailable {
        /// What failed, such as `write`.
        action: &'static str,
        /// The object or prefix.
        url: String,
        /// The last failure.
        reason: String,
    },
    /// Another program writes to the prefix.
    #[error("another program writes to {url}: {owner}. Stop it, or use another prefix")]
    Locked {
        /// The prefix.
        url: String,
        /// The owner name that the other program has recorded in the lock.
        owner: String,
    },
    /// The object is corrupt, or does not match the key file.
    #[error("cannot read {url}: {problem}")]
    Unreadable {
        /// The object.
        url: String,
        /// What is wrong.
        problem: &'static str,
    },
    /// A local file or the client itself failed.
    #[error("{0}")]
    Local(String),
}

impl Error {
    /// Whether the same call may succeed later.
    pub fn is_transient(&self) -> bool {
        matches!(self, Error::Unavailable { .. })
    }

    /// Converts an error of a request.
    ///
    /// `object_store` shows the status only in its texts. The rest of the store's answer must not
    /// be passed on: if the signature is wrong, S3 echoes the request, including the session token.
    pub(crate) fn of_request(
        action: &'static str,
        url: String,
        error: &object_store::Error,
    ) -> Self {
        let text = error.to_string();
        let between =
            |start: &str, end: &str| Some(text.split_once(start)?.1.split(end).next()?.trim());
        let status_text = between("status code: ", ":");
        let status: Option<u16> = status_text.and_then(|text| text.get(..3)?.parse().ok());
        let reason = match (between("<Code>", "<"), between("<Message>", "<"), status_text) {
            (Some(code), Some(message), _) => format!("{code} ({})", message.trim_end_matches('.')),
            (Some(text), None, _) | (None, _, Some(text)) => text.to_owned(),
            (None, _, None) => root_cause(error),
        };
        match status {
            None | Some(400..=428) if text.contains(METADATA_TOKEN_PATH) => {
                let reason = "there are no credentials in the environment, in ~/.aws/credentials, \
                              or from the machine's role";
                Error::Denied { action, url, reason: reason.to_owned() }
            }
            Some(404)
                if !["NoSuchBucket", "NoSuchUpload"]
                    .iter()
                    .any(|code| reason.starts_with(code)) =>
            {
                Error::NotFound { url }
            }
            Some(401 | 403) => Error::Denied { action, url, reason },
            _ if TRANSIENT_CODES.iter().any(|code| reason.starts_with(code)) => {
                Error::Unavailable { action, url, reason }
            }
            Some(300..=407 | 410..=428 | 501) => Error::Refused { action, url, reason },
            None if text.contains("redirect without LOCATION") => {
                Error::Refused { action, url, reason }
            }
            _ => Error::Unavailable { action, url, reason },
        }
    }
}

/// Without other credentials, the client asks the metadata service of a cloud machine. Its first
/// request goes to this path.
const METADATA_TOKEN_PATH: &str = "/latest/api/token";

/// Errors that S3 reports as mistakes of the client, although a retry helps. KMS and STS throttle
/// with the status 400.
const TRANSIENT_CODES: [&str; 6] = [
    "RequestTimeout",
    "IncompleteBody",
    "NoSuchUpload",
    "ExpiredToken",
    "Throttling",
    "KMS.Throttling",
];

pub(crate) fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        let kind = match error {
            Error::NotFound { .. } => io::ErrorKind::NotFound,
            Error::Exists { .. } => io::ErrorKind::AlreadyExists,
            Error::Denied { .. } => io::ErrorKind::PermissionDenied,
            _ => io::ErrorKind::Other,
        };
        io::Error::new(kind, error)
    }
}

impl From<io::Error> for Error {
    /// Returns the original error if it comes from a reader or writer of this crate.
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(|error| Error::Local(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttling_by_other_services_passes() {
        for code in ["Throttling", "ThrottlingException", "KMS.ThrottlingException"] {
            let answer =
                format!("status code: 400 Bad Request: <Error><Code>{code}</Code></Error>");
            let error = object_store::Error::Generic { store: "S3", source: answer.into() };
            assert!(
                Error::of_request("write", "s3://b".to_owned(), &error).is_transient(),
                "{code}"
            );
        }
    }

    #[test]
    fn the_session_token_in_an_answer_is_not_passed_on() {
        let answer = "Server returned non-2xx status code: 403 Forbidden: \
                      <Error><Code>SignatureDoesNotMatch</Code><Message>Check your \
                      key.</Message>\
                      <CanonicalRequest>x-amz-security-token:hush</CanonicalRequest></Error>";
        let error = object_store::Error::Generic { store: "S3", source: answer.into() };
        let action = "list";
        let url = "s3://b".to_owned();
        let reason = "SignatureDoesNotMatch (Check your key)".into();
        assert_eq!(
            Error::of_request(action, url.clone(), &error),
            Error::Denied { action, url, reason }
        );
    }
}
