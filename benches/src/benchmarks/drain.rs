//! The drainer and reparo, from a pump into a database.

use crate::drain::{self, Destination, Work};
use crate::report::Report;
use crate::session::Session;

pub(super) fn mysql(session: &mut Session) -> anyhow::Result<Report> {
    run(session, "drain-mysql", &Destination::mariadb()?, drain::replicate)
}

pub(super) fn sqlite(session: &mut Session) -> anyhow::Result<Report> {
    let folder = tempfile::tempdir()?;
    run(session, "drain-sqlite", &Destination::sqlite(folder.path()), drain::replicate)
}

pub(super) fn file(session: &mut Session) -> anyhow::Result<Report> {
    let folder = tempfile::tempdir_in(session.create_dir("files")?)?;
    run(
        session,
        "drain-file",
        &Destination::BinlogFiles(folder.path().to_owned()),
        drain::replicate,
    )
}

pub(super) fn mysql_binlog(session: &mut Session) -> anyhow::Result<Report> {
    let folder = tempfile::tempdir_in(session.create_dir("files")?)?;
    drain::write_and_serve(&session.options, folder.path())
}

pub(super) fn kafka(session: &mut Session) -> anyhow::Result<Report> {
    run(session, "drain-kafka", &Destination::kafka()?, drain::replicate)
}

pub(super) fn restore(session: &mut Session) -> anyhow::Result<Report> {
    run(session, "restore-mysql", &Destination::mariadb()?, drain::restore)
}

pub(super) fn restore_net(session: &mut Session) -> anyhow::Result<Report> {
    let work = Work::updates(&session.options)?;
    drain::compare_with_replay("restore-net", work, &Destination::mariadb()?)
}

pub(super) fn restore_net_inserts(session: &mut Session) -> anyhow::Result<Report> {
    let work = Work::inserts(&session.options)?;
    drain::compare_with_replay("restore-net-inserts", work, &Destination::mariadb()?)
}

pub(super) fn undo(session: &mut Session) -> anyhow::Result<Report> {
    drain::undo_beside_writer(Work::wrong_prices(&session.options)?, &Destination::mariadb()?)
}

pub(super) fn click(session: &mut Session) -> anyhow::Result<Report> {
    drain::find_and_plan(Work::click(&session.options)?)
}

type Measure = fn(Work, usize, &Destination) -> anyhow::Result<drain::Outcome>;

fn run(
    session: &Session,
    name: &'static str,
    destination: &Destination,
    measure: Measure,
) -> anyhow::Result<Report> {
    let options = &session.options;
    Ok(measure(Work::from_options(options)?, options.batch, destination)?.report(name))
}
