//! Line charts as SVG.

use std::fmt::Write as _;

use maud::{Html, html};

use super::format::{UNKNOWN, byte_rate, duration};
use klamm_base::types::TimestampMs;

/// Size of the coordinate system. The style sheet stretches it.
const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 100.0;
/// Shortest time span of a chart.
const SPAN_MS_MIN: i64 = 60_000;
/// Points of a sparkline.
const SPARKLINE_POINTS: usize = 20;

/// Values over time, the oldest first. An unknown value is a gap in the line.
pub(crate) type Points = [(TimestampMs, Option<f64>)];

/// The lowest of 1, 2 and 5 times a power of ten that is at least the value.
fn axis_end(value: f64) -> f64 {
    let power = 10_f64.powf(value.max(1.0).log10().floor());
    [1.0, 2.0, 5.0].into_iter().map(|factor| factor * power).find(|end| *end >= value).unwrap_or(10.0 * power)
}

/// The lowest power of two that is at least the value, as sizes have binary units.
fn byte_axis_end(value: f64) -> f64 {
    value.max(1.0).log2().ceil().exp2()
}

/// Draws the points that lie within `span_ms` before `end_ms`.
fn line(points: &Points, end_ms: TimestampMs, span_ms: i64, top: f64) -> Html {
    let x = |at_ms: TimestampMs| WIDTH * (1.0 - end_ms.saturating_sub(at_ms) as f64 / span_ms as f64);
    let path = |run: &Points| {
        let mut path = String::new();
        for (at_ms, value) in run.iter().filter_map(|(at_ms, value)| Some((*at_ms, (*value)?))) {
            let _ = write!(path, "{:.0},{:.0} ", x(at_ms), HEIGHT * (1.0 - value / top));
        }
        path
    };
    html! {
        @for run in points.split(|(_, value)| value.is_none()) {
            @if let (Some(first), Some(last)) = (run.first(), run.last()) {
                @let path = path(run);
                polygon points=(format!("{:.0},{HEIGHT} {path}{:.0},{HEIGHT}", x(first.0), x(last.0))) {}
                polyline points=(path) {}
            }
        }
    }
}

/// End and length of the time axis, and the highest value.
fn axes<'a>(points: impl Iterator<Item = &'a (TimestampMs, Option<f64>)> + Clone) -> (TimestampMs, i64, f64) {
    let times = points.clone().map(|(at_ms, _)| *at_ms);
    let start_ms = times.clone().min().unwrap_or(0);
    let end_ms = times.max().unwrap_or(0);
    let span_ms = end_ms.saturating_sub(start_ms).max(SPAN_MS_MIN);

    let highest = points.filter_map(|(_, value)| *value).fold(0.0, f64::max);
    (end_ms, span_ms, highest)
}

/// Chart of one or two named series, with their latest values.
pub(crate) fn chart(title: &str, series: &[(&str, &Points)], show: fn(f64) -> String) -> Html {
    draw_chart(title, series, show, axis_end)
}

/// A [`chart`] of bytes per second.
pub(crate) fn byte_rate_chart(title: &str, series: &[(&str, &Points)]) -> Html {
    draw_chart(title, series, byte_rate, byte_axis_end)
}

fn draw_chart(
    title: &str,
    series: &[(&str, &Points)],
    show: fn(f64) -> String,
    round_up: fn(f64) -> f64,
) -> Html {
    let (end_ms, span_ms, highest) = axes(series.iter().flat_map(|(_, points)| points.iter()));
    let top = round_up(highest);
    let has_lines = series.iter().any(|(_, points)| points.len() > 1);

    html! {
        section.card.chart {
            h2 { (title) }
            dl.legend {
                @for (index, (name, points)) in series.iter().enumerate() {
                    div class={ "series-" (index) } {
                        dt { (name) }
                        dd { (points.last().and_then(|(_, value)| *value).map_or(UNKNOWN.to_owned(), show)) }
                    }
                }
            }
            @if has_lines {
                div.plot {
                    span.top { (show(top)) }
                    svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" role="img"
                        aria-label={ (title) " over the last " (duration(span_ms)) } {
                        path.grid d="M0 0H600M0 50H600M0 100H600" {}
                        @for (index, (_, points)) in series.iter().enumerate() {
                            g class={ "series-" (index) } { (line(points, end_ms, span_ms, top)) }
                        }
                    }
                    div.times { span { (duration(span_ms)) " ago" } span { "now" } }
                }
            } @else {
                p.plot.waiting { "No history yet" }
            }
        }
    }
}

/// Small chart without axes, for a row of a table.
pub(crate) fn sparkline(points: &Points) -> Html {
    let points = &points[points.len().saturating_sub(SPARKLINE_POINTS)..];
    let (end_ms, span_ms, highest) = axes(points.iter());
    let top = axis_end(highest);
    html! {
        @if points.len() > 1 {
            svg.sparkline.series-0 viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" aria-hidden="true" {
                (line(points, end_ms, span_ms, top))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_axis_ends_at_a_round_value_above_all_points() {
        assert_eq!([0.0, 1.0, 1.1, 42.0, 5_001.0].map(axis_end), [1.0, 1.0, 2.0, 50.0, 10_000.0]);
        assert_eq!(
            [0.0, 1_000.0, 1_025.0].map(|value| byte_rate(byte_axis_end(value))),
            ["1 B/s", "1.00 KiB/s", "2.00 KiB/s"]
        );
        let drawn = sparkline(&[(0, Some(0.0)), (30_000, Some(5.0)), (60_000, Some(10.0))]).into_string();
        assert!(drawn.contains("points=\"0,100 300,50 600,0 \""), "{drawn}");
    }

    #[test]
    fn unknown_values_are_neither_drawn_nor_replaced_by_earlier_ones() {
        let values = [Some(10.0), Some(10.0), None, Some(5.0), Some(5.0), None, None];
        let points: Vec<_> = (0..).step_by(10_000).zip(values).collect();
        let drawn = chart("Lag", &[("All", &points)], |value| value.to_string()).into_string();
        for part in ["points=\"0,0 100,0 \"", "points=\"300,50 400,50 \"", &format!("<dd>{UNKNOWN}</dd>")] {
            assert!(drawn.contains(part), "{part}: {drawn}");
        }
    }
}
