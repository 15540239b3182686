//! Reads rows of a database together with changes that are not in it yet.

use super::disk::{ChangedRow, Row};
use std::cmp::Ordering;

/// Puts `changed` over the rows of `stored`. Both have the same range and order; `first` is how a key compares to those after it.
/// Nothing comes after an error.
pub(crate) fn merged(
    stored: impl Iterator<Item = Row>,
    changed: impl Iterator<Item = ChangedRow>,
    first: Ordering,
) -> impl Iterator<Item = Row> {
    let (mut stored, mut changed, mut has_failed) = (stored.peekable(), changed.peekable(), false);
    std::iter::from_fn(move || {
        while !has_failed {
            let order = match (stored.peek(), changed.peek()) {
                (Some(Err(_)), _) | (_, None) => first,
                (None, _) => first.reverse(),
                (Some(Ok((stored, _))), Some((changed, _))) => stored.cmp(changed),
            };
            if order == first {
                return stored.next().inspect(|row| has_failed = row.is_err());
            }
            if order == Ordering::Equal {
                stored.next();
            }
            if let (key, Some(value)) = changed.next()? {
                return Some(Ok((key, value)));
            }
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::disk::Bytes;
    use std::{collections::BTreeMap, io};

    fn row(key: u8, value: u8) -> Row {
        Ok((Bytes::from(&[key]), Bytes::from(&[value])))
    }

    /// Each row of 0 to 5 is stored or not, and unchanged, changed or removed.
    #[test]
    fn a_scan_in_either_direction_yields_each_row_once_with_its_latest_value() {
        for case in 0..6_u32.pow(5) {
            let (mut stored, mut changed, mut wanted) = (Vec::new(), Vec::new(), BTreeMap::new());
            for key in 0..5 {
                let kind = case / 6_u32.pow(u32::from(key)) % 6;
                if kind % 2 == 1 {
                    stored.push(row(key, 0));
                    wanted.insert(key, 0);
                }
                match kind / 2 {
                    1 => {
                        changed.push((Bytes::from(&[key]), Some(Bytes::from(&[1]))));
                        wanted.insert(key, 1);
                    }
                    2 => {
                        changed.push((Bytes::from(&[key]), None));
                        wanted.remove(&key);
                    }
                    _ => {}
                }
            }
            let stored = || stored.iter().map(|row| Ok(row.as_ref().unwrap().clone()));
            let plain = |row: Row| row.map(|(key, value)| (key[0], value[0])).unwrap();
            assert!(merged(stored(), changed.iter().cloned(), Ordering::Less).map(plain).eq(wanted.clone()), "{case}");
            let backward = merged(stored().rev(), changed.into_iter().rev(), Ordering::Greater);
            assert!(backward.map(plain).eq(wanted.into_iter().rev()), "{case}");
        }
    }

    #[test]
    fn a_scan_ends_after_an_error() {
        let stored = vec![row(1, 1), Err(io::Error::other("broken")), row(3, 3)];
        let changed = vec![(Bytes::from(&[4]), Some(Bytes::from(&[4])))];
        let mut scan = merged(stored.into_iter(), changed.into_iter(), Ordering::Less);
        assert!(scan.next().unwrap().is_ok());
        assert!(scan.next().unwrap().is_err());
        assert!(scan.next().is_none());
    }
}
