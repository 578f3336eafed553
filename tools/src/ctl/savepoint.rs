//! `generate_meta`: writes a savepoint file, from which a drainer can start.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use binlog_fs::{create_dir, replace_shared_file};
use binlog_types::{ClockHandle, Ts};
use jiff::tz::TimeZone;

use super::Config;

/// Writes `<data-dir>/savepoint` for the position `ts`.
pub(super) fn generate(config: &Config, ts: Ts, clock: &ClockHandle) -> anyhow::Result<()> {
    let dir = Path::new(&config.data_dir);
    create_dir(dir).with_context(|| format!("create {}", dir.display()))?;
    let mut text = format!("commitTS = {ts}\n");
    if !config.time_zone.is_empty() {
        match zone(&config.time_zone) {
            Ok(zone) => text.push_str(&time_comments(ts, &zone, clock)),
            Err(error) => tracing::warn!(%error, "fail to load location"),
        }
    }
    let path = dir.join("savepoint");
    // The drainer may run as another user, whatever the umask says.
    replace_shared_file(&path, text.as_bytes())
        .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o644)))
        .with_context(|| format!("write {}", path.display()))?;
    tracing::info!(meta = format!("commitTS: {ts}"), "save meta");
    Ok(())
}

fn zone(name: &str) -> Result<TimeZone, jiff::Error> {
    if name == "Local" { Ok(TimeZone::system()) } else { TimeZone::get(name) }
}

/// The time of `ts` in UTC and in `zone`, as comments, because a drainer reads the file as TOML.
fn time_comments(ts: Ts, zone: &TimeZone, clock: &ClockHandle) -> String {
    let millis = i64::try_from(ts.physical()).unwrap_or_else(|_| clock.unix_millis() as i64);
    let instant = jiff::Timestamp::from_millisecond(millis).unwrap_or_default();
    let show = |zone: &TimeZone| {
        instant.to_zoned(zone.clone()).strftime("# %Y-%m-%d %H:%M:%S %z %Z\n").to_string()
    };
    format!("{}{}", show(&TimeZone::UTC), show(zone))
}

#[cfg(test)]
mod tests {
    use binlog_types::SystemClock;

    use super::*;

    #[test]
    fn a_savepoint_is_toml_with_the_times_as_comments() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config {
            data_dir: dir.path().join("deep/er").display().to_string(),
            time_zone: "Asia/Shanghai".to_owned(),
            ..Config::default()
        };
        generate(&config, Ts::new(408_012_454_863_044_609), &SystemClock::handle()).unwrap();
        let text = fs::read_to_string(dir.path().join("deep/er/savepoint")).unwrap();
        assert_eq!(
            text,
            "commitTS = 408012454863044609\n# 2019-04-28 09:33:15 +0000 UTC\n# 2019-04-28 17:33:15 \
             +0800 CST\n"
        );
    }
}
