//! Plots match quality against waiting time. Reads the output of `matchmaking -- quality --json` and writes an SVG.

use std::error::Error;

use plotters::{coord::Shift, prelude::*};
use serde::Deserialize;

/// The chart's panels, as (measurement name, title).
const PANELS: [(&str, &str); 2] =
    [("skill spread", "Best minus worst skill in a match"), ("team gap", "Difference of the teams' mean skills")];
const BASELINE: &str = "first come, first served";
const OURS: RGBColor = RGBColor(0, 90, 160);
const FONT: (&str, u32) = ("sans-serif", 17);

#[derive(Deserialize)]
struct Row {
    case: String,
    ours: f64,
}

/// A matcher, its mean wait and its quality.
type Point<'r> = (&'r str, (f64, f64));

fn main() -> Result<(), Box<dyn Error>> {
    let rows: Vec<Row> =
        serde_json::Deserializer::from_reader(std::io::stdin()).into_iter().collect::<Result<_, _>>()?;
    let column = |figure: &'static str| {
        rows.iter().filter_map(move |row| {
            let (matcher, name) = row.case.strip_prefix("quality/")?.split_once('/')?;
            (name == figure).then_some((matcher, row.ours))
        })
    };
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, (1020, 400)).into_drawing_area();
        area.fill(&WHITE)?;
        for (panel, (figure, title)) in area.split_evenly((1, PANELS.len())).iter().zip(PANELS) {
            let point = |((matcher, wait), (_, value))| (matcher, (wait, value));
            draw(panel, title, &column("mean wait").zip(column(figure)).map(point).collect::<Vec<_>>())?;
        }
        area.present()?;
    }
    print!("{svg}");
    Ok(())
}

fn draw(area: &DrawingArea<SVGBackend<'_>, Shift>, title: &str, points: &[Point<'_>]) -> Result<(), Box<dyn Error>> {
    let right = points.iter().map(|(_, (wait, _))| *wait).reduce(f64::max).ok_or("no rows of the part `quality`")?;
    let top = points.iter().map(|(_, (_, value))| *value).fold(1.0, f64::max);
    let mut chart = ChartBuilder::on(area)
        .caption(title, ("sans-serif", 21))
        .margin(16)
        .x_label_area_size(44)
        .y_label_area_size(44)
        .build_cartesian_2d(0.0..right * 1.1, 0.0..top * 1.1)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(TRANSPARENT)
        .x_labels(8)
        .y_labels(6)
        .x_label_formatter(&|value| format!("{value}"))
        .y_label_formatter(&|value| format!("{value}"))
        .x_desc("mean wait in seconds; blue: default matcher, by widening a second")
        .label_style(FONT)
        .draw()?;
    let curve: Vec<_> = points.iter().filter(|(name, _)| *name != BASELINE).map(|(_, at)| *at).collect();
    chart.draw_series([PathElement::new(curve, OURS.stroke_width(2))])?;
    chart.draw_series(points.iter().map(|(name, at)| {
        let colour = if *name == BASELINE { RGBColor(200, 70, 20) } else { OURS };
        let label =
            Text::new(name.trim_start_matches("widening=").to_owned(), (6, -17), FONT.into_font().color(&colour));
        EmptyElement::at(*at) + Circle::new((0, 0), 4, colour.filled()) + label
    }))?;
    Ok(())
}
