//! A drainer that is told to stop while its destination restarts.

use std::time::Duration;

use binlog_drainer::Error;
use binlog_testkit::Mariadb;

use crate::site::Site;

/// The drainer notices the restart only when it saves its last checkpoint. It must not start again
/// then.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_drainer_that_stops_does_not_start_again_after_a_failover() {
    let site = Site::new();
    let _pump = site.pump("pump").await;
    let mut server = Mariadb::start().unwrap();
    let mut config = site.config();
    config.syncer.db_type = "mysql".to_owned();
    let to = &mut config.syncer.to;
    to.path = String::new();
    to.host = "127.0.0.1".to_owned();
    to.port = server.port().into();
    to.user = "root".to_owned();
    // The sink tells a restart by the server's uptime.
    let is_ready = "SELECT 1 FROM tidb_binlog.checkpoint, information_schema.global_status \
                    WHERE variable_name = 'UPTIME' AND variable_value > 8";
    let shutdown = async {
        while !server.sql(is_ready).is_ok_and(|rows| !rows.is_empty()) {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        server.restart().unwrap();
    };
    let running = binlog_drainer::run(config, shutdown);
    let result = tokio::time::timeout(Duration::from_secs(120), running).await.expect("it goes on");
    assert!(
        matches!(&result, Err(Error::ApplyFailed { source, .. }) if source.may_have_lost_rows()),
        "{result:?}"
    );
}
