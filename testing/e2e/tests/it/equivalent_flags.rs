//! Flags that mean the same must give the same result: pump addresses and the registry, times and
//! TSOs, `plan` and `-dry-run`.

use std::process::Command;
use std::time::Duration;

use binlog_e2e::{System, program};
use binlog_testkit::{Launch, Mariadb, Replayer, fixtures, free_port, wait_until};
use binlog_types::Ts;

use crate::support::{Reparo, output_of, run_program, schemas};

fn reparo(word: Option<&str>, args: &[&str]) -> Result<(String, String), String> {
    output_of(Command::new(program("reparo")).args(word).args(args).output().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn addresses_and_datetimes_give_the_same_range() {
    let system = System::start("seed", 2).unwrap();
    let replayer = Replayer::fixture("seed", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let points = fixtures::points("seed").unwrap();
    let whole = |point: &str| Ts::compose(points[point].tso.physical(), 0);
    let start = whole("full_backup");
    let stop = whole("before_drop");
    let pd = format!("-pd-urls={}", system.cluster.url());
    let registry = ["-from-pump", &pd, "-dest-type=json"];
    let tsos = [format!("-start-tso={start}"), format!("-stop-tso={stop}")];
    let (expected, _) =
        reparo(None, &[&registry[..], &tsos.each_ref().map(String::as_str)].concat()).unwrap();
    assert!(expected.lines().count() > 3, "{expected}");

    let shown = |ts: Ts, zone: &str, form: &str| {
        let seconds = format!("@{}.{:03}", ts.physical() / 1000, ts.physical() % 1000);
        let output =
            Command::new("date").env("TZ", zone).args(["-d", &seconds, form]).output().unwrap();
        output_of(output).unwrap().0.trim().to_owned()
    };
    let tokyo = |ts: Ts| shown(ts, "JST-9", "+%F %T.%3N +09:00");
    let utc = |ts: Ts| shown(ts, "UTC0", "+%FT%T.%3NZ");
    let addresses = format!("-from-pump={}", system.hosts().join(","));
    for (from, to) in [
        (utc(start), utc(stop)),
        (tokyo(start), tokyo(stop)),
        (start.physical().to_string(), stop.physical().to_string()),
    ] {
        let times = [format!("-start-datetime={from}"), format!("-stop-datetime={to}")];
        let args =
            [&[addresses.as_str(), "-dest-type=json"], &times.each_ref().map(String::as_str)[..]]
                .concat();
        let (found, output) = reparo(None, &args).unwrap();
        assert!(found == expected, "{from} to {to}: {output}");
        assert!(output.contains(&format!("TSO {stop}")), "the range is echoed: {output}");
        assert!(output.contains("only the pumps that were named"), "{output}");
    }
    // As a TSO, a number of seconds since 1970 would be before all binlogs.
    let seconds = format!("-stop-tso={}", stop.physical() / 1000);
    let refused = reparo(None, &[&addresses, &seconds]).unwrap_err();
    assert!(refused.contains("is not a TSO"), "{refused}");
    // One of the two pumps is not enough.
    let refused = reparo(None, &[&format!("-from-pump={}", system.hosts()[0]), &pd]).unwrap_err();
    assert!(refused.contains("which was not named"), "{refused}");
}

#[test]
fn a_range_from_before_the_pumps_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let start = |name: &str| {
        let port = free_port();
        let pump = Launch::embedded(program("pump"), &folder.path().join("cluster"), path(name));
        let pump = pump.flags(&[&format!("-node-id={name}"), "-fake-binlog-interval=1"]);
        let mut pump = pump.port(port).start(&[]).unwrap();
        pump.wait_for_port(port, Duration::from_secs(30)).unwrap();
        pump
    };
    let _first = start("pump1");
    let mut second = start("pump2");
    let cluster = format!("-cluster-dir={}", path("cluster"));
    let plan = |more: &[&str]| {
        let source = ["-from-pump", &cluster];
        reparo(Some("plan"), &[&source[..], more].concat())
    };
    // Wait until both pumps have a watermark.
    assert!(wait_until(Duration::from_secs(30), || plan(&[]).is_ok()));
    let (output, _) = plan(&[]).unwrap();
    assert!(output.contains("no gaps") && !output.contains("REFUSED"), "{output}");
    let long_ago = "-start-datetime=2015-01-01T00:00:00Z";
    let refused = plan(&[long_ago]).unwrap_err();
    assert!(refused.contains("A RESTORE WOULD BE REFUSED: the range starts after"), "{refused}");
    assert!(refused.contains("GAP: ") && refused.contains("1 gap\n"), "{refused}");
    let error = reparo(None, &["-from-pump", &cluster, long_ago]).unwrap_err();
    assert!(error.contains("earlier ones may be missing"), "{error}");
    let (output, _) = plan(&[long_ago, "-allow-gaps"]).unwrap();
    assert!(output.contains("1 gap\n") && !output.contains("REFUSED"), "{output}");
    assert!(output.contains("pump pump2 began at"), "{output}");
    let (_, warned) = reparo(Some("activity"), &["-from-pump", &cluster, long_ago]).unwrap();
    assert!(warned.contains("the range starts before your pumps did"), "{warned}");

    // The plan names a pump that does not run.
    second.kill9();
    let down = reparo(None, &["-from-pump", &cluster]).unwrap_err();
    assert!(down.contains("cannot read from pump"), "{down}");
    // Commands that only read show the available binlogs, and print a warning.
    let (shown, warned) = reparo(Some("activity"), &["-from-pump", &cluster]).unwrap();
    assert!(
        shown.contains("GAP: ") && warned.contains("the output is incomplete"),
        "{shown}{warned}"
    );
    assert!(!warned.contains("before your pumps did"), "{warned}");
    let (shown, _) = run_program("tools", &["stat", "--cluster-dir", &path("cluster")]).unwrap();
    assert!(shown.contains("pump pump1 at") && shown.contains("NO ANSWER"), "{shown}");
    let refused = plan(&[long_ago]).unwrap_err();
    assert!(refused.matches("A RESTORE WOULD BE REFUSED").count() >= 2, "{refused}");
    let (output, _) = plan(&["-allow-gaps"]).unwrap();
    assert!(output.contains("GAP: ") && output.contains("cannot be read"), "{output}");
    // reparo must not read a store while a pump uses it.
    let running = format!("-from-store={}", path("pump1"));
    let refused = reparo(Some("plan"), &[&running]).unwrap_err();
    assert!(refused.contains("a pump is running on it"), "{refused}");
    reparo(Some("plan"), &[&format!("-from-store={}", path("pump2")), "-allow-gaps"]).unwrap();
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn dry_run_and_plan_print_the_same() {
    let server = Mariadb::start().unwrap();
    let files = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("seed", files.path()).unwrap();
    let dir = format!("-data-dir={}", files.path().display());
    let into = Reparo::into(&server);
    // Ignore the lines with durations.
    let lasting = |text: &str| {
        text.lines().filter(|line| !line.starts_with("reading took")).collect::<Vec<_>>().join("\n")
    };
    let (plan, _) = into.run(Some("plan"), &[&dir]).unwrap();
    let (rehearsal, _) = into.run(None, &[&dir, "-dry-run"]).unwrap();
    assert_eq!(lasting(&plan), lasting(&rehearsal));
    for part in [
        "plan: all changes from the beginning to ",
        "tables, the most changed first:",
        "DDL statements:",
        "no gaps",
        "restoring takes about",
    ] {
        assert!(plan.contains(part), "{part}: {plan}");
    }
    let shown = server.sql("SHOW DATABASES").unwrap();
    for schema in schemas("seed").iter().map(String::as_str).chain(["tidb_binlog_reparo"]) {
        assert!(!shown.lines().any(|line| line == schema), "a plan has made {schema}");
    }

    // The same for steps with `-continue`.
    let error = into.run(Some("plan"), &[&dir, "-continue"]).unwrap_err();
    assert!(error.contains("nothing was restored"), "{error}");
    let (_, output) = into.run(None, &[&dir, "-until-next-ddl"]).unwrap();
    let next = output.lines().find(|line| line.starts_with("next: the DDL at")).unwrap();
    let (plan, _) = into.run(Some("plan"), &[&dir, "-continue", "-until-next-ddl"]).unwrap();
    let statement = next.split_once("): ").unwrap().1.split_once("; -continue").unwrap().0;
    let listed = plan.split_once("DDL statements:").unwrap().1.lines().nth(1).unwrap();
    assert!(listed.contains(statement.split_whitespace().next().unwrap()), "{statement}: {plan}");
    let (_, output) = into.run(None, &[&dir, "-continue", "-until-next-ddl"]).unwrap();
    let next = |text: &str| text.lines().find(|line| line.starts_with("next: ")).map(str::to_owned);
    assert_eq!(next(&plan), next(&output));

    // Only a restore and its plan accept `-continue`.
    for word in ["look", "activity", "prove"] {
        let error = reparo(Some(word), &[&dir, "-continue"]).unwrap_err();
        assert!(error.contains("-continue works only for a restore"), "{word}: {error}");
    }
}
