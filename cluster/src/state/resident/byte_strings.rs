//! A list of byte strings that takes one allocation while it is small, so that reading it costs one cache miss.

use std::ops::Range;

/// The total length of the strings up to which a list is packed. Every change copies all of them.
const PACKED_MAX_BYTES: usize = 2_048;
const OFFSET_BYTES: usize = size_of::<u16>();
/// The average rounding of an allocation.
const ROUNDING_BYTES: usize = 16;

pub(super) enum ByteStrings {
    /// The number of strings, the end of each but the last, and the strings. There is at least one.
    Packed(Box<[u8]>),
    #[expect(clippy::box_collection, reason = "keeps the enum at 16 bytes")]
    Separate(Box<Vec<Box<[u8]>>>),
}

impl ByteStrings {
    pub(super) fn new<'a>(strings: impl Iterator<Item = &'a [u8]> + Clone) -> Self {
        Self::pack(strings.clone()).unwrap_or_else(|| Self::Separate(Box::new(strings.map(Box::from).collect())))
    }

    fn pack<'a>(strings: impl Iterator<Item = &'a [u8]> + Clone) -> Option<Self> {
        let add = |(count, bytes): (u8, usize), string: &[u8]| {
            count.checked_add(1).zip(Some(bytes + string.len()).filter(|bytes| *bytes <= PACKED_MAX_BYTES))
        };
        let (count, bytes) = strings.clone().try_fold((0, 0), add)?;
        let offsets = usize::from(count.checked_sub(1)?);
        let (mut packed, mut end) = (Vec::with_capacity(1 + offsets * OFFSET_BYTES + bytes), 0);
        packed.push(count);
        for string in strings.clone().take(offsets) {
            end += string.len() as u16;
            packed.extend(end.to_ne_bytes());
        }
        strings.for_each(|string| packed.extend_from_slice(string));
        Some(Self::Packed(packed.into()))
    }

    /// Replaces the strings in `range` with `new`.
    pub(super) fn splice(&mut self, range: Range<usize>, new: Option<&[u8]>) {
        if let Self::Separate(strings) = self {
            strings.reserve_exact(usize::from(range.is_empty()));
            strings.splice(range, new.map(Box::from));
            if let Some(packed) = Self::pack(strings.iter().map(|string| &**string)) {
                *self = packed;
            }
        } else {
            *self = Self::new(self.range(0..range.start).chain(new).chain(self.range(range.end..self.len())));
        }
    }

    /// All bytes of a packed list, without reading any.
    pub(super) fn packed(&self) -> Option<&[u8]> {
        if let Self::Packed(packed) = self { Some(packed) } else { None }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Packed(packed) => packed[0].into(),
            Self::Separate(strings) => strings.len(),
        }
    }

    /// The string at `index`, which must exist.
    pub(super) fn get(&self, index: usize) -> &[u8] {
        let packed = match self {
            Self::Packed(packed) => packed,
            Self::Separate(strings) => return &strings[index],
        };
        let (ends, bytes) = packed[1..].split_at((self.len() - 1) * OFFSET_BYTES);
        let (ends, _) = ends.as_chunks::<OFFSET_BYTES>();
        let offset = |end: &[u8; OFFSET_BYTES]| usize::from(u16::from_ne_bytes(*end));
        &bytes[ends[..index].last().map_or(0, offset)..ends.get(index).map_or(bytes.len(), offset)]
    }

    pub(super) fn range(&self, range: Range<usize>) -> impl DoubleEndedIterator<Item = &[u8]> + Clone {
        range.map(|index| self.get(index))
    }

    /// Like [`slice::partition_point`], among the strings from `from` on.
    pub(super) fn partition_point(&self, mut from: usize, is_before: impl Fn(&[u8]) -> bool) -> usize {
        let mut to = self.len();
        while from < to {
            let middle = from.midpoint(to);
            if is_before(self.get(middle)) { from = middle + 1 } else { to = middle }
        }
        from
    }

    /// The estimated memory of its allocations.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Packed(packed) => ROUNDING_BYTES + packed.len(),
            Self::Separate(strings) => {
                strings.iter().map(|string| size_of::<Box<[u8]>>() + ROUNDING_BYTES + string.len()).sum()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_survive_growing_beyond_the_packed_form_and_shrinking_again() {
        // The first list outgrows the count, and the second the size.
        for (count, longest) in [(300, 3), (40, 400)] {
            let (mut list, mut expected) = (ByteStrings::new([].into_iter()), Vec::<Vec<u8>>::new());
            let mut forms = Vec::new();
            for (removes, inserts) in [(0, true), (1, true), (1, false)] {
                for n in 0..count {
                    let at = n * 7 % (expected.len() + 1 - removes);
                    let new = inserts.then(|| vec![n as u8; (n + removes) * 37 % longest]);
                    list.splice(at..at + removes, new.as_deref());
                    expected.splice(at..at + removes, new);
                    assert_eq!(Vec::from_iter(list.range(0..list.len())), expected);
                    forms.push(matches!(list, ByteStrings::Packed(_)));
                }
            }
            forms.dedup();
            assert_eq!(forms, [true, false, true, false]);
        }
    }
}
