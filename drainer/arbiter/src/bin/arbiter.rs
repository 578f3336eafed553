//! The `arbiter` program.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    binlog_arbiter::main(std::env::args_os().skip(1).collect())
}
