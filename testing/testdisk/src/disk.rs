//! A directory whose syncs the test controls.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use rand::RngExt;
use tempfile::TempDir;

use crate::image::{Image, State};

/// A directory on a simulated disk. It works for processes that have the variables of
/// [`Disk::env`]: these load a small library, `syncs.c`, which replaces `fsync` and `fdatasync`.
#[derive(Debug)]
pub struct Disk {
    root: PathBuf,
    state: State,
    _folder: TempDir,
}

/// A directory in memory, or else that for temporary files. A container's `/dev/shm` has only 64 MB
/// by default, which is less than RocksDB reserves for one write-ahead log.
pub fn fastest_dir() -> PathBuf {
    const IN_MEMORY: &str = "/dev/shm";
    const NEEDED_BYTES: u64 = 3 << 30;
    match rustix::fs::statvfs(IN_MEMORY) {
        Ok(space) if space.f_bavail * space.f_frsize >= NEEDED_BYTES => IN_MEMORY.into(),
        _ => std::env::temp_dir(),
    }
}

impl Default for Disk {
    fn default() -> Self {
        Disk::new_in(&fastest_dir())
    }
}

impl Disk {
    /// Makes a disk that keeps its files in a new directory in `parent`.
    pub fn new_in(parent: &Path) -> Self {
        let folder = tempfile::Builder::new().prefix("disk-").tempdir_in(parent).unwrap();
        let path = folder.path().canonicalize().unwrap();
        let disk =
            Disk { root: path.join("disk"), state: State(path.join("state")), _folder: folder };
        fs::create_dir(&disk.root).unwrap();
        fs::create_dir(&disk.state.0).unwrap();
        disk.sync_everything();
        disk
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.root
    }

    /// The environment variables of a process that uses the disk.
    pub fn env(&self) -> [(&str, &str); 3] {
        [
            ("LD_PRELOAD", concat!(env!("OUT_DIR"), "/syncs.so")),
            ("TESTDISK_ROOT", self.root.to_str().unwrap()),
            ("TESTDISK_STATE", self.state.0.to_str().unwrap()),
        ]
    }

    /// Makes everything durable, also what the test itself has written, and ends all faults. No
    /// process may use the disk.
    pub fn sync_everything(&self) {
        fs::remove_dir_all(&self.state.0).unwrap();
        fs::create_dir(&self.state.0).unwrap();
        self.state.sync(&self.root);
    }

    /// Kills the next process at its sync with this number, from 1. That sync has no effect.
    pub fn kill_at_sync(&self, number: u64) {
        self.order("die", &number.to_string());
    }

    /// Lets the syncs of all paths fail with EIO that contain `text`.
    pub fn fail_syncs(&self, text: &str) {
        self.order("fail", text);
    }

    /// Lets all syncs wait until [`Disk::repair`].
    pub fn hang(&self) {
        self.order("hang", "");
    }

    /// Whether a sync has had to wait.
    pub fn has_waited(&self) -> bool {
        self.state.0.join("waiting").exists()
    }

    /// Lets syncs work again.
    pub fn repair(&self) {
        for name in ["die", "fail", "hang"] {
            if let Err(error) = fs::remove_file(self.state.0.join(name)) {
                assert_eq!(error.kind(), ErrorKind::NotFound);
            }
        }
    }

    /// The bytes of a file at its last sync.
    pub fn synced_bytes(&self, path: &Path) -> Vec<u8> {
        self.state.synced(&crate::image::inode(path))
    }

    /// Leaves what a power failure may leave, and ends all faults. The process must have ended.
    ///
    /// - A directory has the names of its last sync, or the current ones.
    /// - A file has the length of its last sync, the current one, or one in between.
    /// - Each sector of 512 bytes has the bytes of the last sync, or the current ones. A new sector
    ///   may have zeros.
    pub fn lose_power(&self, random: &mut impl RngExt) {
        self.replace(|limit| random.random_range(0..=limit));
    }

    /// Like [`Disk::lose_power`], but leaves only what was synced.
    pub fn lose_all_unsynced(&self) {
        self.replace(|_| 0);
    }

    fn replace(&self, choose: impl FnMut(usize) -> usize) {
        let image = self.root.with_file_name("image");
        Image { state: &self.state, choose }.copy_dir(
            &crate::image::inode(&self.root),
            &self.root,
            &image,
        );
        fs::remove_dir_all(&self.root).unwrap();
        fs::rename(image, &self.root).unwrap();
        self.sync_everything();
    }

    fn order(&self, name: &str, text: &str) {
        let temporary = self.state.0.join("order");
        fs::write(&temporary, text).unwrap();
        fs::rename(temporary, self.state.0.join(name)).unwrap();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::process::Command;

    use rand::SeedableRng as _;

    use super::*;

    /// `sync FILE` calls `fsync`.
    fn after(script: &str) -> Disk {
        let disk = Disk::default();
        let status = Command::new("sh")
            .args(["-ec", script])
            .current_dir(disk.path())
            .envs(disk.env())
            .status();
        assert!(status.unwrap().success());
        disk
    }

    #[test]
    fn bytes_and_names_are_durable_only_after_their_syncs() {
        let replace = "printf old >a; sync a .; printf new >b";
        for (script, path, expected) in [
            ("printf new >a; sync a".to_owned(), "a", None),
            ("printf new >a; sync .".to_owned(), "a", Some("")),
            (format!("{replace}; sync b; mv b a"), "a", Some("old")),
            (format!("{replace}; mv b a; sync ."), "a", Some("")),
            (format!("{replace}; sync b; mv b a; sync ."), "a", Some("new")),
            (format!("{replace}; rm a"), "a", Some("old")),
            ("mkdir d; printf new >d/a; sync d/a d".to_owned(), "d/a", None),
            ("mkdir d; printf new >d/a; sync d/a d .".to_owned(), "d/a", Some("new")),
        ] {
            let disk = after(&script);
            disk.lose_all_unsynced();
            assert_eq!(
                fs::read_to_string(disk.path().join(path)).ok().as_deref(),
                expected,
                "{script}"
            );
        }
    }

    #[test]
    fn a_later_sector_may_survive_an_earlier_one() {
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        let mut seen = BTreeSet::new();
        for _ in 0..200 {
            let disk = Disk::default();
            let path = disk.path().join("a");
            fs::write(&path, [1; 512]).unwrap();
            disk.sync_everything();
            fs::write(&path, [1; 3 * 512]).unwrap();
            disk.lose_power(&mut random);
            seen.insert(fs::read(path).unwrap().into_iter().step_by(512).collect::<Vec<_>>());
        }
        assert!(
            seen.iter().all(|sectors| sectors[0] == 1) && seen.contains(&vec![1, 0, 1]),
            "{seen:?}"
        );
    }
}
