//! Filters the changes that a rescue buffers, so that a busy table does not fill the disk. It drops
//! the *kept* changes (those that are not mistakes) that cannot affect any *target* (the state that
//! a row would have without the mistakes).

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{RowChange, TableRef};
use binlog_net_changes::equal_values::key_index;
use binlog_row_changes::row_keys::Identity;
use fixedbitset::FixedBitSet;

use super::spool::images;
use crate::equality::is_named;
use crate::inputs::Inputs;
use crate::plan::Reference;

/// With a million tracked rows, the false positive rate is 1 in 64.
const FILTER_BITS: usize = 64 << 20;

#[derive(Debug, Default)]
pub(super) struct Sieve {
    /// A hash filter with a bit set for each row that has had a change pass the sieve.
    followed: FixedBitSet,
    hasher: RandomState,
    /// By layout.
    tables: HashMap<usize, SievedTable>,
}

#[derive(Debug)]
struct SievedTable {
    identity: Identity,
    /// The columns through which a row can conflict with another row.
    constrained: Vec<usize>,
    is_parent: bool,
}

impl Sieve {
    /// Whether a change may affect a target. The result is valid only for a table's first layout in
    /// the history, because a DDL may label any row or change its key. `may_shift` means that an
    /// update may have reassigned the key to another row.
    pub(super) fn passes(
        &mut self,
        layout: usize,
        change: &RowChange,
        has_label: bool,
        may_shift: bool,
        inputs: &Inputs,
    ) -> bool {
        self.followed.grow(FILTER_BITS.min(inputs.memory.max_bytes).max(1));
        let table = self.tables.entry(layout).or_insert_with(|| SievedTable {
            identity: Identity::new(&change.table.table, inputs.compares_bytes),
            constrained: constrained_columns(&change.table, inputs),
            is_parent: inputs
                .foreign_keys
                .iter()
                .any(|one| is_named(&change.table, &one.key.parent)),
        });
        let [before, after] = images(&change.kind);
        let mut passes = match before.zip(after) {
            Some((old, new)) => table.constrained.iter().any(|at| old.get(*at) != new.get(*at)),
            // An insert or delete may be one half of a key update.
            None => true,
        };
        let keys = [before, after].map(|image| image.map(|row| table.identity.key(row)));
        passes |= has_label || may_shift && table.is_parent || keys[0] != keys[1];
        for key in keys.iter().flatten() {
            let bit = self.hasher.hash_one(key) as usize % self.followed.len();
            passes |= self.followed.contains(bit);
            self.followed.set(bit, passes);
        }
        passes
    }
}

fn constrained_columns(named: &TableRef, inputs: &Inputs) -> Vec<usize> {
    let table = &*named.table;
    let unique = table.indexes.iter().filter(|one| one.unique && Some(*one) != key_index(table));
    let mut offsets = Vec::from_iter(unique.flat_map(|one| &one.columns).map(|part| part.offset));
    let name = QualifiedName::of(named).folded();
    for key in inputs.foreign_keys.iter().map(|one| Reference::from(&one.key)) {
        for (end, columns) in [(key.child, key.child_columns), (key.parent, key.parent_columns)] {
            let own = columns.iter().filter(|_| end.folded() == name);
            offsets.extend(own.filter_map(|one| table.column(one)).map(|column| column.offset));
        }
    }
    if offsets.iter().any(|at| table.columns[*at].is_generated()) {
        return (0..table.columns.len()).collect();
    }
    offsets
}
