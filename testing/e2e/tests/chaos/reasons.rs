//! The errors with which a program may end while another part fails. A new start must then go on
//! without an operator.

use anyhow::ensure;

const ERROR_REFERENCE: &str = include_str!("../../../../docs/operate/errors.md");

/// `…` stands for any text.
const OF_ALL: [&str; 3] = ["no PD leader found at …", "Tso at … failed", "etcd at …: … failed"];
/// The disk is full while a pump starts or stops.
const OF_PUMP: [&str; 1] = ["No space left on device"];
const OF_DRAINER: [&str; 2] = ["cannot open the downstream", LOST_ROWS];
/// A drainer may end with this only after SIGTERM. Otherwise it must start again by itself.
pub(crate) const LOST_ROWS: &str = "the downstream may have lost acknowledged rows";
/// A drainer may end with these only because of a second drainer.
pub(crate) const OF_TWO_DRAINERS: [&str; 4] = [
    "another process has taken over the downstream",
    "node id … is taken by a process at …",
    "another process has taken this drainer's name",
    "somebody else changed the checkpoint of cluster …",
];
const OF_REPARO: [&str; 7] = [
    LOST_ROWS,
    "cannot read from pump …: …. A complete range needs all pumps",
    "the range ends at …, but … is complete only through …",
    "no new binlogs after …",
    "cannot read or save the state of the restore in the downstream",
    "another reparo is changing this downstream",
    DESTINATION_FAILED,
];
/// This counts only together with [`CONNECTION_LOST`]. A statement that the destination refuses is
/// a defect.
const DESTINATION_FAILED: &str = "the downstream failed at position …";
const CONNECTION_LOST: &str = "error communicating with database";

/// Fails unless docs/operate/errors.md has each reason.
pub(crate) fn check_documentation() -> anyhow::Result<()> {
    for reason in [&OF_ALL[..], &OF_PUMP, &OF_DRAINER, &OF_TWO_DRAINERS, &OF_REPARO].concat() {
        ensure!(ERROR_REFERENCE.contains(reason), "docs/operate/errors.md lacks {reason:?}");
    }
    Ok(())
}

/// The reason in the last line that a program has printed.
pub(crate) fn find(program: &str, line: &str) -> Option<&'static str> {
    let own = match program {
        "drainer" => [&OF_TWO_DRAINERS[..], &OF_DRAINER].concat(),
        "reparo" => OF_REPARO.into(),
        _ => OF_PUMP.into(),
    };
    let matches = |reason: &&str| {
        reason.split('…').try_fold(line, |rest, piece| Some(rest.split_once(piece)?.1)).is_some()
    };
    own.into_iter()
        .chain(OF_ALL)
        .find(matches)
        .filter(|reason| *reason != DESTINATION_FAILED || line.contains(CONNECTION_LOST))
}
