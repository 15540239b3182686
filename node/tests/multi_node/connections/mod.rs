//! Connections across nodes.

mod admission;
mod causes;
mod ending;
mod open_rounds;
mod rebalancing;
mod resubscribing;
mod stopping;
mod watching;
