//! Interactive terminal prompts.

use std::io::{self, IsTerminal as _, Write as _};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

pub(crate) fn is_present() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Returns the answer without its newline. The caller may cancel the wait.
pub(crate) async fn ask(question: &str) -> io::Result<String> {
    write!(io::stderr(), "{question}")?;
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // Use a detached thread, because the runtime would wait for a blocking task at shutdown.
    std::thread::spawn(move || sender.send(io::stdin().lines().next()));
    receiver.await.ok().flatten().unwrap_or_else(|| Ok(String::new()))
}

/// Like [`ask`], but with terminal echo disabled.
pub(crate) async fn ask_secret(question: &str) -> io::Result<String> {
    struct RestoresEcho;
    impl Drop for RestoresEcho {
        fn drop(&mut self) {
            // The terminal may be gone.
            let _ = set_echo(true);
        }
    }
    set_echo(false)?;
    let _guard = RestoresEcho;
    ask(question).await
}

fn set_echo(is_on: bool) -> io::Result<()> {
    let mut settings = tcgetattr(io::stdin())?;
    settings.local_modes.set(LocalModes::ECHO, is_on);
    settings.local_modes.set(LocalModes::ECHONL, !is_on);
    Ok(tcsetattr(io::stdin(), OptionalActions::Now, &settings)?)
}
