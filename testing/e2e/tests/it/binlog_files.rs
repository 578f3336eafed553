//! Restores binlog files of the Go drainer into a database.

use binlog_testkit::{Comparison, Mariadb, SqlServer, assert_same, fixtures};

use crate::support::{Reparo, clear, dump, schemas};

fn restored(server: &SqlServer, fixture: &str, args: &[&str]) {
    let reparo = Reparo::into(server);
    let files = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files(fixture, files.path()).unwrap();
    let dir = format!("-data-dir={}", files.path().display());
    let args = [&[dir.as_str(), "-archive-timezone=UTC"], args].concat();
    reparo.run(None, &args).unwrap();
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn files_restore_the_contents_of_the_source() {
    let server = Mariadb::start().unwrap();
    // The capture `crash` has duplicate rows in a keyless table, and incomplete traffic.
    restored(&server, "crash", &[]);
    let expected = fixtures::contents("crash", "end").unwrap();
    let all: Vec<String> = expected.tables.keys().map(|(schema, _)| schema.clone()).collect();
    assert!(all.contains(&"churn".to_owned()));
    assert_same(&expected, &server.dump(&["bank", "churn"]).unwrap(), &Comparison::with_mariadb());
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_repeated_restore_whose_stop_lies_after_the_files_writes_nothing_twice() {
    let server = Mariadb::start().unwrap();
    let reparo = Reparo::into(&server);
    let files = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("seed", files.path()).unwrap();
    let dir = format!("-data-dir={}", files.path().display());
    let args = [dir.as_str(), "-archive-timezone=UTC", "-stop-datetime=2100-01-01 00:00:00"];
    reparo.run(None, &args).unwrap();
    let (out, err) = reparo.run(None, &args).unwrap();
    assert!(format!("{out}{err}").contains("nothing was written twice"), "{out}{err}");
    let expected = fixtures::contents("seed", "end").unwrap();
    assert_same(&expected, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn files_restore_to_each_capture_point() {
    let server = Mariadb::start().unwrap();
    for (point, moment) in fixtures::points("seed").unwrap() {
        let all = schemas("seed");
        clear(&server, &all);
        restored(&server, "seed", &[&format!("-stop-tso={}", moment.tso)]);
        let expected = fixtures::contents("seed", &point).unwrap();
        assert_same(&expected, &dump(&server, &all), &Comparison::with_mariadb());
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn files_restore_every_column_type() {
    let server = Mariadb::start().unwrap();
    restored(&server, "types", &["-db=types,types_v1"]);
    let expected = fixtures::contents("types", "end").unwrap().only(&["types", "types_v1"]);
    let actual = server.dump(&["types", "types_v1"]).unwrap();
    // MariaDB prints some doubles without an exponent.
    let comparison = Comparison::with_mariadb()
        .numeric("types", "floats", "d")
        .numeric("types_v1", "floats", "d");
    assert_same(&expected, &actual, &comparison);
}
