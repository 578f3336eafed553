//! Lists millions of objects that do not exist. `s3s-fs` would walk through all files for each
//! page.

use std::collections::HashMap;
use std::path::Path;

use hyper::Uri;

/// <https://docs.aws.amazon.com/AmazonS3/latest/API/API_ListObjectsV2.html>
const PAGE_KEYS: usize = 1000;

pub(crate) struct Phantoms {
    pub(crate) count: u64,
    pub(crate) key: Box<dyn Fn(u64) -> String + Send>,
}

impl Phantoms {
    /// Answers the listing of one folder, with its real files. `None`: this is another request.
    pub(crate) fn list(&self, bucket: &Path, uri: &Uri) -> Option<String> {
        let query = uri.query()?.replace("%2F", "/");
        let options: HashMap<&str, &str> =
            query.split('&').filter_map(|pair| pair.split_once('=')).collect();
        let prefix = options.get("prefix").filter(|_| !options.contains_key("delimiter"))?;
        let after =
            *options.get("continuation-token").or(options.get("start-after")).unwrap_or(prefix);

        let files = bucket.join(prefix).read_dir().ok()?.flatten();
        let mut keys: Vec<String> =
            files.map(|file| format!("{prefix}{}", file.file_name().display())).collect();
        keys.extend((self.first_after(after)..self.count).take(PAGE_KEYS + 1).map(&self.key));
        keys.retain(|key| key.starts_with(prefix) && key.as_str() > after);
        keys.sort();
        keys.dedup();

        let mut page = "<ListBucketResult>".to_owned();
        for key in keys.iter().take(PAGE_KEYS) {
            let size = bucket.join(key).metadata().map_or(1, |file| file.len());
            page += &format!("<Contents><Key>{key}</Key><Size>{size}</Size>");
            page += "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>";
        }
        if keys.len() > PAGE_KEYS {
            let last = &keys[PAGE_KEYS - 1];
            page += &format!("<NextContinuationToken>{last}</NextContinuationToken>");
        }
        Some(page + "</ListBucketResult>")
    }

    fn first_after(&self, key: &str) -> u64 {
        let mut candidates = 0..self.count;
        while !candidates.is_empty() {
            let middle = candidates.start.midpoint(candidates.end);
            if (self.key)(middle).as_str() <= key {
                candidates.start = middle + 1;
            } else {
                candidates.end = middle;
            }
        }
        candidates.start
    }
}
