//! Lost connections, and several undos at once. No change may be lost or repeated, also in tables
//! without a key.

use std::sync::atomic::{AtomicU32, Ordering};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::users::{USERS, changed_emails, count, plan, row, run_until, server, table};
use super::*;

/// The mistake deleted the rows of a table without a key.
fn deleted_log() -> UndoPlan {
    plan(&table(2, "log", false), |id| ChangeKind::Delete(row(id, "x")))
}

/// Passes everything on to the server. At the COMMIT with this number, closes the connection before
/// the client gets the answer.
/// The counter has the number of COMMITs so far.
async fn proxy_that_loses_an_answer(server: &SqlServer, number: u32) -> (u16, Arc<AtomicU32>) {
    const COMMIT: &[u8] = b"\x07\0\0\0\x03COMMIT";
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let server_port = server.port();
    let commits = Arc::new(AtomicU32::new(0));
    let seen_commits = Arc::clone(&commits);
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(("127.0.0.1", server_port)).await.unwrap();
            let commits = Arc::clone(&commits);
            tokio::spawn(async move {
                let mut request = vec![0; 1 << 16];
                let mut answer = vec![0; 1 << 16];
                loop {
                    tokio::select! {
                        read = client.read(&mut request) => {
                            let Ok(length @ 1..) = read else { return };
                            server.write_all(&request[..length]).await.unwrap();
                            if request[..length] == *COMMIT && commits.fetch_add(1, Ordering::SeqCst) + 1 == number {
                                assert!(server.read(&mut answer).await.unwrap() > 0, "no answer to COMMIT");
                                return;
                            }
                        }
                        read = server.read(&mut answer) => {
                            let Ok(length @ 1..) = read else { return };
                            if client.write_all(&answer[..length]).await.is_err() {
                                return;
                            }
                        }
                    }
                }
            });
        }
    });
    (port, seen_commits)
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_lost_answer_to_commit_repeats_nothing() {
    let server = server(|_| None);
    for (round, batch_rows) in [(1, None), (2, Some(ROWS_PER_PART))] {
        // The first COMMIT is that of the undo's start.
        let (port, commits) = proxy_that_loses_an_answer(&server, 2).await;
        let mut settings = settings(&server);
        settings.batch_rows = batch_rows;
        settings.selection_text = format!("mistake {round}");
        let Some(Destination::MySql(destination)) = &mut settings.database else {
            panic!("a server")
        };
        destination.port = port;
        let report = run(&settings, deleted_log()).await.unwrap();
        assert!(commits.load(Ordering::SeqCst) >= 2, "no answer was lost");
        assert!(
            report.to_string().contains("shop.log: 0 rows deleted, 0 updated, 200 inserted again"),
            "{report}"
        );
        assert_eq!(count(&server, "shop.log"), round * USERS);
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_undo_in_one_transaction_says_that_it_changed_nothing() {
    let server = server(|id| Some(format!("new{id}")));
    let settings = UndoSettings { batch_rows: None, ..settings(&server) };
    server.sql("UPDATE shop.users SET email = 'mine' WHERE id = 7").unwrap();
    let result = run(&settings, changed_emails()).await;
    let (0, UndoError::RowChanged { row, .. }) = stopped(&result) else { panic!("{result:?}") };
    assert_eq!(row, "shop.users (id = 7)");
    assert_eq!(count(&server, "shop.users WHERE email LIKE 'old%'"), 0);
    server.sql("UPDATE shop.users SET email = 'new7' WHERE id = 7").unwrap();

    // The signal comes inside the transaction.
    let mut other = add_pause(&settings).await;
    let undo = open(&settings).await.unwrap();
    let context = Context::default();
    let result = context
        .run_until(wait_for_pause(&mut other), undo.run(changed_emails(), &settings, &context))
        .await;
    assert!(matches!(stopped(&result), (0, UndoError::Signal)), "{result:?}");
    assert_eq!(count(&server, "shop.users WHERE email LIKE 'old%'"), 0);
    release_pause(&mut other).await;

    run(&settings, changed_emails()).await.unwrap();
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id)"), USERS);
    let again = run(&settings, changed_emails()).await;
    assert!(matches!(stopped(&again), (0, UndoError::AlreadyRun { .. })), "{again:?}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_undo_is_not_repeated_after_a_failed_attempt_to_take_it_back() {
    let server = server(|_| None);
    let settings = settings(&server);
    let result = run_until(&settings, deleted_log(), &server, 100).await;
    assert!(matches!(stopped(&result), (100, UndoError::Signal)), "{result:?}");
    let id = server.sql(&format!("SELECT id FROM {SCHEMA}.undo")).unwrap().trim().to_owned();
    let mut back = settings.clone();
    (back.undo_id, back.selection_text, back.skip_conflicts) = (Some(id), "back".to_owned(), true);
    let stopped_at_once = &Context::default();
    stopped_at_once.stop();
    let result = open(&back).await.unwrap().run(deleted_log(), &back, stopped_at_once).await;
    assert!(matches!(stopped(&result), (0, UndoError::Signal)), "{result:?}");

    let repeated = run(&settings, deleted_log()).await;
    assert!(matches!(stopped(&repeated), (0, UndoError::AlreadyRun { .. })), "{repeated:?}");
    assert_eq!(count(&server, "shop.log"), 100);

    // Without -batch, too.
    let whole = UndoSettings { batch_rows: None, ..settings };
    let repeated = run(&whole, deleted_log()).await;
    assert!(matches!(stopped(&repeated), (0, UndoError::AlreadyRun { .. })), "{repeated:?}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_interrupted_undo_resumes_only_in_parts() {
    let server = server(|_| None);
    let mut settings = settings(&server);
    let result = run_until(&settings, deleted_log(), &server, 100).await;
    assert!(matches!(stopped(&result), (100, UndoError::Signal)), "{result:?}");
    settings.batch_rows = None;
    let refused = run(&settings, deleted_log()).await;
    assert!(
        matches!(stopped(&refused), (0, UndoError::NeedsBatch { done: 100, .. })),
        "{refused:?}"
    );
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn two_equal_undos_do_not_both_run_if_the_first_one_loses_its_lock() {
    let server = server(|_| None);
    let settings = settings(&server);
    let late = open(&settings).await.unwrap();
    let connection = server.sql("SELECT IS_USED_LOCK('tidb_binlog_reparo')").unwrap();
    server.sql(&format!("KILL {}", connection.trim())).unwrap();
    run(&settings, deleted_log()).await.unwrap();

    let repeated = late.run(deleted_log(), &settings, &Context::default()).await;
    assert!(matches!(stopped(&repeated), (0, UndoError::AlreadyRun { .. })), "{repeated:?}");
    assert_eq!(count(&server, "shop.log"), USERS);
}

/// Older versions of TiDB have no locks. Then only the rows of the undo table keep two undos apart.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn without_locks_only_one_of_two_equal_undos_changes_rows() {
    let server = server(|_| None);
    let settings = settings(&server);
    let connect = async || UndoTable::connect(settings.database.as_ref().unwrap()).await.unwrap();
    let mut first_table = connect().await;
    let mut second_table = connect().await;
    first_table.create_and_lock().await.unwrap();
    let undo = |id: &str| UndoProgress {
        id: id.to_owned(),
        selection: "the mistake".to_owned(),
        total: 2,
        ..UndoProgress::default()
    };
    let after = |undo: &UndoProgress, done| UndoProgress { done, ..undo.clone() };
    let first = undo("first");
    let mut second = undo("second");
    let third = undo("third");
    first_table.save_start(&first, None, false).await.unwrap();
    // The second undo starts before the first one has changed anything.
    second_table.save_start(&second, None, false).await.unwrap();
    let refused = first_table.begin_part(&first, &after(&first, 1)).await.unwrap_err();
    assert!(matches!(refused, Error::Undo(UndoError::TakenOver)), "{refused}");
    first_table.settle(&mut undo("first")).await.unwrap();

    // The third one starts while the second one commits its first part.
    let half = after(&second, 1);
    second_table.begin_part(&second, &half).await.unwrap();
    let commit = async {
        sleep(Duration::from_millis(500)).await;
        second_table.commit_part(&mut second, &half).await.unwrap();
    };
    let (refused, ()) = tokio::join!(first_table.save_start(&third, None, false), commit);
    assert!(matches!(refused, Err(Error::Undo(UndoError::AlreadyRun { .. }))), "{refused:?}");
    assert_eq!(second_table.read_done("second").await.unwrap(), Some((1, 0)));

    // Whoever takes the second one back must know all its changes.
    let mut back = undo("back");
    back.selection = "back".to_owned();
    let taken_back =
        |done| TakenBack { id: "second".to_owned(), done, skipped: 0, is_interrupted: true };
    let refused = first_table.save_start(&back, Some(&taken_back(0)), false).await.unwrap_err();
    assert!(matches!(refused, Error::Undo(UndoError::TakenOver)), "{refused}");
    back.id = "back again".to_owned();
    first_table.save_start(&back, Some(&taken_back(1)), false).await.unwrap();
    let whole = after(&second, 2);
    let refused = second_table.begin_part(&second, &whole).await.unwrap_err();
    assert!(matches!(refused, Error::Undo(UndoError::TakenOver)), "{refused}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_part_ends_between_the_copies_of_a_row() {
    let server = server(|_| None);
    let settings = settings(&server);
    let equal_rows = || plan(&table(2, "log", false), |_| ChangeKind::Delete(row(1, "x")));
    let result = run_until(&settings, equal_rows(), &server, 100).await;
    assert!(matches!(stopped(&result), (100, UndoError::Signal)), "{result:?}");
    assert_eq!(count(&server, "shop.log"), 100);
    run(&settings, equal_rows()).await.unwrap();
    assert_eq!(count(&server, "shop.log"), USERS);
}
