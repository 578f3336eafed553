//! Chooses the transactions of a session. Each session has its own random generator, so that its
//! transactions do not depend on other sessions.

use std::collections::BTreeSet;
use std::sync::Arc;

use binlog_catalog::{Row, TimeKind, Value};
use binlog_types::SchemaVersion;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::sync::{Mutex, MutexGuard};

use crate::Error;
use crate::executor::{Executor, Outcome};
use crate::model::Change;
use crate::schema::{ACCOUNT_KINDS, ACCOUNTS, AUDIT, TRANSFERS};

/// The maximum number of sessions. Session `s` uses the ids `n × MAX_SESSIONS + s`, so two sessions
/// never use the same id.
pub const MAX_SESSIONS: usize = 64;

/// The initial balance of each account in cents.
pub(crate) const OPENING_CENTS: i64 = 100_000;

/// The indexes of columns in `accounts`.
const BALANCE_COLUMN: usize = 3;
const NOTE_COLUMN: usize = 5;
/// All random times are in this year.
const YEAR: u64 = 2026;

const FIRST_NAMES: &[&str] = &[
    "Ada", "Björn", "Chen", "Dörte", "Emeka", "Fatima", "Giulia", "Håkon", "Ines", "Jun", "Kemal",
    "Łucja",
];
const LAST_NAMES: &[&str] = &[
    "Adeyemi", "Bianchi", "Curie", "Díaz", "Ekström", "Fischer", "Gödel", "Hopper", "Ito", "Joshi",
];
const MEMOS: &[&str] = &[
    "rent",
    "coffee",
    "it's \"urgent\"",
    "line one\nline two",
    "back\\slash",
    "押金",
    "🎁",
    "tab\there",
    "",
];
const EVENTS: &[&str] = &["login", "transfer", "statement", "card blocked"];

/// Locks for accounts. Several accounts share a lock.
#[derive(Debug)]
pub(crate) struct AccountLocks(Vec<Mutex<()>>);

impl AccountLocks {
    /// 256 locks, so that sessions rarely wait for each other.
    pub(crate) fn new() -> Self {
        AccountLocks((0..256).map(|_| Mutex::new(())).collect())
    }

    /// Locks all `accounts`. All sessions take the locks in the same order, which prevents
    /// deadlocks.
    async fn lock(&self, accounts: &[i64]) -> Vec<MutexGuard<'_, ()>> {
        let lock_indexes: BTreeSet<usize> =
            accounts.iter().map(|a| a.unsigned_abs() as usize % self.0.len()).collect();
        let mut guards = Vec::with_capacity(lock_indexes.len());
        for lock_index in lock_indexes {
            guards.push(self.0[lock_index].lock().await);
        }
        guards
    }
}

/// A simulated connection to TiDB.
#[derive(Debug)]
pub(crate) struct Session {
    number: usize,
    rng: StdRng,
    account_count: i64,
    used_ids: i64,
    /// The handles of the rows that this session has inserted and not deleted.
    transfer_handles: Vec<i64>,
    audit_handles: Vec<i64>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct TransactionResult {
    pub(crate) outcome: Outcome,
    pub(crate) rows: usize,
}

impl Session {
    /// Creates session `number` of the workload. It uses the accounts 1 to `account_count`.
    pub(crate) fn new(seed: u64, number: usize, account_count: i64) -> Self {
        let session_seed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(number as u64);
        let rng = StdRng::seed_from_u64(session_seed);
        Session {
            number,
            rng,
            account_count,
            used_ids: 0,
            transfer_handles: Vec::new(),
            audit_handles: Vec::new(),
        }
    }

    pub(crate) fn number(&self) -> usize {
        self.number
    }

    fn next_id(&mut self) -> i64 {
        self.used_ids += 1;
        self.used_ids * MAX_SESSIONS as i64 + self.number as i64
    }

    pub(crate) async fn run_transaction(
        &mut self,
        executor: &Arc<Executor>,
        locks: &AccountLocks,
        version: SchemaVersion,
    ) -> Result<TransactionResult, Error> {
        let percent = self.rng.random_range(0..100);
        match percent {
            0..72 => self.transfer(executor, locks, version, Outcome::Commit).await,
            72..80 => self.transfer(executor, locks, version, Outcome::Rollback).await,
            80..88 => self.change_note(executor, locks, version).await,
            88..94 => self.delete_own_rows(executor, version).await,
            _ => self.add_audit_rows(executor, version).await,
        }
    }

    /// Transfers money between two accounts, and adds a row to `transfers` and one to `audit`.
    async fn transfer(
        &mut self,
        executor: &Arc<Executor>,
        locks: &AccountLocks,
        version: SchemaVersion,
        outcome: Outcome,
    ) -> Result<TransactionResult, Error> {
        let from = self.rng.random_range(1..=self.account_count);
        let to = 1 + (from - 1 + self.rng.random_range(1..self.account_count)) % self.account_count;
        let cents = self.rng.random_range(1..5_000);
        let transfer_handle = self.next_id();
        let audit_handle = self.next_id();
        let transfer_row = self.transfer_row(transfer_handle, from, to, cents);
        let audit_row = self.audit_row("transfer", Some(from));
        let _guards = locks.lock(&[from, to]).await;
        let mut changes = Vec::with_capacity(4);
        for (account, delta) in [(from, -cents), (to, cents)] {
            let before = account_row(executor, account)?;
            let after = add_cents(&before, delta)?;
            changes.push(Change::update(ACCOUNTS, account, before, after));
        }
        changes.push(Change::insert(TRANSFERS, transfer_handle, transfer_row));
        changes.push(Change::insert(AUDIT, audit_handle, audit_row));
        let rows = changes.len();
        executor.execute(version, changes, outcome).await?;
        if outcome == Outcome::Commit {
            self.transfer_handles.push(transfer_handle);
            self.audit_handles.push(audit_handle);
        }
        Ok(TransactionResult { outcome, rows })
    }

    /// Changes the note of an account, sometimes to NULL.
    async fn change_note(
        &mut self,
        executor: &Arc<Executor>,
        locks: &AccountLocks,
        version: SchemaVersion,
    ) -> Result<TransactionResult, Error> {
        let account = self.rng.random_range(1..=self.account_count);
        let note = self.random_memo();
        let _guards = locks.lock(&[account]).await;
        let before = account_row(executor, account)?;
        let mut after = before.clone();
        if let Some(value) = after.get_mut(NOTE_COLUMN) {
            *value = Some(note);
        }
        let change = Change::update(ACCOUNTS, account, before, after);
        executor.execute(version, vec![change], Outcome::Commit).await?;
        Ok(TransactionResult { outcome: Outcome::Commit, rows: 1 })
    }

    /// Deletes a transfer and an audit row of this session. Other audit rows may be equal; they
    /// must stay.
    async fn delete_own_rows(
        &mut self,
        executor: &Arc<Executor>,
        version: SchemaVersion,
    ) -> Result<TransactionResult, Error> {
        let mut changes = Vec::new();
        for (table_index, own_handles) in
            [(TRANSFERS, &mut self.transfer_handles), (AUDIT, &mut self.audit_handles)]
        {
            if own_handles.is_empty() {
                continue;
            }
            let handle = own_handles.swap_remove(self.rng.random_range(0..own_handles.len()));
            let row = executor
                .model()
                .row(table_index, handle)
                .ok_or_else(|| missing_row_error(table_index, handle))?;
            changes.push(Change::delete(table_index, handle, row));
        }
        if changes.is_empty() {
            return self.add_audit_rows(executor, version).await;
        }
        let rows = changes.len();
        executor.execute(version, changes, Outcome::Commit).await?;
        Ok(TransactionResult { outcome: Outcome::Commit, rows })
    }

    /// Adds one to three equal rows to `audit`, which has no key.
    async fn add_audit_rows(
        &mut self,
        executor: &Arc<Executor>,
        version: SchemaVersion,
    ) -> Result<TransactionResult, Error> {
        let event = EVENTS.choose(&mut self.rng).copied().unwrap_or("login");
        let row = self.audit_row(event, None);
        let mut changes = Vec::new();
        for _ in 0..self.rng.random_range(1..4) {
            let handle = self.next_id();
            self.audit_handles.push(handle);
            changes.push(Change::insert(AUDIT, handle, row.clone()));
        }
        let rows = changes.len();
        executor.execute(version, changes, Outcome::Commit).await?;
        Ok(TransactionResult { outcome: Outcome::Commit, rows })
    }

    fn random_memo(&mut self) -> Value {
        match self.rng.random_range(0..4) {
            0 => Value::Null,
            _ => text(MEMOS.choose(&mut self.rng).copied().unwrap_or_default()),
        }
    }

    fn transfer_row(&mut self, id: i64, from: i64, to: i64, cents: i64) -> Row {
        let millis = self.rng.random_range(0..365 * 86_400_000u64);
        let memo = self.random_memo();
        row([
            Value::Int(id),
            Value::Int(from),
            Value::Int(to),
            decimal(cents),
            datetime(millis, 3),
            memo,
        ])
    }

    fn audit_row(&mut self, event: &str, account: Option<i64>) -> Row {
        let teller = LAST_NAMES.choose(&mut self.rng).copied().unwrap_or_default();
        row([text(event), account.map_or(Value::Null, |a| Value::Int(a % 10)), text(teller)])
    }
}

/// The rows of `accounts` at the start, with their handles.
pub(crate) fn opening_accounts(seed: u64, accounts: i64) -> Vec<(i64, Row)> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut account = |id: i64| {
        let owner = format!(
            "{} {}",
            FIRST_NAMES.choose(&mut rng).copied().unwrap_or_default(),
            LAST_NAMES.choose(&mut rng).copied().unwrap_or_default()
        );
        let kind = Value::Enum(rng.random_range(1..=ACCOUNT_KINDS.len() as u64));
        let opened = datetime(rng.random_range(0..365 * 86_400u64) * 1000, 0);
        (id, row([Value::Int(id), text(&owner), kind, decimal(OPENING_CENTS), opened, Value::Null]))
    };
    (1..=accounts).map(&mut account).collect()
}

fn account_row(executor: &Executor, account: i64) -> Result<Row, Error> {
    executor.model().row(ACCOUNTS, account).ok_or_else(|| missing_row_error(ACCOUNTS, account))
}

fn missing_row_error(table_index: usize, handle: i64) -> Error {
    let table = crate::schema::TABLES.get(table_index).map_or("?", |t| t.name);
    Error::InvalidCall(format!(
        "row {handle} of {table} does not exist; create the database again before the next run"
    ))
}

fn row<const N: usize>(values: [Value; N]) -> Row {
    values.into_iter().map(Some).collect()
}

fn text(text: &str) -> Value {
    Value::Text(bytes::Bytes::copy_from_slice(text.as_bytes()))
}

fn decimal(cents: i64) -> Value {
    let sign = if cents < 0 { "-" } else { "" };
    let cents = cents.unsigned_abs();
    Value::Decimal(format!("{sign}{}.{:02}", cents / 100, cents % 100).into())
}

/// The balance of an account in cents.
pub(crate) fn cents_of(row: &Row) -> Option<i64> {
    let Some(Some(Value::Decimal(text))) = row.get(BALANCE_COLUMN) else { return None };
    text.replace('.', "").parse().ok()
}

fn add_cents(row: &Row, delta: i64) -> Result<Row, Error> {
    let cents = cents_of(row).ok_or_else(|| {
        Error::InvalidCall("the balance of an account is not a decimal".to_owned())
    })?;
    let mut row = row.clone();
    if let Some(value) = row.get_mut(BALANCE_COLUMN) {
        *value = Some(decimal(cents + delta));
    }
    Ok(row)
}

/// A DATETIME value: the time `millis` milliseconds after the start of [`YEAR`], which has 365
/// days.
fn datetime(millis: u64, fraction_digits: u8) -> Value {
    const DAYS: [u64; 12] = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let mut day = millis / 86_400_000 % 365;
    let millis_of_day = millis % 86_400_000;
    let mut month = 1;
    for days in DAYS {
        if day < days {
            break;
        }
        day -= days;
        month += 1;
    }
    let seconds = millis_of_day / 1000;
    let hour = seconds / 3600;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;
    let date = (YEAR * 13 + month) << 5 | (day + 1);
    let packed =
        (date << 17 | hour << 12 | minute << 6 | second) << 24 | (millis_of_day % 1000 * 1000);
    Value::Time { kind: TimeKind::DateTime, packed, fsp: fraction_digits }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cents_survive_as_decimals() {
        for cents in [0, 5, -5, 99, 100, -100, -12_345, 123_456_789] {
            let row = row([Value::Null, Value::Null, Value::Null, decimal(cents)]);
            assert_eq!(cents_of(&row), Some(cents));
        }
        assert_eq!(decimal(-5), Value::Decimal("-0.05".into()));
    }

    #[test]
    fn random_times_are_valid_dates() {
        let Value::Time { packed, .. } = datetime((31 + 28) * 86_400_000 + 3_723_004, 3) else {
            panic!("no time")
        };
        let date = packed >> 41;
        let clock = packed >> 24 & 0x1ffff;
        assert_eq!((date >> 5, date & 31), (2026 * 13 + 3, 1));
        assert_eq!((clock >> 12, clock >> 6 & 63, clock & 63, packed & 0xff_ffff), (1, 2, 3, 4000));
        let Value::Time { packed, .. } = datetime(365 * 86_400_000 - 1, 3) else {
            panic!("no time")
        };
        assert_eq!((packed >> 46) - 2026 * 13, 12);
        assert_eq!(packed >> 41 & 31, 31);
    }

    #[test]
    fn the_seed_determines_the_content() {
        assert_eq!(opening_accounts(7, 20), opening_accounts(7, 20));
        assert_ne!(opening_accounts(7, 20), opening_accounts(8, 20));
        let draw = |seed, number| {
            let mut session = Session::new(seed, number, 20);
            let id = session.next_id();
            (id, session.transfer_row(id, 1, 2, 3))
        };
        assert_eq!(draw(7, 1), draw(7, 1));
        assert_ne!(draw(7, 1), draw(7, 2));
    }
}
