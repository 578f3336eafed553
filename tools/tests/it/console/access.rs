//! Who may see the console.

use std::net::TcpStream;
use std::time::Duration;

use binlog_testkit::console::Console;

use super::start_console;

const HOST: &str = "Host: localhost:8260";
/// Pages, a download, files, and a path that does not exist.
const PATHS: [&str; 6] = ["/", "/row", "/undo.sql?txn=1", "/console.js", "/page.css", "/nothing"];

fn start() -> Console {
    start_console(&["-from-store", "nothing"])
}

#[test]
fn the_token_works_once_and_every_request_needs_the_cookie() {
    let console = start();
    let token = console.entrance.trim_start_matches("/?token=");
    let guessed = format!("Cookie: console-{}={token}", console.port);
    for path in PATHS.into_iter().chain(["/?token=", "/?token=00"]) {
        assert_eq!(console.get(path, &[HOST]).status, 403, "{path}");
        assert_eq!(console.get(path, &[HOST, &guessed]).status, 403, "{path}");
    }

    let welcome = console.get(&console.entrance, &[HOST]);
    let (cookie, attributes) = welcome.header("set-cookie").unwrap().split_once("; ").unwrap();
    assert_eq!(attributes, "Path=/; HttpOnly; SameSite=Strict");
    let second = console.get(&console.entrance, &[HOST]);
    assert_eq!((second.status, second.header("set-cookie")), (403, None));

    let page = console.get("/", &[HOST, &format!("Cookie: other=1; {cookie}")]);
    assert!(page.status == 200 && page.body.contains("it is not a directory"), "{page:?}");
    assert!(page.header("content-security-policy").unwrap().contains("script-src 'self'"));
    assert_ne!(start().entrance, console.entrance);
}

#[test]
fn other_hosts_and_origins_are_refused_also_with_token_or_cookie() {
    let console = start();
    let strangers: [&[&str]; 7] = [
        &[],
        &["Host: evil.example"],
        &["Host: localhost.evil.example:8260"],
        &["Host: 192.0.2.1:8260"],
        &[HOST, "Origin: http://evil.example"],
        &[HOST, "Origin: http://localhost:8261"],
        &[HOST, "Origin: null"],
    ];
    for headers in strangers {
        assert_eq!(console.get(&console.entrance, headers).status, 403, "{headers:?}");
    }
    let cookie = console.enter();
    let links: [&[&str]; 2] =
        [&[HOST, "Sec-Fetch-Site: cross-site"], &[HOST, "Sec-Fetch-Site: same-site"]];
    for headers in strangers.into_iter().chain(links) {
        for path in PATHS {
            assert_eq!(
                console.get(path, &[headers, &[&cookie]].concat()).status,
                403,
                "{path} {headers:?}"
            );
        }
    }
    for headers in
        [[HOST, "Origin: http://localhost:8260"], ["Host: [::1]:1", "Sec-Fetch-Site: none"]]
    {
        assert_eq!(
            console.get("/row", &[&headers[..], &[&cookie]].concat()).status,
            200,
            "{headers:?}"
        );
    }
}

#[test]
fn it_listens_only_on_localhost() {
    let console = start();
    // A server that listens on all addresses has this one, too.
    let error = TcpStream::connect(("127.0.0.2", console.port)).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
}

#[test]
fn silent_connections_are_closed_to_make_room() {
    let console = start();
    let silent: Vec<_> =
        (0..200).map(|_| TcpStream::connect(("127.0.0.1", console.port)).unwrap()).collect();
    assert_eq!(console.get("/page.css", &[HOST, &console.enter()]).status, 200);
    silent[0].set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    assert_eq!(silent[0].peek(&mut [0]).unwrap(), 0);
}

#[test]
fn no_page_shows_a_password() {
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("reparo.toml");
    std::fs::write(&config, "[dest-db]\nhost = \"db\"\npassword = \"s3cret\"\n").unwrap();
    let console = start_console(&["-from-store", "nothing", "-config", config.to_str().unwrap()]);
    let cookie = console.enter();
    for path in ["/", "/now", "/window", "/undo?table=a.b"] {
        let page = console.get(path, &[HOST, &cookie]);
        assert!(page.status == 200 && !page.body.contains("s3cret"), "{page:?}");
    }
}
