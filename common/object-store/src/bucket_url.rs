//! Parses and prints `s3://bucket/prefix?options`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use object_store::path::Path;
use url::form_urlencoded;

use crate::Error;

const SCHEME: &str = "s3://";

/// The options of a URL. `endpoint`, `region`, `force-path-style` and the two for `sse` mean the
/// same as in BR and Dumpling.
const OPTIONS: [&str; 8] = [
    "endpoint",
    "region",
    "force-path-style",
    "profile",
    "credentials-file",
    "sse",
    "sse-kms-key-id",
    "key-file",
];

/// Whether the text has a scheme, such as `s3://`. If so, it is not a path.
pub fn is_url(text: &str) -> bool {
    let is_scheme =
        |scheme: &str| !scheme.is_empty() && scheme.chars().all(|c| c.is_ascii_alphanumeric());
    text.split_once("://").is_some_and(|(scheme, _)| is_scheme(scheme))
}

/// Names a prefix or an object in a bucket. It never contains a secret, so it can be logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketUrl {
    pub(crate) bucket: String,
    /// The path in the bucket, without a slash at either end. May be empty.
    pub(crate) path: String,
    options: BTreeMap<&'static str, String>,
}

impl BucketUrl {
    /// The URL of `name` under this prefix.
    #[must_use]
    pub fn join(&self, name: &str) -> BucketUrl {
        let path = format!("{}/{name}", self.path).trim_matches('/').to_owned();
        BucketUrl { path, ..self.clone() }
    }

    /// Splits off the last component of the path. Returns `None` if the URL names a whole bucket.
    pub fn split_name(&self) -> Option<(BucketUrl, String)> {
        let (parent, name) = self.path.rsplit_once('/').unwrap_or(("", &self.path));
        (!name.is_empty())
            .then(|| (BucketUrl { path: parent.to_owned(), ..self.clone() }, name.to_owned()))
    }

    /// Whether the objects are encrypted client-side, so that other programs cannot read them.
    pub fn has_key_file(&self) -> bool {
        self.option("key-file").is_some()
    }

    /// The URL without its options, for messages.
    pub fn without_options(&self) -> String {
        format!("{SCHEME}{}/{}", self.bucket, self.path).trim_end_matches('/').to_owned()
    }

    pub(crate) fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    pub(crate) fn invalid(&self, problem: impl Into<String>) -> Error {
        Error::Url { url: self.without_options(), problem: problem.into() }
    }

    fn add_option(&mut self, name: &str, value: &str) -> Result<(), Error> {
        let name = name.replace('_', "-");
        if ["access-key", "secret-access-key", "session-token"].contains(&name.as_str()) {
            return Err(self.invalid(NO_SECRETS));
        }
        // The error omits the name, because it may be a part of a secret.
        let Some(name) = OPTIONS.into_iter().find(|known| *known == name) else {
            return Err(self
                .invalid(format!("it has an unknown option. Known are: {}", OPTIONS.join(", "))));
        };
        if value.is_empty() {
            return Err(self.invalid(format!("the option {name} needs a value")));
        }
        let expected = match name {
            "endpoint" if value.contains('@') => return Err(self.invalid(NO_SECRETS)),
            "endpoint" if !is_http_url(value) => Some(ENDPOINT_FORM),
            "region" if !is_host_name(value) => Some(REGION_FORM),
            "force-path-style" if !["true", "false"].contains(&value) => Some("true or false"),
            "sse" if !["AES256", "aws:kms"].contains(&value) => Some("AES256 or aws:kms"),
            _ => None,
        };
        if let Some(expected) = expected {
            return Err(self.invalid(format!("the option {name} needs {expected}")));
        }
        self.options.insert(name, value.to_owned());
        Ok(())
    }
}

const NO_SECRETS: &str = "credentials in a URL would appear in logs and process lists. Set \
    AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use the option credentials-file";

pub(crate) const ENDPOINT_FORM: &str = "https://HOST[:PORT] or http://HOST[:PORT]";
pub(crate) const REGION_FORM: &str = "a name such as eu-west-1";

pub(crate) fn is_host_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

pub(crate) fn is_http_url(text: &str) -> bool {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-._:/[]".contains(c));
    is_plain
        && is_url(text)
        && url::Url::parse(text).is_ok_and(|url| ["http", "https"].contains(&url.scheme()))
}

impl FromStr for BucketUrl {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let (location, query) = text.split_once('?').unwrap_or((text, ""));
        let (scheme, rest) = location.split_once("://").unwrap_or(("", location));
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        let invalid = |problem: &str| Error::Url {
            url: format!("{scheme}://…"),
            problem: problem.to_owned(),
        };
        if bucket.contains(['@', ':']) && rest.contains('@') {
            return Err(invalid(NO_SECRETS));
        }
        if !text.starts_with(SCHEME) || !is_host_name(bucket) {
            return Err(invalid("write s3://BUCKET/PREFIX"));
        }
        let bucket = bucket.to_owned();
        let path = path.trim_matches('/').to_owned();
        let mut url = BucketUrl { bucket, path, options: BTreeMap::new() };
        Path::parse(&url.path).map_err(|error| url.invalid(error.to_string()))?;
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            url.add_option(&name, &value)?;
        }
        if url.option("sse-kms-key-id").is_some() && url.option("sse") != Some("aws:kms") {
            return Err(url.invalid("the option sse-kms-key-id needs sse=aws:kms"));
        }
        Ok(url)
    }
}

impl fmt::Display for BucketUrl {
    /// Prints a text that parses to the same URL.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.without_options())?;
        for (index, (name, value)) in self.options.iter().enumerate() {
            let value: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
            let value = value.replace("%2F", "/").replace("%3A", ":");
            write!(f, "{}{name}={value}", if index == 0 { '?' } else { '&' })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_printed_as_they_are_parsed() {
        for text in
            ["s3://b", "s3://b/x/y", "s3://b/x?endpoint=http://h:9000&key-file=/a%26b&sse=aws:kms"]
        {
            assert_eq!(text.parse::<BucketUrl>().unwrap().to_string(), text);
        }
        let url: BucketUrl = "s3://b/?region=r".parse().unwrap();
        assert_eq!(url.join("x").join("y").to_string(), "s3://b/x/y?region=r");
        assert_eq!(url.join("x").split_name(), Some((url.clone(), "x".to_owned())));
        assert_eq!(url.split_name(), None);
        assert!(is_url("gcs://b") && !is_url("./a://b") && !is_url("dir"));
    }

    #[test]
    fn wrong_urls_are_refused_without_their_secrets() {
        for (text, reason) in [
            ("gcs://b/x?token=hush", "write s3://BUCKET/PREFIX"),
            ("s3:///x", "write s3://BUCKET/PREFIX"),
            ("s3://b/x/../y", "illegal character sequence"),
            ("s3://id:hush@b/x", "AWS_ACCESS_KEY_ID"),
            ("s3://id:hush/hush@b/x", "AWS_ACCESS_KEY_ID"),
            ("s3://b/x?secret_access_key=hush", "AWS_ACCESS_KEY_ID"),
            ("s3://b/x?endpoint=http://id:hush@h", "AWS_ACCESS_KEY_ID"),
            ("s3://b/x?hush", "unknown option"),
            ("s3://b/x?endpoint=h:9000", "needs https://HOST"),
            ("s3://b/x?sse-kms-key-id=k", "needs sse=aws:kms"),
        ] {
            let error = text.parse::<BucketUrl>().unwrap_err().to_string();
            assert!(error.contains(reason) && !error.contains("hush"), "{text}: {error}");
        }
    }
}
