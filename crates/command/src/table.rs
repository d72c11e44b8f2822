//! Tables as the tools of Kafka print them.

use std::io;

use super::Output;

/// Prints a table in which a column is as wide as its longest cell, and each cell is followed by a tab
/// (`ToolsUtils.prettyPrintTable`).
pub fn print_tabbed(output: Output<'_>, headers: &[&str], rows: &[Vec<String>]) -> io::Result<()> {
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.chain([headers[column].chars().count()]).max().unwrap_or(0)
    };
    let widths: Vec<_> = (0..headers.len()).map(width).collect();
    let headers: Vec<_> = headers.iter().map(|header| (*header).to_owned()).collect();
    for row in [&headers].into_iter().chain(rows) {
        for (cell, width) in row.iter().zip(&widths) {
            write!(output, "{cell:<width$}\t")?;
        }
        writeln!(output)?;
    }
    Ok(())
}

/// A column of [`print_padded`]: its header and the width that it has at least. The last column has none.
pub type Column = (&'static str, usize);

/// Prints a table in which the columns are separated by a space. A width of 0 means that the column is not padded.
pub fn print_padded<'a>(
    output: Output<'_>,
    columns: &[Column],
    rows: impl IntoIterator<Item = &'a Vec<String>> + Clone,
) -> io::Result<()> {
    let width = |index: usize, least: usize| {
        let cells = rows.clone().into_iter().map(|row| row[index].chars().count());
        if least == 0 { 0 } else { cells.chain([least]).max().unwrap_or(least) }
    };
    let widths: Vec<_> = columns.iter().enumerate().map(|(i, (_, least))| width(i, *least)).collect();
    let line = |cells: &mut dyn Iterator<Item = &str>| {
        let padded = cells.zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        padded.collect::<Vec<_>>().join(" ")
    };
    writeln!(output, "{}", line(&mut columns.iter().map(|(header, _)| *header)))?;
    for row in rows {
        writeln!(output, "{}", line(&mut row.iter().map(String::as_str)))?;
    }
    Ok(())
}
