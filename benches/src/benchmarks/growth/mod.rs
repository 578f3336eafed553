//! Shows how costs scale: each benchmark runs with a tenth of `--num`, and then with all of it.

mod dropped_column;
mod keyless;
mod regions;
mod schema;
mod tables;
mod tenants;

use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;

/// Costs by their names.
type Costs = Vec<(&'static str, f64)>;

pub(super) fn dropped_column(session: &mut Session) -> anyhow::Result<Report> {
    compare("undo-column", session, dropped_column::measure)
}

pub(super) fn keyless(session: &mut Session) -> anyhow::Result<Report> {
    compare("keyless", session, keyless::measure)
}

pub(super) fn regions(session: &mut Session) -> anyhow::Result<Report> {
    compare("regions", session, regions::measure)
}

pub(super) fn tables(session: &mut Session) -> anyhow::Result<Report> {
    compare("tables", session, tables::measure)
}

pub(super) fn tenants(session: &mut Session) -> anyhow::Result<Report> {
    compare("tenants", session, tenants::measure)
}

fn compare(
    name: &'static str,
    session: &Session,
    measure: fn(&Session, u64) -> anyhow::Result<Costs>,
) -> anyhow::Result<Report> {
    let count = session.options.num;
    anyhow::ensure!(count >= 100, "{name} needs a --num of at least 100");
    let small = measure(session, count / 10)?;
    let meter = Meter::start(None)?;
    let large = measure(session, count)?;
    let report = Report::new(name, count, 0, &meter.usage()?)
        .with_note("only the named figures count; the others include the set-up");
    Ok(small.into_iter().zip(large).fold(report, |report, ((name, small), (_, large))| {
        report.with(name, large).with(format!("{name} at a tenth"), small)
    }))
}
