//! Contacts, groups and visibility.

mod contacts;
mod group_visibility;
mod groups;
mod visibility;
mod visibility_matrix;

use super::{open, usual};
