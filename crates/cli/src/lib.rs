//! The parts that all programs share: settings, log, signals, addresses, TLS for servers, access
//! control of HTTP endpoints, and metrics of the process.
//!
//! This crate is internal: its items may change in any release.
//!
//! Each [`Program`] has one table of settings ([`Flag`]s in [`Group`]s). The table defines the command line,
//! configuration keys, environment variables, help, manual page, shell completions and `docs/configuration.md`.
//! [`Program::load`] reads the settings into the program's own `Config`. The command line overrides the environment,
//! the environment overrides the file, and the file overrides the defaults.

mod address;
mod arguments;
mod completions;
mod core_dump;
mod error_text;
mod exposition;
mod flags;
mod help;
mod http_guard;
mod http_server;
mod log;
mod manual_page;
mod names;
mod operator;
mod program;
mod progress;
mod push;
mod reference;
mod refusals;
mod rotate;
mod runtime_metrics;
mod secret;
pub mod shared_flags;
mod show;
mod signal;
pub mod tls;
mod version;

pub use address::{HostPort, default_ip_address, normalize_pd_urls};
pub use completions::{Shell, completion_script};
pub use core_dump::prevent_core_dumps;
pub use error_text::error_text;
pub use exposition::with_go_bucket_bounds;
pub use flags::{Flag, FlagKind, Group, lower_case};
pub use http_guard::{CallRefused, HttpGuard, TokenError, read_token};
pub use http_server::serve_http;
pub use log::{LogTo, init_logging, init_terminal_logging, log_welcome};
pub use manual_page::manual_page;
pub use names::split_name;
pub use operator::{hostname, new_action_entry, operator_name, shell_word};
pub use program::{EarlyExit, LoadedConfig, Program};
pub use progress::{Progress, time_left};
pub use push::push_metrics;
pub use reference::markdown_reference;
pub use runtime_metrics::RuntimeMetrics;
pub use secret::{SecretError, SecretKey, secret_key};
pub use show::without_password;
pub use signal::{catch_signals, shutdown_signal, stop_on};
pub use version::version_text;
