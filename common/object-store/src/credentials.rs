//! Reads a profile from `~/.aws/credentials`. `object_store` supports the other standard credential
//! sources, but not this one.

use std::collections::HashMap;
use std::env;
use std::path::PathBuf;
use std::sync::Arc;

use object_store::StaticCredentialProvider;
use object_store::aws::{AmazonS3Builder, AwsCredential};

use crate::environment::fits_header;
use crate::{BucketUrl, Error};

/// Gives the builder the keys of a profile. Credentials in the environment take precedence, unless
/// the URL names a profile or a file.
pub(crate) fn add_profile(
    builder: AmazonS3Builder,
    url: &BucketUrl,
) -> Result<AmazonS3Builder, Error> {
    let is_named = url.option("profile").or(url.option("credentials-file")).is_some();
    let is_set = |name: &&str| env::var(name).is_ok_and(|value| !value.trim().is_empty());
    if !is_named && ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"].iter().any(is_set) {
        return Ok(builder);
    }
    let setting = |option, variable| {
        url.option(option).map(str::to_owned).or_else(|| env::var(variable).ok())
    };
    let profile = setting("profile", "AWS_PROFILE");
    let is_required = is_named || profile.is_some();
    let profile = profile.unwrap_or_else(|| "default".to_owned());
    let path = setting("credentials-file", "AWS_SHARED_CREDENTIALS_FILE").map_or_else(
        || env::home_dir().unwrap_or_default().join(".aws/credentials"),
        PathBuf::from,
    );
    let found = std::fs::read_to_string(&path)
        .map_err(|error| format!("cannot read the credentials in {}: {error}", path.display()))
        .and_then(|text| {
            let missing = || format!("{} has no keys for the profile {profile}", path.display());
            parse_profile(&text, &profile).ok_or_else(missing)
        });
    match found {
        Ok(keys)
            if !fits_header(&keys.key_id) || !keys.token.as_deref().is_none_or(fits_header) =>
        {
            Err(url.invalid(format!(
                "the keys of the profile {profile} in {} have characters that no key has",
                path.display()
            )))
        }
        Ok(keys) => Ok(builder.with_credentials(Arc::new(StaticCredentialProvider::new(keys)))),
        Err(problem) if is_required => Err(url.invalid(problem)),
        Err(_) => Ok(builder),
    }
}

fn parse_profile(text: &str, profile: &str) -> Option<AwsCredential> {
    let header = format!("[{profile}]");
    let section = text.lines().map(str::trim).skip_while(|line| *line != header).skip(1);
    let pairs =
        section.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once('='));
    let mut values: HashMap<&str, String> =
        pairs.map(|(key, value)| (key.trim(), value.trim().to_owned())).collect();
    Some(AwsCredential {
        key_id: values.remove("aws_access_key_id")?,
        secret_key: values.remove("aws_secret_access_key")?,
        token: values.remove("aws_session_token"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_profile_is_read() {
        let text = "[default]\naws_access_key_id=a\n\n[backup]\n# keys\naws_access_key_id = b\n\
                    aws_secret_access_key = c=\n";
        let keys = parse_profile(text, "backup").unwrap();
        assert_eq!((keys.key_id.as_str(), keys.secret_key.as_str(), keys.token), ("b", "c=", None));
        assert!(parse_profile(text, "default").is_none() && parse_profile(text, "other").is_none());
    }
}
