//! Builds the S3 client for a URL.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::AmazonS3ConfigKey;
use object_store::{BackoffConfig, ClientConfigKey, ObjectStore, RetryConfig};

use crate::error::root_cause;
use crate::{BucketUrl, Error, credentials, environment};

/// The longest time for one request. A request carries a few megabytes.
const REQUEST_TIMEOUT: &str = "60s";

pub(crate) fn connect(url: &BucketUrl) -> Result<Arc<dyn ObjectStore>, Error> {
    // Installing fails if the program has already chosen a crypto provider, which is fine.
    #[expect(deprecated, reason = "as in `binlog_cli::tls::crypto_provider`")]
    let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(50),
        max_backoff: Duration::from_secs(1),
        base: 2.0,
    };
    let mut builder = environment::builder(std::env::vars_os())
        .map_err(|problem| url.invalid(problem))?
        .with_bucket_name(&url.bucket)
        .with_retry(RetryConfig { backoff, max_retries: 6, retry_timeout: Duration::from_secs(5) })
        .with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), REQUEST_TIMEOUT)
        // The default endpoints use HTTPS, so this affects only one that the user has named.
        .with_allow_http(true)
        .with_disable_bulk_delete(true);
    builder = credentials::add_profile(builder, url)?;
    for (option, key) in [
        ("region", "region"),
        ("endpoint", "aws_endpoint_url_s3"),
        ("sse", "server_side_encryption"),
        ("sse-kms-key-id", "sse_kms_key_id"),
    ] {
        if let (Some(value), Ok(key)) = (url.option(option), key.parse()) {
            builder = builder.with_config(key, value);
        }
    }
    if url.option("force-path-style") == Some("false") {
        builder = builder.with_virtual_hosted_style_request(true);
        let keys = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
        if let Some(endpoint) = keys.iter().find_map(|key| builder.get_config_value(key)) {
            let endpoint = endpoint.replacen("://", &format!("://{}.", url.bucket), 1);
            if url::Url::parse(&endpoint).is_err() {
                return Err(
                    url.invalid("force-path-style=false needs an endpoint with a host name")
                );
            }
            builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint);
        }
    }
    Ok(Arc::new(builder.build().map_err(|error| url.invalid(root_cause(&error)))?))
}
