//! The drainer's MySQL port.

mod breaks;
mod commands;
mod connections;
mod definitions;
mod event_oracle;
mod guarded_reads;
mod moment_model;
mod moments;
mod operators;
mod oracle;
mod packets;
mod parallel_replica;
mod row_images;
mod setup;
