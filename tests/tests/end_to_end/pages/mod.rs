//! The web pages that a node serves.

mod playground;
mod public_routes;
