//! Reads and validates the `AWS_…` environment variables. `object_store` would accept any value,
//! and panic at the first request.

use std::ffi::OsString;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};

use crate::bucket_url::{ENDPOINT_FORM, REGION_FORM, is_host_name, is_http_url};

/// Makes a builder with the settings in `variables`. Values are trimmed, and empty ones are
/// ignored.
pub(crate) fn builder(
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> Result<AmazonS3Builder, String> {
    let mut builder = AmazonS3Builder::new();
    for (name, value) in variables {
        let name = name.to_string_lossy();
        let value = value.to_string_lossy();
        let value = value.trim();
        let Ok(key) = name.to_ascii_lowercase().parse() else { continue };
        if !name.starts_with("AWS_") || value.is_empty() {
            continue;
        }
        // The error does not repeat the value, because it may be a secret.
        let expected = match key {
            Key::Endpoint | Key::S3Endpoint if !is_http_url(value) => ENDPOINT_FORM,
            Key::Region | Key::DefaultRegion if !is_host_name(value) => REGION_FORM,
            Key::AccessKeyId | Key::Token if !fits_header(value) => {
                "printable ASCII characters without blanks"
            }
            _ => {
                builder = builder.with_config(key, value);
                continue;
            }
        };
        return Err(format!("the variable {name} needs {expected}"));
    }
    Ok(builder)
}

/// Whether a key id or a session token can be sent in an HTTP header.
pub(crate) fn fits_header(value: &str) -> bool {
    value.chars().all(|c| c.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: &str, value: &str) -> Result<AmazonS3Builder, String> {
        builder([(name.into(), value.into())].into_iter())
    }

    #[test]
    fn a_line_end_is_dropped_and_an_empty_value_is_not_set() {
        assert_eq!(
            with("AWS_ACCESS_KEY_ID", "id\n").unwrap().get_config_value(&Key::AccessKeyId).unwrap(),
            "id"
        );
        assert_eq!(with("AWS_ENDPOINT_URL", "").unwrap().get_config_value(&Key::Endpoint), None);
        assert_eq!(with("REGION", "not ours").unwrap().get_config_value(&Key::Region), None);
    }

    #[test]
    fn a_wrong_variable_is_named_without_its_value() {
        for (name, value) in [
            ("AWS_ENDPOINT_URL", "hush:9000"),
            ("AWS_ENDPOINT_URL", "http:hush"),
            ("AWS_ENDPOINT_URL_S3", "http://a hush"),
            ("AWS_REGION", "eu hush"),
            ("AWS_SESSION_TOKEN", "hush\nhush"),
        ] {
            let error = with(name, value).map(drop).unwrap_err();
            assert!(error.contains(name) && !error.contains("hush"), "{error}");
        }
    }
}
