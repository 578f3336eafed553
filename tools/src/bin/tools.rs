//! The multi-call executable, which selects the program by the name under which it is invoked.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    if cfg!(target_feature = "crt-static") {
        use_built_in_name_services();
    }
    binlog_tools::run_as_called(std::env::args_os())
}

/// Restricts glibc's name lookups to `files` and `dns`, which are built in since 2.34. Otherwise a
/// static glibc loads the modules that `/etc/nsswitch.conf` names, and crashes if they belong to
/// another version. See `nss.h` of glibc.
#[allow(unsafe_code, reason = "no crate wraps this function")]
fn use_built_in_name_services() {
    #[cfg(target_env = "gnu")]
    for (database, services) in
        [(c"hosts", c"files dns"), (c"services", c"files"), (c"passwd", c"files")]
    {
        unsafe extern "C" {
            fn __nss_configure_lookup(
                database: *const std::ffi::c_char,
                services: *const std::ffi::c_char,
            ) -> std::ffi::c_int;
        }
        // SAFETY: both arguments are static C strings, and no other thread looks up names yet.
        unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
    }
}
