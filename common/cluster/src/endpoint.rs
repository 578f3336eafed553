//! Addresses of PD and TiKV, and connections to them, with or without TLS.

use std::time::Duration;

use tonic::transport::{Channel, Endpoint};

use crate::Error;
use crate::tls::Tls;

/// How long connecting to PD, etcd or TiKV may take.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Adds the scheme to a URL from `pd-urls`, if it is missing, and checks the URL.
pub(crate) fn normalize_url(url: &str, tls: bool) -> Result<String, Error> {
    let url = &without_account(url);
    let bad_url = |why: &str| Error::BadUrl { url: url.to_owned(), why: why.to_owned() };
    let trimmed = url.trim().trim_end_matches('/');
    if trimmed.is_empty() {
        return Err(bad_url("it is empty"));
    }
    let (scheme, rest) =
        trimmed.split_once("://").unwrap_or((if tls { "https" } else { "http" }, trimmed));
    match scheme {
        "http" | "https" => {}
        _ => return Err(bad_url("it is reached over TCP, so its scheme must be http or https")),
    }
    if scheme == "https" && !tls {
        return Err(bad_url("https needs ssl-ca"));
    }
    if scheme == "http" && tls {
        return Err(bad_url("with ssl-ca it must be https"));
    }
    if rest.contains('/') {
        return Err(bad_url("it has a path"));
    }
    match rest.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => {
            Ok(format!("{scheme}://{rest}"))
        }
        _ => Err(bad_url("it has no host and port")),
    }
}

/// Removes `user:password@`. PD has no accounts, and errors and the log show its URLs.
fn without_account(url: &str) -> String {
    let Some((account, address)) = url.rsplit_once('@') else { return url.to_owned() };
    match account.split_once("://") {
        Some((scheme, _)) => format!("{scheme}://{address}"),
        None => address.to_owned(),
    }
}

/// Normalises all URLs, and removes duplicates.
pub(crate) fn normalize_urls(urls: &[String], tls: bool) -> Result<Vec<String>, Error> {
    let mut normalized_urls = Vec::new();
    for url in urls.iter().flat_map(|list| list.split(',')).filter(|url| !url.trim().is_empty()) {
        let url = normalize_url(url, tls)?;
        if !normalized_urls.contains(&url) {
            normalized_urls.push(url);
        }
    }
    if normalized_urls.is_empty() {
        return Err(Error::BadUrl { url: urls.join(","), why: "there is none".to_owned() });
    }
    Ok(normalized_urls)
}

/// Creates a channel that connects lazily, and reconnects after a failure.
pub(crate) fn channel(url: &str, tls: Option<&Tls>) -> Result<Channel, Error> {
    let bad_url =
        |e: tonic::transport::Error| Error::BadUrl { url: url.to_owned(), why: format!("{e:?}") };
    let mut endpoint = Endpoint::from_shared(url.to_owned())
        .map_err(bad_url)?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        // A change feed is one busy stream. Each frame and each update of the window costs a system
        // call, so make both large.
        .max_frame_size(256 << 10)
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20)
        .tcp_keepalive(Some(Duration::from_secs(30)))
        .http2_keep_alive_interval(Duration::from_secs(10))
        .keep_alive_timeout(Duration::from_secs(5));
    if let Some(tls) = tls {
        endpoint = endpoint.tls_config(tls.client_tls()).map_err(bad_url)?;
    }
    Ok(endpoint.connect_lazy())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_normalized() {
        for (url, tls, expected) in [
            ("127.0.0.1:2379", false, "http://127.0.0.1:2379"),
            (" http://pd:2379/ ", false, "http://pd:2379"),
            ("http://me:secret@pd:2379", false, "http://pd:2379"),
            ("pd:2379", true, "https://pd:2379"),
            ("[::1]:2379", false, "http://[::1]:2379"),
        ] {
            assert_eq!(normalize_url(url, tls).unwrap(), expected);
        }
        for (url, tls) in [
            ("", false),
            ("ftp://pd:1", false),
            ("unix://pd:1", false),
            ("https://pd:1", false),
            ("http://pd:1", true),
            ("pd", false),
            ("http://pd:1/x", false),
            (":2379", false),
            ("pd:123456", false),
        ] {
            assert!(matches!(normalize_url(url, tls), Err(Error::BadUrl { .. })), "{url}");
        }
    }

    #[test]
    fn duplicate_urls_are_removed() {
        let urls = ["a:1,b:2".to_owned(), "http://a:1".to_owned()];
        assert_eq!(normalize_urls(&urls, false).unwrap(), ["http://a:1", "http://b:2"]);
        let error = normalize_urls(&[], false).unwrap_err();
        assert!(matches!(&error, Error::BadUrl { why, .. } if why == "there is none"), "{error}");
    }
}
