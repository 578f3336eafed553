//! Parses the values of the flag `-from`, which all commands share.

use std::path::{Path, PathBuf};

use binlog_cli::{HostPort, without_password};

use crate::directory_content::DirectoryContent;
use crate::error::Error;

const PD_SCHEME: &str = "pd://";
const TIKV_SCHEME: &str = "tikv://";

/// The sources named by `-from`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedSources {
    /// Addresses of PD, as `HOST:PORT`.
    pub pd: Vec<String>,
    /// Whether `pd` was written as `tikv://…`: read the changes from TiKV itself, not from pumps.
    pub reads_tikv: bool,
    /// Addresses of pumps, as `HOST:PORT`.
    pub pumps: Vec<String>,
    /// Directories of embedded clusters.
    pub clusters: Vec<PathBuf>,
    /// Data directories of stopped pumps.
    pub stores: Vec<PathBuf>,
    /// Directories with a drainer's binlog files.
    pub binlog_files: Vec<PathBuf>,
}

impl NamedSources {
    /// Parses the values: `pd://HOST:PORT`, `tikv://HOST:PORT`, `HOST:PORT`, a directory or
    /// `s3://BUCKET/PREFIX`.
    ///
    /// # Errors
    /// [`Error::InvalidSettings`] for another URL, and for a directory without binlogs.
    pub fn parse(values: &[String]) -> Result<Self, Error> {
        let refuse = |text: String| Err(Error::InvalidSettings(text));
        let mut sources = NamedSources::default();
        let mut follows_pd = false;
        for value in values {
            sources.reads_tikv |= value.starts_with(TIKV_SCHEME);
            // Reject `https://`: the user would expect TLS, but get none without certificates.
            let schemes = [PD_SCHEME, TIKV_SCHEME, "http://"];
            let mut address = schemes.iter().find_map(|scheme| value.strip_prefix(scheme));
            // The list was split at commas, so the additional addresses of `pd://A:1,B:2` arrive as
            // separate values.
            if address.is_none() && follows_pd && is_address(value) {
                address = Some(value.as_str());
            }
            follows_pd = address.is_some();
            let shown = without_password(value);
            match address {
                Some(address) if is_address(address) => sources.pd.push(address.to_owned()),
                Some(_) => {
                    return refuse(format!(
                        "-from {shown}: write pd://HOST:PORT, for example pd://10.0.0.1:2379"
                    ));
                }
                None => match value.split_once("://") {
                    Some(("s3", _)) => sources.add_directory(value.into())?,
                    Some((scheme, _)) => {
                        return refuse(format!(
                            "-from {shown}: {scheme}:// is not known. Use pd://HOST:PORT, \
                             s3://BUCKET/PREFIX or a directory"
                        ));
                    }
                    None if is_address(value) && !Path::new(value).exists() => {
                        sources.pumps.push(value.clone());
                    }
                    None => sources.add_directory(value.into())?,
                },
            }
        }
        if sources.reads_tikv
            && (sources.pd.len() < values.len()
                || values.iter().any(|value| value.starts_with(PD_SCHEME)))
        {
            return refuse("-from tikv://… cannot be combined with other sources".to_owned());
        }
        if sources.clusters.len() > 1 || (!sources.clusters.is_empty() && !sources.pd.is_empty()) {
            return refuse(
                "-from names more than one cluster: the binlogs of different clusters cannot be \
                 combined"
                    .to_owned(),
            );
        }
        Ok(sources)
    }

    fn add_directory(&mut self, dir: PathBuf) -> Result<(), Error> {
        let list = match DirectoryContent::of(&dir)? {
            DirectoryContent::PumpData => &mut self.stores,
            DirectoryContent::EmbeddedCluster => &mut self.clusters,
            DirectoryContent::BinlogFiles => &mut self.binlog_files,
        };
        list.push(dir);
        Ok(())
    }
}

/// Whether the text is `HOST:PORT`.
fn is_address(text: &str) -> bool {
    HostPort::parse(text)
        .is_some_and(|address| !address.host.is_empty() && !address.host.contains('/'))
}

#[cfg(test)]
mod tests {
    use binlog_cluster::EmbeddedCluster;

    use super::*;

    fn parse(values: &[&str]) -> Result<NamedSources, String> {
        let values: Vec<String> = values.iter().map(|value| (*value).to_owned()).collect();
        NamedSources::parse(&values).map_err(|error| error.to_string())
    }

    #[test]
    fn pd_can_be_named_as_in_pd_urls() {
        assert_eq!(parse(&["http://a:2379", "http://b:2379"]), parse(&["pd://a:2379", "b:2379"]));
        assert_eq!(parse(&["http://a:2379"]).unwrap().pd, ["a:2379"]);
    }

    #[test]
    fn sources_are_told_apart() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        std::fs::create_dir_all(path("pump/binlog")).unwrap();
        std::fs::write(path("pump/binlog/CURRENT"), "").unwrap();
        EmbeddedCluster::open_or_create(path("cluster").as_ref()).unwrap();
        let sources = parse(&["pd://a:1", "[::1]:2", &path("pump"), "c:3"]).unwrap();
        assert_eq!(
            (sources.pd, sources.pumps),
            (vec!["a:1".into(), "[::1]:2".into()], vec!["c:3".into()])
        );
        assert_eq!(sources.stores, [PathBuf::from(path("pump"))]);
        assert_eq!(parse(&[&path("cluster")]).unwrap().clusters.len(), 1);
        for (values, reason) in [
            (&["pd://a"][..], "pd://HOST:PORT"),
            (&["tikv://a:1", &path("pump")], "cannot be combined"),
            (&["gcs://x/y"], "gcs:// is not known"),
            (&["s3://x/y?access-key=1"], "credentials in a URL"),
            (&["/missing"], "no such directory"),
            (&["pd://a:1", &path("cluster")], "more than one cluster"),
        ] {
            let error = parse(values).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
        assert!(!parse(&["pd://me:secret@a:1"]).unwrap_err().contains("secret"));
    }
}
