//! The drainer's MySQL port.

mod breaks;
mod setup;
mod oracle;
mod definitions;
mod event_oracle;
mod parallel_replica;
mod row_images;
mod guarded_reads;
mod commands;
mod connections;
mod operators;
mod packets;
mod moment_model;
mod moments;
