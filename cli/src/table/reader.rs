//! Detects the format of a table from its start, and yields its rows without titles, blank rows, rules and footers.

use super::{
    delimited::{Dialect, Splitter, is_footer, is_rule},
    header::{self, FirstRow},
    json,
    lines::{Lines, TableError},
    row::{Cell, CellKind, Row, Separator},
};
use encoding_rs::Encoding;
use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read},
    path::Path,
};

/// The lines from which the format and the header are detected: enough to outweigh a title and a few bad rows.
const SAMPLE_LINES: usize = 200;
/// Maximum line breaks in a row. Beyond them, its opening quote is taken for a stray one.
const ROW_MAX_LINES: usize = 10_000;

/// Opens a file, or standard input for `-`.
pub(crate) fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    Ok(if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path)?) })
}

/// What is not to be detected.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ReadOptions {
    pub(crate) separator: Option<Separator>,
    pub(crate) encoding: Option<&'static Encoding>,
    /// Lines to skip at the start. If it is set, no others are taken for a title.
    pub(crate) skip_lines: Option<usize>,
}

/// A table that is being read.
pub(crate) struct Table<'a> {
    lines: Lines<'a>,
    splitter: Splitter,
    separator: Separator,
    sample: VecDeque<Row>,
    /// What the first row that is not a comment is. JSON objects get a header of their keys.
    pub(crate) first_row: FirstRow,
    /// The last line of the title, if one was detected.
    pub(crate) title_end: Option<usize>,
    /// The keys of the JSON objects so far.
    pub(crate) keys: Vec<String>,
}

impl<'a> Table<'a> {
    pub(crate) fn new(input: impl Read + 'a, dialect: Dialect, options: ReadOptions) -> Result<Self, TableError> {
        let (mut lines, mut splitter) = (Lines::new(input, options.encoding)?, Splitter::new(dialect));
        while lines.number < options.skip_lines.unwrap_or(0) && lines.pop()?.is_some() {}
        let separator = match options.separator.or(declared_separator(&mut lines)?) {
            Some(separator) => separator,
            None => detect(&mut lines, &mut splitter)?,
        };
        let (sample, keys) = (VecDeque::new(), Vec::new());
        let mut table = Self { lines, splitter, separator, sample, first_row: FirstRow::Data, title_end: None, keys };
        while table.sample.len() < SAMPLE_LINES
            && let Some(row) = table.read_row()?
        {
            table.sample.push_back(row);
        }
        table.locate_header(options.skip_lines.is_none());
        Ok(table)
    }

    pub(crate) fn next_row(&mut self) -> Result<Option<Row>, TableError> {
        self.sample.pop_front().map_or_else(|| self.read_row(), |row| Ok(Some(row)))
    }

    /// The next row that is not a comment.
    pub(crate) fn next_record(&mut self) -> Result<Option<Row>, TableError> {
        loop {
            match self.next_row()? {
                Some(row) if row.is_comment => {}
                row => return Ok(row),
            }
        }
    }

    fn locate_header(&mut self, may_have_title: bool) {
        if !self.keys.is_empty() {
            let names = self.keys.iter().map(|key| Cell::new(key, CellKind::Quoted)).collect();
            self.sample.push_front(Row { line: 1, ..Row::new(names, Separator::Json) });
            self.first_row = FirstRow::Header;
            return;
        }
        let rows: Vec<&Row> = self.sample.iter().filter(|row| !row.is_comment && row.error.is_none()).collect();
        (self.title_end, self.first_row) = match header::locate(&rows) {
            (0, first_row) => (None, first_row),
            (titles, first_row) if may_have_title => (Some(rows[titles - 1].line), first_row),
            _ => (None, FirstRow::Ambiguous),
        };
        self.sample.retain(|row| self.title_end.is_none_or(|end| row.line > end));
    }

    fn read_row(&mut self) -> Result<Option<Row>, TableError> {
        let mut follows_rule = false;
        while let Some(source) = self.lines.pop()? {
            let (line, is_rule) = (self.lines.number, is_rule(&source));
            follows_rule |= is_rule;
            if is_rule || source.trim().is_empty() || is_footer(&source) {
                continue;
            }
            let is_comment = self.splitter.is_comment(&source);
            let row = match self.separator {
                Separator::Json => json::split(&source, &mut self.keys),
                separator if is_comment && source.starts_with('#') => self.splitter.split(&source, separator),
                _ => self.split_lines(&source)?,
            };
            if !row.cells.is_empty() || row.error.is_some() {
                return Ok(Some(Row { line, source, is_comment, follows_rule, ..row }));
            }
        }
        Ok(None)
    }

    /// Splits `first`, along with the lines that continue its quoted cells.
    fn split_lines(&mut self, first: &str) -> Result<Row, TableError> {
        let alone = self.splitter.split(first, self.separator);
        if !self.splitter.is_open {
            return Ok(alone);
        }
        let mut text = first.to_owned();
        for offset in 0..ROW_MAX_LINES {
            let Some(line) = self.lines.peek(offset)? else { break };
            text.extend(["\n", line]);
            if !line.contains('"') {
                continue;
            }
            let row = self.splitter.split(&text, alone.separator);
            if self.splitter.is_open {
                continue;
            }
            let is_stray = |cell: &Cell| cell.kind != CellKind::Quoted && cell.text.starts_with('"');
            if row.cells.iter().any(is_stray) {
                break;
            }
            for _ in 0..=offset {
                self.lines.pop()?;
            }
            return Ok(row);
        }
        Ok(alone)
    }
}

/// Takes a first line such as `sep=;`, which Excel understands.
fn declared_separator(lines: &mut Lines<'_>) -> Result<Option<Separator>, TableError> {
    let line = lines.peek(0)?.unwrap_or_default().trim_matches('"').to_ascii_lowercase();
    let Some(declared) = line.strip_prefix("sep=") else { return Ok(None) };
    lines.pop()?;
    Ok(declared.get(..1).and_then(|separator| separator.parse().ok()))
}

fn detect(lines: &mut Lines<'_>, splitter: &mut Splitter) -> Result<Separator, TableError> {
    let mut sample = Vec::new();
    for offset in 0..ROW_MAX_LINES {
        let Some(line) = lines.peek(offset)?.filter(|_| sample.len() < SAMPLE_LINES) else { break };
        if !(line.trim().is_empty() || splitter.is_comment(line) || is_footer(line) || is_rule(line)) {
            sample.push(line.to_owned());
        }
    }
    let sample: Vec<&str> = sample.iter().map(String::as_str).collect();
    if sample.first().is_some_and(|line| json::is_document(line)) {
        return Err(TableError::JsonDocument);
    }
    if sample.first().is_some_and(|line| line.starts_with("-[ RECORD ") || line.contains("* 1. row *")) {
        return Err(TableError::Expanded);
    }
    let is_json = 2 * sample.iter().filter(|line| json::is_row(line)).count() >= sample.len().max(1);
    Ok(if is_json { Separator::Json } else { splitter.detect(&sample) })
}
