//! Binlog files of the Go drainer, restored as text.

use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
use binlog_runner::Context;
use binlog_runner::text_output::Format;
use binlog_state_tables::action_log::ActionLog;
use binlog_types::{Gap, SourceGap};

use super::run::restore;
use super::settings::{DestinationSettings, RestoreSettings};

fn print_files(dir: &std::path::Path, path: std::path::PathBuf) -> RestoreSettings {
    let source = Source::Files { dir: dir.to_owned(), decoding: Default::default() };
    let range = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
    RestoreSettings::new(range, DestinationSettings::Text { format: Format::Print, path })
}

/// What `reparo -data-dir` prints for a capture's binlog files.
async fn printed_files(name: &str) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    binlog_testkit::fixtures::unpack_drainer_files(name, dir.path()).unwrap();
    let out = dir.path().join("printed.txt");
    let settings = print_files(dir.path(), out.clone());
    Box::pin(restore(&settings, &Context::default(), &mut ActionLog::new(None))).await.unwrap();
    std::fs::read(out).unwrap()
}

#[tokio::test]
async fn a_corrupt_record_is_skipped_only_with_allow_gaps() {
    let dir = tempfile::tempdir().unwrap();
    binlog_testkit::fixtures::unpack_drainer_files("txn", dir.path()).unwrap();
    let file = std::fs::read_dir(dir.path()).unwrap().map(|e| e.unwrap().path()).next().unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    let at = bytes.len() / 2;
    bytes[at] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let print = async |allow_gaps: bool| {
        let mut settings = print_files(dir.path(), dir.path().join(format!("{allow_gaps}.txt")));
        settings.range.allow_gaps = allow_gaps;
        Box::pin(restore(&settings, &Context::default(), &mut ActionLog::new(None))).await
    };
    let error = format!("{:#}", anyhow::Error::from(print(false).await.unwrap_err()));
    assert!(error.contains("is corrupt"), "{error}");
    let summary = print(true).await.unwrap();
    let [SourceGap { gap: Gap { range, .. }, .. }] = summary.gaps.as_slice() else {
        panic!("{summary}")
    };
    assert!(range.after < range.through && range.through < summary.range.through, "{range}");
    assert!(summary.to_string().contains("GAP: "), "{summary}");
    let whole = binlog_testkit::fixtures::reparo_print("txn").unwrap();
    let printed = std::fs::read(dir.path().join("true.txt")).unwrap();
    assert!(printed.len() < whole.len() && printed.len() > whole.len() / 2, "all but what was hit");
    assert_eq!(printed[printed.len() - 100..], whole[whole.len() - 100..]);
}

#[tokio::test]
async fn files_print_byte_for_byte_as_the_original_prints_them() {
    for name in ["seed", "types", "txn", "crash"] {
        let expected = binlog_testkit::fixtures::reparo_print(name).unwrap();
        let found = printed_files(name).await;
        let at = found.iter().zip(expected.iter()).position(|(a, b)| a != b);
        assert!(
            found == expected,
            "{name} differs at byte {at:?} of {} and {}",
            found.len(),
            expected.len()
        );
    }
}
