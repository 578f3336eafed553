//! Tests the validation of the drainer's settings.

use super::*;

fn config(change: impl FnOnce(&mut Config)) -> Result<Settings, Error> {
    let mut config = Config { addr: "127.0.0.1:8249".to_owned(), ..Config::default() };
    change(&mut config);
    config.check(|name| (name == "MYSQL_PORT").then(|| "4000".to_owned()))
}

fn mysql_of(settings: &Settings) -> MySqlDestination {
    let Output::Database(database) = &settings.destination else { panic!("mysql is the default") };
    let binlog_sql_client::Destination::MySql(mysql) = &**database else {
        panic!("mysql is the default")
    };
    mysql.clone()
}

#[test]
fn the_environment_fills_in_a_missing_destination() {
    let mysql = mysql_of(&config(|c| c.syncer.to.user = "me".to_owned()).unwrap());
    assert_eq!((mysql.host.as_str(), mysql.port, mysql.user.as_str()), ("localhost", 4000, "me"));
}

#[test]
fn system_schemas_take_part_only_by_name() {
    let default = config(|_| {}).unwrap().event_filter.table_filter;
    for schema in ["sys", "mysql", "METRICS_SCHEMA", "tidb_binlog"] {
        assert!(!default.allows(schema, "t"), "{schema}");
    }
    assert!(default.allows("shop", "t"));
    let named = config(|c| c.syncer.replicate_do_db = vec!["sys".to_owned()])
        .unwrap()
        .event_filter
        .table_filter;
    assert!(named.allows("sys", "t") && !named.allows("shop", "t"));
}

#[test]
fn what_is_not_supported_is_refused_by_name() {
    let text = |result: Result<Settings, Error>| {
        let error = result.unwrap_err();
        assert_eq!(error.exit_code(), 1);
        error.to_string()
    };
    let oracle = config(|c| {
        c.syncer.db_type = "oracle".to_owned();
        c.syncer.to.checkpoint.kind = "mysql".to_owned();
    });
    assert!(text(oracle).contains("oracle is not supported yet"));
    assert!(text(config(|c| c.syncer.db_type = "sqlite".to_owned())).contains("-dest-path"));
    let relay = config(|c| {
        c.syncer.db_type = "file".to_owned();
        c.syncer.relay.log_dir = "r".to_owned();
    });
    assert!(text(relay).contains("relay.log-dir"));
    assert!(text(config(|c| c.syncer.to.sync_mode = 3)).contains("sync-mode"));
    assert!(text(config(|c| c.syncer.sql_mode = Some("NONSENSE".to_owned()))).contains("NONSENSE"));
    assert!(text(config(|c| c.syncer.worker_count = 0)).contains("worker-count"));
    assert!(
        text(config(|c| c.pd_urls = vec!["a:1".to_owned()]))
            .contains("URL scheme must be http or https: a:1")
    );
    assert!(text(config(|c| c.addr = "http://a:1".to_owned())).contains("addr"));
}

#[test]
fn the_session_at_the_destination_is_configured() {
    let key = binlog_cli::secret_key(|_| None).unwrap();
    let settings = config(|c| {
        let to = &mut c.syncer.to;
        to.encrypted_password = key.encrypt("s3cret");
        to.params.insert("tidb_enable_1pc".to_owned(), "1".to_owned());
        to.params.insert("time_zone".to_owned(), "+08:00".to_owned());
        to.security.ssl_ca = "/ca.pem".to_owned();
        to.checkpoint.kind = "mysql".to_owned();
        to.checkpoint.table = "cp".to_owned();
        to.checkpoint.encrypted_password = key.encrypt("0ther");
        c.syncer.sql_mode = Some("ansi_quotes,STRICT_TRANS_TABLES".to_owned());
    })
    .unwrap();
    let mysql = mysql_of(&settings);
    assert_eq!(mysql.password, "s3cret");
    assert_eq!(mysql.session_variables, [("tidb_enable_1pc".to_owned(), "1".to_owned())]);
    assert_eq!(mysql.extra_sql_modes, ["ANSI_QUOTES", "STRICT_TRANS_TABLES"]);
    assert_eq!(mysql.tls.ssl_ca, "/ca.pem");
    assert_eq!(mysql.read_timeout, Some(Duration::from_secs(60)));
    let checkpoint = settings.checkpoint_destination.as_ref().unwrap();
    assert_eq!((checkpoint.host.as_str(), checkpoint.port), ("127.0.0.1", 3306));
    assert_eq!((checkpoint.password.as_str(), settings.checkpoint_table.as_str()), ("0ther", "cp"));
    let shown = format!("{settings:?}");
    assert!(!shown.contains("s3cret") && !shown.contains("0ther"), "{shown}");
    let bad = config(|c| {
        c.syncer.to.params.insert("a = 1; drop".to_owned(), String::new());
    });
    let error = bad.unwrap_err().to_string();
    assert!(error.contains("invalid name of a session variable"), "{error}");
}

#[test]
fn strict_mode_is_the_default_if_ddls_are_skipped() {
    let modes = |change: fn(&mut Config)| mysql_of(&config(change).unwrap()).extra_sql_modes;
    assert!(modes(|_| {}).is_empty());
    assert_eq!(modes(|c| c.syncer.sync_ddl = false), ["STRICT_TRANS_TABLES"]);
    let partial_columns = modes(|c| {
        c.syncer.sync_ddl = false;
        c.syncer.to.sync_mode = 2;
    });
    assert!(partial_columns.is_empty());
    let explicit_mode = modes(|c| {
        c.syncer.sync_ddl = false;
        c.syncer.sql_mode = Some(String::new());
    });
    assert!(explicit_mode.is_empty());
}

#[test]
fn dispatch_follows_the_originals_order() {
    let workers = |disable, enable| {
        let settings = config(|c| {
            c.syncer.disable_dispatch = disable;
            c.syncer.enable_dispatch = enable;
        });
        settings.unwrap().workers
    };
    assert_eq!(workers(None, None), 16);
    assert_eq!(workers(None, Some(false)), 1);
    assert_eq!(workers(Some(false), Some(false)), 16);
}
