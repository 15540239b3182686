//! Forming, changing and recovering a cluster.

mod duplicates;
mod forming;
mod joining;
mod leaving;
mod move_reports;
mod old_copies;
mod recovering;
mod two_members;
mod upgrading;
mod zones;
