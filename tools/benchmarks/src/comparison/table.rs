//! The results table: Rollcall beside a reference from the same run.

use super::{Build, scale::Results};
use std::fmt;

/// One row's heading.
#[derive(Debug, Clone)]
pub(crate) struct Metric {
    pub(crate) what: String,
    pub(crate) unit: &'static str,
    /// What it is compared with, or an empty string.
    pub(crate) beside: &'static str,
}

/// A row, with a value for each round.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) figure: Metric,
    ours: Vec<f64>,
    theirs: Vec<f64>,
}

/// All rows, in the order in which they were first measured.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) rows: Vec<Row>,
    /// The results that have a target instead of a reference.
    pub(crate) scale: Results,
}

impl Table {
    /// Adds a value of Rollcall.
    pub(crate) fn ours(&mut self, figure: &Metric, value: f64) {
        eprintln!("  {}: {} {}", figure.what, rounded(value), figure.unit);
        self.row(figure).ours.push(value);
    }

    /// Adds a value of either build of Rollcall.
    pub(super) fn add(&mut self, build: Build<'_>, figure: &Metric, value: f64) {
        match build {
            Build::Measured => self.ours(figure, value),
            Build::Baseline(_) => self.theirs_as(figure, "baseline", value),
        }
    }

    /// Adds a value of the reference.
    pub(crate) fn theirs(&mut self, figure: &Metric, value: f64) {
        eprintln!("  {}, {}: {} {}", figure.what, figure.beside, rounded(value), figure.unit);
        self.row(figure).theirs.push(value);
    }

    /// Adds a value of the reference `beside`, which gets a row of its own if the figure names another.
    pub(crate) fn theirs_as(&mut self, figure: &Metric, beside: &'static str, value: f64) {
        let (ours, figure) = (self.row(figure).ours.clone(), Metric { beside, ..figure.clone() });
        self.row(&figure).ours = ours;
        self.theirs(&figure, value);
    }

    fn row(&mut self, figure: &Metric) -> &mut Row {
        let is_same = |row: &Row| row.figure.what == figure.what && row.figure.beside == figure.beside;
        let at = self.rows.iter().position(is_same).unwrap_or(self.rows.len());
        if at == self.rows.len() {
            self.rows.push(Row { figure: figure.clone(), ours: Vec::new(), theirs: Vec::new() });
        }
        &mut self.rows[at]
    }
}

impl Row {
    /// The median of Rollcall's values, if it has any.
    pub(crate) fn value(&self) -> Option<f64> {
        median(&self.ours)
    }

    /// The median of the reference's values, if it was there.
    pub(crate) fn reference(&self) -> Option<f64> {
        median(&self.theirs)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.scale.rows.is_empty() {
            writeln!(f, "{}", self.scale)?;
        }
        if self.rows.is_empty() {
            return Ok(());
        }
        writeln!(f, "| measurement | Rollcall | reference | ratio |\n|---|---|---|---|")?;
        for row in &self.rows {
            let (unit, beside) = (row.figure.unit, row.figure.beside);
            let ours =
                row.value().map_or_else(String::new, |value| format!("{} {unit}{}", rounded(value), range(&row.ours)));
            let theirs = match row.reference() {
                Some(value) => format!("{beside}: {} {unit}{}", rounded(value), range(&row.theirs)),
                None if beside.is_empty() => String::new(),
                None => format!("{beside}: not measured"),
            };
            let ratio = row.value().zip(row.reference()).filter(|(_, reference)| *reference > 0.0);
            let ratio =
                ratio.map_or_else(String::new, |(value, reference)| format!("{} ×", rounded(value / reference)));
            writeln!(f, "| {} | {ours} | {theirs} | {ratio} |", row.figure.what)?;
        }
        Ok(())
    }
}

pub(super) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    if sorted.len().is_multiple_of(2) {
        return Some((sorted.get(middle.checked_sub(1)?)? + sorted.get(middle)?) / 2.0);
    }
    sorted.get(middle).copied()
}

/// What follows the median of several values, such as ` (37.0 to 340, n=9)`. Empty for a single value.
pub(super) fn range(values: &[f64]) -> String {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let [lowest, .., highest] = sorted[..] else { return String::new() };
    format!(" ({} to {}, n={})", rounded(lowest), rounded(highest), values.len())
}

/// A number with as many places as matter, and commas between thousands.
pub(super) fn rounded(value: f64) -> String {
    if value < 100.0 {
        return if value < 10.0 { format!("{value:.2}") } else { format!("{value:.1}") };
    }
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_rounds_are_shown_as_their_median_and_range() {
        let (mut table, figure) = (Table::default(), Metric { what: "p99".into(), unit: "ms", beside: "Redis" });
        [340.0, 37.0, 60.0].into_iter().for_each(|value| table.ours(&figure, value));
        table.theirs(&figure, 20.0);
        assert!(table.to_string().contains("| 60.0 ms (37.0 to 340, n=3) | Redis: 20.0 ms | 3.00 × |"), "{table}");
        table.theirs(&figure, 10.0);
        assert!(table.to_string().contains("| Redis: 15.0 ms (10.0 to 20.0, n=2) |"), "{table}");
    }
}
