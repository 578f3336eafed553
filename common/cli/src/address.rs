//! Parses user-supplied network addresses.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};

/// An address, written as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The port. 0 means any free port.
    pub port: u16,
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl HostPort {
    /// Parses `host:port` or `[::1]:port`, without a scheme or a path.
    pub fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        let host = match host.strip_prefix('[') {
            Some(inner) => inner.strip_suffix(']')?,
            None if host.contains(':') => return None,
            None => host,
        };
        Some(HostPort { host: host.to_owned(), port: port.parse().ok()? })
    }
}

/// Validates PD URLs (`scheme://host:port`), and returns them sorted and deduplicated.
///
/// `default_https` selects the scheme for a bare `host:port` and for `pd://host:port`. If it is
/// `None`, both forms are rejected, as in the Go pump and drainer.
///
/// # Errors
/// Describes the first invalid URL.
pub fn normalize_pd_urls(
    urls: &[String],
    default_https: Option<bool>,
) -> Result<Vec<String>, String> {
    let mut checked = Vec::with_capacity(urls.len());
    for url in urls.iter().flat_map(|list| list.split(',')).map(str::trim) {
        let invalid =
            |why: &str| Err(format!("parse EtcdURLs error: {}, {why}: {url}", urls.join(",")));
        let (scheme, rest) = match (url.split_once("://"), default_https) {
            (Some(("pd", rest)), Some(https)) => (if https { "https" } else { "http" }, rest),
            (Some((scheme, rest)), _) => (scheme, rest),
            (None, Some(https)) => (if https { "https" } else { "http" }, url),
            (None, None) => ("", url),
        };
        match scheme {
            "http" | "https" => {}
            // The Go version accepts these, but cannot connect to PD with them.
            "unix" | "unixs" => {
                return invalid("PD is reached over TCP, so URL scheme must be http or https");
            }
            _ => return invalid("URL scheme must be http or https"),
        }
        let (address, path) = rest.find('/').map_or((rest, ""), |slash| rest.split_at(slash));
        if HostPort::parse(address).is_none() {
            return invalid("URL address does not have the form \"host:port\"");
        }
        if !path.is_empty() {
            return invalid("URL must not contain a path");
        }
        checked.push(format!("{scheme}://{rest}"));
    }
    if checked.is_empty() {
        let message =
            "parse EtcdURLs error: no URL given; set pd-urls, or cluster-dir to run without PD";
        return Err(message.to_owned());
    }
    checked.sort_unstable();
    checked.dedup();
    Ok(checked)
}

/// Returns the IP address that this machine uses for its default route. Without a default route,
/// returns its first address that is not a loopback address.
pub fn default_ip_address() -> String {
    // Connecting a UDP socket sends nothing, but makes the kernel choose a source address.
    let default_route_address = || -> std::io::Result<IpAddr> {
        let socket = UdpSocket::bind("0.0.0.0:0")?;
        socket.connect("192.0.2.1:9")?;
        Ok(socket.local_addr()?.ip())
    };
    let any_address =
        || local_address(&std::fs::read_to_string("/proc/net/fib_trie").ok()?).map(IpAddr::V4);
    default_route_address()
        .ok()
        .or_else(any_address)
        .unwrap_or(Ipv4Addr::LOCALHOST.into())
        .to_string()
}

/// Finds the first address in the kernel's routing table that belongs to this machine and is not a
/// loopback address. Below each address, the table shows its kind:
///
/// ```text
/// |-- 10.0.0.5
///    /32 host LOCAL
/// ```
fn local_address(routing_table: &str) -> Option<Ipv4Addr> {
    let mut address: Option<Ipv4Addr> = None;
    for line in routing_table.lines().map(str::trim) {
        match line.strip_prefix("|-- ") {
            Some(text) => address = text.parse().ok(),
            None if line == "/32 host LOCAL" => {
                if let Some(address) = address.filter(|address| !address.is_loopback()) {
                    return Some(address);
                }
            }
            None => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_pd_are_checked_before_anybody_is_asked() {
        let checked = |text: &str, https| normalize_pd_urls(&[text.to_owned()], https);
        let sorted = ["http://a:1", "http://b:1"].map(str::to_owned);
        assert_eq!(checked("http://b:1, http://a:1,http://b:1", None).unwrap(), sorted);
        assert_eq!(checked("[::1]:2379", Some(true)).unwrap(), ["https://[::1]:2379"]);
        assert_eq!(checked("pd://a:1", Some(false)).unwrap(), ["http://a:1"]);
        for (text, why) in [
            ("a:1", "URL scheme must be http or https: a:1"),
            (
                "unix://a:1",
                "PD is reached over TCP, so URL scheme must be http or https: unix://a:1",
            ),
            (
                "unixs://a:1",
                "PD is reached over TCP, so URL scheme must be http or https: unixs://a:1",
            ),
            ("unix:///run/pd.sock", "PD is reached over TCP, so URL scheme must be http or https"),
            ("http://a:1/", "URL must not contain a path: http://a:1/"),
            ("http://a/x", "URL address does not have the form \"host:port\": http://a/x"),
            ("http://a", "URL address does not have the form \"host:port\": http://a"),
        ] {
            let error = checked(text, None).unwrap_err();
            assert!(error.starts_with(&format!("parse EtcdURLs error: {text}, {why}")), "{error}");
        }
        assert!(normalize_pd_urls(&[], None).unwrap_err().contains("no URL given"));
    }

    #[test]
    fn without_a_default_route_there_is_an_address_all_the_same() {
        let table = "Local:\n  +-- 0.0.0.0/0 3 0 5\n  |-- 127.0.0.1\n    /32 host LOCAL\n  +-- \
                     10.0.0.0/30 2 0 2\n    |-- 10.0.0.0\n       /24 link UNICAST\n    |-- \
                     10.0.0.5\n       /32 host LOCAL\n";
        assert_eq!(local_address(table), Some(Ipv4Addr::new(10, 0, 0, 5)));
        assert_eq!(local_address(&table[..70]), None);
    }
}
