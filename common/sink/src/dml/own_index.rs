//! Finds the unique indexes that exist only downstream. A REPLACE would silently delete rows that
//! collide on them: see "Downstream-only unique indexes" in docs/design/applying.md.

use binlog_catalog::meta::partial_unique_indexes;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Index, IndexColumn, Table};
use binlog_sql_client::definitions::HIDDEN_KEY;

/// A unique index of the destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UniqueIndex {
    pub(crate) name: String,
    parts: Vec<IndexPart>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexPart {
    /// `None` if equal values of a column do not tell which rows collide, as for an expression.
    pub(crate) column: Option<String>,
    pub(crate) prefix: Option<u32>,
}

impl IndexPart {
    fn is_over(&self, name: &str) -> bool {
        self.column.as_ref().is_some_and(|column| column.is_same_name(name))
    }
}

impl UniqueIndex {
    /// Groups parts that are sorted by the name of their index.
    pub(crate) fn from_parts(parts: impl IntoIterator<Item = (String, IndexPart)>) -> Vec<Self> {
        let mut indexes: Vec<Self> = Vec::new();
        for (name, part) in parts {
            match indexes.last_mut().filter(|last| last.name == name) {
                Some(last) => last.parts.push(part),
                None => indexes.push(UniqueIndex { name, parts: vec![part] }),
            }
        }
        indexes
    }

    /// Whether two rows that `source` allows may collide in this index.
    pub(crate) fn is_own(&self, source: &Table) -> bool {
        let has_hidden_key = source.column(HIDDEN_KEY).is_none()
            && self.parts.iter().any(|part| part.is_over(HIDDEN_KEY));
        let is_unique = |index: &Index| {
            index.unique
                || index.primary
                || partial_unique_indexes(&source.json).contains(&index.id)
        };
        !has_hidden_key
            && !source.indexes.iter().any(|index| self.covers(index, source) && is_unique(index))
    }

    /// Whether rows that collide here have equal values in the source's `index`.
    fn covers(&self, index: &Index, source: &Table) -> bool {
        index.columns.iter().all(|column| {
            let is_expression = source.columns.get(column.offset).is_none_or(|c| !c.is_visible());
            if is_expression {
                return self.name.is_same_name(&index.name);
            }
            self.parts.iter().any(|part| {
                part.is_over(&column.name)
                    && part.prefix.unwrap_or(u32::MAX) >= column.prefix.unwrap_or(u32::MAX)
            })
        })
    }

    /// `None` unless all parts are columns of `source`.
    pub(crate) fn columns_in(&self, source: &Table) -> Option<Vec<IndexColumn>> {
        let find = |part: &IndexPart| {
            let offset = source.columns.iter().position(|column| part.is_over(&column.name))?;
            Some(IndexColumn { name: part.column.clone()?, offset, prefix: part.prefix })
        };
        self.parts.iter().map(find).collect()
    }
}
