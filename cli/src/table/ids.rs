//! Numbers the ids of a table, so that each is stored once.

use std::{collections::HashMap, sync::Arc};

/// Distinct ids, numbered from 0 in order of appearance. Callers limit their rows, so that the numbers fit into 32 bits.
#[derive(Debug, Default)]
pub(crate) struct Ids {
    numbers: HashMap<Arc<str>, u32>,
    texts: Vec<Arc<str>>,
}

impl Ids {
    /// The number of `id`, which is added if it is new.
    pub(crate) fn number(&mut self, id: &str) -> u32 {
        if let Some(number) = self.numbers.get(id) {
            return *number;
        }
        let (number, id) = (self.texts.len() as u32, Arc::<str>::from(id));
        self.numbers.insert(id.clone(), number);
        self.texts.push(id);
        number
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.numbers.contains_key(id)
    }

    pub(crate) fn text(&self, number: u32) -> &str {
        &self.texts[number as usize]
    }

    pub(crate) fn count(&self) -> usize {
        self.texts.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.texts.iter().map(|text| &**text)
    }
}
