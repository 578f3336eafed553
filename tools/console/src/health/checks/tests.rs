//! States that take hours or days to arise in a real cluster.

use std::time::Duration;

use binlog_catalog::{CapturedTables, TableList};
use binlog_cluster::{BinlogStatus, Hold, NodeState, NodeStatus, TidbServer};
use binlog_types::{ClusterId, CommitTs, DoubtCause, Gap, GapReason, NodeId, Range, Ts};

use crate::health::Severity::{self, Note, Problem, Warning};
use crate::health::{
    Answer, Cause, ClockOffset, ClusterTime, Disk, Drainer, DrainerStatus, Failure, Node, Pump,
    Report, Restorable, Server, State, TidbNode, Verdict,
};

const NOW: Ts = Ts::compose(1_800_000_000_000, 0);
const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;

fn ago(seconds: u64) -> CommitTs {
    NOW.minus_millis(seconds * 1000).into()
}

fn between(after: u64, through: u64) -> Range {
    Range { after: ago(after), through: ago(through) }
}

fn node<T>(name: &str, answer: T) -> Node<T> {
    let entry =
        NodeStatus::new(NodeId::new(name).unwrap(), "host:1", NodeState::Online).owned_by("owner");
    let entry = NodeStatus { max_commit_ts: ago(1).as_i64(), update_ts: NOW.as_i64(), ..entry };
    Node { entry, server: Server::new("host:1", Answer::Given(answer)) }
}

fn restorable(ranges: &[Range]) -> Answer<Restorable> {
    Answer::Given(Restorable { ranges: ranges.to_vec(), ..Restorable::default() })
}

/// Two pumps and a drainer.
fn healthy() -> State {
    let pump = Pump {
        watermark: ago(1),
        safe_point: ago(7 * DAY),
        retention: Some(Duration::from_secs(7 * DAY)),
        retention_limit: Some(Duration::from_secs(14 * DAY)),
        ..Pump::default()
    };
    State {
        now: NOW,
        oracle: Answer::Given(ClusterTime { cluster: ClusterId(1), clock: ClockOffset::default() }),
        pumps: vec![node("p1", pump.clone()), node("p2", pump)],
        drainers: vec![node(
            "d1",
            Drainer { status: Some(DrainerStatus::default()), ..Drainer::default() },
        )],
        restorable: restorable(&[between(7 * DAY, 1)]),
        ..State::default()
    }
}

fn capturing() -> State {
    let mut state = healthy();
    state.pumps.iter_mut().for_each(|pump| pump.entry = pump.entry.clone().capturing());
    state
}

fn answer<T>(node: &mut Node<T>) -> &mut T {
    let Answer::Given(answer) = &mut node.server.answer else { panic!("no answer") };
    answer
}

#[track_caller]
fn expect(state: &State, verdict: Verdict, findings: &[(Severity, &str)]) -> String {
    let report = Report::of(state);
    let found: Vec<_> =
        report.findings.iter().map(|finding| (finding.severity, finding.check)).collect();
    assert_eq!((report.restore.verdict, &found[..]), (verdict, findings), "{report}");
    let page = include_str!("../../../../../docs/reference/monitoring.md");
    assert!(found.iter().all(|(_, check)| page.contains(&format!("| `{check}` |"))), "{found:?}");
    report.to_string()
}

#[test]
fn a_drainer_first_lags_then_holds_gc_back_then_loses_binlogs() {
    let mut state = healthy();
    assert!(expect(&state, Verdict::Yes, &[]).contains("(7.0 days)"));
    state.drainers[0].entry.max_commit_ts = ago(600).as_i64();
    expect(&state, Verdict::Yes, &[(Warning, "lag")]);
    state.drainers[0].entry.max_commit_ts = ago(9 * DAY).as_i64();
    state.pumps.iter_mut().for_each(|pump| answer(pump).safe_point = ago(9 * DAY));
    let text = expect(&state, Verdict::Yes, &[(Problem, "lag"), (Warning, "holds-gc")]);
    assert!(
        text.contains("In 5.0 days") && text.contains("update-drainer -node-id d1 -state offline"),
        "{text}"
    );
    answer(&mut state.pumps[1]).safe_point = ago(8 * DAY);
    expect(&state, Verdict::Yes, &[(Problem, "lag"), (Problem, "purged")]);
}

#[test]
fn a_gap_is_a_problem_for_a_day() {
    for (age, severity) in [(HOUR, Problem), (2 * DAY, Warning)] {
        let mut state = healthy();
        answer(&mut state.pumps[0]).gaps = vec![Gap::new(between(age + 5, age), "lost")];
        state.restorable = restorable(&[between(7 * DAY, age + 5), between(age, 1)]);
        expect(&state, Verdict::Partly, &[(severity, "gap")]);
    }
}

/// Both pumps replaced Go pumps ten minutes ago.
fn moved() -> State {
    let mut state = healthy();
    for node in &mut state.pumps {
        let range = Range { after: CommitTs::ZERO, through: ago(610) };
        answer(node).gaps = vec![Gap { range, reason: GapReason::OtherPump }];
        answer(node).began_at = ago(600).ts();
    }
    state.restorable = restorable(&[between(600, 1)]);
    state
}

#[test]
fn a_correct_move_from_the_original_is_no_problem() {
    let warning = (Warning, "gap");
    let text = expect(&moved(), Verdict::Yes, &[warning, warning]);
    assert!(text.contains("No drainer needs them") && text.contains("full backup"), "{text}");

    let mut back_and_forth = moved();
    answer(&mut back_and_forth.pumps[0]).gaps[0].range.after = ago(HOUR);
    expect(&back_and_forth, Verdict::Yes, &[warning, warning]);
}

#[test]
fn a_move_hides_no_loss() {
    let problem = (Problem, "gap");
    let warning = (Warning, "gap");
    let mut unread = moved();
    unread.drainers[0].entry.max_commit_ts = ago(620).as_i64();
    expect(&unread, Verdict::Yes, &[problem, problem, (Warning, "lag")]);

    let mut accepted_loss = moved();
    answer(&mut accepted_loss.pumps[0]).gaps[0].range.through = ago(600);
    expect(&accepted_loss, Verdict::Yes, &[problem, warning]);

    let rival = Gap { range: between(20, 10), reason: GapReason::OtherPump };
    let older_loss = Gap { range: between(HOUR + 5, HOUR), reason: GapReason::LateCommit };
    for gap in [rival, older_loss] {
        let mut state = moved();
        answer(&mut state.pumps[0]).gaps.push(gap);
        expect(&state, Verdict::Yes, &[problem, warning, warning]);
    }
}

#[test]
fn one_replica_is_enough() {
    let mut state = capturing();
    answer(&mut state.pumps[0]).gaps = vec![Gap::new(between(20, 10), "the other pump has it")];
    answer(&mut state.pumps[0]).safe_point = ago(30);
    state.drainers[0].entry.max_commit_ts = ago(40).as_i64();
    expect(&state, Verdict::Yes, &[]);
    state.pumps[0].server.answer = Answer::Failed(Failure::new(Cause::Unreachable, "refused"));
    expect(&state, Verdict::Yes, &[(Warning, "unreachable")]);
    let mut stuck = state.clone();
    answer(&mut stuck.pumps[1]).watermark = ago(90);
    expect(&stuck, Verdict::Yes, &[(Problem, "unreachable"), (Warning, "watermark")]);
    answer(&mut state.pumps[1]).refusal = Some("the capture does not advance".to_owned());
    expect(
        &state,
        Verdict::Yes,
        &[(Problem, "no-pump"), (Problem, "unreachable"), (Problem, "not-recording")],
    );
}

#[test]
fn tidb_must_send_binlogs_unless_the_pumps_capture() {
    let with_tidb = |state: State, binlog_status| {
        let entry = TidbServer { binlog_status, ..TidbServer::default() };
        State {
            tidb: vec![TidbNode { entry, server: Server::new("tidb:1", Answer::NotAsked) }],
            ..state
        }
    };
    expect(&with_tidb(healthy(), BinlogStatus::On), Verdict::Yes, &[]);
    expect(&with_tidb(healthy(), BinlogStatus::Off), Verdict::Partly, &[(Problem, "tidb-binlog")]);
    expect(&with_tidb(capturing(), BinlogStatus::Off), Verdict::Yes, &[]);
    expect(&with_tidb(capturing(), BinlogStatus::On), Verdict::Yes, &[(Problem, "tidb-binlog")]);
}

#[test]
fn a_stuck_watermark_names_the_transaction() {
    let mut state = healthy();
    let pump = answer(&mut state.pumps[0]);
    pump.watermark = ago(900);
    pump.oldest_unresolved = Some(ago(900).ts());
    state.restorable = restorable(&[between(7 * DAY, 900)]);
    let text = expect(&state, Verdict::Partly, &[(Problem, "watermark")]);
    assert!(
        text.contains(&format!("start_ts {}", ago(900))) && text.contains("The last 15 min"),
        "{text}"
    );
}

#[test]
fn disks_archives_holds_and_versions_are_checked() {
    let mut state = healthy();
    state.hold = Some(Hold::new("ann", Ts::MAX));
    let disk = Disk {
        available: 500,
        capacity: 1000,
        reserve: 100,
        full_in: Some(Duration::from_secs(HOUR)),
        ..Disk::default()
    };
    let first = answer(&mut state.pumps[0]);
    first.disk = Some(disk);
    first.version = Some("v1".to_owned());
    let second = answer(&mut state.pumps[1]);
    second.disk = Some(Disk { available: 140, full_in: None, ..disk });
    second.version = Some("v2".to_owned());
    second.archive_lag = Duration::from_secs(3 * HOUR);
    let expected = [
        (Problem, "disk"),
        (Warning, "disk"),
        (Warning, "archive"),
        (Note, "hold"),
        (Note, "versions"),
    ];
    expect(&state, Verdict::Yes, &expected);
}

#[test]
fn a_slow_clock_is_not_a_stale_entry() {
    let mut state = healthy();
    state.drainers[0].entry.update_ts = ago(100).as_i64();
    expect(&state, Verdict::Yes, &[(Warning, "stale")]);
    state.drainers[0].server.clock =
        Some(ClockOffset { ahead_millis: -100_000, error_millis: 500 });
    assert!(expect(&state, Verdict::Yes, &[(Warning, "clock")]).contains("100 s behind"));
    let mut state = healthy();
    // A slow answer says little about the clock.
    state.drainers[0].server.clock = Some(ClockOffset { ahead_millis: 2500, error_millis: 2500 });
    expect(&state, Verdict::Yes, &[]);
}

#[test]
fn a_drainer_may_lose_a_pump_that_the_doctor_reaches() {
    let mut state = healthy();
    answer(&mut state.drainers[0]).status.as_mut().unwrap().unreachable.insert("p2".to_owned(), 45);
    expect(&state, Verdict::Yes, &[(Problem, "pump-unreachable")]);
}

#[test]
fn texts_of_others_cannot_control_the_terminal() {
    let state =
        State { invalid_entries: vec![("\u{1b}[2J\n".to_owned(), "bad".to_owned())], ..healthy() };
    assert!(!expect(&state, Verdict::Yes, &[(Problem, "invalid-entry")]).contains('\u{1b}'));
}

#[test]
fn a_new_tidb_sends_no_binlogs_even_if_it_does_not_answer() {
    let entry = TidbServer { version: "8.0.11-TiDB-v8.5.1".to_owned(), ..TidbServer::default() };
    let tidb = vec![TidbNode { entry, server: Server::new("tidb:1", Answer::NotAsked) }];
    expect(&State { tidb, ..healthy() }, Verdict::Partly, &[(Problem, "tidb-binlog")]);
}

#[test]
fn a_drainer_that_stays_paused_becomes_a_problem() {
    let mut state = healthy();
    state.drainers[0].entry.state = NodeState::Paused;
    expect(&state, Verdict::Yes, &[(Warning, "paused")]);
    state.drainers[0].entry.max_commit_ts = ago(2 * HOUR).as_i64();
    let text = expect(&state, Verdict::Yes, &[(Problem, "paused")]);
    let (before_skip, _) = text.split_once("binlogctl skip").unwrap();
    assert!(before_skip.contains("Start it again"), "{text}");
}

#[test]
fn a_store_is_named_before_it_reaches_two_terabytes() {
    let mut state = healthy();
    answer(&mut state.pumps[0]).disk = Some(Disk { stored: 1_000_000_000_000, ..Disk::default() });
    answer(&mut state.pumps[1]).disk = Some(Disk { stored: 1_700_000_000_000, ..Disk::default() });
    expect(&state, Verdict::Yes, &[(Warning, "store-size")]);
}

#[test]
fn old_binlogs_fill_a_disk_only_if_something_holds_gc_back() {
    let mut state = healthy();
    let full_in = Some(Duration::from_secs(HOUR));
    answer(&mut state.pumps[0]).disk = Some(Disk {
        available: 200,
        capacity: 1000,
        stored: 800,
        reserve: 100,
        full_in,
        is_past_retention: true,
    });
    expect(&state, Verdict::Yes, &[]);
    state.hold = Some(Hold::new("ann", Ts::MAX));
    expect(&state, Verdict::Yes, &[(Problem, "disk"), (Note, "hold")]);
}

#[test]
fn a_table_in_doubt_is_a_problem_unless_an_operator_has_caused_it() {
    let mut state = healthy();
    for (cause, severity) in [(DoubtCause::Skip, Note), (DoubtCause::Import, Problem)] {
        let doubt = crate::health::state::TableInDoubt {
            table: "shop.orders".into(),
            cause,
            reason: "why".into(),
        };
        answer(&mut state.drainers[0]).status.as_mut().unwrap().tables_in_doubt.push(doubt);
        let text = expect(&state, Verdict::Yes, &[(severity, "in-doubt")]);
        assert!(
            text.contains("shop.orders (why)") && text.contains("binlogctl trust -node-id d1"),
            "{text}"
        );
    }
}

#[test]
fn trust_is_offered_only_for_a_table_that_is_not_set_aside() {
    let mut state = healthy();
    for (table, cause, offers_trust) in [
        ("d.t", DoubtCause::SetAside, false),
        ("d.t", DoubtCause::Differs, false),
        ("d.u", DoubtCause::Differs, true),
    ] {
        let doubt =
            crate::health::state::TableInDoubt { table: table.into(), cause, reason: "why".into() };
        answer(&mut state.drainers[0]).status.as_mut().unwrap().tables_in_doubt.push(doubt);
        let text = expect(&state, Verdict::Yes, &[(Problem, "in-doubt")]);
        assert_eq!(text.contains("binlogctl trust"), offers_trust, "{text}");
    }
}

/// A pump for each label, in a cluster with two tables in `shop` and twelve in `crm`.
fn sharing(labels: &[&str]) -> State {
    let pump = |(index, label): (usize, &&str)| {
        let captured = CapturedTables::always(&TableList::from_label(Some(label)).unwrap());
        let pump = Pump { watermark: ago(1), captured, ..Pump::default() };
        let Node { entry, server } = node(&format!("p{index}"), pump);
        Node { entry: entry.capturing().with_captured_tables(Some(label)), server }
    };
    let shop = ["big", "orders"].map(|table| ("shop".to_owned(), table.to_owned()));
    let crm = (0..12).map(|number| ("crm".to_owned(), format!("t{number}")));
    let mut state = State { pumps: labels.iter().enumerate().map(pump).collect(), ..healthy() };
    state.tables.names = Answer::Given(crm.chain(shop).collect());
    state
}

fn stop(pump: &mut Node<Pump>) {
    pump.server.answer = Answer::Failed(Failure::new(Cause::Unreachable, "refused"));
}

#[test]
fn tables_with_no_pump_or_one_are_named() {
    let mut state = sharing(&["shop.*", "shop.big"]);
    let text = expect(&state, Verdict::Yes, &[(Note, "tables-no-pump"), (Note, "tables-one-pump")]);
    assert!(text.contains("No pump selects 12 tables: crm.t0, crm.t1,"), "{text}");
    assert!(text.contains("crm.t9 and 2 more."), "{text}");
    assert!(text.contains("Only pump p0 captures 1 table: shop.orders."), "{text}");
    state.tables.names = Answer::Failed(Failure::new(Cause::TimedOut, "no answer"));
    expect(&state, Verdict::Yes, &[(Note, "not-checked")]);
}

#[test]
fn a_pump_that_is_down_is_a_problem_unless_others_have_all_its_tables() {
    let mut state = sharing(&["all tables", "shop.big", "all tables, except shop.big"]);
    expect(&state, Verdict::Yes, &[]);
    stop(&mut state.pumps[0]);
    let one_pump = (Note, "tables-one-pump");
    expect(&state, Verdict::Yes, &[(Warning, "unreachable"), one_pump, one_pump]);
    stop(&mut state.pumps[1]);
    let down = (Problem, "unreachable");
    let text =
        expect(&state, Verdict::Partly, &[(Problem, "tables-stopped"), down, down, one_pump]);
    assert!(text.contains("No working pump captures 1 table: shop.big."), "{text}");
    assert!(text.contains("Restart pump p0 or p1"), "{text}");
}

#[test]
fn the_tables_of_a_closing_pump_need_another_one() {
    let rest = "all tables, except shop.big";
    let mut state = sharing(&["shop.big", rest, rest]);
    state.pumps[0].entry.state = NodeState::Closing;
    let text = expect(&state, Verdict::Yes, &[(Problem, "tables-stopped"), (Note, "closing")]);
    assert!(text.contains("takes over 1 table: shop.big."), "{text}");
    assert!(!text.contains("Restart pump"), "{text}");
}

#[test]
fn a_pump_with_other_tables_does_not_help_a_drainer() {
    let mut state = sharing(&["shop.*", "shop.*", "crm.*", "crm.*"]);
    state.drainers[0].entry.max_commit_ts = ago(40).as_i64();
    let mut lose = |pump: usize| {
        answer(&mut state.pumps[pump]).safe_point = ago(30);
        let status = answer(&mut state.drainers[0]).status.as_mut().unwrap();
        status.unreachable.insert(format!("p{pump}"), HOUR);
        state.clone()
    };
    expect(&lose(2), Verdict::Yes, &[(Warning, "pump-unreachable")]);
    let unreachable = (Problem, "pump-unreachable");
    let text = expect(&lose(3), Verdict::Yes, &[(Problem, "purged"), unreachable, unreachable]);
    assert!(text.contains("Pump p2 has deleted"), "{text}");
}

#[test]
fn a_gap_counts_unless_a_pump_with_the_same_tables_fills_it() {
    let mut state = sharing(&["shop.*", "shop.*", "crm.*", "crm.*"]);
    for pump in &mut state.pumps[1..] {
        answer(pump).gaps = vec![Gap::new(between(20, 10), "lost")];
    }
    state.restorable = restorable(&[between(DAY, 20), between(10, 1)]);
    let text = expect(&state, Verdict::Partly, &[(Problem, "gap"), (Problem, "gap")]);
    assert!(!text.contains("pump p1"), "{text}");
}

#[test]
fn a_ttl_with_binlogs_and_undecodable_rows_are_named() {
    let mut state = healthy();
    state.tables.with_ttl = Answer::Given([("shop".to_owned(), "visits".to_owned())].into());
    let text = expect(&state, Verdict::Yes, &[(Warning, "tables-ttl")]);
    assert!(text.contains("shop.visits") && text.contains("-capture"), "{text}");

    let mut state = healthy();
    let Answer::Given(pump) = &mut state.pumps[0].server.answer else { panic!() };
    pump.last_undecodable = Some(ago(5));
    assert!(expect(&state, Verdict::Partly, &[]).contains("cannot be decoded"));
}

#[test]
fn a_move_in_the_wrong_order_leaves_the_binlogs_incomplete() {
    for (taken_over, verdict) in [(30, Verdict::Yes), (10, Verdict::Partly)] {
        let mut state = sharing(&["shop.*", "crm.*"]);
        let switches = [("shop.orders", 20), ("all tables, except shop.orders", taken_over)];
        for (node, (label, seconds)) in state.pumps.iter_mut().zip(switches) {
            let Answer::Given(pump) = &mut node.server.answer else { panic!() };
            pump.captured.switch_at(&TableList::from_label(Some(label)).unwrap(), ago(seconds));
        }
        let text = expect(&state, verdict, &[(Note, "tables-one-pump"); 2]);
        assert_eq!(text.contains("But no pump has"), verdict == Verdict::Partly, "{text}");
    }
}

#[test]
fn with_binlogs_all_pumps_must_save() {
    for (mut state, findings) in [(healthy(), &[(Warning, "saved-copies")][..]), (capturing(), &[])]
    {
        answer(&mut state.pumps[0]).saves_dropped = true;
        expect(&state, Verdict::Yes, findings);
    }
}

#[test]
fn an_import_limits_a_restore_and_each_table_has_a_line() {
    let mut state = healthy();
    let import = binlog_types::Doubt::new(("shop", "items"), ago(90), DoubtCause::Import, "why");
    let ranges = vec![between(7 * DAY, 1)];
    let imports = vec![(import, ago(60))];
    state.restorable = Answer::Given(Restorable { ranges, imports, ..Restorable::default() });
    let doubt = |table: &str| crate::health::state::TableInDoubt {
        table: table.into(),
        cause: DoubtCause::Import,
        reason: "why".into(),
    };
    answer(&mut state.drainers[0]).status.as_mut().unwrap().tables_in_doubt =
        vec![doubt("d.t"), doubt("d.u")];
    let text = expect(&state, Verdict::Partly, &[(Problem, "in-doubt"), (Note, "import")]);
    assert!(text.contains("imported into shop.items"), "{text}");
    let tables = text.lines().map(str::trim).filter(|line| line.ends_with("(why)"));
    assert_eq!(Vec::from_iter(tables), ["d.t (why)", "d.u (why)"]);
}
