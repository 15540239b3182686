//! What a handler works with: its checked request, and the state that all requests and connections share.

pub(crate) mod api;
pub(crate) mod backpressure;
pub(crate) mod body;
pub(crate) mod request;
pub(crate) mod shutdown;
pub(crate) mod socket_writer;
