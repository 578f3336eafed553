//! Draws a chart of the changed rows over time.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use binlog_error::Error;
use binlog_runner::counts::RowCounts;
use binlog_types::{Ts, local_time};
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use crate::activity::interval::end_of_interval;

const WIDTH: u32 = 1200;
/// The height of each of the two plots: all changed rows, and deleted rows.
const PLOT_HEIGHT: u32 = 320;
/// The height of a line in the legend. The legend is below the plots, because names of tables may
/// be long.
const LEGEND_LINE_HEIGHT: u32 = 24;
/// The distance of the axes and the legend from the left border.
const LEFT_MARGIN: i32 = 90;
const FONT: (&str, u32) = ("sans-serif", 16);
const MAX_TABLES: usize = 8;
const COLOURS: [RGBColor; MAX_TABLES] = [
    RGBColor(31, 119, 180),
    RGBColor(214, 39, 40),
    RGBColor(44, 160, 44),
    RGBColor(255, 127, 14),
    RGBColor(148, 103, 189),
    RGBColor(90, 90, 90),
    RGBColor(23, 190, 207),
    RGBColor(188, 189, 34),
];

/// The name of a table, and its changed rows by the start of the interval in milliseconds
/// since 1970.
type Table<'a> = (&'a String, &'a BTreeMap<u64, RowCounts>);
type DrawResult = Result<(), Box<dyn std::error::Error>>;

/// Formats the start of an interval (milliseconds since 1970) as a local time.
pub(crate) fn interval_time(millis: u64) -> String {
    local_time(Ts::compose(millis, 0))
}

/// Draws the first [`MAX_TABLES`] tables into a new SVG file: changed rows above, deleted rows
/// below.
pub(crate) fn draw(path: &Path, interval: Duration, tables: &[Table<'_>]) -> Result<(), Error> {
    let chart_error = |why: String| Error::Chart { path: path.to_owned(), why };
    if path.exists() {
        return Err(chart_error("the file already exists".to_owned()));
    }
    draw_to(path, interval, tables).map_err(|error| chart_error(error.to_string()))
}

fn draw_to(path: &Path, interval: Duration, tables: &[Table<'_>]) -> DrawResult {
    let drawn_tables = tables.len().min(MAX_TABLES) as u32;
    let root =
        SVGBackend::new(path, (WIDTH, 2 * PLOT_HEIGHT + LEGEND_LINE_HEIGHT * (drawn_tables + 1)))
            .into_drawing_area();
    root.fill(&WHITE)?;
    let (upper_plot, rest) = root.split_vertically(PLOT_HEIGHT);
    let (lower_plot, legend) = rest.split_vertically(PLOT_HEIGHT);
    let seconds = interval.as_secs();
    draw_plot(
        &upper_plot,
        &format!("changed rows per {seconds} s"),
        interval,
        tables,
        RowCounts::total,
    )?;
    draw_plot(&lower_plot, &format!("deleted rows per {seconds} s"), interval, tables, |rows| {
        rows.deleted
    })?;
    for (line, ((name, _), colour)) in (0..).zip(tables.iter().zip(COLOURS)) {
        let y = (LEGEND_LINE_HEIGHT * line + LEGEND_LINE_HEIGHT / 2) as i32;
        legend.draw(&PathElement::new(
            [(LEFT_MARGIN, y), (LEFT_MARGIN + 24, y)],
            colour.stroke_width(3),
        ))?;
        let style = FONT.into_text_style(&legend).pos(Pos::new(HPos::Left, VPos::Center));
        legend.draw(&Text::new(name.as_str(), (LEFT_MARGIN + 32, y), style))?;
    }
    root.present()?;
    Ok(())
}

/// Draws a line for each table. `count` chooses which rows are drawn.
fn draw_plot(
    area: &DrawingArea<SVGBackend<'_>, plotters::coord::Shift>,
    caption: &str,
    interval: Duration,
    tables: &[Table<'_>],
    count: impl Fn(&RowCounts) -> u64,
) -> DrawResult {
    let interval_starts = || tables.iter().flat_map(|(_, rows)| rows.keys().copied());
    let first_start = interval_starts().min().unwrap_or(0);
    let last_start = interval_starts().max().unwrap_or(0);
    let most_rows =
        tables.iter().flat_map(|(_, rows)| rows.values()).map(&count).max().unwrap_or(0).max(1);
    let mut chart = ChartBuilder::on(area)
        .caption(caption, FONT)
        .margin(10)
        // The last time label is centred on the end of the axis, so leave room for its right half.
        .margin_right(80)
        .x_label_area_size(30)
        .y_label_area_size(80)
        .build_cartesian_2d(
            first_start as f64..end_of_interval(last_start, interval) as f64,
            0.0..most_rows as f64 * 1.1,
        )?;
    chart
        .configure_mesh()
        .x_labels(6)
        .x_label_formatter(&|x| interval_time(*x as u64))
        .y_label_formatter(&|y| format!("{y:.0}"))
        .draw()?;
    for ((_, rows), colour) in tables.iter().zip(COLOURS) {
        // Draw a horizontal line for each interval, at 0 if the table has no rows there.
        let mut points: Vec<(f64, f64)> = Vec::new();
        let mut end = first_start;
        for (start, counts) in *rows {
            if *start != end {
                points.extend([(end as f64, 0.0), (*start as f64, 0.0)]);
            }
            end = end_of_interval(*start, interval);
            let rows = count(counts) as f64;
            points.extend([(*start as f64, rows), (end as f64, rows)]);
        }
        points.push((end as f64, 0.0));
        chart.draw_series(LineSeries::new(points, colour.stroke_width(2)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_named_in_full_and_below_the_data() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("activity.svg");
        let begin = 1_750_000_000_000;
        let tables: Vec<(String, BTreeMap<u64, RowCounts>)> = (0..9)
            .map(|n| {
                let counts =
                    |i| RowCounts { inserted: n * 1000 + i, updated: 7, deleted: i * (n % 3) };
                let rows = (0..40).map(|i| (begin + i * 60_000, counts(i)));
                (format!("{n}_{}.{}", "d".repeat(62), "t".repeat(64)), rows.collect())
            })
            .collect();
        let shown: Vec<_> = tables.iter().map(|(name, rows)| (name, rows)).collect();
        draw(&path, Duration::from_secs(60), &shown).unwrap();
        let svg = std::fs::read_to_string(&path).unwrap();
        for (name, _) in &tables[..MAX_TABLES] {
            let element = svg.split("<text ").find(|text| text.contains(name)).unwrap();
            let y = element.split("y=\"").nth(1).and_then(|y| y.split('"').next()).unwrap();
            assert!(y.parse::<u32>().unwrap() > 2 * PLOT_HEIGHT, "{element}");
        }
    }
}
