//! The result of one checker: how many cases it checked, how many it could not check, and the violations.

/// The most violations that are kept. Further ones are only counted.
const TOLD_MAX: usize = 50;

/// The description of one violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation(pub String);

/// The result of one checker. If no case was checked, the guarantee was not tested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The guarantee, as a sentence.
    pub guarantee: &'static str,
    /// How many cases were checked.
    pub checked: usize,
    /// How many cases could not be checked from the records.
    pub unchecked: usize,
    /// How many cases broke the guarantee.
    pub broken: usize,
    /// The first violations.
    pub violations: Vec<Violation>,
}

impl Verdict {
    /// A verdict without any cases.
    #[must_use]
    pub fn of(guarantee: &'static str) -> Self {
        Self { guarantee, checked: 0, unchecked: 0, broken: 0, violations: Vec::new() }
    }

    /// Counts one case. `broken` describes the violation, if there is one.
    pub fn check(&mut self, broken: Option<String>) {
        self.checked += 1;
        if let Some(how) = broken {
            self.broken += 1;
            if self.violations.len() < TOLD_MAX {
                self.violations.push(Violation(how));
            }
        }
    }

    /// Whether the guarantee was never broken.
    #[must_use]
    pub fn holds(&self) -> bool {
        self.broken == 0
    }
}
