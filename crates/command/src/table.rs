//! Tables as the tools of Kafka print them, and for klamm's own commands.

use std::io;

use unicode_width::UnicodeWidthStr;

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
    print_columns(output, columns, rows, |cell| cell.chars().count())
}

/// Like [`print_padded`], but with the widths that cells have on a terminal. Kafka's tools count characters instead.
pub fn print_aligned(output: Output<'_>, columns: &[Column], rows: &[Vec<String>]) -> io::Result<()> {
    print_columns(output, columns, rows, UnicodeWidthStr::width)
}

fn print_columns<'a>(
    output: Output<'_>,
    columns: &[Column],
    rows: impl IntoIterator<Item = &'a Vec<String>> + Clone,
    measure: fn(&str) -> usize,
) -> io::Result<()> {
    let width = |index: usize, least: usize| {
        let cells = rows.clone().into_iter().map(|row| measure(&row[index]));
        if least == 0 { 0 } else { cells.chain([least]).max().unwrap_or(least) }
    };
    let widths: Vec<_> = columns.iter().enumerate().map(|(i, (_, least))| width(i, *least)).collect();
    let line = |cells: &mut dyn Iterator<Item = &str>| {
        let padded = cells
            .zip(&widths)
            .map(|(cell, width)| cell.to_owned() + &" ".repeat(width.saturating_sub(measure(cell))));
        padded.collect::<Vec<_>>().join(" ")
    };
    writeln!(output, "{}", line(&mut columns.iter().map(|(header, _)| *header)))?;
    for row in rows {
        writeln!(output, "{}", line(&mut row.iter().map(String::as_str)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_klamms_own_tables_allow_for_wide_characters() -> io::Result<()> {
        let columns = [("RACK", 4), ("ID", 0)];
        let rows = [vec!["東京都".to_owned(), "1".to_owned()]];

        let mut own = Vec::new();
        print_aligned(&mut own, &columns, &rows)?;
        assert_eq!(String::from_utf8_lossy(&own), "RACK   ID\n東京都 1\n");

        let mut kafkas = Vec::new();
        print_padded(&mut kafkas, &columns, &rows)?;
        assert_eq!(String::from_utf8_lossy(&kafkas), "RACK ID\n東京都  1\n");
        Ok(())
    }
}
