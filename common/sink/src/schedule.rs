//! The dependency scheduler, which decides which jobs may run concurrently. Does no I/O.
//!
//! A job claims the rows, tables or databases that it changes. It waits for all earlier unfinished
//! jobs with an overlapping claim, and for no others, so a DDL blocks only the jobs of its own
//! tables.
//!
//! Jobs are added in groups. Each group gets a sequence number, its *ticket*. Groups are not
//! barriers: a job can start before the previous group has finished.
//!
//! **Invariant:** of two jobs with overlapping claims, the later one starts after the earlier one
//! has finished.
//!
//! **Invariant:** a ticket is done once all its jobs and the jobs of all earlier tickets have
//! finished.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use binlog_catalog::names::SqlName as _;

use crate::sql::names::TableName;

/// Number of a job, in the order of the stream.
pub(crate) type JobId = u64;

/// The rows, tables or databases that a job changes. The case of names does not matter, as in TiDB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// Individual rows of a table, identified by their conflict keys (hashes of their unique key
    /// values).
    Rows(TableName, Vec<u64>),
    /// Rows of keyless tables. Jobs of keyless tables run one after the other.
    KeylessTables(Vec<TableName>),
    /// Whole tables.
    Tables(Vec<TableName>),
    /// Whole databases, and tables of other databases.
    Schemas(Vec<Arc<str>>, Vec<TableName>),
    /// All databases.
    Everything,
}

#[derive(Debug, Default)]
struct TableState {
    /// The last job that claimed the whole table.
    last_table_claim: Option<JobId>,
    /// The unfinished jobs with a claim on this table or its rows.
    unfinished_jobs: BTreeSet<JobId>,
    /// The last job with each conflict key. Cleared when a job claims the whole table: later jobs
    /// wait for that one anyway.
    last_job_by_key: HashMap<u64, JobId>,
}

#[derive(Debug, Default)]
struct SchemaState {
    /// The last job that claimed the whole database.
    last_schema_claim: Option<JobId>,
    /// Indexes into [`Scheduler::tables`].
    table_indexes: Vec<usize>,
}

#[derive(Debug)]
struct UnfinishedJob {
    ticket: u64,
    /// Number of unfinished jobs that this job waits for.
    unfinished_blockers: usize,
    /// The jobs that wait for this one.
    dependents: Vec<JobId>,
    /// Indexes into [`Scheduler::tables`].
    table_indexes: Vec<usize>,
    conflict_keys: Vec<u64>,
}

#[derive(Debug)]
struct UnfinishedTicket {
    ticket: u64,
    unfinished_jobs: usize,
}

/// Keeps each job until the jobs that it waits for have finished. `J` is the type of a job.
#[derive(Debug)]
pub(crate) struct Scheduler<J> {
    next_job_id: JobId,
    unfinished_jobs: BTreeMap<JobId, UnfinishedJob>,
    blocked_jobs: HashMap<JobId, J>,
    ready_jobs: BTreeMap<JobId, J>,
    /// Indexes into `tables`.
    table_indexes: HashMap<TableName, usize>,
    tables: Vec<TableState>,
    schemas: HashMap<Arc<str>, SchemaState>,
    /// The last job that changes keyless tables.
    last_keyless_job: Option<JobId>,
    /// The last job that claimed all databases.
    last_global_claim: Option<JobId>,
    /// In the order of their numbers.
    unfinished_tickets: VecDeque<UnfinishedTicket>,
    last_ticket: u64,
    last_done_ticket: u64,
}

fn lower_case(name: &Arc<str>) -> Arc<str> {
    if name.chars().any(char::is_uppercase) { Arc::from(name.folded()) } else { Arc::clone(name) }
}

impl<J> Scheduler<J> {
    /// Creates a scheduler whose first ticket follows `last_ticket`.
    pub(crate) fn new(last_ticket: u64) -> Self {
        Scheduler {
            next_job_id: 1,
            unfinished_jobs: BTreeMap::new(),
            blocked_jobs: HashMap::new(),
            ready_jobs: BTreeMap::new(),
            table_indexes: HashMap::new(),
            tables: Vec::new(),
            schemas: HashMap::new(),
            last_keyless_job: None,
            last_global_claim: None,
            unfinished_tickets: VecDeque::new(),
            last_ticket,
            last_done_ticket: last_ticket,
        }
    }

    /// Adds the jobs of one ticket, in the order of the stream. Returns the ticket.
    pub(crate) fn add(&mut self, jobs: Vec<(J, Claim)>) -> u64 {
        self.last_ticket += 1;
        let ticket = UnfinishedTicket { ticket: self.last_ticket, unfinished_jobs: jobs.len() };
        self.unfinished_tickets.push_back(ticket);
        for (job, claim) in jobs {
            self.add_job(job, claim);
        }
        self.remove_done_tickets();
        self.last_ticket
    }

    /// Takes the oldest job that may run.
    pub(crate) fn take_ready_job(&mut self) -> Option<(JobId, J)> {
        self.ready_jobs.pop_first()
    }

    /// The jobs that may run, from the oldest one.
    pub(crate) fn ready_jobs(&self) -> impl ExactSizeIterator<Item = &J> {
        self.ready_jobs.values()
    }

    /// Records that a job has finished.
    pub(crate) fn finish(&mut self, id: JobId) {
        let Some(finished) = self.unfinished_jobs.remove(&id) else { return };
        for index in finished.table_indexes {
            let Some(state) = self.tables.get_mut(index) else { continue };
            state.unfinished_jobs.remove(&id);
            for key in &finished.conflict_keys {
                if state.last_job_by_key.get(key) == Some(&id) {
                    state.last_job_by_key.remove(key);
                }
            }
        }
        for dependent in finished.dependents {
            let Some(dependent_job) = self.unfinished_jobs.get_mut(&dependent) else { continue };
            dependent_job.unfinished_blockers -= 1;
            if dependent_job.unfinished_blockers == 0
                && let Some(job) = self.blocked_jobs.remove(&dependent)
            {
                self.ready_jobs.insert(dependent, job);
            }
        }
        if let Some(ticket) =
            self.unfinished_tickets.iter_mut().find(|t| t.ticket == finished.ticket)
        {
            ticket.unfinished_jobs -= 1;
        }
        self.remove_done_tickets();
    }

    /// Returns the highest ticket up to which all jobs have finished.
    pub(crate) fn last_done_ticket(&self) -> u64 {
        self.last_done_ticket
    }

    pub(crate) fn unfinished_tickets(&self) -> usize {
        self.unfinished_tickets.len()
    }

    pub(crate) fn unfinished_jobs(&self) -> usize {
        self.unfinished_jobs.len()
    }

    fn remove_done_tickets(&mut self) {
        while let Some(done) =
            self.unfinished_tickets.pop_front_if(|ticket| ticket.unfinished_jobs == 0)
        {
            self.last_done_ticket = done.ticket;
        }
    }

    /// Returns the index of the table's state. Creates the state if needed.
    fn table_index(&mut self, name: &TableName) -> usize {
        let name = TableName { schema: lower_case(&name.schema), table: lower_case(&name.table) };
        if let Some(index) = self.table_indexes.get(&name) {
            return *index;
        }
        let index = self.tables.len();
        self.tables.push(TableState::default());
        self.schemas.entry(Arc::clone(&name.schema)).or_default().table_indexes.push(index);
        self.table_indexes.insert(name, index);
        index
    }

    /// Adds the last jobs that claimed the whole table or its database to `blockers`.
    fn add_whole_table_claims(
        &self,
        name: &TableName,
        index: usize,
        blockers: &mut HashSet<JobId>,
    ) {
        blockers.extend(self.tables.get(index).and_then(|t| t.last_table_claim));
        blockers
            .extend(self.schemas.get(&lower_case(&name.schema)).and_then(|s| s.last_schema_claim));
    }

    fn claim_table(&mut self, id: JobId, name: &TableName, blockers: &mut HashSet<JobId>) -> usize {
        let index = self.table_index(name);
        self.add_whole_table_claims(name, index, blockers);
        if let Some(state) = self.tables.get_mut(index) {
            blockers.extend(state.unfinished_jobs.iter());
            state.last_job_by_key.clear();
            state.last_table_claim = Some(id);
        }
        index
    }

    fn add_job(&mut self, job: J, claim: Claim) {
        let id = self.next_job_id;
        self.next_job_id += 1;
        let mut blockers: HashSet<JobId> = self.last_global_claim.into_iter().collect();
        let mut table_indexes = Vec::new();
        let mut conflict_keys = Vec::new();
        match claim {
            Claim::Rows(name, keys) => {
                let index = self.table_index(&name);
                self.add_whole_table_claims(&name, index, &mut blockers);
                if let Some(state) = self.tables.get_mut(index) {
                    for key in &keys {
                        blockers.extend(state.last_job_by_key.insert(*key, id));
                    }
                }
                table_indexes.push(index);
                conflict_keys = keys;
            }
            Claim::KeylessTables(names) => {
                blockers.extend(self.last_keyless_job.replace(id));
                for name in names {
                    let index = self.table_index(&name);
                    self.add_whole_table_claims(&name, index, &mut blockers);
                    table_indexes.push(index);
                }
            }
            Claim::Tables(names) => {
                for name in names {
                    table_indexes.push(self.claim_table(id, &name, &mut blockers));
                }
            }
            Claim::Schemas(schemas, names) => {
                for name in names {
                    table_indexes.push(self.claim_table(id, &name, &mut blockers));
                }
                for schema in schemas {
                    let state = self.schemas.entry(lower_case(&schema)).or_default();
                    blockers.extend(state.last_schema_claim.replace(id));
                    for index in &state.table_indexes {
                        if let Some(table) = self.tables.get(*index) {
                            blockers.extend(table.unfinished_jobs.iter());
                        }
                    }
                }
            }
            Claim::Everything => {
                blockers.extend(self.unfinished_jobs.keys());
                self.last_global_claim = Some(id);
            }
        }
        blockers.remove(&id);
        table_indexes.sort_unstable();
        table_indexes.dedup();
        for index in &table_indexes {
            if let Some(state) = self.tables.get_mut(*index) {
                state.unfinished_jobs.insert(id);
            }
        }
        let mut unfinished_blockers = 0;
        for blocker in blockers {
            if let Some(blocker) = self.unfinished_jobs.get_mut(&blocker) {
                blocker.dependents.push(id);
                unfinished_blockers += 1;
            }
        }
        let ticket = self.last_ticket;
        self.unfinished_jobs.insert(
            id,
            UnfinishedJob {
                ticket,
                unfinished_blockers,
                dependents: Vec::new(),
                table_indexes,
                conflict_keys,
            },
        );
        if unfinished_blockers == 0 {
            self.ready_jobs.insert(id, job);
        } else {
            self.blocked_jobs.insert(id, job);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn table(schema: u8, table: u8) -> TableName {
        TableName { schema: Arc::from(format!("d{schema}")), table: Arc::from(format!("t{table}")) }
    }

    fn claims() -> impl Strategy<Value = Claim> {
        let name = (0..2u8, 0..3u8).prop_map(|(s, t)| table(s, t));
        let names = proptest::collection::vec(name.clone(), 1..3);
        prop_oneof![
            20 => (name, proptest::collection::vec(0..6u64, 1..4))
                .prop_map(|(n, k)| Claim::Rows(n, k)),
            4 => names.clone().prop_map(Claim::KeylessTables),
            3 => names.clone().prop_map(Claim::Tables),
            2 => (0..2u8, names)
                .prop_map(|(s, t)| Claim::Schemas(vec![Arc::from(format!("d{s}"))], t)),
            1 => Just(Claim::Everything),
        ]
    }

    fn tables_of(claim: &Claim) -> &[TableName] {
        match claim {
            Claim::Rows(name, _) => std::slice::from_ref(name),
            Claim::KeylessTables(names) | Claim::Tables(names) | Claim::Schemas(_, names) => names,
            Claim::Everything => &[],
        }
    }

    /// Whether two claims overlap. Compares them directly, without the scheduler's state.
    fn overlap(a: &Claim, b: &Claim) -> bool {
        let share_table = tables_of(a).iter().any(|t| tables_of(b).contains(t));
        match (a, b) {
            (Claim::Everything, _) | (_, Claim::Everything) => true,
            (Claim::Schemas(s, _), Claim::Schemas(r, _)) if s.iter().any(|x| r.contains(x)) => true,
            (Claim::Schemas(s, _), other) | (other, Claim::Schemas(s, _))
                if tables_of(other).iter().any(|name| s.contains(&name.schema)) =>
            {
                true
            }
            (Claim::Rows(t, k), Claim::Rows(u, l)) => t == u && k.iter().any(|x| l.contains(x)),
            (Claim::KeylessTables(_), Claim::KeylessTables(_)) => true,
            (Claim::Rows(..), Claim::KeylessTables(_))
            | (Claim::KeylessTables(_), Claim::Rows(..)) => false,
            _ => share_table,
        }
    }

    proptest! {
        #[test]
        fn overlapping_jobs_keep_their_order_and_all_finish(
            batches in proptest::collection::vec(proptest::collection::vec(claims(), 0..6), 1..12),
            picks in proptest::collection::vec(any::<u16>(), 300),
        ) {
            let mut scheduler = Scheduler::new(0);
            let mut all: Vec<(Claim, u64)> = Vec::new();
            let mut running: Vec<JobId> = Vec::new();
            let mut ended: HashSet<JobId> = HashSet::new();
            let mut batches = batches.into_iter();
            let mut picks = picks.into_iter().cycle();
            let mut last = 0;
            loop {
                let pick = picks.next().unwrap_or(0);
                let more = pick % 3 == 0;
                if more && let Some(batch) = batches.next() {
                    let jobs: Vec<_> = batch.iter().map(|claim| ((), claim.clone())).collect();
                    last = scheduler.add(jobs);
                    all.extend(batch.into_iter().map(|claim| (claim, last)));
                }
                if pick % 2 == 0 && let Some((id, ())) = scheduler.take_ready_job() {
                    let at = id as usize - 1;
                    for (earlier, (claim, _)) in (1..).zip(&all[..at]) {
                        let may_run = ended.contains(&earlier) || !overlap(claim, &all[at].0);
                        prop_assert!(may_run, "{id} ran before {earlier}");
                    }
                    running.push(id);
                } else if !running.is_empty() {
                    let id = running.swap_remove(usize::from(pick) % running.len());
                    scheduler.finish(id);
                    ended.insert(id);
                } else if batches.len() == 0 && scheduler.unfinished_jobs() == 0 {
                    break;
                } else if batches.len() == 0 && scheduler.ready_jobs.is_empty() {
                    prop_assert!(false, "nothing runs and nothing is ready");
                }
                for (id, (_, ticket)) in (1..).zip(&all) {
                    prop_assert!(ended.contains(&id) || scheduler.last_done_ticket() < *ticket);
                }
            }
            prop_assert_eq!(scheduler.last_done_ticket(), last);
            for state in &scheduler.tables {
                prop_assert!(state.unfinished_jobs.is_empty() && state.last_job_by_key.is_empty());
            }
        }
    }

    #[test]
    fn a_ddl_waits_only_for_its_own_table() {
        let mut scheduler = Scheduler::new(0);
        let rows = |t, k| Claim::Rows(table(0, t), vec![k]);
        scheduler.add(vec![
            ("rows of t0", rows(0, 1)),
            ("ddl of t0", Claim::Tables(vec![table(0, 0)])),
            ("later rows of t0", rows(0, 2)),
            ("rows of t1", rows(1, 1)),
        ]);
        let first = scheduler.take_ready_job().unwrap();
        assert_eq!(first.1, "rows of t0");
        assert_eq!(scheduler.take_ready_job().unwrap().1, "rows of t1");
        assert!(scheduler.take_ready_job().is_none());
        scheduler.finish(first.0);
        let ddl = scheduler.take_ready_job().unwrap();
        assert_eq!(ddl.1, "ddl of t0");
        assert!(scheduler.take_ready_job().is_none());
        scheduler.finish(ddl.0);
        assert_eq!(scheduler.take_ready_job().unwrap().1, "later rows of t0");
    }
}
