//! Mutual exclusion between rescues: only the holder of the *turn* may write.
//!
//! A server lock makes a second rescue wait. That alone is not enough, because the lock is released
//! when the connection is lost, and in TiDB after `max-txn-ttl`:
//! <https://docs.pingcap.com/tidb/stable/tidb-configuration-file/#max-txn-ttl>. A rescue therefore
//! also *fences* the earlier one, so that none of its transactions can commit afterward.

use anyhow::{Context as _, Result, ensure};
use binlog_anomaly::incidents::RUN_PREFIX;
use binlog_sink::BEGIN_SQL;
use binlog_sql_client::{MAX_IDLE_SECONDS, Session, literal};
use binlog_state_tables::own_tables::{LOCK_TIMEOUT_SECONDS, UNDO};

use super::tables::{PLANS, TRANSACTIONS, TURN};

const LOCK: &str = "tidb_binlog_reparo_rescue";

pub(crate) struct Turn {
    holder: String,
    runs: u32,
}

impl Turn {
    pub(crate) async fn take(session: &mut Session) -> Result<Self> {
        ensure!(
            session.lock(LOCK, LOCK_TIMEOUT_SECONDS, MAX_IDLE_SECONDS).await?,
            "another rescue is running in this cluster: wait until it has ended"
        );
        for table in [UNDO, PLANS, TRANSACTIONS, TURN] {
            table.create(session).await?;
        }
        let ids = session.fetch_texts("SELECT UUID()").await?;
        let holder = ids.into_iter().flatten().flatten().next().context("TiDB gives no UUID")?;
        TURN.replace(session, &format!("1, '{holder}'")).await?;
        Ok(Turn { holder, runs: 0 })
    }

    /// Stops a run of an earlier command, waiting for any commit in progress.
    pub(super) async fn stop_run(&self, session: &mut Session, id: &str) -> Result<()> {
        let sql = format!(
            "{BEGIN_SQL}; UPDATE {} SET state = 'restarted' WHERE id = {} AND state = 'running'; \
             COMMIT",
            UNDO.quoted(session),
            literal::text(id)
        );
        Ok(session.execute_with_retry(&sql).await.map(drop)?)
    }

    pub(crate) fn next_run(&mut self) -> String {
        self.runs += 1;
        format!("{RUN_PREFIX}{}-{}", self.holder, self.runs)
    }

    /// Begins a fenced transaction. It locks the turn's row, so no later rescue can take over until
    /// it ends.
    pub(crate) async fn begin(&self, session: &mut Session) -> Result<()> {
        session.execute_with_retry(BEGIN_SQL).await?;
        let sql = format!("SELECT holder FROM {} WHERE id = 1 FOR UPDATE", TURN.quoted(session));
        let is_own = session.fetch_in_transaction(&sql).await? == [[Some(self.holder.clone())]];
        if !is_own {
            session.execute("ROLLBACK").await?;
        }
        ensure!(is_own, "another rescue has taken over. Run this one again when that has ended");
        Ok(())
    }
}
