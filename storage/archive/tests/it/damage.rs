//! Objects that are damaged, missing or foreign.

use std::fs;
use std::path::Path;

use binlog_archive::{Error, History};
use binlog_testdisk::{bits, flip_bit, rounds, seed};
use binlog_types::{CommitTs, Range};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::pump::{ALL, Pump, hour, read};

fn three_segments() -> Pump {
    let mut pump = Pump::start();
    let mut archiver = pump.connect();
    for number in 1..=3 {
        pump.commit(hour(number), &[10_000]);
        archiver.upload(pump.upload()).unwrap();
    }
    pump
}

#[test]
fn a_damaged_segment_is_named_and_a_missing_one_is_a_gap() {
    let pump = three_segments();
    let [first, second, _] = &pump.objects("sst")[..] else { panic!() };
    let intact = fs::read(second).unwrap();
    let mut flipped = intact.clone();
    flipped[30] ^= 1;
    for damaged in
        [flipped, intact[..intact.len() / 2].to_vec(), fs::read(first).unwrap(), Vec::new()]
    {
        fs::write(second, damaged).unwrap();
        let archive = pump.archive_alone().unwrap();
        let error = read(&archive, ALL).unwrap_err();
        let name = second.file_name().unwrap().to_str().unwrap();
        assert!(matches!(&error, Error::Damaged { url, .. } if url.ends_with(name)), "{error}");
        let report = archive.snapshot().verify().unwrap();
        assert_eq!((report.records, report.corrupt_ranges.len()), (2, 1));
    }
    let listed_before = pump.archive_alone().unwrap();
    fs::rename(second, second.with_extension("damaged")).unwrap();
    assert!(read(&listed_before, ALL).unwrap_err().is_damage(), "it is not skipped in silence");
    let archive = pump.archive_alone().unwrap();
    let [gap] = &archive.snapshot().gaps()[..] else { panic!() };
    assert!(
        gap.range.contains(hour(2)) && !gap.range.contains(hour(1)) && !gap.range.contains(hour(3))
    );
    let mut found: Vec<CommitTs> =
        read(&archive, ALL).unwrap().iter().map(|fragment| fragment.commit_ts).collect();
    found.dedup();
    assert_eq!(found, [hour(1), hour(3)]);
}

#[test]
fn without_the_newest_manifest_the_one_before_counts() {
    let pump = three_segments();
    let newest = pump.objects("json").pop().unwrap();
    let text = fs::read_to_string(&newest).unwrap();
    for (damaged, reason) in
        [(&text[..50], "the one before it counts"), ("{\"format\":4}", "use the newer version")]
    {
        fs::write(&newest, damaged).unwrap();
        assert!(pump.archive_alone().unwrap_err().to_string().contains(reason));
    }
    fs::remove_file(newest).unwrap();
    assert_eq!(
        read(&pump.archive_alone().unwrap(), ALL).unwrap().last().unwrap().commit_ts,
        hour(2)
    );
    fs::write(&pump.objects("gz")[0], "x").unwrap();
    assert!(pump.archive_alone().unwrap_err().to_string().contains("checksum does not match"));
}

#[test]
fn a_running_pump_notices_a_removed_segment() {
    let pump = three_segments();
    let mut archiver = pump.connect();
    pump.store().gc(hour(3)).unwrap();
    fs::remove_file(&pump.objects("sst")[1]).unwrap();
    archiver.clean_up().unwrap();
    assert!(pump.history.snapshot().first_gap(ALL, |_| false).unwrap().range.contains(hour(2)));
}

#[test]
fn a_flipped_bit_in_any_object_never_changes_a_result() {
    let pump = three_segments();
    let mut random = StdRng::seed_from_u64(seed());
    let facts = |archive: &History| {
        format!(
            "{:?}",
            (read(archive, ALL).ok(), archive.snapshot().gaps(), archive.store().origin())
        )
    };
    let intact = facts(&pump.archive_alone().unwrap());
    let segment = pump.objects("sst").remove(1);
    let manifest = pump.objects("json").pop().unwrap();
    let name = |path: &Path| path.file_name().unwrap().to_str().unwrap().to_owned();
    for (object, count) in
        [(segment.clone(), 10), (manifest, 40), (pump.objects("gz").pop().unwrap(), 4)]
    {
        for _ in 0..rounds(count) {
            let bit = random.random_range(0..bits(&object));
            flip_bit(&object, bit);
            let place = format!("bit {bit} of {}", name(&object));
            match pump.archive_alone().map(|archive| (read(&archive, ALL), archive)) {
                Ok((Ok(_), archive)) => assert_eq!(facts(&archive), intact, "{place}"),
                Ok((Err(error), archive)) => {
                    // The name of a segment is its range.
                    assert!(
                        error.is_damage() && error.to_string().contains(&name(&segment)),
                        "{place}: {error}"
                    );
                    for other in [
                        Range { through: hour(1), ..ALL },
                        Range { after: hour(3).ts().prev().into(), ..ALL },
                    ] {
                        assert_eq!(read(&archive, other).unwrap(), pump.written(other), "{place}");
                    }
                }
                Err(error) => assert!(
                    object != segment && error.to_string().contains(&name(&object)),
                    "{place}: {error}"
                ),
            }
            flip_bit(&object, bit);
        }
    }
}

#[test]
fn cleanups_list_a_large_archive_in_turns() {
    let pump = three_segments();
    let segments = pump.objects("sst");
    // These names come after the first segment, and before the second.
    for number in 100..5700 {
        let name = format!("{number:020}-{:020}.index", number + 1);
        fs::write(segments[0].with_file_name(name), "").unwrap();
    }
    let mut archiver = pump.connect();
    pump.store().gc(hour(3)).unwrap();
    fs::remove_file(&segments[1]).unwrap();
    archiver.clean_up().unwrap();
    assert_eq!(pump.history.snapshot().gaps(), []);
    assert!(read(&pump.history, ALL).is_err(), "a scan notices what the catalog does not know");
    archiver.clean_up().unwrap();
    let gaps = pump.history.snapshot().gaps();
    assert!(gaps.len() == 1 && gaps[0].range.contains(hour(2)), "{gaps:?}");
}
