//! Draws the CPU time of a message as a multiple of Bun's: the rows of `traffic -- bun --json` in, an SVG out.

use std::error::Error;

use plotters::prelude::*;
use serde::Deserialize;

/// The servers as the rows name them, from the top, with their labels. Only runs with `ROOMRAFT_PEER` have the first.
const SERVERS: [(&str, &str, RGBColor); 2] =
    [("peer", "last release", RGBColor(175, 175, 175)), ("roomraft", "roomraft", RGBColor(0, 90, 160))];
const BUN: RGBColor = RGBColor(200, 70, 20);
const FONT: (&str, u32) = ("sans-serif", 17);

#[derive(Deserialize)]
struct Row {
    case: String,
    ratio: f64,
}

fn main() -> Result<(), Box<dyn Error>> {
    let rows: Vec<Row> =
        serde_json::Deserializer::from_reader(std::io::stdin()).into_iter().collect::<Result<_, _>>()?;
    let bars = SERVERS.map(|(server, ..)| {
        let end = format!("/{server}/processor time");
        rows.iter().rev().filter_map(|row| Some((row.case.strip_suffix(&end)?, row.ratio))).collect::<Vec<_>>()
    });
    let mut svg = String::new();
    draw(&SVGBackend::with_string(&mut svg, (860, 440)).into_drawing_area(), &bars)?;
    print!("{svg}");
    Ok(())
}

fn draw(
    area: &DrawingArea<SVGBackend<'_>, plotters::coord::Shift>,
    bars: &[Vec<(&str, f64)>; 2],
) -> Result<(), Box<dyn Error>> {
    let right = bars.iter().flatten().map(|(_, ratio)| *ratio).reduce(f64::max).ok_or("no rows of the part `bun`")?;
    let top = bars[1].len() as f64 - 0.5;
    area.fill(&WHITE)?;
    let mut chart = ChartBuilder::on(area)
        .caption("CPU time for a delivered message, as a multiple of Bun's", ("sans-serif", 21))
        .margin(16)
        .x_label_area_size(28)
        .y_label_area_size(150)
        .build_cartesian_2d(0.0..right * 1.1, -0.5..top)?;
    let name = |place: &f64| bars[1].get(*place as usize).map_or("", |(name, _)| name).to_owned();
    let mut mesh = chart.configure_mesh();
    mesh.disable_mesh().y_labels(bars[1].len()).y_label_formatter(&name).label_style(FONT).draw()?;
    for (((_, label, colour), bars), upper) in SERVERS.into_iter().zip(bars).zip([0.38, 0.0]) {
        let corners = bars.iter().enumerate().map(|(place, (_, ratio))| (*ratio, place as f64 + upper));
        let bar = |(ratio, y)| Rectangle::new([(0.0, y - 0.36), (ratio, y)], colour.filled());
        let key = move |(x, y)| Rectangle::new([(x, y - 6), (x + 16, y + 6)], colour.filled());
        chart.draw_series(corners.clone().map(bar))?.label(label).legend(key);
        chart.draw_series(corners.map(|at| EmptyElement::at(at) + Text::new(format!("{:.2}", at.0), (6, 3), FONT)))?;
    }
    let key = |(x, y)| PathElement::new([(x, y), (x + 16, y)], BUN.stroke_width(2));
    chart.draw_series([PathElement::new([(1.0, -0.5), (1.0, top)], BUN.stroke_width(2))])?.label("Bun").legend(key);
    chart.configure_series_labels().position(SeriesLabelPosition::UpperRight).label_font(FONT).draw()?;
    Ok(area.present()?)
}
