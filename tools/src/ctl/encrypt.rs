//! `encrypt`: encrypts a password for `encrypted_password` in a drainer's configuration file.

/// Logs the encrypted text. For `-`, reads a line of standard input, which other users of the
/// machine cannot see.
pub(super) fn run(text: &str) -> anyhow::Result<()> {
    let line = if text == "-" {
        std::io::stdin().lines().next().transpose()?
    } else {
        Some(text.to_owned())
    };
    let text = line.unwrap_or_default();
    if text.is_empty() {
        anyhow::bail!("need to specify the text to be encrypt");
    }
    let key = binlog_cli::secret_key(|name| std::env::var(name).ok())?;
    if key.is_default() {
        tracing::warn!(
            "use the default secret key to encrypt; set BINLOG_SECRET_KEY to one of your own"
        );
    }
    tracing::info!(encrypted = key.encrypt(&text), "encrypt text");
    Ok(())
}
