//! `/sql`: queries over topics.

use std::io;
use std::sync::Arc;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use maud::{Html, html};
use serde::Serialize;

use super::topic::download::attachment;
use crate::error::{Error, Result};
use crate::records::encoding::{Encoding, EncodingChoice, PARAMETERS};
use crate::ui::format::{clipped, count, time};
use crate::ui::layout::NavSection;
use crate::ui::{self, Tone};
use crate::unsent::ResponseBudget;
use crate::visit::Visit;
use klamm_sql::{Bounds, Cell, InputSummary, ResultTable};

/// Characters of a cell, and bytes of all cells with their markup.
const CELL_SHOWN_MAX: usize = 2_000;
const SHOWN_MAX: usize = 80_000;
/// Bytes of a cell above which it is folded to one line.
const LINE_MAX: usize = 80;
/// Milliseconds from 1973 to 2286. A column named `timestamp` may have another unit.
const TIMESTAMPS: std::ops::Range<i64> = 100_000_000_000..10_000_000_000_000;
const DOWNLOAD_ROWS_MAX: usize = 1_000_000;
const DOWNLOAD_BYTES_MAX: usize = 32 << 20;

async fn run(visit: &Visit, is_download: bool) -> Result<ResultTable> {
    let sql = visit.form.get("q").ok_or_else(|| Error::invalid("q: give a SELECT statement."))?;
    let mut bounds = Bounds { since_ms: visit.form.time("since", visit.now_ms())?, ..Bounds::default() };
    bounds.partitions.extend(visit.form.number::<i32>("partition")?);
    for (chosen, name) in bounds.deserializers.0.iter_mut().zip(PARAMETERS) {
        if let Encoding::As(scalar) = EncodingChoice::SQL.parse(&visit.form, name)? {
            chosen.push((None, scalar));
        }
    }
    if is_download {
        bounds.rows = DOWNLOAD_ROWS_MAX;
        bounds.result_bytes = DOWNLOAD_BYTES_MAX;
    }
    Ok(klamm_sql::query(Arc::clone(&visit.cluster), visit.registry(), sql, &bounds).await?)
}

/// Buffer that refuses to grow beyond the size of a download. JSON lines repeat the names of the columns.
struct DownloadBuffer(Vec<u8>);

impl io::Write for DownloadBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > DOWNLOAD_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A file cannot say that it is incomplete, so such a result is refused.
fn download(table: &ResultTable, is_csv: bool, unsent: &ResponseBudget) -> Result<Response> {
    let too_large = || {
        Error::invalid("The result exceeds the console's limits. Narrow the query, or run it with klamm sql.")
    };
    if let Some(input) = table.inputs.iter().find(|input| !input.is_complete()) {
        return Err(Error::invalid(format!(
            "The file would be incomplete: {}. Narrow the query, or run it with klamm sql.",
            input.warnings().join("; ")
        )));
    }
    if table.is_cut {
        return Err(too_large());
    }
    let mut file = DownloadBuffer(Vec::new());
    let (written, name, media_type) = if is_csv {
        (klamm_sql::write_csv(table, &mut file), "result.csv", "text/csv; charset=utf-8")
    } else {
        (klamm_sql::write_json_lines(table, &mut file), "result.jsonl", "application/jsonl")
    };
    written.map_err(|_| too_large())?;
    unsent.response(file.0.into_boxed_slice().into(), |body| attachment(name, media_type, body))
}

#[derive(Serialize)]
struct WithWarnings<'a> {
    #[serde(flatten)]
    table: &'a ResultTable,
    warnings: Vec<String>,
}

pub(crate) async fn page(visit: &Visit) -> Result<Response> {
    visit.form.only(&["q", "since", "partition", "download", PARAMETERS[0], PARAMETERS[1]])?;

    if let format @ ("csv" | "jsonl") = visit.form.choice("download", &["", "csv", "jsonl"])? {
        let table = run(visit, true).await?;
        let is_csv = format == "csv";
        let console = Arc::clone(&visit.console);
        return visit.scan(async move { download(&table, is_csv, &console.unsent) }).await;
    }

    if visit.wants_json {
        let table = run(visit, false).await?;
        // Straight to text, as a `Value` would round the numbers in records, and refuse some that SQLite takes.
        let json = serde_json::to_string(&WithWarnings {
            table: &table,
            warnings: table.inputs.iter().flat_map(InputSummary::warnings).collect(),
        });
        let json = json.map_err(|error| Error::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
        let respond = |body| ([(header::CONTENT_TYPE, "application/json")], body).into_response();
        return visit.console.unsent.response(json.into(), respond);
    }

    let result = if visit.form.get("q").is_some() { Some(run(visit, false).await) } else { None };
    let status = match &result {
        Some(Err(error)) => error.status,
        _ => StatusCode::OK,
    };
    let content = html! {
        (ui::heading(&[], "SQL", &html! {}))
        form #query .card action="/sql" {
            div.body {
                label {
                    "Query"
                    textarea name="q" rows="5" required spellcheck="false"
                        placeholder="select country, sum(amount) from payments group by 1" { (visit.form.text("q")) }
                }
                div.toolbar {
                    (ui::field(&visit.form, "since", "Only records since", "15m or 2026-01-31 09:00"))
                    (ui::field(&visit.form, "partition", "Only partition", "All"))
                    (ui::select(&visit.form, PARAMETERS[0], "Key deserializer", &EncodingChoice::SQL.options()))
                    (ui::select(&visit.form, PARAMETERS[1], "Value deserializer", &EncodingChoice::SQL.options()))
                    button.primary aria-keyshortcuts="Control+Enter" { "Run" }
                }
            }
        }
        @match &result {
            Some(Ok(table)) => (render(table)),
            Some(Err(error)) => (ui::failure(Some(&error.message))),
            None => div.card {
                (ui::empty("Each topic is a table", "The fields of its values are columns: `select country, sum(amount) from payments group by 1`. So are `partition`, `offset`, `timestamp`, `key`, `value` and `headers`. The dialect is SQLite's."))
            },
        }
    };
    Ok(visit.html(status, NavSection::Sql, "SQL", &content))
}

fn render_cell(cell: &Cell, column: &str) -> Html {
    let text = clipped(&cell.to_string(), CELL_SHOWN_MAX);
    let content = if let Cell::Integer(at_ms) = cell
        && column == "timestamp"
        && TIMESTAMPS.contains(at_ms)
    {
        time(*at_ms)
    } else {
        html! { @if text.len() > LINE_MAX { details { summary { (text) } } } @else { (text) } }
    };
    html! { td.mono.number[cell.is_number()].muted[*cell == Cell::Null] { (content) } }
}

fn render(table: &ResultTable) -> Html {
    let mut rows = Vec::new();
    let mut remaining_bytes = SHOWN_MAX;
    for row in &table.rows {
        let cells =
            html! { @for (cell, column) in row.iter().zip(&table.columns) { (render_cell(cell, column)) } };
        let cells = cells.into_string();
        if cells.len() > remaining_bytes {
            break;
        }
        remaining_bytes -= cells.len();
        rows.push(Html::from_already_escaped(cells));
    }

    let mut columns = Vec::new();
    for (index, name) in table.columns.iter().enumerate() {
        let has_numbers = table.rows.first().and_then(|row| row.get(index)).is_some_and(Cell::is_number);
        let mark = if has_numbers { "#" } else { "" };
        let name = if name.trim().is_empty() { "(no name)".to_owned() } else { clipped(name, 80) };
        // A name may itself start with the mark of a numeric column, so it follows a space.
        columns.push(format!("{mark} {name}"));
    }

    html! {
        @for input in &table.inputs {
            @for warning in input.warnings() { (ui::callout(Tone::Warning, "Check the result", &html! { (warning) })) }
        }
        div.card {
            div.pager {
                span role="status" {
                    @if table.is_cut || rows.len() < table.rows.len() { b { "Only the first " (count(rows.len(), "row")) } } @else { (count(rows.len(), "row")) }
                    @for input in &table.inputs { " · " (input.summary()) }
                }
                button.small form="query" name="download" value="csv" { "CSV" }
                button.small form="query" name="download" value="jsonl" { "JSON lines" }
            }
            (ui::grid("Result", &columns.iter().map(String::as_str).collect::<Vec<_>>(), None, &html! {
                @for row in &rows {
                    tr { (row) }
                }
            }))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_times_and_long_cells_unfold() {
        let shown = |cell, column| render_cell(&cell, column).into_string();
        assert!(shown(Cell::Integer(1_800_000_000_000), "timestamp").contains("2027-01-15"));
        assert!(shown(Cell::Integer(1_800_000_000), "timestamp").contains(">1800000000<"));
        let long = "1".repeat(1_000);
        assert!(shown(Cell::Json(long.clone()), "value").contains(&format!("<summary>{long}<")));
    }
}
