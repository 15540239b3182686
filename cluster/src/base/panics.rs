//! Extracts the message of a panic.

use std::any::Any;

/// The message on one line. That of a failed assertion has several, which would split the error that quotes it.
#[must_use]
pub fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
    Vec::from_iter(text.lines().map(str::trim)).join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_assertion_is_reported_on_one_line() {
        let panic = std::panic::catch_unwind(|| assert_eq!(1, 2)).unwrap_err();
        assert_eq!(panic_text(&*panic), "assertion `left == right` failed; left: 1; right: 2");
    }
}
