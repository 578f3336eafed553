//! Writes made-up events to a bucket, with crashes and outages in between.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use binlog_formats::files::{Archive, BucketWriter, Error, UploadOptions, Writer, WriterOptions};
use binlog_testkit::{S3Fault, S3Server, wait_until};
use binlog_types::{CommitTs, ManualClock, SystemClock};
use tempfile::TempDir;

use crate::files::writer::{options, paths, text};
use crate::files::{all, read};

const LIMIT: Duration = Duration::from_secs(60);
const AGE: Duration = Duration::from_secs(60);
/// With rows of this size, each commit_ts gets an object of its own.
const OBJECT_BYTES: usize = 4000;

struct Setup {
    store: S3Server,
    spool: TempDir,
    clock: Arc<ManualClock>,
}

impl Setup {
    fn new() -> Self {
        let clock = ManualClock::new(SystemClock::handle().unix_millis());
        Setup { store: S3Server::start(), spool: tempfile::tempdir().unwrap(), clock }
    }

    fn open_in(&self, spool: &Path) -> Result<BucketWriter, Error> {
        self.clock.advance(Duration::from_secs(1));
        let url = self.store.url("files").parse().unwrap();
        let owner = "the test".to_owned();
        let upload =
            UploadOptions { url, owner, object_bytes: OBJECT_BYTES as u64, object_age: AGE };
        BucketWriter::open(WriterOptions { clock: self.clock.clone(), ..options(spool, 1) }, upload)
    }

    fn open(&self) -> BucketWriter {
        self.open_in(self.spool.path()).unwrap()
    }

    fn commits(&self) -> Vec<u64> {
        let (commits, error) = read(self.store.url("files").as_ref(), all());
        assert!(error.is_none(), "{error:?}");
        commits
    }

    fn names(&self) -> Vec<String> {
        let archive = Archive::open(self.store.url("files").as_ref()).unwrap();
        archive.files().iter().map(|file| file.name.text.clone()).collect()
    }

    /// Leaves the closed files of these commits in the spool, and uploads none of them.
    fn fail_to_upload(&self, commits: &[u64]) {
        let mut writer = self.open();
        self.store.set_fault(S3Fault::ReadOnly);
        commits.iter().for_each(|ts| writer.append(&text(*ts, 0, OBJECT_BYTES)).unwrap());
        let is_denied = |error: Error| {
            matches!(error, Error::Bucket(binlog_object_store::Error::Denied { .. }))
        };
        assert!(wait_until(LIMIT, || writer.complete(CommitTs::MAX).is_err_and(is_denied)));
        assert_eq!(writer.uploaded(), 0);
        self.store.set_fault(S3Fault::None);
    }
}

fn wait_for_uploads(writer: &mut BucketWriter) {
    let needed = writer.complete(CommitTs::MAX).unwrap();
    assert!(wait_until(LIMIT, || writer.uploaded() == needed));
}

fn write(mut writer: BucketWriter, commits: impl IntoIterator<Item = u64>) {
    commits.into_iter().for_each(|ts| writer.append(&text(ts, 0, OBJECT_BYTES)).unwrap());
    wait_for_uploads(&mut writer);
    writer.close().unwrap();
}

#[test]
fn objects_begin_by_size_or_age_and_have_the_bytes_of_a_file() {
    let setup = Setup::new();
    let local = tempfile::tempdir().unwrap();
    let mut writer = setup.open();
    let events = [text(1, 0, OBJECT_BYTES), text(1, 1, OBJECT_BYTES), text(2, 2, 1), text(3, 3, 1)];
    events.iter().for_each(|event| writer.append(event).unwrap());
    assert_eq!(writer.complete(CommitTs::new(1)).unwrap(), 1);
    assert_eq!(writer.complete(CommitTs::new(3)).unwrap(), 2);
    assert!(wait_until(LIMIT, || writer.uploaded() == 1));
    assert_eq!(setup.commits(), [1]);
    setup.clock.advance(AGE);
    wait_for_uploads(&mut writer);
    assert_eq!(setup.commits(), [1, 2, 3]);
    assert_eq!(
        fs::read_dir(setup.spool.path()).unwrap().count(),
        1,
        "only the next file is on the disk"
    );

    let mut local_writer = Writer::open(options(local.path(), OBJECT_BYTES as u64), None).unwrap();
    events.iter().for_each(|event| local_writer.append(event).unwrap());
    local_writer.sync(CommitTs::MAX).unwrap();
    let files: Vec<_> = paths(local.path()).iter().map(|path| fs::read(path).unwrap()).collect();
    let objects = setup.names().into_iter().map(|name| setup.store.dir().join("files").join(name));
    assert_eq!(objects.map(|path| fs::read(path).unwrap()).collect::<Vec<_>>(), files);

    // The names tell a reader which objects it needs.
    let archive = Archive::open(setup.store.url("files").as_ref()).unwrap();
    assert_eq!(
        archive.files().iter().map(|file| file.name.first.unwrap().raw()).collect::<Vec<_>>(),
        [1, 2]
    );
}

#[test]
fn repeated_events_are_skipped_while_requests_fail() {
    let setup = Setup::new();
    for (fault, through) in
        [(S3Fault::FailEvery(4), 3), (S3Fault::LoseEvery(3), 6), (S3Fault::None, 7)]
    {
        setup.store.set_fault(fault);
        // A new disk: only the bucket knows what is written.
        let spool = tempfile::tempdir().unwrap();
        write(setup.open_in(spool.path()).unwrap(), 1..=through);
        assert!(fault == S3Fault::None || setup.store.fault_hits() > 0, "{fault:?}");
    }
    assert_eq!(setup.commits(), [1, 2, 3, 4, 5, 6, 7]);
    assert_eq!(setup.names().len(), 7);
}

#[test]
fn an_interrupted_upload_is_repeated_under_the_same_name() {
    let setup = Setup::new();
    write(setup.open(), [1]);
    setup.fail_to_upload(&[2, 3]);
    let interrupted = Archive::open(setup.spool.path()).unwrap().files()[0].name.text.clone();
    let writer = setup.open();
    assert_eq!(writer.last_existing(), Some(CommitTs::new(2)));
    write(writer, 2..=4);
    assert_eq!(setup.commits(), [1, 2, 3, 4]);
    assert_eq!(setup.names()[1], interrupted);
}

#[test]
fn old_files_are_not_uploaded_after_those_of_another_writer() {
    let setup = Setup::new();
    let other_spool = tempfile::tempdir().unwrap();
    setup.fail_to_upload(&[1, 2]);
    let mut other = setup.open_in(other_spool.path()).unwrap();
    (1..=3).for_each(|ts| other.append(&text(ts, 0, 1)).unwrap());
    other.flush(CommitTs::MAX).unwrap();
    write(other, []);
    write(setup.open(), 1..=4);
    assert_eq!(setup.commits(), [1, 2, 3, 4]);
}

#[test]
fn files_that_were_copied_from_a_directory_are_continued() {
    let setup = Setup::new();
    let dir = setup.store.dir().join("files");
    fs::create_dir(&dir).unwrap();
    let mut local = Writer::open(options(&dir, 1), None).unwrap();
    local.append(&text(1, 0, 1)).unwrap();
    local.sync(CommitTs::MAX).unwrap();
    write(setup.open(), 1..=2);
    assert_eq!((setup.commits(), setup.names().len()), (vec![1, 2], 3));
}

#[test]
fn a_download_that_fails_leaves_no_binlog_file() {
    let setup = Setup::new();
    let key = tempfile::NamedTempFile::new().unwrap();
    fs::write(&key, "1f".repeat(32)).unwrap();
    let url = format!("{}&key-file={}", setup.store.url("files"), key.path().display());
    let open = |spool: &Path| {
        let url = url.parse().unwrap();
        let owner = "the test".to_owned();
        BucketWriter::open(
            options(spool, 1),
            UploadOptions { url, owner, object_bytes: 1, object_age: AGE },
        )
    };
    write(open(setup.spool.path()).unwrap(), [1]);
    assert_eq!(read(url.as_ref(), all()).0, [1]);
    fs::write(&key, "2e".repeat(32)).unwrap();
    let error = open(setup.spool.path()).unwrap_err();
    assert!(
        matches!(error, Error::Bucket(_)) && error.to_string().contains("another key file"),
        "{error}"
    );
    assert!(matches!(Archive::open(setup.spool.path()), Err(Error::NoFile { .. })));
}

#[test]
fn an_outage_holds_the_writer_back_and_loses_nothing() {
    let setup = Setup::new();
    let mut writer = setup.open();
    setup.store.set_fault(S3Fault::Down);
    let mut commits = Vec::new();
    while writer.has_room() {
        commits.push(commits.len() as u64 + 1);
        writer.append(&text(commits.len() as u64, 0, OBJECT_BYTES)).unwrap();
    }
    writer.flush(CommitTs::MAX).unwrap();
    assert!(wait_until(LIMIT, || setup.store.fault_hits() > 0), "no upload has failed");
    assert_eq!(writer.uploaded(), 0);
    setup.store.set_fault(S3Fault::Slow(Duration::from_millis(20)));
    wait_for_uploads(&mut writer);
    assert_eq!(setup.commits(), commits);
}

#[test]
fn retention_deletes_old_objects_but_not_the_newest() {
    let setup = Setup::new();
    let day = Duration::from_secs(86_400);
    write(setup.open(), 1..=3);
    let mut writer = setup.open();
    writer.delete_old_files(day, u64::MAX);
    // The uploader works in order: after the second upload, it has looked for old objects.
    for ts in 4..=5 {
        writer.append(&text(ts, 0, OBJECT_BYTES)).unwrap();
        wait_for_uploads(&mut writer);
    }
    assert_eq!(setup.commits(), [1, 2, 3, 4, 5]);
    setup.clock.advance(2 * day);
    writer.delete_old_files(day, writer.index() - 3);
    for ts in 6..=7 {
        writer.append(&text(ts, 0, OBJECT_BYTES)).unwrap();
        wait_for_uploads(&mut writer);
    }
    assert_eq!(setup.commits(), [3, 4, 5, 6, 7]);
    writer.delete_old_files(day, u64::MAX);
    assert!(wait_until(LIMIT, || setup.names().len() == 1));
    writer.close().unwrap();
    assert_eq!(setup.commits(), [7]);
}
