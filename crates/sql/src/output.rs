//! Results as a table for terminals, JSON lines or CSV.

use klamm_base::text::printable;
use std::io::{self, Write};
use std::mem;

use serde::Serializer as _;
use unicode_width::UnicodeWidthStr as _;

use crate::table::{Cell, ResultTable};

/// Rows, and their bytes, from which a table takes the widths of its columns. Later rows are not held back.
const SAMPLE_ROWS: usize = 1_000;
const SAMPLE_BYTES: usize = 1 << 20;
/// A longer cell is printed in full, but does not widen its column.
const WIDTH_MAX: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ResultFormat {
    /// Aligned columns, with control characters escaped
    Table,
    /// A JSON object for each row
    Jsonl,
    /// With a header; text that looks like a formula gets a leading '
    Csv,
}

/// Writes a header and the rows. Text that a spreadsheet would run as a formula gets a leading `'`.
pub fn write_csv(table: &ResultTable, output: impl Write) -> io::Result<()> {
    write(table, ResultFormat::Csv, output)
}

/// Writes a JSON object for each row.
pub fn write_json_lines(table: &ResultTable, output: impl Write) -> io::Result<()> {
    write(table, ResultFormat::Jsonl, output)
}

pub(crate) fn write(table: &ResultTable, format: ResultFormat, output: impl Write) -> io::Result<()> {
    let mut writer = ResultWriter::new(format, output);
    writer.begin(&table.columns)?;
    table.rows.iter().try_for_each(|row| writer.row(row))?;
    writer.finish()
}

/// Writes rows as they come.
pub(crate) enum ResultWriter<W: Write> {
    Table(Aligned<W>),
    JsonLines(W, Vec<String>),
    Csv(Box<csv::Writer<W>>),
}

impl<W: Write> ResultWriter<W> {
    pub fn new(format: ResultFormat, output: W) -> Self {
        match format {
            ResultFormat::Table => {
                Self::Table(Aligned { output, sample: Vec::new(), bytes: 0, layout: None })
            }
            ResultFormat::Jsonl => Self::JsonLines(output, Vec::new()),
            ResultFormat::Csv => Self::Csv(Box::new(csv::Writer::from_writer(output))),
        }
    }

    pub fn begin(&mut self, columns: &[String]) -> io::Result<()> {
        if let Self::JsonLines(_, names) = self {
            *names = columns.to_vec();
            return Ok(());
        }
        self.row(&columns.iter().cloned().map(Cell::Text).collect::<Vec<_>>())
    }

    pub fn row(&mut self, row: &[Cell]) -> io::Result<()> {
        match self {
            Self::Table(aligned) => aligned.row(row),
            Self::JsonLines(output, names) => {
                serde_json::Serializer::new(&mut *output).collect_map(names.iter().zip(row))?;
                output.write_all(b"\n")
            }
            Self::Csv(writer) => writer.write_record(row.iter().map(csv_field)).map_err(|error| {
                // The crate's own conversion would hide a broken pipe.
                if let csv::ErrorKind::Io(cause) = error.kind() {
                    io::Error::new(cause.kind(), error)
                } else {
                    error.into()
                }
            }),
        }
    }

    pub fn finish(&mut self) -> io::Result<()> {
        match self {
            Self::Table(aligned) => aligned.release().and_then(|()| aligned.output.flush()),
            Self::JsonLines(output, _) => output.flush(),
            Self::Csv(writer) => writer.flush(),
        }
    }
}

fn csv_field(cell: &Cell) -> String {
    match cell {
        Cell::Null => String::new(),
        Cell::Text(text) | Cell::Json(text) => {
            // Where the list separator is a semicolon, a spreadsheet starts a cell after one, whatever the quotes.
            let text = text.replace(";=", ";'=");
            if is_formula(&text) { format!("'{text}") } else { text }
        }
        Cell::Boolean(_) | Cell::Integer(_) | Cell::Real(_) | Cell::Decimal(_) | Cell::Blob(_) => {
            cell.to_string()
        }
    }
}

fn is_formula(text: &str) -> bool {
    let is_number = || text.parse::<f64>().is_ok_and(f64::is_finite);
    text.starts_with(['\t', '\r']) || text.trim_start().starts_with(['=', '+', '-', '@']) && !is_number()
}

pub(crate) struct Aligned<W> {
    output: W,
    /// The header and the first rows, until the layout is known.
    sample: Vec<Vec<Cell>>,
    bytes: usize,
    layout: Option<Vec<ColumnLayout>>,
}

struct ColumnLayout {
    width: usize,
    is_numeric: bool,
}

impl<W: Write> Aligned<W> {
    fn row(&mut self, row: &[Cell]) -> io::Result<()> {
        if let Some(layout) = &self.layout {
            return line(&mut self.output, layout, row);
        }
        self.bytes += row.iter().map(Cell::size).sum::<usize>();
        self.sample.push(row.to_vec());
        if self.sample.len() > SAMPLE_ROWS || self.bytes > SAMPLE_BYTES { self.release() } else { Ok(()) }
    }

    /// Fixes the layout and writes the sample.
    fn release(&mut self) -> io::Result<()> {
        let sample = mem::take(&mut self.sample);
        let Some((header, rows)) = sample.split_first() else { return Ok(()) };
        let column = |index: usize| {
            let cells = || sample.iter().filter_map(|row| row.get(index));
            let width = cells().map(|cell| printable(&cell.to_string()).width()).max().unwrap_or(0);
            let is_numeric = cells().any(|cell| cell.is_number());
            ColumnLayout { width: width.min(WIDTH_MAX), is_numeric }
        };
        let layout = self.layout.insert((0..header.len()).map(column).collect());
        let rule: Vec<_> = layout.iter().map(|column| Cell::Text("-".repeat(column.width))).collect();
        [header, &rule].into_iter().chain(rows).try_for_each(|row| line(&mut self.output, layout, row))
    }
}

fn line(output: &mut impl Write, layout: &[ColumnLayout], row: &[Cell]) -> io::Result<()> {
    for (index, (cell, ColumnLayout { width, is_numeric })) in row.iter().zip(layout).enumerate() {
        let text = printable(&cell.to_string());
        let gap = if index == 0 { "" } else { "  " };
        // `format!` pads by characters, but a terminal gives some of them two columns, or none.
        let padding = width.saturating_sub(text.width());
        if *is_numeric {
            write!(output, "{gap}{:padding$}{text}", "")?;
        } else if index + 1 < row.len() {
            write!(output, "{gap}{text}{:padding$}", "")?;
        } else {
            write!(output, "{gap}{text}")?;
        }
    }
    writeln!(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_and_combining_characters_do_not_shift_a_row() {
        let mut table = Aligned { output: Vec::new(), sample: Vec::new(), bytes: 0, layout: None };
        for row in [["city", "country"], ["東京都", "JP"], ["Zu\u{308}rich", "CH"], ["Rome", "IT"]] {
            table.row(&row.map(|text| Cell::Text(text.to_owned()))).expect("a write to memory");
        }
        table.release().expect("a write to memory");

        let expected = "city    country\n------  -------\n東京都  JP\nZu\u{308}rich  CH\nRome    IT\n";
        assert_eq!(String::from_utf8_lossy(&table.output), expected);
    }
}
