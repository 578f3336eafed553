//! Builds what a power failure leaves of a directory.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

const SECTOR_BYTES: usize = 512;

pub(crate) fn inode(path: &Path) -> String {
    path.metadata().unwrap().ino().to_string()
}

/// The current entries of a directory, as `syncs.c` writes them.
fn names(dir: &Path) -> String {
    let mut paths: Vec<PathBuf> =
        dir.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let line = |path: &PathBuf| {
        let kind = if path.is_dir() { 'd' } else { 'f' };
        format!("{kind} {} {}\n", inode(path), path.file_name().unwrap().display())
    };
    paths.iter().map(line).collect()
}

/// The directory in which `syncs.c` keeps what is durable.
#[derive(Debug)]
pub(crate) struct State(pub(crate) PathBuf);

impl State {
    pub(crate) fn synced(&self, inode: &str) -> Vec<u8> {
        fs::read(self.0.join(format!("{inode}.synced"))).unwrap_or_default()
    }

    /// Makes a file durable, or a directory with everything in it.
    pub(crate) fn sync(&self, path: &Path) {
        let bytes = if path.is_dir() {
            path.read_dir().unwrap().for_each(|entry| self.sync(&entry.unwrap().path()));
            names(path).into_bytes()
        } else {
            fs::hard_link(path, self.0.join(inode(path))).ok();
            fs::read(path).unwrap()
        };
        fs::write(self.0.join(format!("{}.synced", inode(path))), bytes).unwrap();
    }
}

pub(crate) struct Image<'a, F> {
    pub(crate) state: &'a State,
    /// Chooses a number from 0 up to and including its argument. 0 always loses the most.
    pub(crate) choose: F,
}

impl<F: FnMut(usize) -> usize> Image<'_, F> {
    pub(crate) fn copy_dir(&mut self, inode: &str, from: &Path, to: &Path) {
        fs::create_dir(to).unwrap();
        let is_present = from.is_dir() && (self.choose)(1) == 1;
        let names = if is_present {
            names(from)
        } else {
            String::from_utf8(self.state.synced(inode)).unwrap()
        };
        for line in names.lines() {
            let [kind, inode, name] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            if kind == "d" {
                self.copy_dir(inode, &from.join(name), &to.join(name));
            } else {
                // A file that no sync has seen has no second name.
                let present = fs::read(self.state.0.join(inode))
                    .or_else(|_| fs::read(from.join(name)))
                    .unwrap();
                fs::write(to.join(name), self.mix(&self.state.synced(inode), &present)).unwrap();
            }
        }
    }

    fn mix(&mut self, synced: &[u8], present: &[u8]) -> Vec<u8> {
        let len = match (self.choose)(3) {
            0 => synced.len(),
            1 => {
                synced.len().min(present.len())
                    + (self.choose)(synced.len().abs_diff(present.len()))
            }
            _ => present.len(),
        };
        let mut bytes = synced.to_vec();
        bytes.resize(len, 0);
        let is_in_order = (self.choose)(2) == 2;
        for (old, new) in bytes.chunks_mut(SECTOR_BYTES).zip(present.chunks(SECTOR_BYTES)) {
            if is_in_order || (self.choose)(1) == 1 {
                let len = old.len().min(new.len());
                old[..len].copy_from_slice(&new[..len]);
            }
        }
        bytes
    }
}
