//! Remembers why a thread has panicked, so that the reason can follow the output of the programs.

use std::cell::RefCell;
use std::panic;
use std::sync::Once;

/// A longer reason is shown with this many of its first and of its last lines.
const LINES: usize = 3;

thread_local! {
    static TEXT: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Remembers all later panics.
pub(crate) fn remember() {
    static ONCE: Once = Once::new();
    if std::thread::panicking() {
        return;
    }
    ONCE.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            let _ = TEXT.try_with(|text| text.replace(panic.to_string()));
            print(panic);
        }));
    });
}

/// The place and the reason of this thread's last panic.
pub(crate) fn last() -> String {
    let text = TEXT.with_borrow(String::clone);
    let mut lines: Vec<&str> = text.lines().collect();
    if lines.len() > 2 * LINES {
        lines.splice(LINES..lines.len() - LINES, ["…"]);
    }
    lines.join("\n")
}
