//! A real file system of a few megabytes.

use std::fs::{self, OpenOptions};
use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

/// A tmpfs in a mount namespace of its own. It needs no privileges, and ends with the test, also if
/// that is killed.
#[derive(Debug)]
pub struct SmallDisk {
    /// Has the namespace, and ends when its input is closed.
    owner: Child,
    path: PathBuf,
    _mount_point: TempDir,
}

impl SmallDisk {
    /// Mounts a file system of this size.
    pub fn mount(bytes: u64) -> Self {
        let mount_point = tempfile::tempdir().unwrap();
        let script =
            format!("mount -t tmpfs -o size={bytes} small \"$0\" && echo mounted && exec cat");
        let mut unshare = Command::new("unshare");
        unshare.args(["--map-root-user", "--mount", "sh", "-c", &script]).arg(mount_point.path());
        let mut owner = unshare
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("install util-linux");
        let answer = BufReader::new(owner.stdout.take().unwrap()).lines().next();
        let path = format!("/proc/{}/root{}", owner.id(), mount_point.path().display()).into();
        let disk = SmallDisk { owner, path, _mount_point: mount_point };
        assert!(
            answer.is_some(),
            "cannot mount a tmpfs: allow unprivileged user namespaces on this machine"
        );
        disk
    }

    /// The directory. All processes of this user can use it.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Fills the disk.
    pub fn fill(&self) {
        let mut file =
            OpenOptions::new().create(true).append(true).open(self.path.join("filler")).unwrap();
        let error =
            std::iter::repeat_with(|| file.write_all(&[1; 1 << 16])).find_map(Result::err).unwrap();
        assert_eq!(error.kind(), ErrorKind::StorageFull);
    }

    /// Frees the space that [`SmallDisk::fill`] or [`SmallDisk::take`] has taken.
    pub fn free(&self) {
        fs::remove_file(self.path.join("filler")).unwrap();
    }

    /// Takes exactly this much space.
    pub fn take(&self, bytes: u64) {
        fs::write(self.path.join("filler"), vec![1; bytes as usize]).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Waiting closes the input.
        let _ = self.owner.wait();
    }
}
