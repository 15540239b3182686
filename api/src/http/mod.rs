//! HTTP below the routes: connections, request heads and bodies, limits, and the parts that every response has.

pub(crate) mod certificates;
pub(crate) mod client_address;
pub(crate) mod client_stream;
pub(crate) mod connection_limit;
pub(crate) mod cors;
pub(crate) mod envelope;
pub(crate) mod failed_home;
pub(crate) mod failures;
pub(crate) mod gate;
pub(crate) mod header_list;
pub(crate) mod idempotency;
pub(crate) mod json_object;
pub(crate) mod meta;
pub(crate) mod page_headers;
pub(crate) mod path_normalization;
pub(crate) mod query;
pub(crate) mod rates;
pub(crate) mod request;
pub(crate) mod request_head;
pub(crate) mod request_id;
pub(crate) mod send_buffer;
pub(crate) mod server;
pub(crate) mod shutdown;
pub(crate) mod silent_connections;
pub(crate) mod stall;
pub(crate) mod truncated_char;
