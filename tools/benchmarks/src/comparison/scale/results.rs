//! The results of the scale scenario beside their targets. Each is printed as soon as it is known.

use super::super::table::{median, range, rounded};
use std::{fmt, time::Duration};

/// What a result should be.
#[derive(Debug, Clone, Copy)]
pub(super) enum Target {
    None,
    AtMost(f64),
    AtLeast(f64),
}

/// One result.
#[derive(Debug)]
pub(crate) struct Measurement {
    pub(crate) what: String,
    /// `None` if the deadline passed or a command failed.
    pub(crate) value: Option<f64>,
    /// The range of the values, if `value` is their median.
    range: String,
    unit: &'static str,
    target: Target,
}

/// All results, in the order of measurement.
#[derive(Debug, Default)]
pub(crate) struct Results {
    pub(crate) rows: Vec<Measurement>,
}

impl Results {
    pub(super) fn add(&mut self, what: impl Into<String>, value: Option<f64>, unit: &'static str, target: Target) {
        self.add_median(what, value.as_slice(), unit, target);
    }

    pub(super) fn add_median(&mut self, what: impl Into<String>, values: &[f64], unit: &'static str, target: Target) {
        let row = Measurement { what: what.into(), value: median(values), range: range(values), unit, target };
        eprintln!("{row}");
        self.rows.push(row);
    }

    pub(super) fn add_time(&mut self, what: impl Into<String>, time: Option<Duration>, target: Target) {
        self.add(what, time.map(|time| time.as_secs_f64()), "s", target);
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let amount = |value: f64| {
            let is_count = self.unit.is_empty() && value.fract() == 0.0;
            if is_count { format!("{value}") } else { format!("{} {}", rounded(value), self.unit) }
        };
        let (target, is_met) = match self.target {
            Target::None => (String::new(), None),
            Target::AtMost(limit) => (format!("≤ {}", amount(limit)), self.value.map(|value| value <= limit)),
            Target::AtLeast(limit) => (format!("≥ {}", amount(limit)), self.value.map(|value| value >= limit)),
        };
        let verdict = match (self.value, is_met) {
            (None, _) | (_, Some(false)) => "MISSED",
            (_, Some(true)) => "met",
            (_, None) => "",
        };
        let measured = self.value.map_or_else(|| "timed out or failed".into(), amount);
        write!(f, "| {} | {measured}{} | {target} | {verdict} |", self.what, self.range)
    }
}

impl fmt::Display for Results {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| measurement | result | target | verdict |\n|---|---|---|---|")?;
        self.rows.iter().try_for_each(|row| writeln!(f, "{row}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_that_is_absent_or_fails_its_target_is_marked_as_missed() {
        let row = |value, target| {
            Measurement { what: "x".into(), value, range: String::new(), unit: "s", target }.to_string()
        };
        assert!(row(Some(2.0), Target::AtMost(2.0)).ends_with("| met |"));
        for (value, target) in
            [(Some(2.1), Target::AtMost(2.0)), (Some(0.7), Target::AtLeast(0.8)), (None, Target::None)]
        {
            assert!(row(value, target).ends_with("| MISSED |"), "{value:?}");
        }
    }
}
