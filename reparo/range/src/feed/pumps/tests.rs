//! Finds the binlogs that made-up pumps lack.

use binlog_types::{Gap, GapReason, SourceGap};

use super::*;
use crate::missing_binlogs::gaps_or_error;

fn range(after: u64, through: u64) -> Range {
    Range { after: CommitTs::new(after), through: CommitTs::new(through) }
}

fn source(safe_point: u64, gaps: &[(u64, u64)]) -> Pumps {
    let gap = |(after, through): &(u64, u64)| Gap {
        range: range(*after, *through),
        reason: GapReason::MissingPrewrite,
    };
    let pump = |name: &str, safe_point, gaps: &[(u64, u64)]| PumpInfo {
        member: Member { id: NodeId::new(name).unwrap(), host: "h:1".into(), is_replica: false },
        watermark: CommitTs::new(1000),
        safe_point: CommitTs::new(safe_point),
        begins_after: CommitTs::ZERO,
        gaps: gaps.iter().map(gap).collect(),
        is_original: false,
        store: None,
        client: None,
        captured: Default::default(),
    };
    Pumps {
        cluster: ClusterId(1),
        running: vec![pump("a", 0, &[]), pump("b", safe_point, gaps)],
        offline: vec![],
        unreachable: vec![],
        unknown_ddl: UnknownDdlPolicy::default(),
        spool_dir: PathBuf::new(),
        stores: Stores::default(),
        has_registry: true,
        imports: Imports::default(),
        connect: ConnectOptions::default(),
        schema_source: None,
        temporary_store: None,
        allows_partial_counts: false,
        is_display_only: false,
        allows_missing_tables: false,
        trims_after: CommitTs::MAX,
        begun_jobs: Vec::new(),
        replicas: Replicas::default(),
        wanted: Wanted::default(),
        takes_any_tables: false,
        with_related: None,
    }
}

impl Pumps {
    fn checked(&self, range: Range, allow_gaps: bool) -> Result<(Range, Vec<SourceGap>), Error> {
        gaps_or_error(self.completeness(range), allow_gaps)
    }
}

#[test]
fn binlogs_of_pumps_that_are_not_read_are_missing() {
    let mut pumps = source(0, &[]);
    pumps.offline = vec![(NodeId::new("gone").unwrap(), Ts::new(50))];
    let error = pumps.checked(range(49, 100), false).unwrap_err();
    assert!(
        matches!(&error, Error::StoreNotGiven { pump, .. } if pump.as_str() == "gone"),
        "{error}"
    );
    let (available, gaps) = pumps.checked(range(49, 100), true).unwrap();
    assert_eq!((available, gaps.len()), (range(49, 100), 1));
    assert!(pumps.checked(range(50, 100), false).is_ok());
    // It is not known when the pump went offline, so it may have binlogs of any range.
    pumps.offline = vec![(NodeId::new("gone").unwrap(), Ts::ZERO)];
    assert!(matches!(pumps.checked(range(50, 100), false), Err(Error::StoreNotGiven { .. })));
    pumps.offline.clear();
    pumps.unreachable = vec![UnreachablePump { host: "h:2".to_owned(), message: "no".to_owned() }];
    assert!(matches!(pumps.checked(range(50, 100), false), Err(Error::PumpUnreachable { .. })));
    assert_eq!(pumps.checked(range(50, 100), true).unwrap().1[0].holder, "pump h:2");
}

#[test]
fn offline_pumps_are_noted_even_if_no_pump_runs() {
    let mut pumps = source(0, &[]);
    pumps.running.clear();
    pumps.offline = vec![(NodeId::new("gone").unwrap(), Ts::new(50))];
    assert!(pumps.notes(range(60, 100)).iter().any(|note| note.contains("pump gone is offline")));
}

#[test]
fn binlogs_before_the_first_pump_are_missing() {
    let mut pumps = source(0, &[]);
    pumps.running[0].begins_after = CommitTs::new(70);
    pumps.running[1].begins_after = CommitTs::new(60);
    let error = pumps.checked(range(59, 100), false).unwrap_err();
    assert!(
        matches!(error, Error::StartsBeforePumps { begins_after, .. }
            if begins_after == CommitTs::new(60)),
        "{error}"
    );
    let (available, gaps) = pumps.checked(range(59, 100), true).unwrap();
    assert_eq!((available, gaps[0].gap.range), (range(59, 100), range(59, 60)));
    // Pump a began inside the range. It may have replaced a pump that is gone, so a note warns the
    // user.
    assert!(pumps.checked(range(60, 100), false).is_ok());
    assert!(pumps.notes(range(60, 100)).iter().any(|note| note.contains("pump a began at")));
    assert!(pumps.notes(range(70, 100)).is_empty());
    // A range without a start begins with the first binlog there is, so nothing is missing before
    // it.
    assert!(pumps.checked(range(0, 100), false).is_ok());
}

#[test]
fn a_range_that_crosses_purged_binlogs_is_refused() {
    let error = source(50, &[]).checked(range(49, 100), false).unwrap_err();
    assert!(matches!(&error, Error::Purged { holder, .. } if holder == "pump b"), "{error}");
    assert!(error.to_string().contains("-after-tso=50"), "{error}");
    assert!(source(50, &[]).checked(range(50, 100), false).is_ok());
    let (available, gaps) = source(50, &[]).checked(range(10, 100), true).unwrap();
    assert_eq!((available, gaps.len()), (range(50, 100), 1));
}

#[test]
fn gaps_inside_the_range_are_refused() {
    assert!(matches!(source(0, &[(59, 60)]).checked(range(0, 100), false), Err(Error::Gap(_))));
    assert!(source(0, &[(59, 60)]).checked(range(60, 100), false).is_ok());
    assert!(source(0, &[(59, 60)]).checked(range(0, 59), false).is_ok());
    let (available, gaps) = source(0, &[(59, 60)]).checked(range(0, 100), true).unwrap();
    assert_eq!((available, gaps.len()), (range(0, 100), 1));
}
