//! Draws the samples as SVG: a column for each backend, a row for each resource, a colour for each setting.

use test_support::soak::{Backend, Resource, Setting};

use crate::Sample;

/// Width of each panel's chart, in pixels.
const WIDTH: u64 = 300;
const HEIGHT: u64 = 100;
const MARGIN: u64 = 50;
/// SVG attributes of a plotted line. Rounded ends make a single sample visible as a dot.
const LINE: &str = r#"fill="none" stroke-width="2" stroke-linecap="round""#;
/// The line colour of each setting, in the order of [`Setting::ALL`].
const COLOURS: [&str; 8] = ["#000000", "#e69f00", "#56b4e9", "#009e73", "#0072b2", "#d55e00", "#cc79a7", "#999999"];

pub fn draw(samples: &[Sample]) -> String {
    let seconds = samples.iter().map(|sample| sample.time.as_secs()).fold(1, u64::max);
    let mut parts = vec![legend()];
    for (backend, column) in Backend::ALL.into_iter().zip(0..) {
        let samples: Vec<_> = samples.iter().filter(|sample| sample.setup.0 == backend).collect();
        let bounded = Resource::ALL.into_iter().filter(|resource| resource.bound(backend) > 0);
        for (resource, row) in bounded.zip(0..) {
            let (x, y) = (MARGIN + column * (WIDTH + MARGIN), 2 * MARGIN + row * (HEIGHT + MARGIN));
            let panel = panel(backend, resource, &samples, seconds);
            parts.push(format!(r#"<g transform="translate({x} {y})">{panel}</g>"#));
        }
    }
    let (width, height) = (MARGIN + 3 * (WIDTH + MARGIN), 2 * MARGIN + 5 * (HEIGHT + MARGIN));
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" font-family="sans-serif" font-size="13">
<rect width="100%" height="100%" fill="white"/>
{}
</svg>
"#,
        parts.join("\n")
    )
}

fn legend() -> String {
    let names = Setting::ALL.into_iter().zip(COLOURS);
    let names: Vec<_> = names
        .map(|(setting, colour)| format!(r#"<tspan dx="14" fill="{colour}">● {}</tspan>"#, setting.name()))
        .collect();
    format!(
        r#"<text x="{MARGIN}" y="24">The most that one server uses. Solid: at rest. Pale: in play. Dashed: the bound at rest.</text>
<text x="{}" y="48">{}</text>"#,
        MARGIN - 14,
        names.concat()
    )
}

fn panel(backend: Backend, resource: Resource, samples: &[&Sample], seconds: u64) -> String {
    let bound = resource.bound(backend);
    let amounts = |sample: &Sample| [sample.round.in_play, sample.round.at_rest].map(|usage| usage.of(resource));
    let top = samples.iter().flat_map(|sample| amounts(sample)).fold(bound, u64::max);
    let y = |amount: u64| HEIGHT - amount * HEIGHT / top;
    let mut parts = vec![format!(
        r#"<text y="-10" font-weight="bold">{}: {}</text>
<path d="M0 0V{HEIGHT}H{WIDTH}" fill="none" stroke="gray"/><path d="M0 {}H{WIDTH}" stroke="red" stroke-dasharray="4"/>
<g text-anchor="end"><text x="-5" y="5">{top}</text><text x="-5" y="{HEIGHT}">0</text><text x="{WIDTH}" y="{}">{} min</text></g>"#,
        backend.name(),
        resource.name(),
        y(bound),
        HEIGHT + 16,
        seconds / 60,
    )];
    for (setting, colour) in Setting::ALL.into_iter().zip(COLOURS) {
        for (phase, opacity) in [(0, 0.25), (1, 1.0)] {
            let own = samples.iter().filter(|sample| sample.setup.1 == setting);
            let point =
                |sample: &&Sample| format!("{},{}", sample.time.as_secs() * WIDTH / seconds, y(amounts(sample)[phase]));
            let points = own.map(point).collect::<Vec<_>>().join(" ");
            if !points.is_empty() {
                parts.push(format!(r#"<path d="M{points}h0" {LINE} stroke="{colour}" opacity="{opacity}"/>"#));
            }
        }
    }
    parts.join("\n")
}
