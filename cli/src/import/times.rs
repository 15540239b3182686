//! Parses last-seen times.

use super::{
    options::{InputOptions, TimeUnit},
    time_pattern,
    values::is_float,
};
use jiff::civil::date;
use std::ops::Range;

/// Earlier times than this one, in 1973, are placeholders or a spreadsheet's count of days.
const TIME_MIN_MS: u64 = 100_000_000_000;
/// ISO 8601 with a space for the `T`, as databases write it.
const TIME_FORMATS: [&str; 5] =
    ["%Y-%m-%d %H:%M:%S%.f %#z", "%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M %#z", "%Y-%m-%d %H:%M", "%Y-%m-%d"];
/// The years 2000 to 2099, in which the unit of a number is detected. As Unix times, the ticks of .NET and Windows, Apple's seconds
/// since 2001 and dates such as 202601021000 lie outside them.
const DETECTED_MS: Range<u64> = 946_684_800_000..4_102_444_800_000;

/// The time in a cell, in Unix milliseconds. An error continues a sentence about the cell.
pub(super) fn parse(text: &str, options: &InputOptions, now_ms: u64) -> Result<u64, &'static str> {
    let at = match unix_time(text, options.time_unit.unwrap_or(TimeUnit::S)).filter(|_| options.time_format.is_none()) {
        Some(at) if options.time_unit.is_some() || at < TIME_MIN_MS => at,
        Some(_) => [TimeUnit::S, TimeUnit::Ms, TimeUnit::Us, TimeUnit::Ns]
            .into_iter()
            .find_map(|unit| unix_time(text, unit).filter(|at| DETECTED_MS.contains(at)))
            .ok_or(
                "has an unknown unit, or is before 2000 or in the future: pass --time-unit for Unix time or \
                 --time-format for the digits of a date, or export ISO 8601",
            )?,
        None if is_float(text) => return Err("was rounded as a number: export it with all digits"),
        None => calendar_time(text, options)?,
    };
    match at {
        ..TIME_MIN_MS => Err("is before 1973: if it is a spreadsheet's count of days, format the column as a date"),
        _ if at > now_ms => Err("is in the future: check its unit and time zone"),
        _ => Ok(at),
    }
}

fn unix_time(text: &str, unit: TimeUnit) -> Option<u64> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let at: u64 = whole.parse().ok().filter(|_| fraction.bytes().all(|b| b.is_ascii_digit()))?;
    Some(match unit {
        TimeUnit::S => at.saturating_mul(1_000).saturating_add(format!("{fraction:0<3.3}").parse().ok()?),
        TimeUnit::Ms => at,
        TimeUnit::Us => at / 1_000,
        TimeUnit::Ns => at / 1_000_000,
    })
}

fn calendar_time(text: &str, options: &InputOptions) -> Result<u64, &'static str> {
    let (local, offset_s) = if let Some(pattern) = &options.time_format {
        time_pattern::parse(text, pattern).ok_or("does not match --time-format")?
    } else {
        let iso = text.replace("UTC", "Z").replace('T', " ").replace('/', "-");
        let parsed = TIME_FORMATS.into_iter().find_map(|pattern| time_pattern::parse(&iso, pattern));
        parsed
            .filter(|_| iso.find('-') == Some(4))
            .ok_or("is neither ISO 8601 nor Unix time: pass its format, as in --time-format '%m/%d/%Y %H:%M'")?
    };
    let offset_s = offset_s.or(options.utc_offset);
    let offset_s = offset_s.ok_or("has no time zone: pass one, as in --utc-offset +00:00")?;
    let local_ms = local.duration_since(date(1970, 1, 1).at(0, 0, 0, 0)).as_millis();
    Ok(u64::try_from(local_ms - i128::from(offset_s) * 1_000).unwrap_or(0))
}
