//! Reads JSON Lines as a table. The keys of objects are its columns. Numbers keep their digits, however many there are.

use super::row::{Cell, CellKind, Row, Separator};
use jiff::Timestamp;
use serde_json::{Map, Number, Value, value::RawValue};
use std::collections::BTreeMap;

/// Maximum distinct keys. A file that uses ids as keys would make each row wider than the last.
const KEYS_MAX: usize = 1_000;

/// Whether `line` starts a JSON document that is not one row per line.
pub(super) fn is_document(line: &str) -> bool {
    let line = line.trim();
    matches!(line, "[" | "{") || line.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with(['{', '[']))
}

/// Whether `line` is a JSON object or array.
pub(super) fn is_row(line: &str) -> bool {
    line.trim_start().starts_with(['{', '[']) && serde_json::from_str::<&RawValue>(line).is_ok()
}

/// Parses a line, and appends its new keys to `keys`.
pub(super) fn split(line: &str, keys: &mut Vec<String>) -> Row {
    match cells(line, keys) {
        Ok(cells) => Row { has_empty_end: true, ..Row::new(cells, Separator::Json) },
        Err(error) => Row { error: Some(error), ..Row::new(Vec::new(), Separator::Json) },
    }
}

fn cells(line: &str, keys: &mut Vec<String>) -> Result<Vec<Cell>, String> {
    if keys.is_empty() && line.trim_start().starts_with('[') {
        return serde_json::from_str::<Vec<&RawValue>>(line).map_err(invalid)?.into_iter().map(cell).collect();
    }
    let mut members = Vec::from_iter(serde_json::from_str::<BTreeMap<String, &RawValue>>(line).map_err(invalid)?);
    // The values borrow from the line, so their addresses give their order in it.
    members.sort_unstable_by_key(|(_, value)| value.get().as_ptr());
    let mut cells = vec![Cell::default(); keys.len()];
    for (key, value) in members {
        match keys.iter().position(|known| *known == key) {
            Some(position) => cells[position] = cell(value)?,
            None if keys.len() == KEYS_MAX => return Err(format!("the file has more than {KEYS_MAX} distinct keys")),
            None => {
                cells.push(cell(value)?);
                keys.push(key);
            }
        }
    }
    Ok(cells)
}

fn cell(value: &RawValue) -> Result<Cell, String> {
    Ok(match value.get() {
        "null" => Cell::default(),
        text if text.starts_with('"') => {
            Cell { text: serde_json::from_str(text).map_err(invalid)?, kind: CellKind::Quoted, untrimmed: None }
        }
        text => extended(text).unwrap_or_else(|| Cell::new(text, CellKind::Json)),
    })
}

/// The value in a wrapper of MongoDB's Extended JSON, such as `{"$oid":"…"}`. A date becomes ISO 8601.
fn extended(text: &str) -> Option<Cell> {
    if !text.strip_prefix('{')?.trim_start().starts_with("\"$") {
        return None;
    }
    let wrapper = serde_json::from_str::<Map<String, Value>>(text).ok().filter(|wrapper| wrapper.len() == 1)?;
    let (key, value) = wrapper.iter().next()?;
    match (key.as_str(), value) {
        ("$oid" | "$uuid" | "$date", Value::String(text)) => Some(Cell::new(text, CellKind::Quoted)),
        ("$numberInt" | "$numberLong" | "$numberDouble" | "$numberDecimal", Value::String(text)) => {
            text.parse::<Number>().is_ok().then(|| Cell::new(text, CellKind::Json))
        }
        ("$date", _) => {
            let ms = value.as_i64().or_else(|| value["$numberLong"].as_str()?.parse().ok())?;
            let digits = if ms % 1_000 == 0 { 0 } else { 3 };
            let date = format!("{:.digits$}", Timestamp::from_millisecond(ms).ok()?);
            Some(Cell::new(&date, CellKind::Quoted))
        }
        _ => None,
    }
}

fn invalid(error: serde_json::Error) -> String {
    // Such an error would show the value.
    if error.is_data() {
        return "invalid JSON: expected an object".into();
    }
    format!("invalid JSON: {}", error.to_string().replace(" line 1 ", " "))
}
