//! Ensures a single writer per checkpoint: the sink that was opened last.
//!
//! An earlier sink may still be alive, because its drainer was suspended, or lost its name lease
//! while it could not reach PD. Statements from a killed drainer may also still be in flight in the
//! network. Either could modify rows that the new sink has already written.
//!
//! A new sink saves a random ID downstream and kills the sessions of earlier sinks, which it finds
//! by a named lock that each session holds. A session takes its lock first, and then checks the
//! saved ID. A session of an earlier sink is therefore either killed, or sees the new ID and fails.
//!
//! TiDB and Galera have no cheap named locks, so sessions that are already open are not killed
//! there. Instead, the sink's fence rows prevent them from committing rows.

use sqlx::mysql::{MySqlConnection, MySqlRow};
use sqlx::{AssertSqlSafe, Row as _};

use crate::error_class::has_no_named_locks;
use crate::time_limit::{OPEN_TIMEOUT, with_timeout};
use crate::{DbKind, VERSION, literal, process_list};

/// A sink's exclusive permission to write.
#[derive(Debug)]
pub struct Writer {
    /// Quoted name of the table with the id.
    table: String,
    cluster: u64,
    id: String,
    /// The previous sink's id. In a cluster, a lagging server may still return it.
    earlier_id: Option<String>,
    /// An SQL expression for the prefix of the lock names. `None`: the server is TiDB.
    lock_prefix: Option<String>,
}

/// A later sink has taken over.
#[derive(Debug, thiserror::Error)]
#[error(
    "another process has taken over the downstream: it uses the same checkpoint ({0}). Stop one \
     of them, or give each its own checkpoint schema"
)]
struct TakenOver(String);

impl Writer {
    /// Takes over from all earlier sinks that have used `table` for `cluster`.
    pub async fn take_over(
        session: &mut MySqlConnection,
        table: &str,
        cluster: u64,
    ) -> sqlx::Result<Self> {
        let row = fetch(session, format!("SELECT UUID(), {VERSION}")).await?.pop();
        let row = row.ok_or(sqlx::Error::RowNotFound)?;
        let id: String = row.try_get_unchecked(0)?;
        let version: String = row.try_get_unchecked(1)?;
        // The name of a lock has at most 64 characters.
        let prefix = format!(
            "'tidb_binlog ', LEFT(SHA2({}, 256), 24)",
            literal::text(&format!("{table}{cluster}"))
        );
        let lock_prefix = (DbKind::of_version(&version) != DbKind::TiDb).then_some(prefix);
        let mut writer =
            Writer { table: table.to_owned(), cluster, id, earlier_id: None, lock_prefix };
        writer.take_lock(session).await?;
        // An earlier sink may have died in this function, with its REPLACE still under way. That
        // statement must not overwrite our id.
        writer.end_other_sessions(session).await?;
        writer.earlier_id = writer.saved_id(session).await?;
        let sql = format!("replace into {table} values({cluster}, {})", literal::text(&writer.id));
        fetch(session, sql).await?;
        writer.end_other_sessions(session).await?;
        Ok(writer)
    }

    /// The random ID of this writer.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Whether another sink was the writer before this one.
    pub fn has_predecessor(&self) -> bool {
        self.earlier_id.is_some()
    }

    /// Lets a new session write, unless a later sink has taken over.
    pub(crate) async fn admit(&self, session: &mut MySqlConnection) -> sqlx::Result<()> {
        self.take_lock(session).await?;
        match self.saved_id(session).await? {
            Some(id) if id != self.id && Some(&id) != self.earlier_id.as_ref() => {
                Err(self.taken_over())
            }
            _ => Ok(()),
        }
    }

    /// Like [`Writer::admit`], and locks the saved id with the clause `lock`. No sink can take over
    /// until the session's transaction has ended.
    pub(crate) async fn lock_id(
        &self,
        session: &mut MySqlConnection,
        lock: &str,
    ) -> sqlx::Result<()> {
        self.take_lock(session).await?;
        let id = first_text(session, format!("{} {lock}", self.id_query())).await?;
        if id.as_ref() == Some(&self.id) { Ok(()) } else { Err(self.taken_over()) }
    }

    async fn saved_id(&self, session: &mut MySqlConnection) -> sqlx::Result<Option<String>> {
        first_text(session, self.id_query()).await
    }

    fn id_query(&self) -> String {
        format!("select id from {} where clusterID = {}", self.table, self.cluster)
    }

    fn taken_over(&self) -> sqlx::Error {
        sqlx::Error::Configuration(Box::new(TakenOver(self.table.clone())))
    }

    async fn take_lock(&self, session: &mut MySqlConnection) -> sqlx::Result<()> {
        let Some(prefix) = &self.lock_prefix else { return Ok(()) };
        let sql = format!("SELECT GET_LOCK(CONCAT({prefix}, ' ', CONNECTION_ID()), 0)");
        fetch_unless_unsupported(session, sql).await.map(drop)
    }

    async fn end_other_sessions(&self, session: &mut MySqlConnection) -> sqlx::Result<()> {
        let Some(prefix) = &self.lock_prefix else { return Ok(()) };
        let has_lock = format!("IS_USED_LOCK(CONCAT({prefix}, ' ', ID)) IS NOT NULL");
        match process_list::end_sessions(session, &has_lock).await {
            Err(error) if has_no_named_locks(&error) => Ok(()),
            result => result,
        }
    }
}

async fn fetch(session: &mut MySqlConnection, sql: String) -> sqlx::Result<Vec<MySqlRow>> {
    let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(session);
    with_timeout(Some(OPEN_TIMEOUT), rows).await
}

async fn first_text(session: &mut MySqlConnection, sql: String) -> sqlx::Result<Option<String>> {
    fetch(session, sql).await?.first().map(|row| row.try_get_unchecked(0)).transpose()
}

async fn fetch_unless_unsupported(
    session: &mut MySqlConnection,
    sql: String,
) -> sqlx::Result<Vec<MySqlRow>> {
    match fetch(session, sql).await {
        Err(error) if has_no_named_locks(&error) => Ok(Vec::new()),
        result => result,
    }
}
