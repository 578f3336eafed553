//! Decodes a Kafka message in chunks, because decoded rows take many times as much memory as the
//! encoded message.

use std::collections::VecDeque;

use binlog_catalog::{Chunk, Event};
use binlog_types::CommitTs;
use bytes::Bytes;
use prost::Message;

use crate::messages::Decoder;
use crate::messages::message::{
    Binlog, BinlogType, ColumnInfo, DdlData, DmlData, Key, Mutation, Table,
};

/// A [`Binlog`] whose row changes are still encoded.
#[derive(Message)]
struct Outline {
    #[prost(int32, tag = "1")]
    tp: i32,
    #[prost(int64, tag = "2")]
    commit_ts: i64,
    #[prost(message, optional, tag = "3")]
    dml_data: Option<Tables>,
    #[prost(message, optional, tag = "4")]
    ddl_data: Option<DdlData>,
}

#[derive(Message)]
struct Tables {
    #[prost(message, repeated, tag = "1")]
    tables: Vec<TableOutline>,
}

#[derive(Message)]
struct TableOutline {
    #[prost(string, optional, tag = "1")]
    schema_name: Option<String>,
    #[prost(string, optional, tag = "2")]
    table_name: Option<String>,
    #[prost(message, repeated, tag = "3")]
    column_info: Vec<ColumnInfo>,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    mutations: Vec<Bytes>,
    #[prost(message, repeated, tag = "5")]
    unique_keys: Vec<Key>,
}

/// Splits a message into chunks. It reads only the fields that the Go implementation writes.
#[derive(Debug)]
pub struct Chunks {
    /// The message without its rows.
    head: Binlog,
    /// The tables without their rows, and the row changes that are not decoded yet.
    tables: VecDeque<(Table, VecDeque<Bytes>)>,
    decoded_changes: u64,
}

impl Chunks {
    /// Reads everything but the rows.
    ///
    /// # Errors
    /// What is wrong with the message.
    pub fn new(message: Bytes) -> Result<Self, String> {
        let Outline { tp, commit_ts, dml_data, ddl_data } =
            Outline::decode(message).map_err(|error| error.to_string())?;
        if commit_ts <= 0 {
            return Err("it has no commit_ts".to_owned());
        }
        let split =
            |TableOutline { schema_name, table_name, column_info, mutations, unique_keys }| {
                (
                    Table { schema_name, table_name, column_info, unique_keys, ..Table::default() },
                    mutations.into(),
                )
            };
        let tables = dml_data.into_iter().flat_map(|data| data.tables);
        Ok(Chunks {
            head: Binlog { tp, commit_ts, ddl_data, ..Binlog::default() },
            tables: tables.filter(|table| !table.mutations.is_empty()).map(split).collect(),
            decoded_changes: 0,
        })
    }

    /// The message's commit_ts.
    pub fn commit_ts(&self) -> CommitTs {
        CommitTs::new(self.head.commit_ts.unsigned_abs())
    }

    /// Whether the message is a DDL.
    pub fn is_ddl(&self) -> bool {
        self.head.tp == i32::from(BinlogType::Ddl)
    }

    /// Whether rows are left after the last call of [`Self::decode_next`].
    pub fn has_more(&self) -> bool {
        !self.tables.is_empty()
    }

    /// Decodes about `max_bytes` of the message, but at least one row change. The event is
    /// [partial](crate::messages::Decoded::Partial).
    ///
    /// # Errors
    /// What is wrong with the message.
    pub fn decode_next(
        &mut self,
        decoder: &mut Decoder,
        max_bytes: usize,
    ) -> Result<Event, String> {
        let before = self.decoded_changes;
        let mut bytes = 0;
        let mut tables = Vec::new();
        while bytes <= max_bytes
            && let Some((description, encoded)) = self.tables.front_mut()
        {
            let mut table = description.clone();
            while bytes <= max_bytes
                && let Some(mutation) = encoded.pop_front()
            {
                bytes += mutation.len();
                table
                    .mutations
                    .push(Mutation::decode(mutation).map_err(|error| error.to_string())?);
                self.decoded_changes += 1;
            }
            tables.push(table);
            self.tables.pop_front_if(|(_, encoded)| encoded.is_empty());
        }
        let mut event = decoder
            .event(Binlog { dml_data: Some(DmlData { tables }), ..self.head.clone() })?
            .into_event();
        if let Event::Transaction(txn) = &mut event {
            txn.chunk = Chunk { before, through: self.has_more().then_some(self.decoded_changes) };
        }
        Ok(event)
    }
}
