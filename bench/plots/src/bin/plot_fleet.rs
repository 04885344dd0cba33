//! Plots costs against the number of servers. Reads the output of `fleet -- --json` and writes an SVG.

use std::error::Error;

use plotters::{coord::Shift, prelude::*};
use serde::Deserialize;

/// The chart's panels, as (backend, measurement name, title).
const PANELS: [(&str, &str, &str); 3] = [
    ("redis", "Redis commands for a join", "Redis: commands for a join"),
    ("redis", "registry CPU at rest", "Redis at rest, % of a core"),
    ("raft", "registry CPU at rest", "Raft leader at rest, % of a core"),
];

#[derive(Deserialize)]
struct Row {
    case: String,
    ours: f64,
    peer: Option<f64>,
}

fn main() -> Result<(), Box<dyn Error>> {
    let rows: Vec<Row> = serde_json::Deserializer::from_reader(std::io::stdin()).into_iter().collect::<Result<_, _>>()?;
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, (1020, 360)).into_drawing_area();
        area.fill(&WHITE)?;
        for (panel, (backend, figure, title)) in area.split_evenly((1, PANELS.len())).iter().zip(PANELS) {
            let servers = |row: &Row| {
                let (servers, name) = row.case.strip_prefix(backend)?.strip_prefix("/servers=")?.split_once('/')?;
                servers.parse().ok().filter(|_| name == figure)
            };
            draw(panel, title, &rows.iter().filter_map(|row| Some((servers(row)?, row))).collect::<Vec<_>>())?;
        }
        area.present()?;
    }
    print!("{svg}");
    Ok(())
}

fn draw(area: &DrawingArea<SVGBackend<'_>, Shift>, title: &str, rows: &[(u32, &Row)]) -> Result<(), Box<dyn Error>> {
    let right = rows.iter().map(|(servers, _)| *servers).max().ok_or_else(|| format!("no rows for \"{title}\""))?;
    let ours: Vec<(u32, f64)> = rows.iter().map(|(servers, row)| (*servers, row.ours)).collect();
    let peer: Vec<(u32, f64)> = rows.iter().filter_map(|(servers, row)| Some((*servers, row.peer?))).collect();
    let top = ours.iter().chain(&peer).map(|(_, value)| *value).fold(1.0, f64::max) * 1.1;
    let mut chart = ChartBuilder::on(area)
        .caption(title, ("sans-serif", 21))
        .margin(16)
        .x_label_area_size(44)
        .y_label_area_size(44)
        .build_cartesian_2d(0..right, 0.0..top)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(TRANSPARENT)
        .x_labels(6)
        .y_labels(6)
        .y_label_formatter(&|value| format!("{value}"))
        .x_desc("servers")
        .label_style(("sans-serif", 17))
        .draw()?;
    let lines = [("last release", peer, RGBColor(200, 70, 20)), ("this version", ours, RGBColor(0, 90, 160))];
    for (name, points, colour) in lines.into_iter().filter(|(_, points, _)| !points.is_empty()) {
        chart
            .draw_series([PathElement::new(points.clone(), colour.stroke_width(2))])?
            .label(name)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], colour.stroke_width(3)));
        chart.draw_series(points.into_iter().map(|point| Circle::new(point, 4, colour.filled())))?;
    }
    chart.configure_series_labels().position(SeriesLabelPosition::UpperLeft).label_font(("sans-serif", 17)).draw()?;
    Ok(())
}
