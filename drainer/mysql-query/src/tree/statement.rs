//! The syntax tree of the statements that clients send to the drainer's MySQL port.

use super::query::{Expr, Limit, Query, Scope, TableName, Variable};

#[derive(Clone, Debug, PartialEq)]
pub enum Statement {
    /// Nothing but comments. MySQL answers OK.
    Empty,
    Query(Box<Query>),
    /// EXPLAIN of a query, in the traditional format.
    Explain(Box<Query>),
    /// `DO a, b`, as `SELECT a, b`. The answer is OK.
    Do(Box<Query>),
    /// Also DESCRIBE.
    Show(Box<Show>),
    Set(Vec<Set>),
    Use(String),
    /// BEGIN or START TRANSACTION.
    Begin {
        consistent_snapshot: bool,
        read_only: bool,
    },
    /// With `chain`, the next transaction begins at once.
    Commit {
        chain: bool,
    },
    Rollback {
        chain: bool,
    },
    Savepoint(String),
    RollbackTo(String),
    ReleaseSavepoint(String),
    /// `FLUSH TABLES [names]`, without a lock.
    FlushTables,
    /// FLUSH TABLES WITH READ LOCK.
    GlobalReadLock,
    /// `LOCK TABLES names READ`, or `FLUSH TABLES names WITH READ LOCK`.
    LockTables(Vec<TableName>),
    UnlockTables,
    /// LOCK INSTANCE FOR BACKUP.
    LockInstance,
    UnlockInstance,
    Kill {
        connection: u64,
        only_query: bool,
    },
}

/// An element of a SET. The parser refuses GLOBAL and PERSIST as writes.
#[derive(Clone, Debug, PartialEq)]
pub enum Set {
    /// `None` is DEFAULT. A bare word for a system variable, such as `ON`, is a string.
    Variable { variable: Variable, value: Option<Expr> },
    /// In lower case. `None` is DEFAULT.
    Names { charset: Option<String>, collation: Option<String> },
    /// `CHARACTER SET name`, in lower case. `None` is DEFAULT.
    CharacterSet(Option<String>),
    /// SET TRANSACTION, for the next transaction only. With SESSION, it is a [`Set::Variable`] for
    /// `transaction_isolation` or `transaction_read_only`. `isolation` is like `READ-COMMITTED`.
    NextTransaction { isolation: Option<&'static str>, read_only: Option<bool> },
}

#[derive(Clone, Debug, PartialEq)]
pub struct Show {
    pub kind: ShowKind,
    pub filter: Option<ShowFilter>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ShowFilter {
    Like(String),
    Where(Expr),
}

#[derive(Clone, Debug, PartialEq)]
pub enum ShowKind {
    Databases,
    Tables {
        database: Option<String>,
        full: bool,
    },
    TableStatus {
        database: Option<String>,
    },
    OpenTables {
        database: Option<String>,
    },
    Triggers {
        database: Option<String>,
    },
    Events {
        database: Option<String>,
    },
    Columns {
        table: TableName,
        full: bool,
    },
    Index {
        table: TableName,
    },
    CreateTable {
        table: TableName,
    },
    CreateView {
        table: TableName,
    },
    CreateDatabase {
        database: String,
        if_not_exists: bool,
    },
    FunctionStatus,
    ProcedureStatus,
    CharacterSets,
    Collations,
    Engines,
    Plugins,
    Variables {
        scope: Scope,
    },
    Status {
        scope: Scope,
    },
    /// `user` is without its host, and `None` for the current one.
    Grants {
        user: Option<String>,
    },
    Warnings {
        limit: Option<Limit>,
    },
    Errors {
        limit: Option<Limit>,
    },
    ProcessList {
        full: bool,
    },
    /// Also BINARY LOG STATUS.
    MasterStatus,
    BinaryLogs,
    BinlogEvents {
        file: Option<String>,
        position: Option<u64>,
        limit: Option<Limit>,
    },
    /// With `old_names`, SLAVE HOSTS.
    Replicas {
        old_names: bool,
    },
    /// With `old_names`, SLAVE STATUS.
    ReplicaStatus {
        old_names: bool,
    },
}
