//! Infrastructure shared by all programs: configuration, logging, signals, addresses, server-side
//! TLS, access control for HTTP endpoints, and process metrics.
//!
//! This crate is internal: its items may change in any release.
//!
//! A configuration option appears in many places, which must stay consistent. [`settings!`]
//! therefore declares each option of a [`Program`] once, and the command-line flags, configuration
//! file keys, environment variables, help text, manual page, shell completions and
//! `docs/reference/configuration.md` are all derived from that declaration. [`Program::load`] reads
//! the options into the program's own `Config`. The command line overrides the environment, the
//! environment overrides the file, and the file overrides the defaults.
//!
//! The macro in [`declare`] turns each field into a [`Flag`]. `arguments.rs` parses the command
//! line using these flags, `load.rs` merges all sources, and `refusals.rs` rejects harmful values.
//! `help.rs` and `reference.rs` print the flags. For a server, [`serve_http`] accepts connections
//! through [`tls`], and [`HttpGuard`] decides who may call an endpoint.

mod address;
mod arguments;
mod cluster_flags;
mod core_dump;
pub mod declare;
mod early_exit;
mod error_text;
mod exposition;
mod flags;
mod help;
mod http_client;
mod http_guard;
mod http_server;
mod load;
mod log;
mod login;
mod names;
mod open_files;
mod operator;
mod option_file;
mod program;
mod progress;
mod push;
mod reference;
mod refusals;
mod rotate;
mod runtime_metrics;
mod secret;
mod server_url;
pub mod shared_flags;
mod show;
mod signal;
mod supervisor;
pub mod text;
pub mod tls;
mod user_file;
mod version;

pub use address::{HostPort, default_ip_address, normalize_pd_urls};
pub use cluster_flags::{absolute_path, cluster_flags, pd_addresses, tls_files};
pub use core_dump::prevent_core_dumps;
pub use early_exit::EarlyExit;
pub use error_text::error_text;
pub use exposition::with_go_bucket_bounds;
pub use flags::{Flag, FlagKind, Group, lower_case, split_list};
pub use http_client::{HttpError, send_http};
pub use http_guard::{CallRefused, HttpGuard, TokenError, read_token};
pub use http_server::serve_http;
pub use load::LoadedConfig;
pub use log::{LogTo, init_logging, init_terminal_logging, log_welcome};
pub use login::{Login, TLS_OPTIONS};
pub use names::split_name;
pub use open_files::raise_open_files;
pub use operator::{hostname, new_action_entry, operator_name, shell_word};
pub use option_file::{option_file_hints, read_option_file};
pub use program::Program;
pub use progress::{Progress, time_left};
pub use push::push_metrics;
pub use reference::markdown_reference;
pub use runtime_metrics::RuntimeMetrics;
pub use secret::{SecretError, SecretKey, secret_key};
pub use server_url::{ServerUrl, ServerUrlError};
pub use show::without_password;
pub use signal::{catch_signals, shutdown_signal, stop_on};
pub use supervisor::Supervisor;
pub use user_file::{read_user_file, user_path};
pub use version::{set_build, version_text};
