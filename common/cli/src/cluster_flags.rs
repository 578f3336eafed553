//! Builds the connection flags for a suggested command, so that it connects to the same cluster as
//! the program that prints it.

use std::path::{Path, PathBuf};

use binlog_types::TlsConfig;

use crate::operator::shell_word;

/// Returns `-from` and the TLS flags for binlogctl or reparo, quoted for a shell. `cluster_dir` is
/// empty unless the cluster is embedded. Paths are made absolute, so that the flags work from any
/// working directory.
pub fn cluster_flags(pd_urls: &[String], cluster_dir: &Path, tls: &TlsConfig) -> String {
    let source = if cluster_dir.as_os_str().is_empty() {
        format!("pd://{}", pd_addresses(pd_urls))
    } else {
        absolute_path(cluster_dir).display().to_string()
    };
    let mut flags = format!("-from {}", shell_word(&source));
    for (name, file) in tls_files(tls) {
        let file = absolute_path(file.as_ref()).display().to_string();
        flags += &format!(" -{name} {}", shell_word(&file));
    }
    flags
}

/// Returns `HOST:PORT,…`: the URLs without their schemes, users and passwords.
pub fn pd_addresses(urls: &[String]) -> String {
    let urls = urls.iter().flat_map(|list| list.split(','));
    let addresses = urls.filter_map(|url| url.trim_end_matches('/').rsplit(['/', '@']).next());
    addresses.collect::<Vec<_>>().join(",")
}

/// Returns the name of each TLS flag that is set, with its file.
pub fn tls_files(tls: &TlsConfig) -> impl Iterator<Item = (&'static str, &String)> {
    let files = [("ssl-ca", &tls.ssl_ca), ("ssl-cert", &tls.ssl_cert), ("ssl-key", &tls.ssl_key)];
    files.into_iter().filter(|(_, file)| !file.is_empty())
}

/// Makes a path absolute, unless it is empty or a URL. A path also stays relative if the absolute
/// form has a comma, because commas separate sources.
pub fn absolute_path(path: &Path) -> PathBuf {
    if path.to_string_lossy().contains("://") {
        return path.to_owned();
    }
    match std::path::absolute(path) {
        Ok(absolute) if !absolute.to_string_lossy().contains(',') => absolute,
        _ => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_have_the_tls_files_and_no_password() {
        let tls = TlsConfig { ssl_ca: "/my ca.pem".to_owned(), ..TlsConfig::default() };
        let urls = ["https://me:se@cret@a:1/".to_owned(), "[::1]:2".to_owned()];
        assert_eq!(
            cluster_flags(&urls, Path::new(""), &tls),
            "-from 'pd://a:1,[::1]:2' -ssl-ca '/my ca.pem'"
        );
        assert_eq!(cluster_flags(&urls, Path::new("/d"), &tls), "-from /d -ssl-ca '/my ca.pem'");
    }
}
