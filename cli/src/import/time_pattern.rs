//! Reads a date and time with a strftime pattern.
//!
//! jiff reads one specifier at a time, because its own parser lacks some that `--time-format` accepts, is stricter about offsets and names,
//! and lets a repeated field overwrite the first.

use jiff::{
    civil::{Date, DateTime, Time},
    fmt::strtime::{BrokenDownTime, Meridiem},
};

/// The local time in `text`, and its offset from UTC in seconds if it has one. A date without a time is midnight.
pub(super) fn parse(text: &str, pattern: &str) -> Option<(DateTime, Option<i32>)> {
    let mut reader = Reader { rest: text, ..Reader::default() };
    reader.read(pattern)?;
    reader.rest.is_empty().then_some(())?;
    if let Some((century, year)) = reader.century.zip(reader.fields.year()) {
        reader.fields.set_year(Some(century * 100 + year % 100)).ok()?;
    }
    Some((reader.date()?.to_datetime(reader.time()?), reader.offset_s))
}

/// An offset such as `+05:30` or `-0800`, in seconds.
pub(super) fn parse_offset(text: &str) -> Option<i32> {
    let mut reader = Reader { rest: text, ..Reader::default() };
    reader.read("%z")?;
    reader.offset_s.filter(|offset_s| offset_s.abs() < 24 * 3_600)
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a str,
    fields: BrokenDownTime,
    century: Option<i16>,
    quarter: Option<i8>,
    hour_of_12: Option<i8>,
    meridiem: Option<Meridiem>,
    offset_s: Option<i32>,
}

impl Reader<'_> {
    fn read(&mut self, mut pattern: &str) -> Option<()> {
        while let Some(first) = pattern.chars().next() {
            pattern = &pattern[first.len_utf8()..];
            if first == '%' {
                let end = pattern.find(|c: char| !c.is_ascii_digit() && !"-_#:.".contains(c))?;
                let (specifier, rest) = pattern.split_at_checked(end + 1)?;
                // Padding is optional when reading.
                self.read_specifier(specifier.strip_prefix(['-', '_', '0']).unwrap_or(specifier))?;
                pattern = rest;
            } else if first.is_whitespace() {
                self.rest = self.rest.trim_start();
            } else {
                self.rest = self.rest.strip_prefix(first)?;
            }
        }
        Some(())
    }

    fn read_specifier(&mut self, specifier: &str) -> Option<()> {
        match specifier {
            "c" => self.read("%a %b %e %T %Y")?,
            "D" | "x" => self.read("%m/%d/%y")?,
            "F" => self.read("%Y-%m-%d")?,
            "v" => self.read("%e-%b-%Y")?,
            "R" => self.read("%H:%M")?,
            "T" | "X" => self.read("%H:%M:%S")?,
            "r" => self.read("%I:%M:%S %p")?,
            "+" => {
                self.read("%Y -%m -%d")?;
                self.rest = self.rest.strip_prefix(['T', 't', ' '])?;
                self.read("%H :%M :%S%.f ")?;
                match self.rest.split_at_checked(3).filter(|(name, _)| name.eq_ignore_ascii_case("UTC")) {
                    Some((_, rest)) => (self.rest, self.offset_s) = (rest, Some(0)),
                    None => self.read("%#z")?,
                }
            }
            "n" | "t" => self.read(" ")?,
            "%" => self.rest = self.rest.strip_prefix('%')?,
            // Abbreviations are ambiguous, so they give no offset.
            "Z" => self.rest = self.rest.trim_start_matches(|c: char| !c.is_whitespace()),
            "z" | ":z" | "::z" | ":::z" | "#z" => self.offset_s = Some(self.offset(specifier == "#z")?),
            // The day of the week is the other field with one digit.
            "q" => self.quarter = Some(self.field("%u")?.weekday()?.to_monday_one_offset()),
            // It gives no date of its own.
            "s" => drop(self.field("%s")?),
            "C" => self.century = Some(self.field("%C")?.year()? / 100),
            "I" | "l" => self.hour_of_12 = self.field("%I")?.hour(),
            "p" | "P" => self.meridiem = self.field("%p")?.meridiem(),
            "A" => self.merge("%A").or_else(|| self.merge("%a"))?,
            "B" => self.merge("%B").or_else(|| self.merge("%b"))?,
            "3f" | "6f" | "9f" => {
                let (digits, rest) = self.rest.split_at_checked(specifier[..1].parse().ok()?)?;
                self.fields
                    .set_subsec_nanosecond(BrokenDownTime::parse("%f", digits).ok()?.subsec_nanosecond())
                    .ok()?;
                self.rest = rest;
            }
            ".f" | ".3f" | ".6f" | ".9f" => {
                if let Some(rest) = self.rest.strip_prefix('.') {
                    self.rest = rest;
                    self.merge("%f")?;
                    self.rest = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
                }
            }
            "a" | "b" | "h" => self.merge(&format!("%{specifier}"))?,
            "Y" | "y" | "m" | "d" | "e" | "j" | "G" | "g" | "V" | "U" | "W" | "u" | "w" | "H" | "k" | "M" | "S"
            | "f" => {
                self.rest = self.rest.trim_start();
                self.merge(&format!("%{specifier}"))?;
            }
            _ => return None,
        }
        Some(())
    }

    fn field(&mut self, pattern: &str) -> Option<BrokenDownTime> {
        let (field, length) = BrokenDownTime::parse_prefix(pattern, self.rest).ok()?;
        self.rest = self.rest.get(length..)?;
        Some(field)
    }

    /// Reads a field. Fails if an earlier one contradicts it, as `%m` for the minutes does.
    fn merge(&mut self, pattern: &str) -> Option<()> {
        let field = self.field(pattern)?;
        macro_rules! merge {
            ($($get:ident $set:ident),*) => {$(
                if let Some(value) = field.$get() {
                    self.fields.$get().is_none_or(|known| known == value).then_some(())?;
                    self.fields.$set(Some(value)).ok()?;
                }
            )*};
        }
        merge!(year set_year, month set_month, day set_day, day_of_year set_day_of_year);
        merge!(iso_week_year set_iso_week_year, iso_week set_iso_week);
        merge!(sunday_based_week set_sunday_based_week, monday_based_week set_monday_based_week);
        merge!(hour set_hour, minute set_minute, second set_second, subsec_nanosecond set_subsec_nanosecond);
        self.fields.set_weekday(field.weekday().or(self.fields.weekday()));
        Some(())
    }

    /// Reads an offset. If `is_lenient`, it may be `Z` or have no minutes.
    fn offset(&mut self, is_lenient: bool) -> Option<i32> {
        self.rest = self.rest.trim_start();
        if let Some(rest) = self.rest.strip_prefix(['Z', 'z']).filter(|_| is_lenient) {
            self.rest = rest;
            return Some(0);
        }
        let sign = if self.rest.starts_with('+') { 1 } else { -1 };
        self.rest = self.rest.strip_prefix(['+', '-', '−'])?;
        let hours = self.two_digits()?;
        self.rest = self.rest.trim_start_matches(|c: char| c == ':' || c.is_whitespace());
        let minutes = if is_lenient && self.rest.is_empty() { 0 } else { self.two_digits().filter(|it| *it < 60)? };
        Some(sign * (hours * 3_600 + minutes * 60))
    }

    fn two_digits(&mut self) -> Option<i32> {
        let (digits, rest) = self.rest.split_at_checked(2)?;
        self.rest = rest;
        digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))
    }

    /// The date, unless a redundant field contradicts it.
    fn date(&self) -> Option<Date> {
        let date = self.fields.to_date().ok()?;
        let agrees = self.fields.day_of_year().is_none_or(|day| day == date.day_of_year())
            && self.fields.iso_week().is_none_or(|week| week == date.iso_week_date().week())
            && self.quarter.is_none_or(|quarter| quarter == (date.month() + 2) / 3);
        agrees.then_some(date)
    }

    fn time(&self) -> Option<Time> {
        let is_pm = self.meridiem.map(|meridiem| meridiem == Meridiem::PM);
        let hour = match (self.hour_of_12, self.fields.hour()) {
            (None, None) => return Some(Time::MIN),
            (Some(of_12), Some(hour)) if of_12 % 12 != hour % 12 => return None,
            (_, Some(hour)) => is_pm.is_none_or(|is_pm| is_pm == (hour >= 12)).then_some(hour)?,
            (Some(hour), None) => hour % 12 + 12 * i8::from(is_pm?),
        };
        let (second, nanosecond) = (self.fields.second(), self.fields.subsec_nanosecond());
        Time::new(hour, self.fields.minute()?, second.unwrap_or(0), nanosecond.unwrap_or(0)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, pattern: &str) -> Option<String> {
        let (local, offset_s) = parse(text, pattern)?;
        Some(offset_s.map_or_else(|| local.to_string(), |offset_s| format!("{local} {offset_s}")))
    }

    #[test]
    fn every_specifier_of_earlier_releases_is_read() {
        for (pattern, text, expected) in [
            ("%c", "Sat Nov  2 22:14:05 2024", "2024-11-02T22:14:05"),
            ("%x %X", "11/02/24 22:14:05", "2024-11-02T22:14:05"),
            ("%v %r", " 2-Nov-2024 12:14:05 am", "2024-11-02T00:14:05"),
            ("%+", "2024-11-02t22:14:05.25+05:30", "2024-11-02T22:14:05.25 19800"),
            ("%F %s", "2024-11-02 1730505600", "2024-11-02T00:00:00"),
            ("[%+]", "[2024-11-02 22:14:05 UTC]", "2024-11-02T22:14:05 0"),
            ("%A, %B %-d, %Y %l:%M %p", "Sat, nov 2, 2024 1:14\u{202f}PM", "2024-11-02T13:14:00"),
            ("%A %_d %B %Y", "Saturday 2 November 2024", "2024-11-02T00:00:00"),
            ("%a %h %e %T %Z %Y", "Sat Nov 2 22:14:05 CET 2024", "2024-11-02T22:14:05"),
            ("%F %R%z", "2024-11-02 22:14 -08:00", "2024-11-02T22:14:00 -28800"),
            ("%F %R%:z", "2024-11-02 22:14−0800", "2024-11-02T22:14:00 -28800"),
            ("%F %R%#z", "2024-11-02 22:14+01", "2024-11-02T22:14:00 3600"),
            ("%H%M%S%3f%Y%m%d", "22140512520241102", "2024-11-02T22:14:05.125"),
            ("%F %T%.f", "2024-11-02 22:14:05.123456789012", "2024-11-02T22:14:05.123456789"),
            ("%F %T%.3f", "2024-11-02 22:14:05", "2024-11-02T22:14:05"),
            ("%C%y Q%q %j%t%k:%M%%", "2024 Q4 307 9:14%", "2024-11-02T09:14:00"),
            ("%G-W%V-%u", "2024-W44-6", "2024-11-02T00:00:00"),
            ("%Y %U %w", "2024 43 6", "2024-11-02T00:00:00"),
            ("%Y年%m月%d日", "2024年11月2日", "2024-11-02T00:00:00"),
        ] {
            assert_eq!(read(text, pattern).as_deref(), Some(expected), "{pattern}");
        }
    }

    #[test]
    fn an_ambiguous_or_contradictory_time_is_rejected() {
        for (pattern, text) in [
            ("%F %I:%M", "2024-11-02 03:14"),
            ("%F %R %p", "2024-11-02 15:14 AM"),
            ("%F %H:%m", "2024-11-02 22:05"),
            ("%F %R %Y", "2024-11-02 22:05 2023"),
            ("%a %F", "Mon 2024-11-02"),
            ("%F %j", "2024-11-02 001"),
            ("%F %V", "2024-11-02 01"),
            ("%F %q", "2024-11-02 1"),
            ("%F %R %I", "2024-11-02 22:14 09"),
            ("%F %R %Q", "2024-11-02 22:14 Asia/Tokyo"),
            ("%F", "2024-11-02 22:14"),
            ("%F", "2024-02-30"),
            ("%F%", "2024-11-02"),
            ("%F%é", "2024-11-02"),
        ] {
            assert_eq!(read(text, pattern), None, "{pattern}");
        }
    }

    #[test]
    fn an_offset_needs_a_sign_and_minutes() {
        let offsets = ["+05:30", "-0800", "+05", "05:30", "+24:00", "+05:60", "Z"].map(parse_offset);
        assert_eq!(offsets, [Some(19_800), Some(-28_800), None, None, None, None, None]);
    }
}
