//! A sorted list of user ids in one text. It takes half the memory of ids that are allocated one by one.

use rollcall_presence::UserId;
use std::ops::Range;

/// User ids in byte order.
#[derive(Debug)]
pub(super) struct PackedIds {
    text: Box<str>,
    places: Box<[Range<u16>]>,
}

impl PackedIds {
    /// Packs `ids`, which are in byte order. `None` if they have 64 KiB or more.
    pub(super) fn new(ids: &[UserId]) -> Option<Self> {
        let bytes = u16::try_from(ids.iter().map(|id| id.len()).sum::<usize>()).ok()?;
        let mut text = String::with_capacity(bytes.into());
        let append = |id: &UserId| {
            let start = text.len() as u16;
            text.push_str(id);
            start..text.len() as u16
        };
        let places = ids.iter().map(append).collect();
        Some(Self { text: text.into(), places })
    }

    fn at(&self, place: &Range<u16>) -> &str {
        &self.text[usize::from(place.start)..usize::from(place.end)]
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.places.binary_search_by(|place| self.at(place).cmp(id)).is_ok()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.places.iter().map(|place| self.at(place))
    }

    /// The memory that the list takes.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.text.len() + size_of_val(&*self.places)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_ids_are_found() {
        let names = ["al", "alice", "bob"];
        let packed = PackedIds::new(&names.map(|name| UserId::new(name).unwrap())).unwrap();
        assert!(packed.iter().eq(names));
        assert!(names.iter().all(|name| packed.contains(name)));
        assert!(!["a", "alal", "ice", "bobby"].iter().any(|name| packed.contains(name)));
    }

    #[test]
    fn a_list_that_is_too_long_is_not_packed() {
        let ids: Vec<_> = (0..1_024).map(|n| UserId::new(&format!("{n:064}")).unwrap()).collect();
        assert!(PackedIds::new(&ids).is_none());
        assert!(PackedIds::new(&ids[1..]).unwrap().contains(&ids[1_023]));
    }
}
