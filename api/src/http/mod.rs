//! The building blocks of HTTP: sockets, TLS, headers, queries, JSON bodies and error responses.

pub(crate) mod certificates;
pub(crate) mod client_address;
pub(crate) mod client_stream;
pub(crate) mod connection_limit;
pub(crate) mod cors;
pub(crate) mod extensions;
pub(crate) mod header_list;
pub(crate) mod idempotency;
pub(crate) mod json_object;
pub(crate) mod meta;
pub(crate) mod page_headers;
pub(crate) mod path_normalization;
pub(crate) mod peek;
pub(crate) mod problem;
pub(crate) mod query;
pub(crate) mod request_id;
pub(crate) mod send_buffer;
pub(crate) mod stall;
pub(crate) mod truncated_char;
