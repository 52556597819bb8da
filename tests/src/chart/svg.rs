//! Draws figures as SVG. Their background is white, so that they are readable on a dark page.

use std::error::Error;

use plotters::coord::combinators::BindKeyPoints;
use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::prelude::*;

use super::Figure;

const SIZE: (u32, u32) = (800, 480);
const GREY: RGBColor = RGBColor(90, 90, 90);

/// Colours that everyone can distinguish, also in print (Okabe and Ito).
const COLOURS: [RGBColor; 6] = [
    RGBColor(0, 114, 178),
    RGBColor(213, 94, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(230, 159, 0),
    RGBColor(86, 180, 233),
];

pub(super) fn draw(figure: &Figure) -> Result<String, Box<dyn Error>> {
    let mut svg = String::new();
    if let Some(range) = &figure.distribution_over {
        let ticks = |multiples: std::ops::Range<i32>| {
            let all = (1..5).flat_map(|power| multiples.clone().map(move |n| f64::from(n * 10_i32.pow(power))));
            all.filter(|x| (range.start..=range.end).contains(x)).collect::<Vec<_>>()
        };
        let x = range.clone().log_scale().with_key_points(ticks(1..2)).with_light_points(ticks(2..10));
        draw_onto(&mut svg, figure, x, (100.0, " %"), SeriesLabelPosition::LowerRight)?;
    } else {
        let points = || figure.curves.iter().flat_map(|curve| curve.line.iter().chain(&curve.dots));
        let x_max = points().map(|(x, _)| *x).fold(1.0, f64::max);
        let y_max = points().map(|(_, y)| *y).fold(1.0, f64::max) * 1.05;
        draw_onto(&mut svg, figure, 0.0..x_max, (y_max, ""), SeriesLabelPosition::UpperLeft)?;
    }
    Ok(svg)
}

fn draw_onto<X: AsRangedCoord<Value = f64, CoordDescType: ValueFormatter<f64>>>(
    svg: &mut String,
    figure: &Figure,
    x: X,
    (y_max, y_unit): (f64, &str),
    legend: SeriesLabelPosition,
) -> Result<(), Box<dyn Error>> {
    let root = SVGBackend::with_string(svg, SIZE).into_drawing_area();
    root.fill(&WHITE)?;
    let mut plot = ChartBuilder::on(&root)
        .caption(figure.title, ("sans-serif", 20).into_font().color(&BLACK))
        .margin(14)
        .x_label_area_size(48)
        .y_label_area_size(72)
        .build_cartesian_2d(x, 0.0..y_max)?;
    plot.configure_mesh()
        .x_desc(figure.x)
        .y_desc(figure.y)
        .x_max_light_lines(if figure.distribution_over.is_some() { 10 } else { 1 })
        .y_max_light_lines(1)
        .x_label_formatter(&|value| format!("{value:.0}"))
        .y_label_formatter(&|value| format!("{value:.0}{y_unit}"))
        .label_style(("sans-serif", 15).into_font().color(&GREY))
        .axis_desc_style(("sans-serif", 16).into_font().color(&BLACK))
        .axis_style(GREY)
        .bold_line_style(BLACK.mix(0.2))
        .light_line_style(BLACK.mix(0.06))
        .draw()?;
    for (curve, colour) in figure.curves.iter().zip(COLOURS.into_iter().cycle()) {
        let style = colour.stroke_width(2);
        plot.draw_series(LineSeries::new(curve.line.iter().copied(), style))?
            .label(curve.label.as_str())
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 24, y)], style));
        plot.draw_series(curve.dots.iter().map(|dot| Circle::new(*dot, 4, colour.filled())))?;
    }
    plot.configure_series_labels()
        .position(legend)
        .legend_area_size(32)
        .margin(8)
        .label_font(("sans-serif", 14).into_font().color(&BLACK))
        .background_style(WHITE.mix(0.85))
        .border_style(BLACK.mix(0.2))
        .draw()?;
    root.present()?;
    Ok(())
}
