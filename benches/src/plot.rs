//! Draws SVG plots: one with the latencies of all benchmarks, and one per benchmark with its
//! throughput and p99 over time. A long run also gets a timeline (its *course*).

use std::fs;
use std::ops::Range;
use std::path::Path;

use plotters::prelude::*;

use crate::report::Report;

const SIZE: (u32, u32) = (900, 480);
const COLOURS: [RGBColor; 6] = [
    RGBColor(31, 119, 180),
    RGBColor(214, 39, 40),
    RGBColor(44, 160, 44),
    RGBColor(255, 127, 14),
    RGBColor(148, 103, 189),
    RGBColor(90, 90, 90),
];
const FONT: (&str, u32) = ("sans-serif", 16);
/// The labels of the x axis.
const QUANTILES: [&str; 5] = ["p50", "p95", "p99", "p99.9", "max"];

/// Writes the plots of `reports` into `dir`.
pub(crate) fn draw(dir: &Path, reports: &[Report]) -> anyhow::Result<()> {
    fs::create_dir_all(dir)?;
    if reports.iter().any(|report| report.latency_micros.is_some()) {
        percentiles(&dir.join("latency.svg"), reports).map_err(failed)?;
    }
    for report in reports.iter().filter(|report| report.timeline.len() > 1) {
        timeline(&dir.join(format!("{}.svg", report.name)), report).map_err(failed)?;
    }
    Ok(())
}

type DrawResult = Result<(), Box<dyn std::error::Error>>;

#[expect(clippy::needless_pass_by_value, reason = "map_err passes the error by value")]
fn failed(error: Box<dyn std::error::Error>) -> anyhow::Error {
    anyhow::anyhow!("draw a plot: {error}")
}

fn percentiles(path: &Path, reports: &[Report]) -> DrawResult {
    let root = SVGBackend::new(path, SIZE).into_drawing_area();
    root.fill(&WHITE)?;
    let timed = || reports.iter().filter_map(|r| r.latency_micros.map(|p| (r.name, p)));
    let top = timed().map(|(_, p)| p.max).max().unwrap_or(1).max(10) as f64;
    let mut chart = ChartBuilder::on(&root)
        .caption("latency of an operation, microseconds", FONT)
        .margin(12)
        .x_label_area_size(30)
        .y_label_area_size(70)
        .build_cartesian_2d(0.0..(QUANTILES.len() - 1) as f64, (1.0..top * 1.2).log_scale())?;
    chart
        .configure_mesh()
        .x_labels(QUANTILES.len())
        .x_label_formatter(&|x| QUANTILES.get(x.round() as usize).copied().unwrap_or("").to_owned())
        .y_label_formatter(&|y| format!("{y:.0}"))
        .draw()?;
    for ((name, p), colour) in timed().zip(COLOURS.iter().cycle()) {
        let points = [p.p50, p.p95, p.p99, p.p999, p.max];
        let points = points.into_iter().enumerate().map(|(x, y)| (x as f64, y.max(1) as f64));
        chart
            .draw_series(LineSeries::new(points, colour.stroke_width(2)))?
            .label(name)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 16, y)], colour.stroke_width(2)));
    }
    chart.configure_series_labels().background_style(WHITE.mix(0.8)).border_style(BLACK).draw()?;
    root.present()?;
    Ok(())
}

fn timeline(path: &Path, report: &Report) -> DrawResult {
    let root = SVGBackend::new(path, SIZE).into_drawing_area();
    root.fill(&WHITE)?;
    let (upper, lower) = root.split_vertically(SIZE.1 / 2);
    // Omit the last second: it is rarely complete.
    let seconds = &report.timeline[..report.timeline.len() - 1];
    let rate: Vec<_> = seconds.iter().map(|s| s.operations as f64).collect();
    let p99: Vec<_> = seconds.iter().map(|s| s.p99 as f64 / 1000.0).collect();
    let name = report.name;
    line(&upper, &format!("{name}: timed operations per second"), &rate, COLOURS[0])?;
    line(&lower, &format!("{name}: p99 of each second, milliseconds"), &p99, COLOURS[1])?;
    root.present()?;
    Ok(())
}

fn line(
    area: &DrawingArea<SVGBackend<'_>, plotters::coord::Shift>,
    caption: &str,
    values: &[f64],
    colour: RGBColor,
) -> DrawResult {
    let top = values.iter().copied().fold(1.0, f64::max) * 1.1;
    let mut chart = ChartBuilder::on(area)
        .caption(caption, FONT)
        .margin(8)
        .x_label_area_size(24)
        .y_label_area_size(70)
        .build_cartesian_2d(0.0..values.len().max(2) as f64, 0.0..top)?;
    chart.configure_mesh().x_desc("seconds").draw()?;
    let points = values.iter().enumerate().map(|(second, value)| (second as f64, *value));
    chart.draw_series(LineSeries::new(points, colour.stroke_width(2)))?;
    Ok(())
}

/// One chart of a timeline.
pub(crate) struct Panel {
    pub(crate) caption: &'static str,
    pub(crate) is_logarithmic: bool,
    pub(crate) lines: Vec<(&'static str, Vec<(f64, f64)>)>,
}

/// Draws `panels` stacked vertically, over `minutes`. Shades and labels the `marks`.
pub(crate) fn draw_course(
    path: &Path,
    minutes: f64,
    panels: &[Panel],
    marks: &[(&str, Range<f64>)],
) -> anyhow::Result<()> {
    let root = SVGBackend::new(path, (SIZE.0, 250 * panels.len() as u32)).into_drawing_area();
    root.fill(&WHITE)?;
    for (area, panel) in root.split_evenly((panels.len(), 1)).iter().zip(panels) {
        draw_panel(area, minutes, panel, marks).map_err(failed)?;
    }
    Ok(root.present()?)
}

fn draw_panel(
    area: &DrawingArea<SVGBackend<'_>, plotters::coord::Shift>,
    minutes: f64,
    panel: &Panel,
    marks: &[(&str, Range<f64>)],
) -> DrawResult {
    let scaled = |points: &[(f64, f64)]| {
        let all =
            points.iter().map(|&(x, y)| (x, if panel.is_logarithmic { y.log10() } else { y }));
        Vec::from_iter(all.filter(|(_, y)| y.is_finite()))
    };
    let values = || panel.lines.iter().flat_map(|(_, points)| scaled(points)).map(|(_, y)| y);
    let bottom = values().fold(0.0, f64::min);
    let top = values().fold(1.0, f64::max);
    let top = if panel.is_logarithmic { top + 1.2 } else { top * 1.2 };
    let mut chart = ChartBuilder::on(area)
        .caption(panel.caption, FONT)
        .margin(8)
        .x_label_area_size(30)
        .y_label_area_size(50)
        .build_cartesian_2d(0.0..minutes, bottom..top)?;
    let label = |y: &f64| format!("{:.0}", if panel.is_logarithmic { 10_f64.powf(*y) } else { *y });
    let mut mesh = chart.configure_mesh();
    mesh.max_light_lines(0)
        .disable_x_mesh()
        .x_desc("minutes")
        .y_labels(5)
        .y_label_formatter(&label)
        .draw()?;
    for (name, Range { start, end }) in marks {
        chart.draw_series([Rectangle::new(
            [(*start, bottom), (end - 0.05, top)],
            BLACK.mix(0.07).filled(),
        )])?;
        chart.draw_series([Text::new((*name).to_owned(), (start + 0.05, top), (FONT.0, 13))])?;
    }
    for ((name, points), colour) in panel.lines.iter().zip(&COLOURS) {
        chart
            .draw_series(LineSeries::new(scaled(points), colour))?
            .label(*name)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 16, y)], colour.stroke_width(2)));
    }
    let mut legend = chart.configure_series_labels();
    legend
        .position(SeriesLabelPosition::UpperLeft)
        .margin(4)
        .background_style(WHITE.mix(0.8))
        .draw()?;
    Ok(())
}
