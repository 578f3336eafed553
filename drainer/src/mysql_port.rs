//! Connects the MySQL protocol server to the running drainer.

use std::sync::Arc;

use binlog_mysql_server::{
    BinlogFiles, BinlogWriter, Context as ServerContext, Port, PortSettings,
};
use binlog_types::CommitTs;
use binlog_upstream::Source;

use crate::context::Context;
use crate::error::{Error, refuse};
use crate::settings::destination::Output;

/// Prepares the server, and checks the TLS files and the upstream.
pub(crate) async fn open(context: &Arc<Context>, port: &PortSettings) -> Result<Arc<Port>, Error> {
    let Context { settings, cluster, .. } = &**context;
    let (Output::Files(files), Some(binlog)) = (&settings.destination, &settings.binlog) else {
        return refuse("-mysql-addr needs -dest-db-type mysql-binlog");
    };
    let server_context = ServerContext {
        files: BinlogFiles {
            dir: files.dir.clone(),
            file_size: binlog.file_size,
            retention: files.retention,
            tail: context.binlog_tail.clone(),
            routes: settings.routes.clone(),
            virtual_columns: binlog.virtual_columns,
            compares_bytes: cluster.compares_bytes,
        },
        writer: Arc::<Context>::clone(context),
        data_dir: settings.data_dir.clone(),
        clients: Arc::clone(&context.mysql_clients),
        oracle: cluster.oracle.clone(),
        clock: Arc::clone(&context.clock),
    };
    let source = context.source_options().map(Source::new);
    Ok(binlog_mysql_server::open(server_context, port.clone(), source).await?)
}

/// Serves the HTTP endpoint `/locate`. May read one whole file.
pub(crate) fn locate(context: &Context, place: &str) -> Result<serde_json::Value, String> {
    let (Output::Files(files), Some(_)) = (&context.settings.destination, &context.settings.binlog)
    else {
        return Err("this needs a drainer with -dest-db-type mysql-binlog".to_owned());
    };
    let tail = context.binlog_tail.borrow().clone();
    binlog_mysql_server::locate(&files.dir, &tail, place)
}

impl BinlogWriter for Context {
    fn request_advance(&self, wanted: CommitTs) {
        Context::request_advance(self, wanted);
    }

    fn waits_for(&self) -> String {
        Context::waits_for(self)
    }
}
