//! Forming, changing and recovering a cluster.

mod duplicates;
mod forming;
mod joining;
mod leaving;
mod move_reports;
mod old_copies;
mod recovering;
mod upgrading;
mod zones;
