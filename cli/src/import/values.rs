//! Validates the ids, times and profiles in cells, by the API's rules and for the damage that exports do to them.

use super::{
    columns::Columns,
    options::{Backslash, InputOptions},
};
use crate::table::{Cell, CellKind, Ids, Row, SPREADSHEET_ERRORS, Separator, quote};
use chrono::{
    NaiveTime,
    format::{self, Parsed, StrftimeItems},
};
use rollcall_presence::{
    GroupId, UserId,
    limits::{PROFILE_META_MAX_BYTES, PROFILE_NAME_MAX_BYTES},
};
use serde_json::{Map, Value, json};

/// What databases, data frames and scripts write for a missing value.
const NULL_MARKERS: [&str; 11] = ["NULL", "null", "\\N", "(null)", "None", "nil", "NaN", "nan", "NA", "undefined", "-"];
/// The significant digits of a number in a spreadsheet.
const SPREADSHEET_DIGITS: usize = 15;
/// Earlier times than this one, in 1973, are placeholders or a spreadsheet's count of days. Unix times below it are in seconds.
const TIME_MIN_MS: u64 = 100_000_000_000;
/// ISO 8601 with a space for the `T`, as databases write it.
const TIME_FORMATS: [&str; 5] =
    ["%Y-%m-%d %H:%M:%S%.f %#z", "%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M %#z", "%Y-%m-%d %H:%M", "%Y-%m-%d"];

/// The id in a cell of the column with the standard name `column`.
pub(super) fn id<'a>(text: &'a str, column: &str, options: &InputOptions) -> Result<&'a str, String> {
    // `="007"` keeps a spreadsheet from dropping the zeros.
    let text = text.strip_prefix("=\"").and_then(|text| text.strip_suffix('"')).unwrap_or(text);
    let suspicion = match text {
        "" => return Err(format!("`{column}` is empty")),
        _ if SPREADSHEET_ERRORS.contains(&text) => return Err(format!("{text} is a spreadsheet error value")),
        _ if options.verbatim_ids => None,
        _ if NULL_MARKERS.contains(&text) => Some("a null marker"),
        _ if is_float(text) => Some("an ID that was rounded as a number: export the column as text"),
        _ => None,
    };
    if let Some(suspicion) = suspicion {
        return Err(format!("{} looks like {suspicion} (if it is a real ID, pass --verbatim-ids)", quote(text)));
    }
    let checked = if column == "group" { GroupId::new(text).map(drop) } else { UserId::new(text).map(drop) };
    checked.map(|()| text).map_err(|error| format!("{}: {error}", quote(text)))
}

/// Whether `text` is like `1.23E+17` or `42.0`. `12e4` is a hexadecimal id.
fn is_float(text: &str) -> bool {
    text.bytes().all(|b| b.is_ascii_digit() || b".,eE+".contains(&b))
        && (text.contains(['e', 'E']) && text.contains(['.', ',', '+'])
            || text.ends_with(".0")
            || text.ends_with(".00"))
        && text.replace(',', ".").parse::<f64>().is_ok()
}

/// One of the long numeric ids, if a spreadsheet has replaced the last digits of all of them with zeros.
pub(super) fn zeroed_id(ids: &Ids) -> Option<&str> {
    /// So many zeros occur by chance in one of a million files.
    const ZEROS_MIN: usize = 6;
    let long = || ids.iter().filter(|id| id.len() > SPREADSHEET_DIGITS && id.bytes().all(|b| b.is_ascii_digit()));
    let ends = || long().flat_map(|id| id[SPREADSHEET_DIGITS..].bytes());
    long().next().filter(|_| ends().all(|digit| digit == b'0') && ends().count() >= ZEROS_MIN)
}

/// The time in a cell, in Unix milliseconds.
pub(super) fn time(text: &str, options: &InputOptions, now_ms: u64) -> Result<u64, String> {
    let at = match unix_time(text).filter(|_| options.time_format.is_none()) {
        Some(at) => Ok(at),
        None if is_float(text) => Err("was rounded as a number: export it with all digits"),
        None => calendar_time(text, options),
    };
    let checked = at.and_then(|at| match at {
        ..TIME_MIN_MS => Err("is before 1973: if it is a spreadsheet's count of days, format the column as a date"),
        _ if at > now_ms => Err("is in the future: check its unit and time zone"),
        _ => Ok(at),
    });
    checked.map_err(|why| format!("the time {} {why}", quote(text)))
}

/// Seconds, milliseconds, microseconds or nanoseconds since 1970, whichever fits.
fn unix_time(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let mut at: u64 = whole.parse().ok().filter(|_| fraction.bytes().all(|b| b.is_ascii_digit()))?;
    if at < TIME_MIN_MS {
        return Some(at * 1_000 + format!("{fraction:0<3.3}").parse::<u64>().ok()?);
    }
    while at >= TIME_MIN_MS * 1_000 {
        at /= 1_000;
    }
    Some(at)
}

fn calendar_time(text: &str, options: &InputOptions) -> Result<u64, &'static str> {
    let parse = |text: &str, pattern: &str| {
        let mut parsed = Parsed::new();
        format::parse(&mut parsed, text, StrftimeItems::new(pattern)).ok()?;
        let time = if parsed.hour_mod_12().is_none() { NaiveTime::MIN } else { parsed.to_naive_time().ok()? };
        Some((parsed.to_naive_date().ok()?.and_time(time), parsed.offset()))
    };
    let (local, offset_s) = if let Some(pattern) = &options.time_format {
        parse(text, pattern).ok_or("does not match --time-format")?
    } else {
        let iso = text.replace("UTC", "Z").replace('T', " ").replace('/', "-");
        let parsed = TIME_FORMATS.into_iter().find_map(|pattern| parse(&iso, pattern));
        parsed
            .filter(|_| iso.find('-') == Some(4))
            .ok_or("is neither ISO 8601 nor Unix time: pass its format, as in --time-format '%m/%d/%Y %H:%M'")?
    };
    let offset_s = offset_s.or(options.utc_offset.map(|offset| offset.local_minus_utc()));
    let offset_s = offset_s.ok_or("has no time zone: pass one, as in --utc-offset +00:00")?;
    Ok(u64::try_from(local.and_utc().timestamp_millis() - i64::from(offset_s) * 1_000).unwrap_or(0))
}

/// The profile in a row, as the API takes it. `None` if all its cells are null.
pub(super) fn profile(row: &Row, columns: &Columns, options: &InputOptions) -> Result<Option<Value>, String> {
    let cell = |at: usize| row.cells.get(at).filter(|cell| !cell.is_null());
    let name = cell(columns.required[1]).map(|cell| text(cell, row, options)).transpose()?;
    if let Some(name) = &name
        && (name.len() > PROFILE_NAME_MAX_BYTES || name.contains(char::is_control))
    {
        return Err(format!(
            "the name {} must be at most {PROFILE_NAME_MAX_BYTES} bytes without control characters",
            quote(name)
        ));
    }
    let mut meta = Map::new();
    for (key, at) in &columns.meta {
        let Some(cell) = cell(*at) else { continue };
        let text = text(cell, row, options)?;
        let invalid = |error| format!("{} is invalid: {error}", quote(key));
        if key == "meta" {
            meta.append(&mut serde_json::from_str(&text).map_err(invalid)?);
        } else if cell.kind == CellKind::Json {
            meta.insert(key.clone(), serde_json::from_str(&text).map_err(invalid)?);
        } else {
            meta.insert(key.clone(), text.into());
        }
    }
    let is_empty = name.is_none() && meta.is_empty();
    let profile = json!({"name": name, "meta": meta});
    if profile["meta"].to_string().len() > PROFILE_META_MAX_BYTES {
        return Err(format!("the meta exceeds {PROFILE_META_MAX_BYTES} bytes: select fewer keys with --columns"));
    }
    Ok((!is_empty).then_some(profile))
}

/// The free text in a cell.
fn text(cell: &Cell, row: &Row, options: &InputOptions) -> Result<String, String> {
    let text = &cell.text;
    let may_be_escaped = row.separator == Separator::Byte(b'\t') && cell.kind == CellKind::Plain && text.contains('\\');
    let checked = match options.backslash {
        _ if cell.kind == CellKind::BadlyQuoted => Err("has an unmatched quote"),
        _ if SPREADSHEET_ERRORS.contains(&text.as_str()) => Err("is a spreadsheet error value"),
        _ if options.encoding.is_none() && text.contains(char::REPLACEMENT_CHARACTER) => {
            Err("is not valid UTF-8: pass the file's encoding, as in --encoding windows-1252")
        }
        None if may_be_escaped => {
            Err("has a backslash: pass --backslash escape for a database's export, or --backslash literal")
        }
        Some(Backslash::Escape) if may_be_escaped => unescape(text).ok_or("has an unknown or incomplete escape"),
        _ => Ok(text.clone()),
    };
    checked.map_err(|why| format!("{} {why}", quote(text)))
}

fn unescape(text: &str) -> Option<String> {
    let (mut chars, mut plain) = (text.chars(), String::new());
    while let Some(c) = chars.next() {
        plain.push(match c {
            '\\' => match chars.next()? {
                '\\' => '\\',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                _ => return None,
            },
            c => c,
        });
    }
    Some(plain)
}
