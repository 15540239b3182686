//! Splits a trace into rows and cells.
//!
//! A CSV library does not fit: each line may have its own separator, runs of spaces separate too, and `#` starts a comment.

/// The error values of spreadsheets.
pub(super) const SPREADSHEET_ERRORS: [&str; 8] =
    ["#REF!", "#N/A", "#VALUE!", "#NAME?", "#DIV/0!", "#NUM!", "#NULL!", "#SPILL!"];
/// A row without any of these is separated by spaces.
const SEPARATORS: [char; 3] = ['\t', ',', ';'];
/// How much of a cell an error shows, in characters. A file of another kind may be one huge cell.
const QUOTE_MAX: usize = 40;

/// A line that is not empty, or several if a quoted cell contains line breaks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Row<'a> {
    /// The number of its first line, from 1.
    pub(super) line: usize,
    pub(super) is_comment: bool,
    /// Whether empty cells follow the last one that [`Self::cells`] returns.
    pub(super) has_empty_end: bool,
    text: &'a str,
}

/// The rows of a trace.
pub(super) fn rows(mut rest: &str) -> impl Iterator<Item = Row<'_>> {
    // Old editors end lines with `\r` alone.
    let line_end = if rest.contains('\n') { '\n' } else { '\r' };
    let mut next_line = 1;
    let all = std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let unquoted = rest.strip_prefix('"').unwrap_or(rest);
        let is_comment = unquoted.starts_with('#') && !SPREADSHEET_ERRORS.iter().any(|cell| unquoted.starts_with(cell));
        let len = if rest.starts_with('#') { rest.find(line_end) } else { find_unquoted(rest, line_end) };
        let (text, after) = len.map_or((rest, ""), |len| (&rest[..len], &rest[len + 1..]));
        let line = next_line;
        next_line += 1 + text.matches(line_end).count();
        rest = after;
        // Spreadsheets add columns without a value.
        let filled = text.trim_end().trim_end_matches([',', ';']).trim_end();
        Some(Row { line, is_comment, has_empty_end: text[filled.len()..].contains(SEPARATORS), text: filled })
    });
    // Excel may declare the separator in the first line.
    all.filter(|row| !(row.text.is_empty() || row.line == 1 && row.text.to_ascii_lowercase().starts_with("sep=")))
}

impl<'a> Row<'a> {
    /// The row without its comment sign.
    pub(super) fn uncommented(self) -> Self {
        Self { text: self.text.trim_start_matches('#'), ..self }
    }

    /// The cells and their separator: the first that yields three cells, of `preferred`, the tab, and the others as they appear.
    pub(super) fn cells(self, preferred: Option<char>) -> (Vec<&'a str>, Option<char>) {
        let mut present = SEPARATORS.map(|separator| (self.text.find(separator), separator));
        present.sort_unstable_by_key(|(at, separator)| (*separator != '\t', *at));
        let present = present.into_iter().filter_map(|(at, separator)| at.map(|_| separator));
        let Some(first) = present.clone().next() else { return (self.text.split_whitespace().collect(), None) };
        let mut splits = preferred.into_iter().chain(present).map(|separator| (split(self.text, separator), separator));
        // A spreadsheet that has read a whole line into one cell saves it in quotes.
        let (cells, separator) = splits
            .find(|(cells, _)| cells.len() >= 3)
            .unwrap_or_else(|| (self.text.split(first).map(unquote).collect(), first));
        (cells, Some(separator))
    }
}

/// A cell as an error shows it.
pub(super) fn quote(cell: &str) -> String {
    format!("{:?}", cell.chars().take(QUOTE_MAX).collect::<String>())
}

fn unquote(cell: &str) -> &str {
    cell.trim().trim_matches('"')
}

fn split(mut text: &str, separator: char) -> Vec<&str> {
    let mut cells = Vec::new();
    while let Some(len) = find_unquoted(text, separator) {
        cells.push(unquote(&text[..len]));
        text = &text[len + 1..];
    }
    cells.push(unquote(text));
    cells
}

/// The position of the first `wanted` outside quoted cells. `text` starts with a cell.
fn find_unquoted(text: &str, wanted: char) -> Option<usize> {
    let (mut at, mut is_cell_start) = (0, true);
    while let Some(c) = text[at..].chars().next() {
        if c == wanted {
            return Some(at);
        }
        at += if c == '"' && is_cell_start { quoted_len(&text[at..]).unwrap_or(1) } else { c.len_utf8() };
        is_cell_start = SEPARATORS.contains(&c) || is_cell_start && c == ' ';
    }
    None
}

/// The length of the quoted cell that starts `text`. `None` if the closing quote is missing or does not end a cell.
fn quoted_len(text: &str) -> Option<usize> {
    let mut len = 1;
    loop {
        len += text[len..].find('"')? + 1;
        // A doubled quote is part of the cell.
        if !text[len..].starts_with('"') {
            let next = text[len..].trim_start_matches(' ').chars().next();
            return next.is_none_or(|c| SEPARATORS.contains(&c) || matches!(c, '\r' | '\n')).then_some(len);
        }
        len += 1;
    }
}
