//! The open file limit of this process. A load test needs one file descriptor per connection.

pub(crate) use rollcall_node::admin::open_files::raise;
